"""The client fills a segment again only when nobody holds it."""

from __future__ import annotations

import contextlib
import fcntl
import os
import random
import signal
import socket
from collections.abc import Callable
from pathlib import Path

import pytest
from kit.cluster import eventually

from isthmus._base import limits
from isthmus._transport import mappings, segments, spares
from isthmus_bridge.base import machine

SIZE = limits.SEGMENT_BYTES_MIN + 123
#: Lets go of a value, and returns whether it still had its bytes.
Release = Callable[[], bool]

pytestmark = pytest.mark.filterwarnings("ignore:.*fork.*:DeprecationWarning")


@pytest.fixture(autouse=True)
def own_spares(monkeypatch: pytest.MonkeyPatch) -> None:
    """Earlier tests may have left segments, or have met a scheduler that takes none. Time does not count."""
    monkeypatch.setattr(limits, "SPARE_SEGMENT_IDLE_SECONDS", 3600)
    for name, value in (("_kept", []), ("_recent_sizes", [])):
        monkeypatch.setattr(spares.spares, name, value)


def written(*pieces: bytes) -> memoryview:
    view = segments.joined(pieces)
    assert isinstance(view, memoryview)
    return view


def descriptor(view: memoryview) -> int:
    found = segments.descriptor_of(view)
    assert found is not None
    return found


def inode(view: memoryview) -> int:
    return os.fstat(descriptor(view)).st_ino


def open_files() -> set[int]:
    """The inodes behind the descriptors of this process."""
    found = set()
    for path in Path("/proc/self/fd").iterdir():
        with contextlib.suppress(OSError):
            if "isthmus-value" in os.readlink(path):
                found.add(path.stat().st_ino)
    return found


def kept_view(view: memoryview, content: bytes) -> Release:
    return lambda: view.tobytes() == content


def mapping_without_descriptor(view: memoryview, content: bytes) -> Release:
    mapped = segments.view_of(os.dup(descriptor(view)))
    assert mapped is not None
    return kept_view(mapped, content)


def descriptor_in_socket(view: memoryview, content: bytes) -> Release:
    sender, receiver = socket.socketpair()
    with sender:
        socket.send_fds(sender, [b"x"], [descriptor(view)])

    def release() -> bool:
        with receiver:
            mapped = segments.view_of(socket.recv_fds(receiver, 1, 1)[1][0])
        return mapped is not None and mapped.tobytes() == content

    return release


def stopped_child(view: memoryview, content: bytes) -> Release:
    if (child := os.fork()) == 0:
        try:
            os.kill(os.getpid(), signal.SIGSTOP)
            # The child writes segments of its own, which must not be those of its parent.
            written(bytes(len(content)))
            os._exit(view.tobytes() != content)
        finally:
            os._exit(2)
    os.waitpid(child, os.WUNTRACED)

    def release() -> bool:
        os.kill(child, signal.SIGCONT)
        return os.waitpid(child, 0)[1] == 0

    return release


HOLDERS = [kept_view, mapping_without_descriptor, descriptor_in_socket, stopped_child]


@pytest.mark.parametrize("hold", HOLDERS)
def test_a_segment_is_filled_again_exactly_when_its_holder_has_gone(
    hold: Callable[[memoryview, bytes], Release],
) -> None:
    written(bytes(SIZE))
    view = written(b"a" * SIZE)
    first = inode(view)
    release = hold(view, b"a" * SIZE)
    del view
    other = written(b"b" * SIZE)
    assert inode(other) != first
    assert release()
    del release
    again = written(b"c" * SIZE)
    assert (inode(again), again.tobytes()) == (first, b"c" * SIZE)


@pytest.mark.parametrize("seed", range(3))
def test_random_holders_keep_their_bytes(seed: int) -> None:
    chance = random.Random(seed)
    noise = chance.randbytes(4 * SIZE)
    held: list[Release] = []
    inodes = []
    try:
        for _ in range(120):
            content = noise[chance.randrange(SIZE) :][: chance.choice([SIZE, SIZE, 2 * SIZE + 1])]
            cut = chance.randrange(len(content))
            view = written(content[:cut], b"", content[cut:])
            assert view.tobytes() == content
            inodes.append(inode(view))
            if chance.random() < 0.3:
                held.append(chance.choice(HOLDERS)(view, content))
            del view
            if held and chance.random() < 0.4:
                assert held.pop(chance.randrange(len(held)))()
    finally:
        intact = [release() for release in held]
    assert all(intact)
    assert len(set(inodes)) < len(inodes) - 20


def test_two_threads_fill_a_large_segment_again() -> None:
    size = limits.SEGMENT_TWO_THREADS_BYTES_MIN + 4097
    written(bytes(size))
    first = inode(written(b"\xff" * size))
    content = (bytes(range(251)) * (size // 251 + 1))[:size]
    view = written(content[:77], content[77:])
    assert inode(view) == first
    assert view.tobytes() == content


def test_a_reader_cannot_change_a_segment() -> None:
    written(bytes(SIZE))
    view = written(b"a" * SIZE)
    with open(f"/proc/self/fd/{descriptor(view)}", "r+b", buffering=0) as file:
        with pytest.raises(PermissionError):
            file.write(b"b")
        with pytest.raises(PermissionError):
            file.truncate(1)


def test_a_size_that_occurs_once_is_not_kept() -> None:
    before = open_files()
    for extra in range(20):
        written(bytes(SIZE + extra))
    assert open_files() <= before


def test_no_more_than_the_limit_are_kept() -> None:
    before = open_files()
    views = [written(bytes(SIZE)) for _ in range(3 * limits.SPARE_SEGMENTS_MAX)]
    del views
    assert len(open_files() - before) == limits.SPARE_SEGMENTS_MAX


@pytest.mark.parametrize("cause", ["idle", "short of memory"])
def test_spare_segments_are_given_up(monkeypatch: pytest.MonkeyPatch, cause: str) -> None:
    written(bytes(SIZE))
    kept = inode(written(bytes(SIZE)))
    assert kept in open_files()
    if cause == "idle":
        monkeypatch.setattr(limits, "SPARE_SEGMENT_IDLE_SECONDS", 0)
    else:
        monkeypatch.setattr(machine, "available_bytes", lambda: SIZE)
    eventually(lambda: kept not in open_files(), "the segment is closed")


def test_a_forked_child_does_not_keep_the_memory() -> None:
    written(bytes(SIZE))
    kept = inode(written(bytes(SIZE)))
    if (child := os.fork()) == 0:
        os._exit(kept in open_files() or f" {kept} " in Path("/proc/self/maps").read_text())
    assert os.waitpid(child, 0)[1] == 0


def test_nothing_is_reused_if_the_system_does_not_keep_the_lock(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(fcntl, "flock", lambda *_: None)
    monkeypatch.setattr(spares, "_is_supported", spares._is_supported.__wrapped__)
    for _ in range(3):
        view = written(bytes(SIZE))
        assert fcntl.fcntl(descriptor(view), mappings.GET_SEALS) & mappings.SEAL_WRITE
