"""Stored hashes do not depend on the names that modules have today. Release 0.5.0 has computed these."""

from __future__ import annotations

import functools
import pickle

import pytest

import isthmus
from isthmus._client.cached_tasks.groups import group_of
from isthmus._protocol import service_records, wire
from isthmus._services.job_definitions import path_of
from isthmus._services.job_steps.fingerprints import fingerprint
from isthmus._services.redis_broker.queues import RedisQueue
from isthmus_bridge.tasks import graphs
from isthmus_bridge.tasks.cached.roots import RootHasher


def step_fingerprint(function, *args):
    pickles = pickle.dumps(function, 5), pickle.dumps(([isthmus.Cache, isthmus.Batch, "text"], {}), 5)
    encoding = b"".join(service_records.payload(wire.PICKLE, data) for data in pickles)
    return fingerprint(path_of(function), function, args, {}, encoding).hex()


def key(value):
    hasher = RootHasher()
    hasher.add([("", value)])
    return hasher.digest().hex()[:32]


def digest_of_hints():
    hints = {"cache": isthmus.Cache, "batch": isthmus.Batch}
    settings = type("Settings", (), {"__module__": "__main__", "__annotations__": hints})
    hasher = RootHasher()
    hasher.classes.append(settings)
    return hasher.remarks().hex()[:32]


HASHES = {
    "step that calls a function": lambda: step_fingerprint(isthmus.get_task),
    "step that calls a method": lambda: step_fingerprint(RedisQueue.put, [1]),
    "step that calls a partial": lambda: step_fingerprint(functools.partial(graphs.identity, 1)),
    "step with a class": lambda: step_fingerprint(len, isthmus.Cache),
    # No hasher takes the view of a dict apart, so the pickles of the call count.
    "step with an unhashable argument": lambda: step_fingerprint(graphs.identity, {}.keys()),
    "key of a function": lambda: key(isthmus.get_client),
    "key of a class": lambda: key(isthmus.CommandFailed),
    "key of an object": lambda: key(graphs.Listing(len)),
    "key of a module": lambda: key(graphs),
    "key of type hints": digest_of_hints,
    "group": lambda: group_of(graphs.identity),
}

STORED = {
    "step that calls a function": "e9d5011647ad930aafe33473ab2e5d92",
    "step that calls a method": "403f6952f65aa3b527f102a52a85e338",
    "step that calls a partial": "3b41d688695a6ac455deeae10726b356",
    "step with a class": "22ee59c7e59326e5d7751846fd7b6013",
    "step with an unhashable argument": "543177d118ce23e26c4c2ad814ac6cb5",
    "key of a function": "3accf3473e5f127cf7b8b0b78a5b0024",
    "key of a class": "c842afba5392d520aa361a8fa7dfa27f",
    "key of an object": "e731f60e1e8c2a3236908228bea20a17",
    "key of a module": "609d6dedb2465b793abe6f969667bd54",
    "key of type hints": "033b118bd104bc827398d7cfe42a97a0",
    "group": "6260b593f5cf1417",
}


@pytest.mark.parametrize("name", HASHES)
def test_a_hash_is_the_stored_one(name):
    assert HASHES[name]() == STORED[name]
