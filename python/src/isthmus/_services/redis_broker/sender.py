"""The puts of one queue or topic that Redis has not stored yet. They are sent in order, many in one call."""

from __future__ import annotations

import math
import time
from collections import deque
from typing import Any

from ...errors import MessageTooLarge, QueueFull, ServiceError
from . import limits
from .caller import Caller
from .requests import Put


class Sender:
    """Belongs to the thread of its lane."""

    def __init__(self, caller: Caller, name: str) -> None:
        self._caller = caller
        self._name = name
        self.puts: deque[Put] = deque()
        #: The weight of all puts that have ended. See `weight`.
        self.ended = 0
        #: When to ask again whether there is room; infinite unless the first put waits for it.
        self.retry_at = math.inf
        self._pause = 0.0

    def add(self, put: Put) -> None:
        """Send it after the others."""
        if self.retry_at < math.inf and not put.waits:
            # There may be room by now, which the puts before this one must get first.
            self.retry_at = 0
        self.puts.append(put)

    def send(self) -> bool:
        """Make one call, if there is a reason. Returns whether there is more to send at once."""
        try:
            if not self.puts or (self.retry_at < math.inf and not self._has_room()):
                return False
            batch = self._batch()
            if not batch:
                return False
            words: list[Any] = []
            for put in batch:
                words += put.delay_ms, put.count, *put.words
            word, *results = self._caller.call("put", *words)
        except ServiceError as error:
            # Later puts must not overtake these.
            self.fail_all(error)
            return False
        for result in results:
            put = self._pop()
            if put.is_last:
                value = result.decode() if isinstance(result, bytes) else result
                put.future.set_result(put.before + put.count if put.counts else value)
        if word == b"large":
            put = self._pop()
            self._fail(put, MessageTooLarge(f"the message is larger than max_bytes of {self._name!r}"))
        elif word == b"full" and not self.puts[0].waits:
            self._refuse(self._pop())
        elif word == b"full":
            self._pause = limits.REDIS_ROOM_SECONDS_MIN
            self._wait()
            return False
        return bool(self.puts)

    def _batch(self) -> list[Put]:
        while self.puts and self.puts[0].future.done():
            # An earlier part has failed.
            self._pop()
        batch: list[Put] = []
        count = size = 0
        for put in self.puts:
            count, size = count + put.count, size + put.size
            is_over = count > limits.REDIS_CALL_MESSAGES or size > limits.REDIS_CALL_BYTES
            if batch and (is_over or put.future.done()):
                break
            batch.append(put)
        return batch

    def _has_room(self) -> bool:
        if time.monotonic() < self.retry_at:
            return False
        first = self.puts[0]
        if self._caller.call("room", first.count, first.size, has_effect=False)[0] == b"full":
            self._wait()
            return False
        self.retry_at = math.inf
        return True

    def _wait(self) -> None:
        self.retry_at = time.monotonic() + self._pause
        self._pause = min(2 * self._pause, limits.REDIS_ROOM_SECONDS_MAX)
        impatient = [put for put in self.puts if not put.waits]
        if impatient:
            self.puts = deque(put for put in self.puts if put.waits)
        for put in impatient:
            self.ended += weight(put)
            self._refuse(put)

    def _pop(self) -> Put:
        put = self.puts.popleft()
        self.ended += weight(put)
        return put

    def _refuse(self, put: Put) -> None:
        done = f"Only the first {put.before} messages were put" if put.before else "Nothing was put"
        self._fail(put, QueueFull(f"the queue {self._name!r} is at its bound. {done}"))

    def _fail(self, put: Put, error: Exception) -> None:
        if not put.future.done():
            if put.scope is not None:
                put.scope.failed_puts.append(put.future)
            put.future.fail(error)

    def fail_all(self, error: Exception) -> None:
        """End all puts."""
        self.retry_at = math.inf
        while self.puts:
            self._fail(self._pop(), error)


def weight(put: Put) -> int:
    """About the memory that a put takes."""
    return put.size + limits.REDIS_PUT_OVERHEAD_BYTES + 64 * put.count
