"""How one end of a stream waits for the other.

A task lends its slot meanwhile. Unlike in other waits, it never runs another task on top of its stack: the
two ends have to take turns, and could not if one ran inside the other.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from ..._session.threads.engine import Engine
from ..call import Reply, wait_async
from . import limits


def wait_blocking(engine: Engine, awaited: Reply, task: int = 0) -> None:
    """Block until `awaited` is done. `task` is the sequence number of the producer, if a reader waits."""
    lead = engine.lead
    if not lead.wait_for(awaited, limits.LEND_AFTER_SECONDS):
        with _lending(engine, task):
            while not lead.wait_for(awaited, None if engine.blocked is None else limits.STOP_LOOK_SECONDS):
                pass


async def wait_in_loop(engine: Engine, awaited: Reply, task: int = 0) -> None:
    """Like `wait`, without blocking the event loop."""
    if engine.blocked is None or not await wait_async(awaited, limits.LEND_AFTER_SECONDS, lends=False):
        with _lending(engine, task):
            await wait_async(awaited, None, lends=False)


@contextmanager
def _lending(engine: Engine, task: int) -> Iterator[None]:
    blocked = engine.blocked
    if blocked is None:
        yield
        return
    blocked.enter(task)
    try:
        yield
    finally:
        blocked.leave()
