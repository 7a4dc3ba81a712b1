"""Sends a value as a task that ends at once with this value."""

from __future__ import annotations

from typing import TypeVar

from isthmus_bridge import calls

from .._base import limits
from .._base.interrupts import raise_if_from_handler
from .._engine.engine import Engine
from .._link.option_sets import OptionSet
from .._pickling.diagnosis import is_out_of_stack, value_not_serializable
from .._pickling.handles import HandleError
from .._pickling.packing import pack, too_large
from .._protocol import wire
from .._submitter import Submitter
from ..errors import LimitExceeded
from ..future import Future

T = TypeVar("T")


def put(engine: Engine, submitter: Submitter, value: T, options: OptionSet) -> Future[T]:
    """See `View.put`."""
    try:
        packed = pack(engine, value, submitter.keep, is_call=False)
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
    number = submitter.importable_number(calls.put)
    return submitter.add(number, options, wire.KIND_PYTHON, payload, [], flags=wire.IS_VALUE)


def _too_large(size: int) -> LimitExceeded:
    return LimitExceeded(too_large(size, "the value of put takes"), size)
