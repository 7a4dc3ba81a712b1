"""A short soak, and planted violations that its checker has to find."""

from __future__ import annotations

import itertools
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from benchmarks.soak import checker, faults, records
from kit.cluster import BINARY, ROOT
from kit.needs import has, require


@pytest.mark.needs("redis")
@pytest.mark.timing
def test_a_short_soak_keeps_the_promises() -> None:
    network = ("namespaces", "iproute2", "nftables")
    # After the kill of the leader, this seed begins with faults of a client, of Redis and of the network.
    command = [sys.executable, "-m", "benchmarks.soak", "--seed", "10211", "--seconds", "7", "--tasks", "700"]
    command += ["--fault-seconds", "3", *([] if all(map(has, network)) else ["--no-network"])]
    environment = os.environ | {"ISTHMUS_BINARY": str(BINARY)}
    done = subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert checker.LEADER_KILL in done.stdout
    # A run without the faults of the network is listed as left out.
    require(*network)


def test_a_short_run_of_requests_leaves_memory_flat() -> None:
    command = [sys.executable, "-m", "benchmarks.soak.endurance", "--requests", "800"]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False, timeout=120)
    assert done.stdout.count("flat") == 4, done.stdout + done.stderr


def record(event: str, key: str = "c/0", **fields: Any) -> records.Record:
    return {"event": event, "key": key, "at": 0, "since": 0, **fields}


def submitted(key: str = "c/0", *inputs: str, once: bool = False) -> records.Record:
    return record("submitted", key, once=once, inputs=inputs)


def executed(token: str, key: str = "c/0", *inputs: str) -> records.Record:
    return record("executed", key, token=token, inputs=inputs)


def ended(token: str, key: str = "c/0") -> list[records.Record]:
    return [record(event, key, token=token) for event in ("told", "stored")]


def failed(error: str, key: str = "c/0", attempt: int = 1) -> list[records.Record]:
    return [record(event, key, error=error, attempt=attempt, message="") for event in ("told", "stored")]


ACCEPTED, CLOSED = record("accepted", keys=["c/0"]), record("closed", client="c")
RAN = [submitted(), ACCEPTED, executed("a")]
TOLD, STORED = ended("a")
GOOD = [*RAN, TOLD, STORED]
DEPENDANT = submitted("c/1", "c/0")

ALLOWED = {
    "a task runs once": [*GOOD, CLOSED],
    "it runs twice": [*GOOD, executed("b")],
    "its client was killed": [*RAN, record("found", token="a"), STORED],
    "it was never accepted": [*GOOD, submitted("c/1"), executed("b", "c/1")],
    "it must not run again": [submitted(once=True), executed("a"), *failed("WorkerLost")],
    "three workers died with it": [*RAN, *failed("WorkerLost", attempt=3)],
    "its input was lost": [
        submitted(once=True), *failed("TaskLost"), DEPENDANT, *failed("DependencyFailed", "c/1"),
    ],
    "an uncommitted execution had an uncommitted input": [
        *GOOD, executed("b"), DEPENDANT, executed("x", "c/1", "b"), executed("y", "c/1", "a"),
        *ended("y", "c/1"),
    ],
}  # fmt: skip
PLANTED = {
    "lost: accepted and not stored": RAN,
    "lost: told and not stored": [submitted(), executed("a"), TOLD],
    "lost: stored and never told": [*RAN, STORED, CLOSED],
    "lost: with its session": [*RAN, failed("SessionLost")[0], STORED],
    "unexpected: never submitted": [executed("a")],
    "unexpected: never executed": [submitted(), *ended("a")],
    "unexpected: the token of another": [submitted(), submitted("c/1"), executed("a", "c/1"), *ended("a")],
    "unexpected: executed again": [submitted(once=True), executed("a"), executed("b"), *ended("b")],
    "unexpected: given up early": [*RAN, *failed("WorkerLost", attempt=2)],
    "unexpected: refused": [*RAN, *failed("TaskRefused")],
    "unexpected: no input failed": [*RAN, *failed("DependencyFailed")],
    "duplicated: another is stored": [*RAN, executed("b"), TOLD, record("stored", token="b")],
    "duplicated: another is found": [*GOOD, executed("b"), record("found", token="b")],
    "duplicated: value and error": [*RAN, TOLD, failed("WorkerLost", attempt=3)[1]],
    "duplicated: told twice": [*GOOD, TOLD],
    "duplicated: a dependant had another": [
        *GOOD, executed("b"), DEPENDANT, executed("x", "c/1", "b"), *ended("x", "c/1"),
    ],
}  # fmt: skip


@pytest.mark.parametrize("case", ALLOWED)
def test_the_checker_allows(case: str) -> None:
    verdict = checker.check(ALLOWED[case])
    assert verdict.is_safe, checker.describe(verdict)


@pytest.mark.parametrize("case", PLANTED)
def test_the_checker_finds(case: str) -> None:
    verdict = checker.check(PLANTED[case])
    found = {kind: list(getattr(verdict, kind)) for kind in ("lost", "unexpected", "duplicated")}
    assert {kind: keys for kind, keys in found.items() if keys} == {case.partition(":")[0]: ["c/0"]}
    assert not verdict.is_safe
    assert "MISSED" in checker.describe(verdict)


def test_a_crash_or_a_run_without_tasks_fails() -> None:
    assert not checker.check([*GOOD, record("trouble", what="a crash")]).is_safe
    assert not checker.check([]).is_safe


def test_a_gap_lasts_until_a_task_from_after_the_kill_has_ended() -> None:
    told = [record("told", token="a", since=since, at=at) for since, at in ((8, 9), (9, 11), (10.5, 13.6))]
    verdict = checker.check([*told, record("fault", kind=checker.LEADER_KILL, at=10), record("ended", at=14)])
    assert verdict.leader_gaps == [pytest.approx(3.6)]
    assert verdict.longest_gap == pytest.approx(2.6)
    assert checker.availability(verdict.leader_gaps) == pytest.approx(0.999)
    assert "goal 1.5 s: MISSED" in checker.describe(verdict)


def test_a_line_that_a_kill_has_cut_is_left_out(tmp_path: Path) -> None:
    (tmp_path / "log.jsonl").write_text('{"event": "ended"}\n{"event": "tol')
    assert records.read_all(tmp_path) == [{"event": "ended"}]


def test_a_seed_repeats_its_faults_and_leaves_no_kind_out() -> None:
    first, second = (list(itertools.islice(faults.rounds(1, 8), 2 * len(faults.DECK))) for _ in range(2))
    assert first == second
    assert {(fault.action, fault.role) for planned in first for fault in planned} == set(faults.DECK)
