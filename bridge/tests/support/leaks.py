"""Searches the places in which other users of a machine could find a secret."""

import contextlib
import os
import threading
from pathlib import Path

from kit.cluster import descendants_of


@contextlib.contextmanager
def command_lines():
    """Those of this test's processes, within the block. Ray's workers replace theirs while they start."""
    seen, is_over = set(), threading.Event()

    def collect():
        while not is_over.wait(0.05):
            for process in descendants_of(os.getpid()):
                with contextlib.suppress(OSError):
                    seen.add(Path(f"/proc/{process}/cmdline").read_bytes())

    thread = threading.Thread(target=collect)
    thread.start()
    try:
        yield seen
    finally:
        is_over.set()
        thread.join()


def files_with(words, *folders):
    found = []
    for path in (one for folder in folders for one in Path(folder).rglob("*")):
        with contextlib.suppress(OSError):
            found += [path] if path.is_file() and any(one in path.read_bytes() for one in words) else []
    return found


def assert_hidden(key, lines, engine):
    """Neither this key nor Ray's token is in these command lines or in the engine's files."""
    words = [key.encode(), os.environ["RAY_AUTH_TOKEN"].encode()]
    assert any(b"--drives" in line for line in lines)
    assert [line for line in lines if any(one in line for one in words)] == []
    assert files_with(words, engine.folder, getattr(engine, "short", engine.folder)) == []
