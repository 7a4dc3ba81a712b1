"""A short soak of jobs with steps, and planted violations that its checker has to find."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest
from benchmarks.soak import steps
from kit.cluster import BINARY, RELEASE, ROOT

HISTORY = [
    "accepted 1 a",
    "ran 1 again x",
    "ran 1 again y",
    "ran 1 once z",
    "got 1 again y",
    "got 1 once lost",
]
END = "ended 1 y lost"


@pytest.mark.parametrize(
    ("shape", "victims"),
    [("embedded", steps.VICTIMS), ("standalone", steps.VICTIMS), ("standalone", ["scheduler"])],
    ids=["embedded", "standalone", "only the scheduler"],
)
@pytest.mark.long_cases("standalone")
def test_jobs_with_steps_survive_kills(shape, victims):
    command = [sys.executable, "-m", "benchmarks.soak.steps", "--seed", "1", "--kills", "8"]
    command += ["--shapes", shape, "--victims", *victims, "--swift", str(RELEASE / "TestFunctions")]
    environment = os.environ | {"ISTHMUS_BINARY": str(BINARY)}
    done = subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "kills of the scheduler" in done.stdout


def test_a_history_without_a_violation_is_counted() -> None:
    counts = steps.check([*HISTORY, END])
    assert (counts["jobs"], counts["steps"], counts["steps that ran again"]) == (1, 2, 1)


@pytest.mark.parametrize(
    ("rest", "words"),
    [
        (["accepted 1 b", END], "job was lost"),
        ([], "have not ended"),
        (["ran 1 again w", END], "finished step runs again"),
        (["ran 1 once w", END], "not idempotent runs twice"),
        (["got 1 again x", END], "another value"),
        (["got 1 once z", END], "another value"),
        (["ended 1 x lost"], "other values"),
        (["did race-0 book-slow", "did race-0 book-fast", "over race-0 fast"], "other effects"),
        (["did reservation-0 reserve", "over reservation-0 cancelled"], "other effects"),
    ],
)
def test_a_planted_violation_is_found(rest: list[str], words: str) -> None:
    with pytest.raises(steps.SoakError, match=words):
        steps.check(HISTORY + rest)
