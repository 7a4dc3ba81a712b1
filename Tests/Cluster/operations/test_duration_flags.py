"""Each flag that is a duration takes a unit."""

from __future__ import annotations

import re
import subprocess

import pytest
from kit.cluster import BINARY, DEADLINE_SECONDS


def said(*arguments: str) -> str:
    ended = subprocess.run(
        [BINARY, *arguments], capture_output=True, text=True, timeout=DEADLINE_SECONDS, check=False
    )
    return ended.stdout + ended.stderr


def test_each_flag_takes_a_unit() -> None:
    flags = dict(re.findall(r"(--[a-z-]+) <(\w+)>", said("up", "--help")))
    assert "seconds" not in flags.values()
    durations = [flag for flag, value in flags.items() if value == "duration"]
    assert len(durations) >= 11
    for flag in durations:
        # Values are read first, so the unknown flag keeps the cluster from starting.
        assert "like 250ms, 30s" in said("up", flag, "30parsecs", "--stop-here"), flag
        assert "like 250ms, 30s" not in said("up", flag, "1m", "--stop-here"), flag


@pytest.mark.parametrize(
    ("text", "seconds"),
    [
        ("30", 30),
        ("1e2", 100),
        ("30s", 30),
        ("4250ms", 4.25),
        ("1.5m", 90),
        ("5 min", 300),
        ("2h", 7200),
        ("1d", 86400),
    ],
)
def test_units_have_their_values(text: str, seconds: float) -> None:
    words = said("scheduler", "--client-lease", text, "--client-lease-max", "3s")
    assert f"--client-lease {seconds} s is longer than the 3 s" in words
