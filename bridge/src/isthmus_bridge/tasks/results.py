"""Converts the value or exception of a task to the parts of its outcome."""

from __future__ import annotations

from types import AsyncGeneratorType, GeneratorType
from typing import TYPE_CHECKING, Any

from isthmus_bridge.base.exceptions import type_name
from isthmus_bridge.base.payload_limit import ADVICE, PAYLOAD_BYTES_MAX
from isthmus_bridge.pickles import large_bytes, pickling
from isthmus_bridge.tasks.calls import NEUTRAL, PICKLE, RAW, FromSwift
from isthmus_bridge.tasks.errors import FailedChunk, Failure, describe
from isthmus_bridge.values import both_forms, neutral

if TYPE_CHECKING:
    from typing_extensions import Buffer

__all__ = [
    "CACHED",
    "COMPUTED_AGAIN",
    "NOT_STORED",
    "Detailed",
    "NotSerializableError",
    "Part",
    "TooLargeError",
    "exception_parts",
    "failure_parts",
    "pickled_parts",
    "value_parts",
]

Part = tuple[int, int, "Buffer", "tuple[Buffer, ...]"]
"""The kind, the codec, the main part and the out-of-band buffers, as expected by `_isthmus.finish`."""

VALUE_PART = 0
LOG_PART = 3
TRACEBACK_PART = 4
SUMMARY_PART = 5

_GENERATORS = (GeneratorType, AsyncGeneratorType)
_STREAM_ADVICE = ". To read its items as they come, call it with stream instead of submit"

CACHED = "cached"
"""The detail of the outcome of a task whose result was found in a cache."""

COMPUTED_AGAIN = "computed again: "
"""Begins the detail that says why a stored result was not used."""

NOT_STORED = "the result was not stored: "
"""Begins the detail that says why a result will not be reused."""


class Detailed:
    """A result with the detail of its outcome. With `pickled`, the value need not be loaded."""

    __slots__ = ("detail", "has_inputs", "pickled", "value")

    def __init__(self, detail: str, value: Any = None, pickled: bytes | None = None) -> None:
        self.detail = detail
        self.value = value
        self.pickled = pickled
        #: Whether it is a hit that holds only while files or variables of the worker stay the same.
        self.has_inputs = False


class NotSerializableError(TypeError):
    """The result of a task cannot be encoded. The message names its type."""


class TooLargeError(ValueError):
    """The result of a task exceeds the size limit."""


def value_parts(value: Any, codec: int, function: Any, *, in_pieces: bool = False) -> tuple[Part, ...]:
    """Encode a result. Raises `NotSerializableError` or `TooLargeError`, which name the function.

    With `in_pieces`, the buffers of a neutral value are further pieces of it, which the executor joins.
    """
    buffers: tuple[Buffer, ...] = ()
    data: Buffer
    if isinstance(value, (bytes, bytearray, str)):
        # Check this before copying the value. For a text, the number of characters is a lower bound of its
        # size.
        _check(len(value), function)
    try:
        if codec == PICKLE:
            data, outside = pickling.dump(large_bytes.out_of_band(value), is_result=True)
            buffers = tuple(buffer.raw() for buffer in outside)
        elif codec == NEUTRAL and isinstance(function, FromSwift) and type(value) not in _GENERATORS:
            pieces = both_forms.result_pieces(value)
            data, buffers = (pieces[0], tuple(pieces[1:])) if in_pieces else (b"".join(pieces), ())
        elif codec == NEUTRAL and in_pieces:
            data, *rest = neutral.pack_pieces(value)
            buffers = tuple(rest)
        elif codec == NEUTRAL:
            data = neutral.pack(value)
        else:
            data = memoryview(value).cast("B")
    except MemoryError:
        raise
    except Exception as error:
        wanted = {NEUTRAL: "be written as a neutral value", RAW: "be taken as bytes"}.get(codec, "be pickled")
        raise NotSerializableError(
            f"{_name(function)} returned {type_name(value)}, which cannot {wanted}: "
            f"{type(error).__name__}: {error}{_STREAM_ADVICE if type(value) in _GENERATORS else ''}"
        ) from error
    _check(memoryview(data).nbytes + sum(memoryview(buffer).nbytes for buffer in buffers), function)
    return ((VALUE_PART, codec, data, buffers), *_chunk_parts(value))


def _chunk_parts(value: Any) -> tuple[Part, ...]:
    """Describe the call that has failed in a chunk of `map`, because the scheduler does not read values."""
    if type(value) is tuple and len(value) == 2 and type(value[1]) is Failure:
        return failure_parts(value[1])[-2:]
    return failure_parts(value.failure)[-2:] if type(value) is FailedChunk else ()


def pickled_parts(data: bytes, function: Any) -> tuple[Part, ...]:
    """Return the part for a result that is already pickled without buffers. Raises `TooLargeError`."""
    _check(len(data), function)
    return ((VALUE_PART, PICKLE, data, ()),)


def _check(size: int, function: Any) -> None:
    if size > PAYLOAD_BYTES_MAX:
        raise TooLargeError(
            f"{_name(function)} returned {size} bytes, more than payload_bytes_max ({PAYLOAD_BYTES_MAX} "
            f"bytes): return less, or write it to a file and return its path. {ADVICE}"
        )


def exception_parts(error: BaseException, *, is_loading: bool = False) -> tuple[Part, ...]:
    """Encode an exception: its pickle if possible, its traceback, and its class, base classes and message."""
    return failure_parts(describe(error, is_loading=is_loading))


def failure_parts(failure: Failure) -> tuple[Part, ...]:
    """Encode an exception that was already described."""
    summary = neutral.pack(failure.summary())
    parts: tuple[Part, ...] = (
        (TRACEBACK_PART, RAW, failure.traceback.encode(), ()),
        (SUMMARY_PART, NEUTRAL, summary, ()),
    )
    if failure.pickled is not None and len(failure.pickled) <= PAYLOAD_BYTES_MAX:
        parts = ((VALUE_PART, PICKLE, failure.pickled, ()), *parts)
    return parts


def _name(function: Any) -> str:
    if isinstance(function, FromSwift):
        function = function.func
    return str(getattr(function, "__qualname__", None) or getattr(function, "__name__", None) or function)
