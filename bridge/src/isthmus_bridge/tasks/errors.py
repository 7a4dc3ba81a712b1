"""Converts the exception of a task to a pickle, and to text for receivers that cannot unpickle it."""

from __future__ import annotations

import copyreg
import os
import pickle
import traceback
from contextvars import ContextVar
from typing import Any, NamedTuple

from isthmus_bridge.base.exceptions import Snooze, Suspension
from isthmus_bridge.base.limits import (
    EXCEPTION_BASES_MAX,
    EXCEPTION_BYTES_MAX,
    TEXT_BYTES_MAX,
    TRACEBACK_FRAMES_MAX,
)
from isthmus_bridge.pickles import rebuilding
from isthmus_bridge.pickles.pickling import dump_by_value
from isthmus_bridge.values.neutral import Packed

__all__ = ["FailedChunk", "Failure", "describe", "element_errors", "exception_name"]

_RAISED_BY_CLASSES = (Exception, SystemExit, GeneratorExit)
"""Exceptions that methods of an exception's class may raise while it is described.

Requests to stop are not caught.
"""
_LEFT_OUT = object()


class Failure(NamedTuple):
    """An exception of a task in several forms."""

    pickled: bytes | None
    """The pickled exception; None if it cannot be pickled or unpickled, or made small enough."""
    class_name: str
    """The qualified name, as in a traceback: `ValueError`, `package.module.Oops`."""
    message: str
    traceback: str
    """The text that Python prints, without the frames of the bridge."""
    bases: tuple[str, ...] = ()
    """The names of the class and its base classes, in the order of the MRO, without `object`."""
    attributes: tuple[tuple[str, bytes | None], ...] = ()
    """See `values.exception_fields`."""
    lack: str = ""
    """Unless it is empty, the scheduler may try another worker; see `missing_libraries.lack`."""
    snooze_microseconds: int | None = None
    """The delay that a `Snooze` asks for."""

    def summary(self) -> dict[str, object]:
        """What the scheduler and clients in other languages learn, besides the traceback."""
        return {
            "class": self.class_name,
            "message": self.message,
            "bases": list(self.bases),
            "attributes": [list(pair) for pair in self.attributes],
            **({"lack": self.lack} if self.lack else {}),
            **({} if self.snooze_microseconds is None else {"snooze_us": self.snooze_microseconds}),
        }

    def __reduce__(self) -> tuple[Any, ...]:
        # Who unpickles it has the exception itself, and may be a release that knows no `attributes`.
        return Failure, self[:5]


class FailedChunk(Packed):
    """The neutral value of a chunk of `map` in which a call has raised an exception."""

    __slots__ = ("failure",)

    def __init__(self, data: bytes, failure: Failure) -> None:
        super().__init__(data)
        self.failure = failure


element_errors: ContextVar[list[BaseException] | None] = ContextVar("isthmus_element_errors", default=None)
"""Inside hooks, where a chunk of `map` leaves the exception that it returns as a part of its value."""


def exception_name(error: BaseException) -> str:
    """The name of an exception's class, as in a traceback."""
    return _class_name(type(error))


def _class_name(kind: type) -> str:
    if kind.__module__ in {"builtins", "__main__"}:
        return kind.__qualname__
    return f"{kind.__module__}.{kind.__qualname__}"


def describe(error: BaseException, *, is_loading: bool = False) -> Failure:
    """Describe an exception of a task. Does not raise, whatever the methods of the exception's class do.

    `is_loading` says that it was raised while the function or the arguments were loaded.
    """
    lack, place = _environment(error, is_loading=is_loading)
    return Failure(
        pickled=_bounded(error),
        class_name=exception_name(error),
        message=_message(error),
        traceback=place + _traceback(error),
        bases=tuple(_class_name(kind) for kind in type(error).__mro__[:-1][:EXCEPTION_BASES_MAX]),
        attributes=_attributes(error),
        lack=lack,
        snooze_microseconds=None if is_loading else _snooze_microseconds(error),
    )


def _snooze_microseconds(error: BaseException) -> int | None:
    try:
        # The scheduler knows for what such a job waits, and must only not count a failure.
        if isinstance(error, Suspension):
            return 0
        return round(error.seconds * 1e6) if isinstance(error, Snooze) else None
    except _RAISED_BY_CLASSES:
        return None


