"""Runs a chunk of `map`: many elements in one task.

The client defines `functools.partial(run_chunk, function)` once per `map` call. It submits each chunk with
the arguments `(columns,)`, which contain one list of elements for each iterable, all of the same length. The
value of such a task is `(values, failure)`:

* `values`: the results in order, up to the first element that raised an exception;
* `failure`: None, or the `errors.Failure` of the next element. Later elements are not called.

Each result is sent as it was when its call returned, even if a later call changes the same object. So until
the chunk is pickled, `values` may contain objects that only stand for results.

A cancellation is not a failure of an element: the whole chunk ends as cancelled. The calls of a coroutine
function are awaited one after another in a single coroutine.

A client in another language defines its function with the entry `chunks` and receives the pair in neutral
form. `failure` is then None or `Failure.summary` with `traceback` and `problem`. `problem` is true if
the function returned a value without a neutral form.
"""

from __future__ import annotations

import contextlib
import pickle
import sys
from types import CoroutineType
from typing import TYPE_CHECKING, Any, Final

from isthmus_bridge.cancellation import TaskCancelled, coroutine
from isthmus_bridge.tasks.errors import FailedChunk, Failure, describe, element_errors
from isthmus_bridge.values import columns, neutral

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine, Sequence

    Chunk = tuple[list[Any], Failure | None]

__all__ = ["ATOMS", "run_chunk", "run_neutral_chunk"]

ATOMS: Final = frozenset({type(None), bool, int, float, complex, str, bytes, range})
"""The built-in types whose values never change, and contain no others."""


class _Keeper:
    """Protects the results of a chunk from its later calls."""

    def __init__(self, count: int, *, is_neutral: bool) -> None:
        #: The types of the results that need no protection. Coroutines get it when they have been awaited.
        self.safe: set[type] = {*ATOMS, CoroutineType}
        self._last = count - 1
        self._copy: Callable[[Any], Any] | None = _deep_copy if is_neutral else None
        self._unsafe: set[type] = set()
        self._records: set[type] = set()
        self._models: set[type] = set()
        self._array = getattr(sys.modules.get("numpy"), "ndarray", None)

    def kept(self, value: Any, place: int) -> Any:  # noqa: PLR0912 - one branch per kind
        """What to encode for the result of the call in this place."""
        if place == self._last:
            # No call follows. Large results are mostly alone in their chunk, and so are not copied.
            return value
        kind, are_safe = type(value), ATOMS.issuperset
        if kind is tuple:
            if are_safe(map(type, value)):
                return value
        elif kind is list or kind is dict:
            if are_safe(map(type, value)) and (kind is list or are_safe(map(type, value.values()))):
                return value.copy()
        elif kind is self._array:
            # Views may need more: they can repeat their data, or be a part of a file.
            if value.base is None and value.flags.writeable and not value.dtype.hasobject:
                return value.copy("K")
        elif kind in self._records:
            attributes = value.__dict__
            if are_safe(map(type, attributes.values())):
                copy = object.__new__(kind)
                copy.__dict__.update(attributes)
                return copy
        elif kind in self._models:
            if not (value.__pydantic_private__ or value.__pydantic_extra__) and are_safe(
                map(type, value.__dict__.values())
            ):
                return value.__copy__()
        elif kind not in self._unsafe:
            self._classify(kind)
            return value if kind in self.safe else self.kept(value, place)
        if self._copy is None:
            # This imports cloudpickle, which takes time.
            from isthmus_bridge.pickles.apart import Snapshots

            self._copy = Snapshots().of
        return self._copy(value)

    def _classify(self, kind: type) -> None:
        from isthmus_bridge.pickles.apart import is_model, is_record, is_value

        if is_value(kind):
            self.safe.add(kind)
        else:
            (self._records if is_record(kind) else self._models if is_model(kind) else self._unsafe).add(kind)


def _deep_copy(value: Any) -> Any:
    """A copy with the same neutral form, or the value itself if it cannot be copied."""
    if type(value) is memoryview:
        return value.tobytes()
    # This is several times faster than `deepcopy`, but needs classes that can be imported.
    with contextlib.suppress(Exception):
        return pickle.loads(pickle.dumps(value, 5))
    import copy

    with contextlib.suppress(Exception):
        return copy.deepcopy(value)
    return value


