"""Saves the state of an actor in the scheduler, and gives it back after a restart."""

from __future__ import annotations

import contextlib
import inspect
import pickle
import sys
import threading
from typing import TYPE_CHECKING, Any

from isthmus_bridge.base import client_features
from isthmus_bridge.pickles.pickling import dump_by_value

if TYPE_CHECKING:
    from asyncio import AbstractEventLoop
    from collections.abc import AsyncIterator, Callable, Iterator

__all__ = ["Checkpoints"]


class Checkpoints:
    """The checkpoints of one instance. With a period of 0, each answer waits until the state is stored."""

    def __init__(self, instance: Any, period: float) -> None:
        self._instance = instance
        self._period = period
        self._store = client_features.load().checkpoint_store()
        #: Held during a call of a serial actor, so that no checkpoint has half of its changes.
        self._quiet: contextlib.AbstractContextManager[Any] = contextlib.nullcontext()
        #: Held from taking a state until it is sent, so that a newer state is never overtaken.
        self._ordering = threading.RLock()
        self._loop: AbstractEventLoop | None = None
        self._last: tuple[bytes, Any] | None = None
        self._is_changed = False
        #: Whether the last periodic save has failed. Callers then wait for a save, and so get its error.
        self._is_failing = False
        self._has_ended = threading.Event()

    def begin(self, *, is_serial: bool, loop: AbstractEventLoop | None) -> None:
        """Restore the last checkpoint, if there is one, and save from now on."""
        data = self._store.load()
        if data is not None:
            self._instance.__restore__(pickle.loads(data))
        self._loop = loop
        if is_serial:
            self._quiet = threading.RLock()
        if 0 < self._period < threading.TIMEOUT_MAX:
            threading.Thread(target=self._repeat, name="isthmus checkpoints", daemon=True).start()

    def around(self, call: Callable[[], Any]) -> Any:
        """Make a call. A method that raises an exception may have changed the state too."""
        with self._quiet:
            self._is_changed = True
            try:
                value = call()
            except Exception:
                self.answering()
                raise
            if inspect.iscoroutine(value):
                return self._awaited(value)
            if inspect.isgenerator(value):
                return self._iterated(value)
            if inspect.isasyncgen(value):
                return self._iterated_async(value)
            self.answering()
            return value

    async def _awaited(self, coroutine: Any) -> Any:
        try:
            value = await coroutine
        except Exception:
            await self.answering_async()
            raise
        await self.answering_async()
        return value

    def _iterated(self, items: Iterator[Any]) -> Iterator[Any]:
        with self._quiet:
            try:
                yield from items
            finally:
                self.answering()

    async def _iterated_async(self, items: Any) -> AsyncIterator[Any]:
        try:
            async for item in items:
                yield item
        finally:
            await items.aclose()
            await self.answering_async()

    def answering(self) -> None:
        """Call it before a caller gets a value, an error or an item. Raises if the state cannot be saved."""
        self._is_changed = True
        if not self._period or self._is_failing:
            self._store.wait(self._save())

    async def answering_async(self) -> None:
        """Like `answering`, without blocking the event loop."""
        self._is_changed = True
        if not self._period or self._is_failing:
            await self._store.wait_async(self._save())

    def _save(self) -> Any:
        """Send the present state, unless it was the last one sent. Returns the future of its confirmation."""
        with self._quiet, self._ordering:
            self._is_changed = False
            data = dump_by_value(self._instance.__checkpoint__())
            if self._last is None or self._last[0] != data or self._last[1].error is not None:
                self._last = data, self._store.save(data)
            return self._last[1]

    def _repeat(self) -> None:
        while not self._has_ended.wait(self._period):
            if not self._is_changed:
                continue
            try:
                self._store.wait(self._save() if self._loop is None else self._save_in(self._loop))
            except Exception:
                self._is_changed = True
                self._is_failing = True
            else:
                self._is_failing = False

    def _save_in(self, loop: AbstractEventLoop) -> Any:
        import asyncio

        async def save() -> Any:
            return self._save()

        return asyncio.run_coroutine_threadsafe(save(), loop).result()

    def end(self) -> None:
        """Save once more, because the actor may be moving to another worker."""
        self._has_ended.set()
        try:
            self._store.wait(self._save())
        except Exception as error:
            name = type(self._instance).__qualname__
            sys.stderr.write(
                f"the checkpoint of the actor {name} was not saved: {type(error).__name__}: {error}\n"
            )
