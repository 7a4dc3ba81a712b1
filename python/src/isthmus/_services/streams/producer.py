"""The function of a stream's task: it calls the user's function, and sends what that yields."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import suppress
from inspect import isawaitable
from typing import Any, Final

from isthmus_bridge import cancellation
from isthmus_bridge.tasks import calls
from isthmus_bridge.tasks.actors import resident

from ..._base import current
from ..._base.function_names import function_name
from ..._session.threads.subtasks import current_attempt
from ..._session.threads.waiting import running_loop
from ..._tasks.running_task import require_native
from ...errors import ClusterError, TaskLost
from ..call import Call, Reply, wait_async
from . import limits
from .items import encode
from .protocol import Ticket
from .splices import Delivered
from .waiting import wait_blocking, wait_in_loop
from .writer import Writer

#: Many streams may start at once in one process, and they should share a client.
_connecting: Final = threading.Lock()


def produce(ticket: Ticket, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
    """Run a stream. Returns what the generator returns, or a coroutine that does."""
    require_native("a stream")
    items, name = function(*args, **kwargs), function_name(function)
    if isinstance(items, Iterator) and not ticket["asyncio"] and running_loop() is None:
        return _run(ticket, items, name)
    sending = _run_in_loop(ticket, _checked(items, name, may_wait=True), name)
    # The executor runs a coroutine only for its main thread.
    if running_loop() is None and threading.current_thread() is not threading.main_thread():
        return asyncio.run(sending)
    return sending


def produce_defined(ticket: Ticket, definition: bytes, /, *args: Any, **kwargs: Any) -> Any:
    """Like `produce`, for Swift's client, which describes the function in the neutral form."""
    functions = calls.Functions()
    functions.define(0, 1, (calls.NEUTRAL, definition, ()))
    return produce(ticket, functions.load(0, 1), *args, **kwargs)


def _checked(items: Any, name: str, *, may_wait: bool) -> Any:
    if isinstance(items, (Iterator, AsyncIterator)) or (may_wait and isawaitable(items)):
        return items
    raise TypeError(
        f"{name} returned {type(items).__qualname__}, but a stream needs a generator or another iterator: "
        "yield the items, or use submit to get the whole value"
    )


def _run(ticket: Ticket, items: Iterator[Any], name: str) -> Any:
    writer = _connect(ticket)
    try:
        try:
            sync = writer.sync()
            _wait(writer, sync)
            delivered = _resume(writer, ticket, sync, name)
            value = _send(writer, items, delivered, ticket)
        finally:
            _close(items)
    except Exception:
        with suppress(ClusterError):
            _finish(writer)
        raise
    except BaseException:
        for call in writer.last_calls()[-1:]:
            writer.engine.lead.wait_for(Reply(call), limits.LAST_ITEMS_SECONDS)
        raise
    else:
        _finish(writer)
        return value
    finally:
        writer.close()


def _send(writer: Writer, items: Iterator[Any], delivered: Delivered, ticket: Ticket) -> Any:
    number = 0
    checkpoints = resident.checkpoints
    while True:
        try:
            item = next(items)
        except StopIteration as stop:
            delivered.compare_count(number)
            return stop.value
        number += 1
        payload = encode(item, ticket, number, writer.heads)
        if number <= delivered.count:
            writer.skip(payload)
            if number == delivered.count:
                delivered.compare_digest(writer.digest)
            continue
        if checkpoints is not None:
            checkpoints.answering()
        if not isinstance(payload, bytes):
            writer.add_large(payload)
        elif not writer.add(payload):
            continue
        del item, payload
        while (write := writer.obstacle()) is not None:
            _refuse_inside(write)
            _wait(writer, write)


def _wait(writer: Writer, call: Call[Any]) -> Any:
    wait_blocking(writer.engine, Reply(call))
    return call.result()


def _finish(writer: Writer) -> None:
    last = writer.last_calls()
    for call in last[:-1]:
        _refuse_inside(call)
    for call in last:
        _wait(writer, call)
    writer.obstacle()