def run_chunk(
    function: Callable[..., Any], columns: Sequence[Sequence[Any]]
) -> Chunk | Coroutine[Any, Any, Chunk]:
    """Call `function` for each row of `columns`. The module's docstring describes the result."""
    return _run(function, columns, is_neutral=False)


def _run(
    function: Callable[..., Any], columns: Sequence[Sequence[Any]], *, is_neutral: bool
) -> Chunk | Coroutine[Any, Any, Chunk]:
    values: list[Any] = []
    failure = None
    keeper = _Keeper(len(columns[0]) if columns else 0, is_neutral=is_neutral)
    safe, kept = keeper.safe, keeper.kept
    # Not the built-in `map`, which would end silently if the function raises `StopIteration`.
    try:
        if len(columns) == 1:
            for argument in columns[0]:
                value = function(argument)
                values.append(value if type(value) in safe else kept(value, len(values)))
        else:
            for row in zip(*columns, strict=True):
                value = function(*row)
                values.append(value if type(value) in safe else kept(value, len(values)))
    except TaskCancelled:
        raise
    except BaseException as error:
        failure = _failed(error)
    if values and type(values[0]) is CoroutineType:
        return _awaited(function, values, failure, _Keeper(len(values), is_neutral=is_neutral))
    return _ended(function, values, failure)


def _failed(error: BaseException) -> Failure:
    """Describe the exception of an element, and let the hooks see it. That of the earliest comes last."""
    if (errors := element_errors.get()) is not None:
        errors.append(error)
    return describe(error)


def _ended(function: Any, values: list[Any], failure: Failure | None) -> Chunk:
    """A cached function may have something to say. The executor takes that off the value."""
    chunk = values, failure
    return function.isthmus_chunk(chunk) if "isthmus_chunk" in vars(type(function)) else chunk


async def _awaited(function: object, waiting: list[Any], failure: Failure | None, keeper: _Keeper) -> Chunk:
    """Await the coroutines, none of which has started."""
    values: list[Any] = []
    waiting.reverse()
    while waiting:
        value = waiting.pop()
        try:
            if type(value) is CoroutineType:
                value = await value
                if type(value) not in keeper.safe:
                    value = keeper.kept(value, len(values))
            values.append(value)
        except BaseException as error:
            for other in waiting:
                if type(other) is CoroutineType:
                    other.close()
            if isinstance(error, TaskCancelled) or coroutine.reason:
                raise
            return values, _failed(error)
    return _ended(function, values, failure)


def run_neutral_chunk(
    function: Callable[..., Any], packed_columns: Sequence[Sequence[Any]]
) -> neutral.Packed:
    """Like `run_chunk`, for a client in another language."""
    done = _run(function, list(map(columns.unpacked, packed_columns)), is_neutral=True)
    if not isinstance(done, tuple):
        from isthmus_bridge.runtime import coroutines

        done = coroutines.run(done)
    values, failure = done
    told: dict[str, object] | None = None
    if failure is not None:
        told = failure.summary() | {"traceback": failure.traceback, "problem": False}
    try:
        packed = neutral.pack(columns.packed(values), origins=True)
    except neutral.NeutralError:
        packed, told = _until_problem(function, values)
    data = b"\x92" + packed + neutral.pack(told)
    return neutral.Packed(data) if failure is None else FailedChunk(data, failure)


def _until_problem(function: object, values: list[Any]) -> tuple[bytes, dict[str, object]]:
    """Encode the values before the first one without a neutral form, and describe that one."""
    packed = bytearray()
    for count, value in enumerate(values):
        try:
            packed += neutral.pack(value, origins=True)
        except neutral.NeutralError as error:
            name = getattr(function, "__qualname__", function)
            message = f"{name} returned a value without a neutral form: {error}"
            told = {"class": "NeutralError", "message": message, "traceback": "", "problem": True}
            return neutral.list_header(count) + bytes(packed), told
    # In the list, the value is nested one level deeper than by itself.
    raise neutral.NeutralError("the values of a chunk are nested too deep for a neutral value")
