"""Turns the elements of a `map` into tasks.

The calls of a chunk are unpickled together, so they share an argument that occurs in several of them. They
also wait for each other's futures, whose values must fit into one store together. Therefore calls with
futures or large arrays are sent one by one, unless the user has chosen the size of the chunks.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any

from isthmus_bridge.chunks import run_chunk
from isthmus_bridge.references import Reference, are_possible, replaced

from .. import _limits as limits
from .. import _wire as wire
from .._engine.engine import Engine
from .._interrupts import raise_if_from_handler
from .._pickling.diagnosis import too_large_calls, wrapped
from .._pickling.packing import pack
from .._submitter import Submitter
from ..errors import LimitExceeded
from ..future import Future, keep
from ..options import SwiftFunction, TaskOptions
from .pace import Chunk, Columns, Pace


class Sender:
    """Submits the calls of one function. If `chunked` is false, each task is a plain call."""

    def __init__(
        self,
        engine: Engine,
        submitter: Submitter,
        function: Callable[..., Any] | SwiftFunction,
        options: TaskOptions,
        pace: Pace,
        chunked: bool,
    ) -> None:
        self._engine = engine
        self._submitter = submitter
        self._function = function
        self._has_engine = options.has_engine
        self._pace = pace
        self._chunked = chunked
        self._options = submitter.named(function, submitter.options(options))
        self._number = 0
        if not isinstance(function, SwiftFunction):
            self._number = submitter.define_value(partial(run_chunk, function) if chunked else function)

    def send(self, columns: Columns) -> list[Chunk]:
        """Submit these calls as one chunk, or else one by one."""
        length = len(columns[0])
        found: list[Reference] = []
        sent = replaced(columns, found) if self._has_engine and are_possible() else columns
        try:
            future = self._submitted(sent)
        except LimitExceeded as error:
            calls = list(zip(*columns, strict=True))
            raise too_large_calls(self._engine, self._function, calls, error) from None
        if future is None:
            rows = ([[column[row]] for column in columns] for row in range(length))
            return [chunk for row in rows for chunk in self.send(row)]
        if found:
            keep(future, found)
        # All results will be returned, so request them now. The request is sent with the next frame.
        self._engine.link.unfetched.fetch(future)
        return [Chunk(future, columns, length)]

    def _submitted(self, columns: Columns) -> Future[Any] | None:
        """The future of a task with these calls; None if they must not share one."""
        submitter, function, pace = self._submitter, self._function, self._pace
        args = tuple(columns) if self._chunked else tuple(column[0] for column in columns)
        if isinstance(function, SwiftFunction):
            return submitter.submit_swift(function, args, {}, self._options, late=True, chunked=self._chunked)
        try:
            data, buffers, futures = pack(
                self._engine, ((args,) if self._chunked else args, {}), submitter.keep
            )
        except LimitExceeded:
            raise
        except Exception as error:
            raise_if_from_handler(error)
            return submitter.failed(wrapped(error, f"{error} [among the elements of map]"), late=True)
        pace.is_single = bool(futures) or any(len(one) > limits.VALUE_BYTES_UNASKED_MAX for one in buffers)
        if pace.is_single and not pace.fixed and len(columns[0]) > 1:
            return None
        payload = wire.Payload(wire.PICKLE, data, buffers)
        return submitter.add(self._number, self._options, wire.KIND_PYTHON, payload, futures, late=True)

    def forget(self) -> None:
        """No further call is sent."""
        number, self._number = self._number, 0
        if number:
            self._submitter.forget(number)
