"""The limits of control groups count for the processors and the memory of a process."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from isthmus_bridge.base import machine

V1 = "4:memory:/a/b\n3:cpu,cpuacct:/a/b\n2:cpuset:/other\n0::/"
V2 = "0::/a/b"


def tree(root: Path, groups: str | None, files: dict[str, str]) -> str:
    named = {f"sys/fs/cgroup/{name}": text for name, text in files.items()}
    if groups is not None:
        named["proc/self/cgroup"] = groups
    for name, text in named.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text + "\n")
    return str(root)


def quota(folder: str, microseconds: int) -> dict[str, str]:
    return {f"{folder}/cpu.cfs_quota_us": str(microseconds), f"{folder}/cpu.cfs_period_us": "100000"}


@pytest.mark.parametrize(
    ("groups", "files", "expected"),
    [
        (None, {}, 8),
        (V2, {"a/b/cpu.max": "max 100000"}, 8),
        (V2, {"a/b/cpu.max": "100000 100000"}, 1),
        (V2, {"a/b/cpu.max": "125000 50000"}, 3),
        (V2, {"a/b/cpu.max": "1000 100000"}, 1),
        (V2, {"a/b/cpu.max": "6400000 100000"}, 8),
        (V2, {"a/b/cpu.max": "400000 100000", "a/cpu.max": "200000 100000"}, 2),
        (V2, {"a/b/cpu.max": "200000 100000", "cpu.max": "400000 100000"}, 2),
        (V2, {"a/sibling/cpu.max": "100000 100000"}, 8),
        (V2, {"a/b/cpu.max": "100000 0", "a/cpu.max": "what", "cpu.max": ""}, 8),
        ("0::/", {"cpu.max": "300000 100000"}, 3),
        ("0::/with:colon and space", {"with:colon and space/cpu.max": "300000 100000"}, 3),
        (V1, quota("cpu/a/b", -1), 8),
        (V1, quota("cpu/a/b", -1) | quota("cpu/a", 150_000), 2),
        (V1, quota("cpu", 300_000), 3),
        (V1, quota("cpu/other", 100_000), 8),
    ],
)
def test_cpus(
    groups: str | None, files: dict[str, str], expected: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: set(range(8)))
    assert machine.cpus(tree(tmp_path, groups, files)) == expected


@pytest.mark.parametrize(
    ("groups", "files", "expected"),
    [
        (V2, {"a/b/memory.max": "max"}, None),
        (V2, {"a/b/memory.max": "max", "a/memory.max": "2000", "memory.max": "3000"}, 2000),
        (None, {"memory.max": "3000"}, 3000),
        (V1, {"memory/a/b/memory.limit_in_bytes": "9223372036854771712"}, None),
        (V1, {"memory/a/b/memory.limit_in_bytes": "1000", "memory/memory.limit_in_bytes": "3000"}, 1000),
    ],
)
def test_memory(groups: str | None, files: dict[str, str], expected: int | None, tmp_path: Path) -> None:
    physical = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    assert machine.memory_bytes(tree(tmp_path, groups, files)) == (expected or physical)


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ({}, 8192),
        ({"a/memory.max": "max", "a/memory.current": "4000"}, 8192),
        ({"a/memory.max": "5000", "a/memory.current": "4000", "a/memory.stat": "inactive_file 500"}, 1500),
        ({"memory/memory.limit_in_bytes": "5000", "memory/memory.usage_in_bytes": "6000"}, 0),
    ],
)
def test_available_memory(files: dict[str, str], expected: int, tmp_path: Path) -> None:
    root = tree(tmp_path, V2, files)
    (tmp_path / "proc/meminfo").write_text("MemTotal: 100 kB\nMemAvailable: 8 kB\n")
    assert machine.available_bytes(root) == expected
