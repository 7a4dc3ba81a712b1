"""The process from which a worker's executors are forked; see docs/internals/hosting-python.md.

A template reports no problem. It ends, and the worker starts another one. If it has not forked yet, the
worker spawns executors instead, which report what keeps them from starting.
"""

from __future__ import annotations

import _socket
import gc
import importlib
import os
import site
import sys
import time
from typing import Final

import _isthmus
from isthmus_bridge.executors import preloading
from isthmus_bridge.pickles import script_classes
from isthmus_bridge.runtime import finalization, imports

__all__ = ["serve"]

#: The worker gives a template the descriptors that an executor can have, so that no file gets their numbers.
_DESCRIPTORS: Final = range(6)
_SOCKET: Final = 3
_VARIABLE: Final = "ISTHMUS_EXECUTOR_LIFE"
#: Each executor would otherwise import these for its first function or its actor.
_COMMON: Final = (
    "isthmus_bridge.pickles.classes",
    "isthmus_bridge.pickles.attributes",
    "isthmus_bridge.pickles.marks",
    "isthmus_bridge.executors.hosting.hosts",
    "isthmus_bridge.executors.hosting.lasting",
)


def serve() -> None:
    """Fork an executor for each request of the worker. This returns only in the executors."""
    # A `sitecustomize` may have started an agent for traces, which each process needs for itself.
    if preloading.unshareable(_DESCRIPTORS, threads=1):
        os._exit(1)
    for name in _COMMON:
        importlib.import_module(name)
    mark, descriptors = _fork_on_request(_stamps())
    for number in _DESCRIPTORS[len(descriptors) :]:
        os.close(number)
    for number, descriptor in enumerate(descriptors):
        os.dup2(descriptor, number)
        os.close(descriptor)
    _isthmus.connect(mark)
    os.environ[_VARIABLE] = mark
    imports.history.began = time.time_ns()
    script_classes.begin_run()
    preloading.reseed()


def _stamps() -> dict[str, imports.Stamp | None]:
    """The files that a new Python would have read. An installer changes the time of `site-packages`."""
    places = [one for one in sys.path if imports.is_installed(one + os.sep) or not os.path.isdir(one)]
    found = {path: imports.stamp(path) for path in (sys.executable, site.getusersitepackages(), *places)}
    return found | {path: imports.history.stamps[path] for path in imports.history.versions}


def _fork_on_request(stamps: dict[str, imports.Stamp | None]) -> tuple[str, list[int]]:
    """Returns, in an executor, its mark and its descriptors."""
    worker = _socket.socket(fileno=_SOCKET)
    worker.setblocking(True)
    sys.stdout.flush()
    sys.stderr.flush()
    finalization.order_young_objects()
    # The collector writes to each object that it visits, which would copy the template's pages.
    gc.freeze()
    worker.send(bytes(4))
    while True:
        mark, control, _, _ = worker.recvmsg(64, _socket.CMSG_SPACE(4 * len(_DESCRIPTORS)))
        if not control or any(imports.stamp(path) != known for path, known in stamps.items()):
            os._exit(0)
        descriptors = memoryview(control[0][2]).cast("i").tolist()
        process = _isthmus.fork()
        if process == 0:
            worker.detach()
            return mark.decode(), descriptors
        if process < 0:
            os._exit(1)
        for descriptor in descriptors:
            os.close(descriptor)
