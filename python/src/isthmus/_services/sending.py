"""Sends messages to a queue or a topic, one at a time or in chunks, within a window of unconfirmed calls."""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Iterable, Iterator
from concurrent.futures import Future
from functools import partial
from typing import Any, Concatenate, Final, ParamSpec, TypeVar

from isthmus_bridge.base.client_features import hooks

from .._base.threaded import ThreadedCall, Threads, named_after
from .._protocol import service_records as records
from .._protocol.wire import FORM_INLINE
from .._session.threads.waiting import Condition
from .._tasks.maps import limits as map_limits
from .._tasks.owner import Owner
from .._values.pickling.packing import with_context
from ..errors import MessageTooLarge
from . import limits
from .call import Call, Group, Reply, Window, wait_for_confirmation
from .calls import Calls
from .codec import Codec, check_codec, encode
from .confirmation import Confirmation
from .handle import Handle, check_many

_pack_payload: Final = records.PAYLOAD_HEAD.pack

P = ParamSpec("P")
S = TypeVar("S", bound="Sender")


class Sender(Handle):
    """The part of a queue or a topic that sends."""

    #: The name of a call in warnings.
    _what: str
    #: The bounds of a queue, as far as this handle knows them.
    _messages_max = limits.CHUNK_MESSAGES_MAX
    _bytes_max = limits.MESSAGE_BYTES_MAX
    #: Where coroutines wait for room. It is one thread, so that their messages keep their order.
    _line: Threads | None = None
    #: The last of their calls.
    _last_sent: Future[Any] | None = None
    #: Whether its window tells if a message would have to wait.
    _has_window = True

    def __init__(self, client: Owner | None, name: str, codec: Codec) -> None:
        super().__init__(client, name)
        check_codec(codec)
        self._codec = codec
        self._route: tuple[Calls, Window] | None = None

    def _send(self, head: bytes, value: Any) -> Call[Any]:
        """Send one message. `head` is the body of the call without payloads."""
        codec, data = encode(value, self._codec)
        if hooks and self._service == "queues":
            data = with_context(codec, data, queue=self.name)
        size = len(data)
        if size > self._bytes_max:
            raise self._too_large(size)
        calls, window = self._wait_for_room()
        call: Call[Any] = Call(
            calls, head + _pack_payload(codec, FORM_INLINE, 0, size) + data, self._what, window
        )
        calls.send(call)
        return call

    def _send_many(self, head: bytes, values: Iterable[Any], *, in_turn: bool = False) -> Call[int]:
        """Send messages in chunks. With `in_turn`, a chunk is only sent if the one before was accepted."""
        check_many(values)
        calls, window = self._wait_for_room()
        group = Group(calls, self._what, window, calls.scope())
        count = 0
        part: Call[Any] | None = None
        try:
            for chunk in self._chunks(values):
                if in_turn and part is not None:
                    wait_for_confirmation(calls.engine, Reply(part), None)
                if group.trouble is not None:
                    break
                self._wait_for_room()
                part = Call(calls, b"".join((head, *chunk)), self._what, window)
                group.include(part)
                calls.send(part)
                count += len(chunk)
        finally:
            group.close(count)
        return group

    def _chunks(self, values: Iterable[Any]) -> Iterator[list[bytes]]:
        """The payloads of the values. If one fails, those before it are still sent."""
        chosen, most = self._codec, self._messages_max
        room = min(self._bytes_max, map_limits.CHUNK_BYTES_MAX)
        chunk: list[bytes] = []
        used = 0
        try:
            for value in values:
                codec, data = encode(value, chosen)
                if hooks and self._service == "queues":
                    data = with_context(codec, data, queue=self.name)
                size = len(data)
                if used + size > room:
                    if size > self._bytes_max:
                        raise self._too_large(size)
                    if chunk:
                        yield chunk
                        chunk, used = [], 0
                chunk.append(_pack_payload(codec, FORM_INLINE, 0, size) + data)
                used += size
                if len(chunk) >= most:
                    yield chunk
                    chunk, used = [], 0
        except Exception:
            if chunk:
                yield chunk
            raise
        if chunk:
            yield chunk

    def _may_block(self) -> bool:
        if not self._has_window or not (self._last_sent is None or self._last_sent.done()):
            return True
        window = self._calls().window(self._service, self.name)
        return window.calls >= limits.WINDOW_CALLS_MAX or window.size >= limits.WINDOW_BYTES_MAX

    def _wait_for_room(self) -> tuple[Calls, Window]:
        route = self._route
        if route is None or self._client is None or route[0].engine.ledger.refusal is not None:
            calls = self._calls()
            if route is None or route[0] is not calls:
                route = self._route = calls, calls.window(self._service, self.name)
        calls, window = route
        if window.calls >= limits.WINDOW_CALLS_MAX or window.size >= limits.WINDOW_BYTES_MAX:
            ledger = calls.engine.ledger

            def is_over() -> bool:
                # With room for a single call, each would be sent alone.
                used = max(window.calls / limits.WINDOW_CALLS_MAX, window.size / limits.WINDOW_BYTES_MAX)
                return used <= limits.WINDOW_RESUME_SHARE or ledger.refusal is not None

            wait_for_confirmation(calls.engine, Condition(is_over), None)
            calls.check()
        return route

    def _too_large(self, size: int) -> MessageTooLarge:
        return MessageTooLarge(
            f"the message takes {size} bytes, but the queue {self.name!r} keeps at most {self._bytes_max} "
            "(max_bytes). It was not sent"
        )


def confirmed(
    method: Callable[Concatenate[S, P], Confirmation[int]], *, is_one: bool = True
) -> Callable[Concatenate[S, P], Coroutine[Any, Any, int]]:
    """The awaitable form of a method that sends. If it is cancelled, the messages are sent all the same."""

    async def form(self: S, /, *args: P.args, **kwargs: P.kwargs) -> int:
        send: Callable[[], Confirmation[int]] = partial(getattr(self, method.__name__), *args, **kwargs)
        if is_one and not self._may_block():
            return await send()
        self._line = self._line or Threads(1)
        call = ThreadedCall(send, self._line)
        self._last_sent = call.future
        try:
            return await (await call.result())
        finally:
            if self._last_sent is call.future and call.future.done():
                self._last_sent = None

    named_after(method, form)
    form.__doc__ = f"{form.__doc__} Returns the result of its confirmation."
    return form
