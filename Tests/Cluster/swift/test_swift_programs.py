"""Short Swift programs that use every kind of handle in a seeded order exit with 0, and leave no process."""

from __future__ import annotations

import re
from collections import Counter

import pytest
from benchmarks.soak import programs
from kit.cluster import BINARY, RELEASE, ROOT


def kinds():
    source = (ROOT / "Tests/Support/RandomPrograms/Handles.swift").read_text()
    cases = source.partition("enum Kind")[2].partition("func")[0].partition("///")[0]
    return set(re.findall(r"\w+", cases.partition("{")[2])) - {"case"}


# Objects live longer without optimisation, so each build meets other orders of `deinit`.
@pytest.mark.parametrize("first", [0, pytest.param(100, marks=pytest.mark.full)])
@pytest.mark.timeout(900)
def test_random_programs_end_rightly(first):
    done = Counter()
    for seed in range(first, first + len(kinds())):
        done += programs.play(seed, RELEASE / "RandomPrograms", BINARY)
    assert {step.split()[0] for step in done} == {"create", "use", "cancel", "close"}
    assert {step.split()[1] for step in done if step.startswith("use ")} == kinds()


@pytest.mark.parametrize(
    ("script", "problem"),
    [
        ("echo ended; exit 3", "exited with 3"),
        # The child runs no other program, because a process shows no variables during `exec`.
        ('mkfifo "$0.fifo"; (read line < "$0.fifo") & echo ended', "left the processes"),
        ("", "its end"),
    ],
)
def test_a_program_that_ends_wrongly_is_reported(script, problem, tmp_path, monkeypatch):
    monkeypatch.setattr(programs, "CLUSTER_END_SECONDS_MAX", 0)
    program = tmp_path / "program"
    program.write_text(f"#!/bin/sh\n{script}\n")
    program.chmod(0o755)
    with pytest.raises(programs.ProgramError, match=problem):
        programs.play(1, program, BINARY)
