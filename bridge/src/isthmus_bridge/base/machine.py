"""What this process can use of its machine, within the limits of its control groups (versions 1 and 2).

`Machine` in the Swift code has the same rules.
"""

from __future__ import annotations

import os

__all__ = ["cores", "cpus", "memory_bytes"]


def cores() -> int:
    """The processors that this process may run on. A client's system may not be Linux."""
    return len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1


def cpus(root: str = "") -> int:
    """The processors that this process may run on, or its quota, rounded up, if that is less.

    `root` is the folder that contains `proc` and `sys`.
    """
    count = cores()
    for folder in _groups(root, "cpu"):
        words = _words(f"{folder}/cpu.max") or [
            *_words(f"{folder}/cpu.cfs_quota_us"),
            *_words(f"{folder}/cpu.cfs_period_us"),
        ]
        # Without a limit, the quota is "max" or "-1".
        if len(words) == 2 and all(word.isdecimal() and int(word) for word in words):
            quota, period = map(int, words)
            count = min(count, -(-quota // period))
    return count


def memory_bytes(root: str = "") -> int:
    """The memory of the machine, or the limit of this process if that is less. `root`: see `cpus`."""
    size = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    for folder in _groups(root, "memory"):
        words = _words(f"{folder}/memory.max") or _words(f"{folder}/memory.limit_in_bytes")
        if words and words[0].isdecimal():
            size = min(size, int(words[0]))
    return size


def available_bytes(root: str = "") -> int:
    """The memory that the machine has left, or a group of this process if that is less; 0 if unknown."""
    left = _number_after("MemAvailable:", f"{root}/proc/meminfo") << 10
    for folder in _groups(root, "memory"):
        words = _words(f"{folder}/memory.max") or _words(f"{folder}/memory.limit_in_bytes")
        if words and words[0].isdecimal():
            charged = _words(f"{folder}/memory.current") or _words(f"{folder}/memory.usage_in_bytes") or ["0"]
            # The kernel drops the page cache when the memory is needed.
            cache = sum(
                _number_after(f"{use}_file", f"{folder}/memory.stat") for use in ("active", "inactive")
            )
            left = min(left, max(0, int(words[0]) - int(charged[0]) + cache))
    return left


def _number_after(key: str, path: str) -> int:
    words = _words(path)
    return int(words[words.index(key) + 1]) if key in words else 0


def _groups(root: str, controller: str) -> list[str]:
    """The folders of this process's groups and of all groups above them, whose limits apply too.

    Some may not exist: a container can have its own group at the top, although it is told the host's path.
    """
    top = f"{root}/sys/fs/cgroup"
    folders = [top, f"{top}/{controller}"]
    for line in _text(f"{root}/proc/self/cgroup").splitlines():
        controllers, _, path = line.partition(":")[2].partition(":")
        if controllers and controller not in controllers.split(","):
            continue
        folder = f"{top}/{controller}" if controllers else top
        for name in filter(None, path.split("/")):
            folder += f"/{name}"
            folders.append(folder)
    return folders


def _words(path: str) -> list[str]:
    return _text(path).split()


def _text(path: str) -> str:
    try:
        with open(path, "rb") as file:
            return os.fsdecode(file.read())
    except OSError:
        return ""