def _environment(error: BaseException, *, is_loading: bool) -> tuple[str, str]:
    """What this worker may lack, and the first line of the traceback."""
    try:
        suspects = (ImportError, AttributeError, TypeError)
        if not is_loading and not isinstance(error, suspects) and error.__cause__ is None:
            return "", ""
        from isthmus_bridge.tasks import missing_libraries

        return missing_libraries.lack(error, is_loading=is_loading), _cut(
            missing_libraries.first_line(error, is_loading=is_loading)
        )
    except _RAISED_BY_CLASSES:
        return "", ""


def _attributes(error: BaseException) -> tuple[tuple[str, bytes | None], ...]:
    try:
        from isthmus_bridge.values.exception_fields import fields

        return fields(error)
    except _RAISED_BY_CLASSES:
        return ()


def _message(error: BaseException) -> str:
    try:
        return _cut(str(error))
    except _RAISED_BY_CLASSES as problem:
        return f"<no message: its str() raised {exception_name(problem)}>"


def _traceback(error: BaseException) -> str:
    try:
        told = traceback.TracebackException.from_exception(error, limit=TRACEBACK_FRAMES_MAX)
        _cut_own_frames(told)
        text = "".join(told.format())
        if isinstance(error, ModuleNotFoundError) and told.stack:
            from isthmus_bridge.runtime.missing_modules import missing_module

            text += f"{missing_module(error.name)}\n"
        return _cut(text)
    except _RAISED_BY_CLASSES as problem:
        return f"{exception_name(error)}: <no traceback: formatting it raised {exception_name(problem)}>\n"


_OWN_FOLDER = os.path.dirname(os.path.dirname(__file__)) + os.sep


def _cut_own_frames(told: traceback.TracebackException) -> None:
    """Remove the frames of the bridge, which do not help the user, from the exception and its causes."""
    waiting, seen = [told], set()
    while waiting:
        one = waiting.pop()
        if id(one) in seen:
            continue
        seen.add(id(one))
        if one.stack is not None:
            kept = [frame for frame in one.stack if not frame.filename.startswith(_OWN_FOLDER)]
            # Without frames, omit the heading of the traceback too.
            one.stack = traceback.StackSummary.from_list(kept) if kept else None  # type: ignore[assignment]
        inner = getattr(one, "exceptions", None) or ()
        waiting.extend(other for other in (one.__cause__, one.__context__, *inner) if other is not None)


def _cut(text: str) -> str:
    # Escape lone surrogates, which cannot be encoded in UTF-8.
    text = text.encode("utf-8", "backslashreplace").decode()
    if len(text) <= TEXT_BYTES_MAX:
        return text
    half = TEXT_BYTES_MAX // 2
    return f"{text[:half]}\n... {len(text) - 2 * half} characters left out ...\n{text[-half:]}"


def _bounded(error: BaseException) -> bytes | None:
    """The pickled exception, or a copy of the same class without what is too large or cannot be pickled."""
    data = _pickled(error)
    if data is None:
        try:
            error = _stripped(error, {id(error)})
            # The class's own way of pickling may be what fails.
            data = _pickled(error) or rebuilding.dump(error, is_forced=True)
            pickle.loads(data)
        except _RAISED_BY_CLASSES:
            return None
    if len(data) <= EXCEPTION_BYTES_MAX:
        return data
    try:
        smaller = rebuilding.rebuild(type(error), tuple(map(_shortened, error.args)))
        vars(smaller).update({name: _shortened(value) for name, value in vars(error).items()})
        if isinstance(error, OSError) and isinstance(smaller, OSError):
            # These are neither in `args` nor in `vars`. Even None would appear in the message.
            for name in ("filename", "filename2"):
                if (value := getattr(error, name)) is not None:
                    setattr(smaller, name, _shortened(value))
    except _RAISED_BY_CLASSES:
        return None
    data = _pickled(smaller)
    return data if data is not None and len(data) <= EXCEPTION_BYTES_MAX else None


