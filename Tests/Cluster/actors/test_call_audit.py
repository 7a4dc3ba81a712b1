"""Seeded calls on every path of real clusters, and planted violations that their audit has to find."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from typing import TYPE_CHECKING, Any

import pytest
from benchmarks.soak.calls import audit, limits, paths, plan
from kit.cluster import BINARY, ROOT

from isthmus._actors.limits import POOL_BACKLOG_CALLS_MIN

if TYPE_CHECKING:
    from benchmarks.soak.records import Record


# A busy machine needs further rounds to reach all paths, and each takes longer.
@pytest.mark.timeout(1200)
@pytest.mark.long
def test_calls_on_all_paths_keep_their_promises() -> None:
    command = [sys.executable, "-m", "benchmarks.soak.calls", "--seed", "1", "--seconds", "0"]
    environment = os.environ | {"ISTHMUS_BINARY": str(BINARY)}
    done = subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "reached all paths" in done.stdout


def test_a_seed_repeats_its_plan() -> None:
    assert plan.draw(7) == plan.draw(7)
    assert plan.draw(7).callers != plan.draw(13).callers


def test_the_limits_are_those_of_the_sources() -> None:
    files = [*ROOT.glob("Sources/**/*Limits.swift"), *ROOT.glob("Sources/Base/**/*.swift")]
    stated = dict(
        re.findall(r"static let (\w+)(?:: \w+)? = (.+)", "".join(path.read_text() for path in files))
    )

    def value(text: str) -> float:
        if match := re.fullmatch(r"Interval\.(\w*)seconds\((\w+)\)", text):
            return int(match[2]) / {"": 1, "milli": 1e3, "micro": 1e6}[match[1]]
        if match := re.fullmatch(r"(\w+) (<<|\+) (\w+)", text):
            left, right = int(value(match[1])), int(match[3])
            return left << right if match[2] == "<<" else left + right
        return value(stated[text]) if text in stated else int(text)

    drawn = limits.SIZES | limits.LARGE_SIZES | limits.TIMES
    drawn |= {
        "objectBytesMin": limits.OBJECT_BYTES,
        "directCallTimeMax": limits.TIMES["startedReportAfter"],
        "directTimeLimitMillisecondsMin": limits.DIRECT_TIME_LIMIT_SECONDS * 1000,
        "directAnswerTimeout": limits.SILENCE_SECONDS,
        "actorCallsAhead": limits.CALLS_AHEAD,
    }
    assert {name: value(name) for name in drawn} == drawn
    assert limits.POOL_BACKLOG_CALLS == POOL_BACKLOG_CALLS_MIN


def submitted(key: str = "a", since: float = 0, **traits: Any) -> Record:
    call = {**vars(plan.Call("serial actor")), "client": "one", "input": None, **traits}
    return {"event": "submitted", "key": key, "since": since, "at": since + 0.5, **call}


def ran(key: str = "a", token: str | None = None, **fields: Any) -> Record:
    run = {"at": 10, "token": token or key, "pid": 1, "input": None, "is_intact": True}
    return {"event": "ran", "key": key, **run, **fields}


def cancel(answer: bool, running: bool = False) -> Record:
    return {"event": "cancel", "key": "a", "at": 11, "running": running, "answer": answer}


def ended(key: str = "a", outcome: str = "value", **fields: Any) -> Record:
    return {
        "event": "ended",
        "key": key,
        "at": 20,
        "outcome": outcome,
        "token": key,
        "direct": None,
        **fields,
    }


def started(order: str, **traits: Any) -> list[Record]:
    """Calls that were made in the order of the alphabet, and began in this one."""
    made = [submitted(key, place, **traits) for place, key in enumerate(sorted(order))]
    return [*made, *map(ran, order), *map(ended, order)]


def behind_a_stopped_task(idempotent: bool) -> list[Record]:
    """The task `a` has run with the value of `b`, and both are cancelled."""
    stopped = [submitted("b", target="chain"), ran("b"), {**cancel(True, running=True), "key": "b"}]
    follower = submitted(target="chain", input="b", options={"idempotent": idempotent})
    return [*stopped, ended("b", "cancelled"), follower, ran(input="b"), cancel(True), CANCELLED]


RETRIED = submitted(raises=True, options={"retries": 1})
CANCELLED = ended(outcome="cancelled")
GOOD = {
    "in order": started("abc"),
    "tasks in any order": started("cba", target="task"),
    "threads that log late": started("cdab", target="threaded actor"),
    "two clients": [submitted(), submitted("b", 1, client="two"), ran("b"), ran(), ended(), ended("b")],
    "submits that overlap": [submitted(), submitted("b", 0.2), ran("b"), ran(), ended(), ended("b")],
    "a retry": [RETRIED, ran(token="first"), ran(), ended(outcome="raised")],
    "a split batch": [submitted(), ran(token="first", batch=4, batch_raises=True), ran(batch=2), ended()],
    "a pool in any order": started("cba", target=plan.ACTOR_POOL),
    "cancelled in time": [submitted(), cancel(True), CANCELLED],
    "cancelled too late": [submitted(), ran(), cancel(False), ended()],
    "stopped": [submitted(), ran(), cancel(True, running=True), CANCELLED],
    "stopped with its predecessor": behind_a_stopped_task(idempotent=True),
    "timed out": [submitted(options={"deadline": 5}), ended(outcome="timed out")],
    "inherited": [submitted(), cancel(True), CANCELLED, submitted("b", input="a"), ended("b", "cancelled")],
}
#: With a part of the promise that each breaks.
BAD = {
    "twice": ("more often", [submitted(), ran(token="first"), ran(), ended()]),
    "twice, idempotent": (
        "more often",
        [submitted(options={"idempotent": True, "retries": 1}), ran(token="first"), ran(), ended()],
    ),
    "a good batch twice": ("more often", [submitted(), ran(token="first", batch=4), ran(batch=2), ended()]),
    "a failed batch twice": (
        "more often",
        [submitted(), ran(token="first", batch=2, batch_raises=True), ran(batch=2), ended()],
    ),
    "a batch too large": ("larger than", [submitted(), ran(batch=plan.BATCH_SIZE + 1), ended()]),
    "a retry too many": ("more often", [RETRIED, ran(), ran(), ran(), ended(outcome="raised")]),
    "cancelled, but ran": ("True, but the call ran", [submitted(), ran(), cancel(True), CANCELLED]),
    "no follower, but ran": ("True, but the call ran", behind_a_stopped_task(idempotent=False)),
    "cancelled later, but ran": ("took effect later", [submitted(), ran(), cancel(False), CANCELLED]),
    "stopped, but a value": ("not cancelled", [submitted(), ran(), cancel(True, running=True), ended()]),
    "cancelled unasked": ("nobody asked", [submitted(), CANCELLED]),
    "overtaken": ("before an earlier one", started("acb")),
    "overtaken in a loop": ("before an earlier one", started("ba", target="async actor")),
    "more overtaken than threads": ("before an earlier one", started("dabc", target="threaded actor")),
    "a foreign value": ("last run", [submitted(), ran(), ended(token="b")]),
    "a value without a run": ("last run", [submitted(), ended()]),
    "a damaged value": ("not what the call returned", [submitted(), ran(), ended(is_intact=False)]),
    "damaged arguments": ("damaged arguments", [submitted(), ran(is_intact=False), ended()]),
    "a foreign input": (
        "its dependency",
        [*started("a"), submitted("b", 1, input="a"), ran("b", input="c"), ended("b")],
    ),
    "no end": ("did not end", [submitted(), ran()]),
    "no submit": ("submit has not returned", [ran()]),
    "lost": ("no process was lost", [submitted(), ended(outcome="error", error="TaskLost()")]),
    "an early timeout": ("before its time", [submitted(options={"timeout": 60}), ended(outcome="timed out")]),
    "a crash": ("worker ended", [{"event": "trouble", "what": "worker ended with -4"}]),
}


@pytest.mark.parametrize("name", GOOD)
def test_the_audit_accepts_what_the_manual_allows(name: str) -> None:
    assert audit.audit(GOOD[name]) == []


@pytest.mark.parametrize("name", BAD)
def test_the_audit_finds_a_broken_promise(name: str) -> None:
    promise, records = BAD[name]
    (violation,) = audit.audit(records)
    assert promise in violation.promise


def test_a_violation_is_shown_with_its_history_and_the_pauses_in_it() -> None:
    pauses = [{"event": "paused", "role": "worker", "since": since, "at": since + 1} for since in (5, 30)]
    records = [*BAD["cancelled, but ran"][1], *pauses, submitted("b", client="two"), ran("b"), ended("b")]
    _, *lines = audit.describe(audit.audit(records)[0], records).splitlines()
    events = [re.findall(r"submitted|paused|ran|cancel|ended", line)[0] for line in lines]
    assert events == ["submitted", "paused", "ran", "cancel", "ended"]


def test_only_what_happened_counts_as_reached() -> None:
    call = [submitted(result_bytes=3 << 19), ran(), ended(direct="handed over")]
    pause = {"event": "paused", "role": "scheduler", "since": 9, "at": 11}
    race = "direct call with a second copy, while the scheduler was paused"
    assert race in paths.reached([*call, pause]).keys() & paths.REQUIRED
    assert race not in paths.reached([*call, {**pause, "since": 10.5}])
    assert not [path for path in paths.reached(started("ab")) if "direct" in path]
