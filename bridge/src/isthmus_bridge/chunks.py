"""Runs a chunk of `map`: many elements in one task.

The client defines `functools.partial(run_chunk, function)` once per `map` call. It submits each chunk with
the arguments `(columns,)`, which contain one list of elements for each iterable, all of the same length. The
value of such a task is `(values, failure)`:

* `values`: the results in order, up to the first element that raised an exception;
* `failure`: None, or the `isthmus_bridge.errors.Failure` of the next element. Later elements are not called.

A cancellation is not a failure of an element: the whole chunk ends as cancelled. The calls of a coroutine
function are awaited one after another in a single coroutine.

A client in another language defines its function with the entry `chunks` and receives the pair in neutral
form. `failure` is then None or `Failure.summary` with `traceback` and `problem`. `problem` is true if
the function returned a value without a neutral form.
"""

from __future__ import annotations

from types import CoroutineType
from typing import TYPE_CHECKING, Any

from isthmus_bridge import neutral
from isthmus_bridge.cancellation import TaskCancelled, coroutine
from isthmus_bridge.errors import Failure, describe
from isthmus_bridge.values import columns

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine, Sequence

    Chunk = tuple[list[Any], Failure | None]

__all__ = ["FailedChunk", "run_chunk", "run_neutral_chunk"]


class FailedChunk(neutral.Packed):
    """The neutral value of a chunk in which a call has raised an exception."""

    __slots__ = ("failure",)

    def __init__(self, data: bytes, failure: Failure) -> None:
        super().__init__(data)
        self.failure = failure


def run_chunk(
    function: Callable[..., Any], columns: Sequence[Sequence[Any]]
) -> Chunk | Coroutine[Any, Any, Chunk]:
    """Call `function` for each row of `columns`. The module's docstring describes the result."""
    values: list[Any] = []
    failure = None
    # Not the built-in `map`, which would end silently if the function raises `StopIteration`.
    try:
        if len(columns) == 1:
            for value in columns[0]:
                values.append(function(value))  # noqa: PERF401 - the values before an exception are kept
        else:
            for row in zip(*columns, strict=True):
                values.append(function(*row))  # noqa: PERF401
    except TaskCancelled:
        raise
    except BaseException as error:
        failure = describe(error)
    if values and type(values[0]) is CoroutineType:
        return _awaited(function, values, failure)
    return _ended(function, values, failure)


def _ended(function: Any, values: list[Any], failure: Failure | None) -> Chunk:
    """A cached function may have something to say. The executor takes that off the value."""
    chunk = values, failure
    return function.isthmus_chunk(chunk) if "isthmus_chunk" in vars(type(function)) else chunk


async def _awaited(function: object, waiting: list[Any], failure: Failure | None) -> Chunk:
    """Await the coroutines, none of which has started."""
    values: list[Any] = []
    waiting.reverse()
    while waiting:
        value = waiting.pop()
        try:
            values.append(await value if type(value) is CoroutineType else value)
        except BaseException as error:
            for other in waiting:
                if type(other) is CoroutineType:
                    other.close()
            if isinstance(error, TaskCancelled) or coroutine.reason:
                raise
            return values, describe(error)
    return _ended(function, values, failure)


def run_neutral_chunk(
    function: Callable[..., Any], packed_columns: Sequence[Sequence[Any]]
) -> neutral.Packed:
    """Like `run_chunk`, for a client in another language."""
    done = run_chunk(function, list(map(columns.unpacked, packed_columns)))
    if not isinstance(done, tuple):
        from isthmus_bridge.runtime import coroutines

        done = coroutines.run(done)
    values, failure = done
    told: dict[str, object] | None = None
    if failure is not None:
        told = failure.summary() | {"traceback": failure.traceback, "problem": False}
    try:
        packed = neutral.pack(columns.packed(values))
    except neutral.NeutralError:
        packed, told = _until_problem(function, values)
    data = b"\x92" + packed + neutral.pack(told)
    return neutral.Packed(data) if failure is None else FailedChunk(data, failure)


def _until_problem(function: object, values: list[Any]) -> tuple[bytes, dict[str, object]]:
    """Encode the values before the first one without a neutral form, and describe that one."""
    packed = bytearray()
    for count, value in enumerate(values):
        try:
            packed += neutral.pack(value)
        except neutral.NeutralError as error:
            name = getattr(function, "__qualname__", function)
            message = f"{name} returned a value without a neutral form: {error}"
            told = {"class": "NeutralError", "message": message, "traceback": "", "problem": True}
            return neutral.list_header(count) + bytes(packed), told
    # In the list, the value is nested one level deeper than by itself.
    raise neutral.NeutralError("the values of a chunk are nested too deep for a neutral value")