def _stripped(error: BaseException, outer: set[int]) -> BaseException:
    """A copy without the attributes that cannot be pickled. In `args`, their text takes their place.

    `outer` has the ids of the exceptions that are being copied.
    """
    args, attributes = rebuilding.parts(error)
    kept_args = [_portable(value, outer) for value in args]
    texts = (_text(value) if kept is _LEFT_OUT else kept for value, kept in zip(args, kept_args, strict=True))
    copy = rebuilding.rebuild(type(error), tuple(texts))
    left_out = []
    for name, value in attributes.items():
        if (kept := _portable(value, outer)) is _LEFT_OUT:
            left_out.append(name)
        else:
            object.__setattr__(copy, name, kept)
    # Without them, the `__getattr__` of `HTTPError` raises `KeyError`, even for whoever prints a traceback.
    for name in left_out if hasattr(type(error), "__getattr__") else ():
        object.__setattr__(copy, name, None)
    try:
        str(copy)
    except _RAISED_BY_CLASSES:
        for name in left_out:
            object.__setattr__(copy, name, _text(attributes[name]))
    return copy


def _portable(value: Any, outer: set[int]) -> Any:
    """The value, or a copy whose exceptions are stripped; `_LEFT_OUT` if there is none."""
    if id(value) in outer:
        return _LEFT_OUT
    if isinstance(value, BaseException):
        copy = value if _pickled(value) is not None else _stripped(value, outer | {id(value)})
        return copy if _pickled(copy) is not None else _LEFT_OUT
    if type(value) in {list, tuple} and any(isinstance(item, BaseException) for item in value):
        items = [_portable(item, outer | {id(value)}) for item in value]
        return _LEFT_OUT if any(item is _LEFT_OUT for item in items) else type(value)(items)
    try:
        pickle.loads(dump_by_value(value))
    except _RAISED_BY_CLASSES:
        return _LEFT_OUT
    return value


def _text(value: object) -> str:
    try:
        return _cut(str(value))
    except _RAISED_BY_CLASSES:
        return f"<{_class_name(type(value))}>"


def _shortened(value: Any) -> Any:
    if isinstance(value, str):
        return _cut(value) if len(value) > TEXT_BYTES_MAX else value
    if isinstance(value, bytes) and len(value) > TEXT_BYTES_MAX:
        half = TEXT_BYTES_MAX // 2
        return b"%b\n... %d bytes left out ...\n%b" % (value[:half], len(value) - 2 * half, value[-half:])
    if isinstance(value, bytes) or (size := len(dump_by_value(value))) <= TEXT_BYTES_MAX:
        return value
    return f"<{_class_name(type(value))} of {size} bytes left out: more than EXCEPTION_BYTES_MAX allows>"


def _is_lost_by_tblib(error: BaseException) -> bool:
    """Dask lets tblib pickle all exceptions. It skips constructors, which set fields like `code` of these."""
    reducer = copyreg.dispatch_table.get(type(error))
    has_fields = isinstance(error, (SystemExit, StopIteration, SyntaxError, UnicodeError))
    return has_fields and getattr(reducer, "__module__", "") == "tblib.pickling_support"


class _Plain:
    """Pickled like the exception, without regard to `copyreg`."""

    def __init__(self, error: BaseException) -> None:
        self._error = error

    def __reduce__(self) -> Any:
        return self._error.__reduce__()


def _dump(error: BaseException) -> bytes:
    if not _is_lost_by_tblib(error):
        try:
            return dump_by_value(error)
        except (RecursionError, pickle.PicklingError):
            # tblib includes the traceback, with a level of recursion for each frame.
            if type(error) not in copyreg.dispatch_table:
                raise
    return dump_by_value(_Plain(error))


def _pickled(error: BaseException) -> bytes | None:
    """The pickled exception, if unpickling it gives an exception of the same class."""
    plain = None
    try:
        data = _dump(error)
        restored = pickle.loads(data)
        if type(restored) is type(error):
            plain = data
            if not rebuilding.is_needed(error, restored):
                return data
    except _RAISED_BY_CLASSES:
        pass
    try:
        data = rebuilding.dump(error)
        return data if type(pickle.loads(data)) is type(error) else plain
    except _RAISED_BY_CLASSES:
        return plain
