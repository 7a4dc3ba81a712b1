"""An option or a name that the protocol cannot hold fails its call, and leaves the session alone."""

from __future__ import annotations

from pathlib import Path

import client_tasks as tasks
import pytest

import isthmus
from isthmus import Client, LimitExceeded
from isthmus._base import limits

LONG = "n" * 70_000
LABELS = {f"key{n}": "value" for n in range(10_000)}
BYTES = r"takes \d+ bytes, more than field_value_bytes_max \(65536 bytes\)"

CALLS = {
    "name": (lambda client: client.options(name=LONG), f"option name {BYTES}"),
    "bytes count": (lambda client: client.options(name="é" * 40_000), f"option name {BYTES}"),
    "backend": (lambda client: client.options(backend=LONG), f"option backend {BYTES}"),
    "labels": (lambda client: client.options(affinity=LABELS), f"option affinity {BYTES}"),
    "label": (lambda client: client.options(anti_affinity={"zone": LONG}), f"option anti_affinity {BYTES}"),
    "retry_on": (lambda client: client.options(retry_on=tuple(LABELS)), f"option retry_on {BYTES}"),
    "resources": (lambda client: client.options(resources=dict.fromkeys(LABELS, 1)), r"fields_max \(256\)"),
    "task": (lambda client: client.submit(isthmus.task(name=LONG)(tasks.add), 1, 2), BYTES),
    "graph": (
        lambda client: client.compute(isthmus.task(name=LONG)(tasks.add).delayed(1, 2)).result(60),
        BYTES,
    ),
    "client": (lambda client: Client(client.address, name=LONG), f"name of a client {BYTES}"),
    "detached": (lambda client: client.detached(LONG), f"name of a batch {BYTES}"),
    "attach": (lambda client: client.attach(LONG), f"name of a batch {BYTES}"),
    "forget": (lambda client: client.forget(LONG), f"name of a batch {BYTES}"),
}


@pytest.mark.parametrize("case", CALLS)
def test_only_the_call_fails(cluster: Client, tmp_path: Path, case: str) -> None:
    call, words = CALLS[case]
    other = cluster.submit(tasks.wait_for_file, str(tmp_path / "gate"), 7)
    try:
        with pytest.raises(LimitExceeded, match=words):
            call(cluster)
    finally:
        (tmp_path / "gate").touch()
    assert cluster.submit(abs, other).result(60) == 7


def test_a_name_at_the_limit_is_accepted(cluster: Client) -> None:
    assert cluster.options(name="n" * limits.FIELD_VALUE_BYTES_MAX).submit(abs, -1).result(60) == 1


def test_a_name_that_is_not_unicode(cluster: Client) -> None:
    with pytest.raises(ValueError, match="the option name is not valid Unicode"):
        cluster.options(name="\udc80")


@pytest.mark.parametrize("name", [LONG, "\udc80"], ids=["long", "not Unicode"])
def test_the_name_of_a_function_never_fails_its_call(cluster: Client, name: str) -> None:
    def function(n):
        return n

    function.__qualname__ = name
    assert cluster.submit(function, 1).result(60) == 1
    assert list(cluster.map(function, [2])) == [2]


def test_many_large_sets_of_options_do_not_make_one_frame(cluster: Client) -> None:
    with Client(cluster.address) as client:
        # Nothing is sent meanwhile, as during an outage.
        with client._engine.ledger.link_lock:
            for number in range(300):
                client.options(name=f"{number}{'n' * 60_000}").submit(abs, -1)
        assert client.submit(abs, -1).result(60) == 1
