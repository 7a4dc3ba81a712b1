"""Turns the elements of a `map` into tasks.

Unless the user has chosen the size of the chunks, they must not change any result. So each call gets its own
copy of its arguments and of its function. Calls with futures or large arguments are sent one by one, because
the calls of a chunk wait for each other's futures, whose values they share, and which must fit into one store
together.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, nullcontext
from functools import partial
from typing import Any, cast

from isthmus_bridge.base.client_features import hooks, observers
from isthmus_bridge.pickles.captured import holds_state
from isthmus_bridge.tasks.chunks import run_chunk

from ..._base import limits as client_limits
from ..._base.folder import move_from
from ..._base.function_names import function_name
from ..._base.interrupts import raise_if_from_handler
from ..._protocol import wire
from ..._session.link.option_sets import with_name
from ..._values.pickling.diagnosis import too_large_calls, wrapped
from ..._values.pickling.handles import HandleError
from ..._values.pickling.packing import has_script_class, pack
from ...errors import LimitExceeded, NotSerializable
from ...future import Future
from ...options import SwiftFunction, TaskOptions
from ..submitter import Submitter
from ..swift_calls import submit_swift
from ..ties.values import has_handle, submit_tied
from . import limits
from .copies import ChunkTooLarge, Copied, separated
from .pace import Chunk, Columns, Pace


class Sender:
    """Submits the calls of one function. If `chunked` is false, each task is a plain call."""

    def __init__(
        self,
        submitter: Submitter,
        function: Callable[..., Any] | SwiftFunction,
        options: TaskOptions,
        pace: Pace,
        chunked: bool,
        is_foreign: bool,
    ) -> None:
        self._engine = submitter.engine
        self._submitter = submitter
        self._function = function
        self._pace = pace
        self._chunked = chunked
        self._options = submitter.options(options)
        self._number = 0
        #: Whether the function contains an object of an engine, so that each task has to contain it.
        self._has_handle = False
        self._context: Callable[[], AbstractContextManager[None]] = nullcontext
        if hooks:
            from isthmus_bridge.tasks.hooks import pinned

            self._context = pinned()
        name = function_name(function)
        options.check_retries()
        #: Later chunks are sent from another thread, when the program may be in another folder.
        self._move = move_from(self._engine.start_folder)
        # An engine has to recognise its own object as the function of the task.
        is_copied = not is_foreign and not isinstance(function, SwiftFunction) and holds_state(function)
        if options.uses_cache() and type(function) is not SwiftFunction:
            function = submitter.cached().wrapped(function, options, is_whole_task=not chunked)
        if not isinstance(function, SwiftFunction):
            self._options = with_name(self._options, f"map({name})" if chunked else name)
            self._called = partial(run_chunk, function) if chunked else function
            stand_in: object = None
            if is_copied and pace.fixed:
                stand_in = Copied(self._called, name)
            elif is_copied:
                stand_in = partial(run_chunk, cast("Any", Copied(function, name)))
            try:
                self._number = submitter.definitions.define_value(self._called, stand_in)
            except NotSerializable:
                if not has_handle(submitter.engine, function):
                    raise
                self._has_handle = True
        self._is_copied = is_copied

    def send(self, columns: Columns) -> Iterator[Chunk]:
        """Submit these calls in as few chunks as possible, and yield each at once."""
        if observers:
            observers[0]("isthmus.submit", (self._function, columns))
        try:
            with self._context():
                future = self._submitted(columns)
        except LimitExceeded as error:
            calls = list(zip(*columns, strict=True))
            raise too_large_calls(self._engine, self._function, calls, error) from None
        if future is None:
            yield from self.send_halves(columns)
            return
        # All results will be returned, so request them now. The request is sent with the next frame.
        self._engine.link.unfetched.fetch(future)
        yield Chunk(future, columns, len(columns[0]))

    def send_halves(self, columns: Columns) -> Iterator[Chunk]:
        """Like `send`, but in at least two chunks."""
        middle = len(columns[0]) // 2
        for part in (slice(0, middle), slice(middle, None)):
            yield from self.send([column[part] for column in columns])

    def _submitted(self, columns: Columns) -> Future[Any] | None:
        """The future of a task with these calls; None if they must not share one."""
        submitter, function, pace = self._submitter, self._function, self._pace
        args = tuple(columns) if self._chunked else tuple(column[0] for column in columns)
        if isinstance(function, SwiftFunction):
            return submit_swift(
                submitter,
                function,
                args,
                {},
                self._options,
                late=True,
                chunked=self._chunked,
                move=self._move,
            )
        call: tuple[Any, Any, Any] = self._called, (args,) if self._chunked else args, {}
        may_split = not pace.fixed and len(columns[0]) > 1
        copies = separated(args) if may_split else args
        sent = call[1:] if copies is args else ((copies,), {})
        is_of_script = has_script_class(column[0] for column in columns)
        try:
            data, views, futures = pack(self._engine, sent, memoryview, is_of_script=is_of_script)
        except ChunkTooLarge:
            pace.is_single = True
            return None
        except HandleError:
            pace.is_single = True
            if may_split:
                return None
            return submit_tied(submitter, call, self._options, late=True)
        except LimitExceeded:
            raise
        except Exception as error:
            raise_if_from_handler(error)
            return submitter.failed(wrapped(error, f"{error} [among the elements of map]"), late=True)
        is_large = len(data) > limits.CHUNK_PICKLE_BYTES_MAX
        is_large = is_large or any(len(view) > client_limits.VALUE_BYTES_UNASKED_MAX for view in views)
        has_copies = self._is_copied or copies is not args
        pace.is_single = is_large or bool(futures) or (self._has_handle and has_copies)
        if pace.is_single and may_split:
            return None
        if self._has_handle:
            return submit_tied(submitter, call, self._options, late=True)
        payload = wire.Payload(wire.PICKLE, data, list(map(submitter.keep, views)))
        return submitter.add(
            self._number, self._options, wire.KIND_PYTHON, payload, futures, late=True, move=self._move
        )

    def forget(self) -> None:
        """No further call is sent."""
        number, self._number = self._number, 0
        if number:
            self._submitter.definitions.forget(number)
