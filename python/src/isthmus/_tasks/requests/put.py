"""Sends a value as a task that ends at once with this value."""

from __future__ import annotations

import pickle
from collections.abc import Callable
from functools import partial
from operator import getitem
from typing import Any, Final, TypeVar

from isthmus_bridge.pickles.large_bytes import out_of_band
from isthmus_bridge.tasks import calls

from ..._base import limits
from ..._base.interrupts import raise_if_from_handler
from ..._protocol import wire
from ..._session.link.option_sets import OptionSet
from ..._session.threads.engine import Engine
from ..._values.pickling.diagnosis import is_out_of_stack, value_not_serializable
from ..._values.pickling.handles import HandleError
from ..._values.pickling.packing import Packed, pack, too_large
from ...errors import LimitExceeded
from ...future import Future
from ..submitter import Submitter

T = TypeVar("T")

_CLASS_BY_VALUE: Final = b"isthmus_bridge.pickles.classes"


def put(submitter: Submitter, value: T, options: OptionSet, *, late: bool = False) -> Future[T]:
    """See `View.put`, and `Submitter.add` for `late`."""
    engine = submitter.engine
    try:
        packed = pack(engine, out_of_band(value), submitter.keep, is_call=False)
    except LimitExceeded as error:
        raise _too_large(error.size) from None
    except HandleError:
        return submitter.submit(calls.put, (value,), {}, options)
    except Exception as error:
        raise_if_from_handler(error)
        if is_out_of_stack(error):
            raise RecursionError("maximum recursion depth exceeded while a value was put") from error
        return submitter.failed(value_not_serializable(engine, error, value))
    if packed.size > limits.PAYLOAD_BYTES_MAX:
        raise _too_large(packed.size)
    if packed.dependencies or options.given.result not in {None, "pickle"}:
        # Only an executor has the values of the futures, and writes other codecs.
        del packed
        return submitter.submit(calls.put, (value,), {}, options)
    if packed.size >= limits.INLINE_BYTES_MAX:
        engine.release_now()
    payload = wire.Payload(wire.PICKLE, packed.data, packed.buffers)
    number = submitter.definitions.importable_number(calls.put)
    return submitter.add(number, options, wire.KIND_PYTHON, payload, [], late, wire.IS_VALUE)


def put_argument(engine: Engine, send: Callable[[Any], Future[Any]], value: Any) -> Any:
    """See `View.put_argument`. `send` puts a value."""
    try:
        packed = pack(engine, out_of_band(value), memoryview)
    except Exception as error:
        # `put` reports this, with its place.
        raise_if_from_handler(error)
    else:
        if _CLASS_BY_VALUE in packed.data and not packed.dependencies:
            return loaded_with_call(send, packed)
    future = send(value)
    if future.done():
        future.result()
    return future


def loaded_with_call(send: Callable[[Any], Any], packed: Packed) -> Any:
    """Put a pickle, and return an argument that loads it.

    Unlike the pickle of a value, that of a call updates the program's classes and globals.
    """
    from isthmus_bridge.pickles.later import Later

    future = send((packed.data, list(map(pickle.PickleBuffer, packed.buffers))))
    loads = partial(pickle.loads, buffers=Later(getitem, future, 1))  # type: ignore[arg-type]
    return Later(loads, Later(getitem, future, 0))


def _too_large(size: int) -> LimitExceeded:
    return LimitExceeded(too_large(size, "the value of put takes"), size)
