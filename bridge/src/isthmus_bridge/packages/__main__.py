"""Provides one environment for a worker, and keeps it in the cache until the worker ends this process.

It is run as a file, and needs only the standard library, tomli and tomli-w. Standard input is a file with the
client's request. Descriptor 3 is a socket to the worker, which gets these lines:

    note TEXT       something of the project is not used
    progress TEXT
    error TEXT      a line of the reason; the process ends after the last
    local yes       files of this machine are used
    ready FOLDER    the virtual environment

After `local`, the worker sends a byte when another client arrives. The answer is `ready` again, after a note
if one of those files has changed.
"""

from __future__ import annotations

import contextlib
import importlib.util
import os
import queue
import signal
import sys
import threading
from typing import Final

_WORKER: Final = 3


def _say(word: str, text: str) -> None:
    for line in text.splitlines():
        # Packages write what they like, and it ends up on a terminal.
        shown = line if word == "ready" else "".join(one if one.isprintable() else " " for one in line)
        os.write(_WORKER, f"{word} {shown}\n".encode(errors="replace"))


def _end_with_worker(questions: queue.SimpleQueue[bytes]) -> None:
    with contextlib.suppress(OSError):
        while question := os.read(_WORKER, 1):
            questions.put(question)
    # This process leads a group, with uv and what that has started.
    os.killpg(os.getpid(), signal.SIGKILL)


def _load_bridge() -> None:
    """The worker's own, which need not be on the import path."""
    here = os.path.dirname(os.path.realpath(__file__))
    sys.path[:] = [path for path in sys.path if os.path.realpath(path) != here]
    spec = importlib.util.spec_from_file_location("isthmus_bridge", f"{os.path.dirname(here)}/__init__.py")
    assert spec is not None
    sys.modules[spec.name] = importlib.util.module_from_spec(spec)


def _main() -> None:
    _load_bridge()
    from isthmus_bridge.executors import own_client
    from isthmus_bridge.packages import building, plans

    own_client.lend()
    questions: queue.SimpleQueue[bytes] = queue.SimpleQueue()
    threading.Thread(target=_end_with_worker, args=(questions,), daemon=True).start()
    try:
        sys.stdin.buffer.seek(0)
        plan = plans.of(sys.stdin.buffer.read())
        folder = building.provide(plan, _say)
        stamps = building.local_stamps(plan)
    except (plans.PackagesError, OSError) as error:
        _say("error", str(error))
        return
    if stamps:
        _say("local", "yes")
    while True:
        _say("ready", folder)
        questions.get()
        # The worker repeats each note to later clients.
        for path, stamp in building.local_stamps(plan).items():
            if stamps.get(path, stamp) != stamp:
                del stamps[path]
                _say(
                    "note",
                    f"{path} has changed on a worker, and tasks still use the packages that were installed "
                    'before. Add "--refresh" to packages, or wait until no client has used them for 10 s',
                )


if __name__ == "__main__":
    _main()
