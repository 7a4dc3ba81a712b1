"""The items of a generator that runs in a task, and how such a task is started."""

from __future__ import annotations

import asyncio
import pickle
import secrets
from collections.abc import Callable
from concurrent.futures import CancelledError
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any, Final, Generic, TypeVar

from isthmus_bridge.values import neutral

from ..._base.interrupts import raise_if_from_handler
from ..._protocol import wire
from ..._session.future_internals import set_limits, shown_id
from ..._session.link.option_sets import DEFAULTS
from ..._session.threads.engine import Engine
from ..._tasks.definitions import named
from ..._tasks.owner import AnyView, client_and_options, session_of
from ..._tasks.swift_calls import submit_swift
from ..._tasks.task import TaskFunction
from ..._tasks.ties.functions import find, resolved
from ..._tasks.ties.hosts import on_hosted_workers
from ...errors import ResultNotLoadable, TaskLost, ValueLost
from ...future import Future
from ...options import SwiftFunction, TaskOptions
from ..handle import calls_of
from .hanging_up import loop_begins
from .heads import restored
from .producer import produce
from .protocol import Ticket
from .reader import News, Reader
from .waiting import wait_blocking, wait_in_loop

if TYPE_CHECKING:
    from typing_extensions import Self

T_co = TypeVar("T_co", covariant=True)

_loads: Final = pickle.loads


class Stream(Generic[T_co]):
    """The items that a task yields, for `for` and `async for`; see `Client.stream`.

    Like a generator, it is read once, by one thread or coroutine at a time.

    A timeout of `wait_for(anext(stream), 5)` leaves the stream running. A reference cycle can keep a dropped
    stream alive, so the client calls `gc.collect()` now and then while a stream is not being read. A detached
    client cannot create streams.

    Each item is serialized when it is yielded, so the generator may reuse a buffer. Items that follow each
    other quickly are buffered for a millisecond, or until a call of C code that holds the GIL returns.

    An item above 1 MiB travels like a value from `put`, and the generator stays at most two such items ahead.
    On one machine, the reader maps it from shared memory. Otherwise it passes through the scheduler, and with
    `--state` it is also stored. `isthmus results` lists unread large items as a batch. If they are lost
    together with their task, the stream fails with `ValueLost`.

    The check of a resumed stream can fail without cause, because equal sets can have different checksums.
    """

    def __init__(self, view: AnyView, reader: Reader) -> None:
        self._reader = reader
        # Keep a reference to the client, since it is in use.
        self._view = view
        self._submitter = session_of(view)
        #: The rest of the write that is being taken, the next item last.
        self._batch: list[tuple[int, bytes]] = []
        self._taken = 0
        #: The last pickle that came with its head.
        self._whole = b""
        #: The future of the next item, if that is large and was asked for.
        self._large: Future[Any] | None = None
        self._is_closed = False

    @property
    def future(self) -> Future[Any]:
        """The future of the task that runs the generator. Its result is the generator's return value."""
        return self._reader.task

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> T_co:
        reader = self._reader
        try:
            while not self._batch and not self._refill(StopIteration):
                reader.is_awaited = True
                wait_blocking(reader.calls.engine, News(reader), reader.task.sequence)
        except KeyboardInterrupt:
            reader.calls.engine.cancel_interrupted([reader.task.sequence])
            raise
        finally:
            reader.is_awaited = False
        return self._take(StopIteration)

    def __aiter__(self) -> Self:
        loop_begins(self._reader)
        return self

    async def __anext__(self) -> T_co:
        reader = self._reader
        if not self._batch and reader.items:
            # Items may always be there, and other coroutines must run too.
            await asyncio.sleep(0)
        while not self._batch and not self._refill(StopAsyncIteration):
            reader.is_awaited = True
            try:
                await wait_in_loop(reader.calls.engine, News(reader), reader.task.sequence)
            finally:
                reader.is_awaited = False
        for codec, data in self._batch[-1:]:
            if codec == wire.RAW:
                # Unlike a plain `await`, this leaves the future as it is if the coroutine is cancelled.
                arrival = asyncio.wrap_future(self._attached(data))
                arrival.add_done_callback(lambda done: done.cancelled() or done.exception())
                await asyncio.wait([arrival])
        return self._take(StopAsyncIteration)

    def close(self) -> None:
        """Stop the task and end the iteration, without waiting. Any thread may call this."""
        self._is_closed, self._batch, self._large = True, [], None
        self._reader.stop(CancelledError())
        self._reader.items.clear()

    async def aclose(self) -> None:
        """The same as `close`, for `contextlib.aclosing`."""
        self.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()

    def __del__(self) -> None:
        reader = getattr(self, "_reader", None)
        if reader is not None:
            reader.stop(CancelledError())

    def __reduce__(self) -> Any:
        """Raise `TypeError`, because it belongs to the connection of its client."""
        raise TypeError(f"{self!r} cannot be pickled: start the stream in the task that reads it")

    def __repr__(self) -> str:
        return f"<Stream of task {shown_id(self.future)}, {self._taken} items taken>"

    def _refill(self, end: type[Exception]) -> bool:
        """Go on to the next write. Returns false if there is none yet; raises how the stream has ended."""
        reader = self._reader
        # In this order, because items arrive before the end.
        has_ended = reader.has_ended
        if self._is_closed:
            raise end
        if reader.items:
            # No calls in these lines; see `interrupts`.
            self._batch = reader.items[0][::-1]
            del reader.items[0]
            return True
        if not has_ended:
            return False
        error = reader.why_stopped or (None if reader.task.done() else reader.error)
        self.close()
        if error is None:
            reader.task.result()
        raise error or end

    def _take(self, end: type[Exception]) -> T_co:
        batch = self._batch
        try:
            codec, data = batch[-1]
        except IndexError:
            # Another thread has closed the stream.
            raise end from None
        item: T_co
        try:
            if codec == wire.PICKLE and data[0]:
                self._whole = data
                item = _loads(data)
            elif codec == wire.PICKLE:
                item = _loads(restored(data, self._whole))
            elif codec == wire.NEUTRAL:
                item = neutral.unpack(data)
            else:
                item, self._large = self._attached(data).result(), None
        except Exception as error:
            raise_if_from_handler(error)
            unreadable = self._unreadable(error, is_large=codec == wire.RAW)
            self.close()
            raise unreadable from error
        del batch[-1]
        self._taken += 1
        if not batch:
            self._reader.took(self._taken)
        return item

    def _attached(self, original: bytes) -> Future[Any]:
        """The future of a large item, whose payload names a value in a batch."""
        if self._large is None:
            payload = wire.Payload(wire.RAW, original, ())
            self._large = self._submitter.add(
                0, DEFAULTS, wire.KIND_PYTHON, payload, [], flags=wire.IS_ATTACHED
            )
        return self._large

    def _unreadable(self, error: Exception, *, is_large: bool) -> BaseException:
        item = f"item {self._taken + 1} of the stream of task {self.future.task_id}"
        if not is_large or isinstance(error, ResultNotLoadable):
            return ResultNotLoadable(f"{item} cannot be loaded here: {type(error).__name__}: {error}")
        why = "its task was stopped or lost" if isinstance(error, TaskLost) else error
        return self._reader.why_stopped or ValueLost(f"{item} is large, and cannot be fetched: {why}")


