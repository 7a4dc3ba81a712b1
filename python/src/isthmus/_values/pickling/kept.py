"""Keeps the pickles of a call while its task runs, so that `Future.replay` has them if the task fails.

Nothing is copied. Until its outcome arrives, a future has its function in the field for the outcome's head,
and its arguments in the field for the value. A value therefore frees both without any further work.
"""

from __future__ import annotations

import contextlib
import weakref
from collections.abc import Sequence
from typing import Any, TypeAlias

from ..._base import limits
from ..._protocol import wire


class Charged:
    """Data that counts towards a `Budget` for as long as this object exists."""

    __slots__ = ("__weakref__", "content")

    def __init__(self, content: Any) -> None:
        self.content = content


#: A small pickle, a large payload, or the key of the reason in `_tasks.replay` why nothing was kept.
Kept: TypeAlias = bytes | Charged | str


class Budget:
    """Limits the total size of some data. It takes no lock, because finalizers use it."""

    def __init__(self, size: int) -> None:
        self._left = size
        self._sizes: dict[weakref.ref[Charged], int] = {}
        self._freed: list[weakref.ref[Charged]] = []

    def charge(self, content: Any, size: int) -> Charged | str:
        """Keep the content if there is room."""
        # Another thread may take the last one first.
        with contextlib.suppress(IndexError):
            while self._freed:
                returned = self._sizes.pop(self._freed.pop())
                self._left += returned
        if size > self._left:
            return "large"
        charged = Charged(content)
        # A callback that is written in Python would swallow a Ctrl-C.
        self._sizes[weakref.ref(charged, self._freed.append)] = size
        self._left -= size
        return charged

    def keep(self, data: wire.Bytes, buffers: Sequence[wire.Bytes]) -> Kept:
        """Keep a pickle whose memory never changes."""
        if not buffers and len(data) < limits.INLINE_BYTES_MAX:
            return bytes(data)
        size = sum(
            count if count < limits.SEGMENT_BYTES_MIN else max(count, limits.REPLAY_SEGMENT_BYTES_MIN)
            for count in map(len, (data, *buffers))
        )
        return self.charge(wire.Payload(wire.PICKLE, data, buffers), size)


class Input(weakref.ref[Any]):
    """A future among the arguments of calls. A strong reference would keep its value in the cluster."""

    __slots__ = ("left",)

    #: Set when the future is dropped, if its value is small and still encoded.
    left: Kept


class KeptCalls:
    """What the futures of one session share."""

    __slots__ = ("budget", "function_budget", "functions", "inputs")

    def __init__(self) -> None:
        self.budget = Budget(limits.REPLAY_BYTES_MAX)
        #: Definitions outlive their tasks, so they must not take the room of arguments.
        self.function_budget = Budget(limits.VALUE_BYTES_KEPT_MAX)
        #: The definitions by number. With the number 0, the pickle of the arguments contains the function.
        self.functions: dict[int, Kept] = {0: b""}
        #: The existing futures that were passed to tasks, by sequence number.
        self.inputs: dict[int, Input] = {}

    def call(self, data: wire.Bytes, buffers: Sequence[wire.Bytes], dependencies: Sequence[int]) -> Any:
        """The arguments of a call. If it has inputs, the result is a tuple in which they follow."""
        kept = self.budget.keep(data, buffers)
        return (kept, *map(self.inputs.get, dependencies)) if dependencies else kept
