"""The code of an outcome chooses the exception, and its wording does not."""

from __future__ import annotations

import os
import re
import signal
import struct
import time
from pathlib import Path

import pytest
from kit.cluster import eventually

import isthmus
from isthmus._actors import creation
from isthmus._protocol import wire
from isthmus._values import outcomes
from isthmus_bridge.values import neutral

WAIT = 30.0
ROOT = Path(__file__).resolve().parents[3]
#: These say that nothing special has happened.
USUAL = {"dependency_failed", "executor_died"}


@pytest.fixture(scope="module")
def client():
    with isthmus.Client(slots=2) as made:
        yield made


@pytest.fixture
def runner():
    """A class for actors."""

    class Runner:
        def run(self, function, *args):
            return function(*args)

    return Runner


def check(future, kind, code):
    assert type(future.exception(WAIT)) is kind
    head = future._head.head
    assert outcomes.code_of(head) == code


def test_the_scheduler_says_whether_a_call_had_begun_when_its_actor_ended(client, runner, tmp_path):
    actor, started = client.actor(runner), tmp_path / "started"
    running = actor.run(lambda: (started.touch(), time.sleep(WAIT)))
    eventually(started.exists, "the call runs")
    actor.kill()
    check(running, isthmus.ActorEnded, "actor_ended_during_call")
    late = actor.run(int)
    check(late, isthmus.ActorEnded, "actor_ended_before_call")
    check(client.submit(str, late), isthmus.DependencyFailed, "dependency_failed")


@pytest.mark.parametrize(
    ("number", "code"), [(signal.SIGKILL, "executor_killed_from_outside"), (signal.SIGUSR2, "executor_died")]
)
def test_a_worker_says_who_has_killed_an_executor(client, runner, number, code):
    def end():
        signal.signal(signal.SIGUSR2, signal.SIG_DFL)
        os.kill(os.getpid(), number)

    check(client.actor(runner).run(end), isthmus.ExecutorCrashed, code)


@pytest.mark.parametrize("detached", [False, True])
def test_who_loses_the_race_for_a_name_gets_the_other_actor(client, runner, monkeypatch, detached):
    name = f"taken-{detached}"
    with client.actor(runner, name=name) as first:
        find, misses = creation.find, [None]
        monkeypatch.setattr(creation, "find", lambda *given: misses.pop() if misses else find(*given))
        second = client.actor(runner, name=name, get_if_exists=True, detached=detached)
        assert not misses
        assert second.actor_id == first.actor_id


def error_of(status, reason, detail, code=None):
    """The exception for an outcome that is written as docs/internals/wire-protocol.md says."""
    text, summary = detail.encode(), b"" if code is None else bytes(neutral.pack({"code": code}))
    numbers = wire.STATUSES.index(status), wire.REASONS.index(reason), 0, bool(summary)
    body = struct.pack("<QQIBBBBIIQII", 1, 2, 0, *numbers, 0, 0, 0, len(text), 0) + text
    if summary:
        body += struct.pack("<B7xBBHI", wire.PART_SUMMARY, wire.NEUTRAL, wire.FORM_INLINE, 0, len(summary))
        body += summary
    return outcomes.result_of(*outcomes.decode(outcomes.RawOutcome(body, ())), "1-2", None)[1]


@pytest.mark.parametrize(
    ("detail", "code", "kind"),
    [
        ("der Aktor ist beendet", "actor_ended_before_call", isthmus.ActorEnded),
        ("", "actor_ended_during_call", isthmus.ActorEnded),
        ("task 1-2 was not run: the actor 1-1 was killed", "dependency_failed", isthmus.DependencyFailed),
        ("task 1-2 was not run: the actor 1-1 was killed", None, isthmus.DependencyFailed),
    ],
)
def test_the_wording_does_not_matter(detail, code, kind):
    error = error_of("lost", "dependencyFailed", detail, code)
    assert (type(error), str(error)) == (kind, detail)


def test_the_protocol_lists_the_codes_of_all_senders_and_readers():
    page = (ROOT / "docs/internals/wire-protocol.md").read_text()
    section = page.split("### Outcome codes")[1].split("\n#")[0]
    listed = set(re.findall(r"\n\| `(\w+)` \|", section))
    used = {
        path.relative_to(ROOT).parts[1]: set(re.findall(r'case \w+ = "(\w+)"', path.read_text()))
        for path in (ROOT / "Sources").rglob("OutcomeCode.swift")
    }
    assert used["Scheduler"] | used["Worker"] == listed
    in_python = {value for name, value in vars(outcomes).items() if name.lower() == value}
    assert in_python >= used["Libraries"]
    assert in_python == listed - USUAL - {"no_memory_for_arguments"}