async def _run_in_loop(ticket: Ticket, made: Awaitable[Any] | Any, name: str) -> Any:
    items = _checked(await made, name, may_wait=False) if isawaitable(made) else made
    is_connected = any(client.is_open for client in current.task_clients)
    writer = _connect(ticket) if is_connected else await asyncio.to_thread(_connect, ticket)
    try:
        try:
            sync = writer.sync()
            await _wait_in_loop(writer, sync)
            delivered = _resume(writer, ticket, sync, name)
            value = await _send_in_loop(writer, items, delivered, ticket)
        finally:
            if hasattr(items, "aclose"):
                await items.aclose()
            else:
                _close(items)
    except Exception:
        with suppress(ClusterError):
            await _finish_in_loop(writer)
        raise
    except (asyncio.CancelledError, cancellation.TaskCancelled):
        for call in writer.last_calls()[-1:]:
            await wait_async(Reply(call), limits.LAST_ITEMS_SECONDS, lends=False)
        raise
    else:
        await _finish_in_loop(writer)
        return value
    finally:
        writer.close()


async def _send_in_loop(writer: Writer, items: Any, delivered: Delivered, ticket: Ticket) -> Any:
    number, is_async = 0, isinstance(items, AsyncIterator)
    checkpoints = resident.checkpoints
    while True:
        try:
            item = await anext(items) if is_async else next(items)
        except (StopIteration, StopAsyncIteration) as stop:
            delivered.compare_count(number)
            return getattr(stop, "value", None)
        number += 1
        payload = encode(item, ticket, number, writer.heads)
        if number <= delivered.count:
            writer.skip(payload)
            if number == delivered.count:
                delivered.compare_digest(writer.digest)
            if not number % limits.ITEMS_PER_WRITE_MAX:
                await asyncio.sleep(0)
            continue
        if checkpoints is not None:
            await checkpoints.answering_async()
        if not isinstance(payload, bytes):
            await asyncio.to_thread(writer.add_large, payload)
        elif not writer.add(payload):
            continue
        del item, payload
        # The generator may never wait, and other coroutines must run too.
        await asyncio.sleep(0)
        while (write := writer.obstacle()) is not None:
            _refuse_inside(write)
            await _wait_in_loop(writer, write)


async def _wait_in_loop(writer: Writer, call: Call[Any]) -> Any:
    await wait_in_loop(writer.engine, Reply(call))
    return call.result()


async def _finish_in_loop(writer: Writer) -> None:
    last = writer.last_calls()
    for call in last[:-1]:
        _refuse_inside(call)
    for call in last:
        await _wait_in_loop(writer, call)
    writer.obstacle()


def _connect(ticket: Ticket) -> Writer:
    # Not the current client: the task may be inside the `with` of a client of another cluster.
    with _connecting:
        client = next(filter(None, (make() for make in current.client_of_task)), None)
    attempt = current_attempt()
    if client is None or attempt is None:
        raise ClusterError("only a task of a cluster can yield a stream")
    return Writer(client, ticket["isthmus.stream"], attempt)


def _resume(writer: Writer, ticket: Ticket, sync: Call[Any], name: str) -> Delivered:
    """Go on after the items that earlier attempts have delivered, if that is allowed."""
    delivered = Delivered(sync, name)
    if delivered.count and not ticket["resumes"]:
        raise TaskLost(
            f"an earlier attempt of {name} ended after it had delivered {delivered.count} items, so the "
            "stream cannot start again. If each attempt yields the same items, say idempotent=True"
        )
    writer.first = delivered.count
    writer.digest = 0 if ticket["resumes"] else None
    return delivered


def _close(items: Any) -> None:
    if hasattr(items, "close"):
        items.close()


def _refuse_inside(write: Call[Any]) -> None:
    """A task that runs on top of its reader's stack would wait for it for ever."""
    if cancellation.inner and not write.done():
        raise ClusterError(
            "this stream runs inside the task that reads it, because that task has waited for something else "
            "while its worker had no slot to lend. Start the stream after that wait"
        )
