"""Encodes the arguments of a call when it is submitted, and joins those of a batch when it is sent.

Joining runs no code of the user, so any thread may do it.
"""

from __future__ import annotations

import pickle
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, Final, NamedTuple

from isthmus_bridge.pickles.bundles import bundled
from isthmus_bridge.pickles.large_bytes import OUT_OF_BAND_BYTES_MIN, out_of_band, with_out_of_band
from isthmus_bridge.pickles.later import Later
from isthmus_bridge.values import neutral

from ..._base import limits
from ..._session.task_table import is_unfetched
from ..._session.threads.engine import Engine
from ..._tasks.provisional import ProvisionalFuture, final_sequences
from ..._values.pickling.packing import PROTOCOL, Packed, neutral_arguments, pack, too_large
from ...errors import LimitExceeded
from .futures import BatchedFuture, QueuedFuture

#: Values of these types never change, and contain nothing that `pack` has to look for.
PLAIN: Final = frozenset({type(None), bool, int, float, complex, str})
#: The marker of a map with a length of two bytes, in the neutral encoding.
_MAP: Final = b"\xde"

Keep = Callable[[Any], Any]


class Columns(NamedTuple):
    """One caller's part of a batch."""

    #: For each parameter, its values: encoded for Swift, and plain or `Packed` for Python. A late
    #: call stands for its own value until `filled` replaces that.
    values: list[list[Any]]
    #: The keywords of the last parameters.
    names: tuple[str, ...]
    size: int
    #: The arguments of a task of its own, in case the value of a late call should stay in the cluster.
    alone: Packed | None = None
    #: The places of the parameters that take one value for the whole batch.
    settings: tuple[int, ...] = ()

    def settings_key(self) -> tuple[Any, ...]:
        """Equal only for calls whose settings a method cannot tell apart, as it can 1, 1.0 and True."""
        return tuple(_key(self.values[place][0]) for place in self.settings) if self.settings else ()


def _key(value: Any) -> Any:
    if type(value) is Packed:
        return (Packed, value.data, *map(bytes, value.buffers))
    return (type(value), repr(value) if type(value) in (float, complex) else value)


def whole(
    engine: Engine, args: tuple[Any, ...], kwargs: dict[str, Any], is_swift: bool, keep: Keep
) -> Packed:
    """The arguments of a call that is a task of its own. Raises what encoding them raises."""
    if is_swift:
        packed = neutral_arguments(engine, args, kwargs)
    else:
        packed = pack(engine, (with_out_of_band(args), kwargs), keep)
    if packed.size > limits.PAYLOAD_BYTES_MAX:
        raise LimitExceeded(too_large(packed.size), packed.size)
    if len(packed.dependencies) > limits.DEPENDENCIES_PER_TASK_MAX:
        raise LimitExceeded(
            f"{len(packed.dependencies)} futures among the arguments of one task, more than "
            f"dependencies_per_task_max ({limits.DEPENDENCIES_PER_TASK_MAX})"
        )
    return packed


def columns(
    engine: Engine,
    lists: Sequence[Sequence[Any]],
    names: tuple[str, ...],
    is_swift: bool,
    late: list[ProvisionalFuture[Any]],
    settings: tuple[int, ...] = (),
) -> Columns | None:
    """A caller's values for each parameter. None if there are other futures among them.

    The calls of pools that stand for their own values are added to `late`.
    """
    values, size = [], 0
    for given in lists:
        column: list[Any] = []
        for value in given:
            kind = type(value)
            if not is_swift and (kind in PLAIN or (kind is bytes and len(value) < OUT_OF_BAND_BYTES_MIN)):
                column.append(value)
                size += len(value) if kind is str or kind is bytes else 0
                continue
            if isinstance(value, QueuedFuture) and value.sequence_in(engine) < 0:
                late.append(value)
                column.append(value)
                continue
            if is_swift:
                packed = neutral_arguments(engine, (value,), {}, aligns=False)
                # This leaves out the header of the list of arguments.
                column.append(packed.data[1:])
            else:
                # With read-only copies, the pickle of the batch would make the arrays read-only.
                column.append(packed := pack(engine, out_of_band(value), bytearray))
            if packed.dependencies:
                return None
            size += packed.size
        values.append(column)
    if size > limits.PAYLOAD_BYTES_MAX:
        raise LimitExceeded(too_large(size), size)
    return Columns(values, names, size, None, settings)


def filled(engine: Engine, given: Packed | Columns, late: Sequence[Any], is_swift: bool) -> Packed | Columns:
    """The same arguments with the `late` calls among them, which have ended. Raises the error of one."""
    for call in late:
        if isinstance(call, BatchedFuture) or call.cancelled():
            call.result()
    if isinstance(given, Columns) and not all(map(_is_at_hand, late)):
        assert given.alone is not None, "it is made for late calls that are not batched"
        given = given.alone
    if isinstance(given, Packed):
        return given._replace(dependencies=final_sequences(given.dependencies))
    size = given.size
    for column in given.values:
        for place, call in enumerate(column):
            if isinstance(call, QueuedFuture):
                part = columns(engine, [(call.result(),)], (), is_swift, [])
                assert part is not None, "no result contains a future"
                column[place] = part.values[0][0]
                size += part.size
    return given._replace(size=size)


def _is_at_hand(call: QueuedFuture[Any]) -> bool:
    """Whether this process has the value of a call that has ended, at little cost."""
    return isinstance(call, BatchedFuture) or not (is_unfetched(call) or call.exception() is not None)


def joined(method: str, parts: Sequence[Columns], is_swift: bool, keep: Keep) -> Packed:
    """The arguments of a batch: for each parameter, the list of all callers' values."""
    names, count = parts[0].names, len(parts[0].values)
    lists = [[value for part in parts for value in part.values[place]] for place in range(count)]
    positional = count - len(names)
    if is_swift:
        encoded = [neutral.list_header(len(column)) + b"".join(column) for column in lists]
        data = b"".join([neutral.list_header(positional + 1), neutral.pack(method), *encoded[:positional]])
        if names:
            named = (neutral.pack(name) + one for name, one in zip(names, encoded[positional:], strict=True))
            keywords = b"".join([_MAP, len(names).to_bytes(2, "big"), *named])
            data = b"".join([_MAP, b"\0\2", neutral.pack("args"), data, neutral.pack("kwargs"), keywords])
        return Packed(data, [], [])
    lists = [[_loaded(one) if type(one) is Packed else one for one in column] for column in lists]
    for place in parts[0].settings:
        lists[place] = lists[place][0]
    call = (method, *lists[:positional]), dict(zip(names, lists[positional:], strict=True))
    buffers: list[pickle.PickleBuffer] = []
    data = pickle.dumps(call, PROTOCOL, buffer_callback=buffers.append)
    if len(buffers) > limits.CALL_BUFFERS_MAX:
        data, buffers = bundled(data, buffers)
    return Packed(data, [keep(buffer.raw()) for buffer in buffers], [])


def _loaded(packed: Packed) -> Later:
    """In the pickle of a batch, this stands for one value."""
    if not packed.buffers:
        return Later(pickle.loads, packed.data)
    return Later(partial(pickle.loads, buffers=list(map(pickle.PickleBuffer, packed.buffers))), packed.data)
