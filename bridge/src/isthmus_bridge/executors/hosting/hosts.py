"""The life of a host: chooses how its guests run, and makes and ends an actor."""

from __future__ import annotations

import sys
import traceback
from types import CoroutineType
from typing import Any

import _isthmus
from isthmus_bridge.executors import work
from isthmus_bridge.executors.hosting.house import House, Loaded, Loader
from isthmus_bridge.runtime import finalization, guests
from isthmus_bridge.tasks import actors, calls
from isthmus_bridge.tasks.actors import resident

__all__ = ["Host"]

# asyncio and ctypes take long to import, so each kind of host imports only what it needs.


class Host:
    """The task that is running, as a host. Call `end` whatever happens."""

    def __init__(self, loader: Loader) -> None:
        self._loader = loader
        guests.host.attempt = _isthmus.running()

    def serve_tasks(self, mode: int) -> None:
        """Run the tasks of the option `concurrency` until there are no more."""
        house = House(self._loader, is_actor=False)
        if mode == work.THREAD_HOST:
            from isthmus_bridge.executors.hosting import threads

            threads.serve(house)
        else:
            from isthmus_bridge.executors.hosting import loop

            loop.run(loop.serve(house))

    def serve_actor(self, item: work.Work) -> bool:
        """Make the actor, and run its calls. Returns true at once if they are left to the executor's loop."""
        guests.host.actor = guests.host.attempt
        constructor = [Loaded(*self._loader.load(item))]
        kind = actors.class_of(constructor[0].call)
        if kind is None or not actors.is_asynchronous(kind):
            _construct(constructor.pop())
            instance = resident.instance
            if not isinstance(instance, CoroutineType) and not actors.is_asynchronous(type(instance)):
                return self._serve_synchronous()
        from isthmus_bridge.executors.hosting import loop

        loop.run(self._serve_asynchronous(constructor))
        return False

    def _serve_synchronous(self) -> bool:
        is_serial = _isthmus.concurrency() <= 1
        self._move_in(is_serial=is_serial, loop=None)
        if is_serial:
            _isthmus.begin_hosting(True)
            guests.host.is_serial = True
            return True
        from isthmus_bridge.executors.hosting import threads

        threads.serve(House(self._loader, is_actor=True))
        return False

    async def _serve_asynchronous(self, constructor: list[Loaded]) -> None:
        import asyncio

        from isthmus_bridge.executors.hosting import loop

        # Inside the loop, so that the constructor can start tasks.
        if constructor:
            _construct(constructor.pop())
        if isinstance(resident.instance, CoroutineType):
            resident.instance = await resident.instance
        self._move_in(is_serial=False, loop=asyncio.get_running_loop())
        await loop.serve(House(self._loader, is_actor=True))
        try:
            stopping = self._move_out()
            if isinstance(stopping, CoroutineType):
                await stopping
        except Exception as error:
            _report(error)

    def _move_in(self, *, is_serial: bool, loop: Any) -> None:
        period = actors.checkpoint_period(type(resident.instance))
        if period is not None:
            from isthmus_bridge.executors.hosting.checkpoints import Checkpoints

            checkpoints = Checkpoints(resident.instance, period)
            checkpoints.begin(is_serial=is_serial, loop=loop)
            resident.checkpoints = checkpoints
        resident.is_here = True

    def _move_out(self) -> Any:
        """Save the last checkpoint and let the actor clean up, once. Returns what its method returns."""
        if not resident.is_here:
            return None
        resident.is_here = False
        if resident.checkpoints is not None:
            resident.checkpoints.end()
        stop = getattr(type(resident.instance), "__stop__", None)
        return None if stop is None else stop(resident.instance)

    def _stop(self) -> None:
        try:
            stopping = self._move_out()
            if isinstance(stopping, CoroutineType):
                from isthmus_bridge.runtime import coroutines

                coroutines.run(stopping)
        except Exception as error:
            _report(error)

    def end(self) -> bool:
        """The host has ended. Its outcome is already decided, so errors are only printed.

        Returns whether the exit of the process stands for that outcome.
        """
        try:
            self._stop()
            while guests.host.actions:
                guests.host.actions.pop(0)("raised")
        except Exception:
            traceback.print_exc()
        finally:
            guests.host.actions.clear()
            guests.host.concurrent = None
            guests.host.attempt, guests.host.actor, guests.host.is_serial = None, None, False
            if resident.instance is not None:
                finalization.order_young_objects()
            resident.instance = resident.checkpoints = resident.bind = None
        return resident.ends_with_process


def _report(error: Exception) -> None:
    sys.stderr.write(f"{traceback.format_exc()}{actors.STOP_FAILED}{type(error).__name__}: {error}\n")


def _construct(constructor: Loaded) -> None:
    if isinstance(constructor.call, calls.Hinted):
        from isthmus_bridge.values import hints

        resident.bind = hints.bind
    resident.instance = constructor.call(*constructor.args, **constructor.kwargs)