def start(
    view: AnyView,
    function: Callable[..., Any],
    args: tuple[Any, ...],
    kwargs: dict[str, Any],
    submit: Callable[..., Future[Any]] | None = None,
) -> Stream[Any]:
    """Submit a task that calls `function` and sends what it yields. A pool has a `submit` of its own."""
    if not callable(function) and not find(function):
        raise TypeError(f"stream takes a generator function and its arguments, not {function!r}")
    calls = calls_of(view)
    submitter, options = session_of(view), client_and_options(view)[1]
    if isinstance(function, TaskFunction):
        options, function = function.merged_options(options), function.importable()
    options = on_hosted_workers(calls.engine, options)
    _check(options, calls.engine)
    options.check_retries()
    # An engine cannot send items, and a stream that has started there could not be moved.
    function, options = resolved(
        calls.engine, function, replace(options, backend=options.backend or "native")
    )
    ticket: Ticket = {
        "isthmus.stream": secrets.token_hex(16),
        "resumes": options.idempotent is True,
        "neutral": options.result in {"neutral", "raw"},
        "asyncio": options.mode == "asyncio",
    }
    if options.idempotent is None and not options.retries:
        # Another attempt could not go on anyway, and the outcome of the lost one says what has happened.
        options = replace(options, idempotent=False)
    role = options.role and options.role._replace(is_stream=True)
    number = submitter.options(replace(options, result=None, role=role))
    reader = Reader(calls, ticket["isthmus.stream"])
    try:
        # The call comes before the task, so that the producer finds its reader.
        calls.add(reader)
        if isinstance(function, SwiftFunction):
            task = (submit or partial(submit_swift, submitter))(function, (*args, ticket), kwargs, number)
        else:
            task = (submit or submitter.submit)(
                produce, (ticket, function, *args), kwargs, named(function, number)
            )
    except BaseException:
        calls.give_up(reader)
        raise
    set_limits(task, options.time_limits)
    reader.follow(task)
    return Stream(view, reader)


def _check(options: TaskOptions, engine: Engine) -> None:
    if engine.ledger.detached:
        raise ValueError("a stream needs its reader, so a detached client has none: put the items in a queue")
    if options.cache:
        raise ValueError("the items of a stream are not cached: say cache=False")
    if options.has_engine:
        raise ValueError(f"a stream runs only on the cluster's own workers, not on {options.backend!r}")
