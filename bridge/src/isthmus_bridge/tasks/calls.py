"""Decodes calls: the functions of a session, arguments and dependencies."""

from __future__ import annotations

import contextlib
import functools
import importlib
import os
import pickle
import re
import sys
from typing import TYPE_CHECKING, Any

from isthmus_bridge.cancellation import TaskCancelled
from isthmus_bridge.pickles import caches, dependencies, namespaces, script_classes, sources
from isthmus_bridge.pickles.dependencies import ONE_DEPENDENCY, only_dependencies
from isthmus_bridge.pickles.namespaces import loading
from isthmus_bridge.tasks import tables
from isthmus_bridge.values import both_forms, layouts, neutral

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from typing_extensions import Buffer

__all__ = ["NEUTRAL", "PICKLE", "RAW", "ArgumentsError", "FunctionError", "Payload", "load_arguments"]

PICKLE = 1
NEUTRAL = 2
RAW = 3

Payload = tuple[int, "Buffer", "Sequence[Buffer]"]
"""The codec, the main part and the out-of-band buffers."""

may_have_context = re.compile(rb"(?:\x91|B.{4}|\x8e.{8})?\xc8..\x10", re.DOTALL).match
"""Spares other payloads the import of `envelopes`."""

NO_HOOKS = contextlib.nullcontext()


class FunctionError(Exception):
    """The function of a task cannot be loaded here. The message says why and what to do."""


class ArgumentsError(Exception):
    """The arguments of a task cannot be loaded here. The message says why."""


class FromSwift(functools.partial[Any]):
    """A function that Swift has submitted. Its results must suit Swift, and stay what they are for Python."""


class Hinted(FromSwift):
    """Such a function, whose arguments are built from its type hints."""

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        """Raises `TypeError` if an argument does not fit its hint."""
        from isthmus_bridge.values import hints

        built, named = hints.bind(self.func, (*self.args, *args), self.keywords | kwargs)
        return self.func(*built, **named)


def _here() -> str:
    return f"{sys.executable} on {os.uname().nodename}"


def loading_failed(what: str, error: BaseException) -> str:
    """The message for a part of a task that cannot be loaded here."""
    words = f"{what} cannot be loaded by {_here()}: {type(error).__name__}: {error}"
    if not isinstance(error, ModuleNotFoundError):
        return words
    from isthmus_bridge.runtime.missing_modules import missing_module

    return (
        f"{words}. {missing_module(error.name)} Or send its functions and classes by value: "
        "cloudpickle.register_pickle_by_value(module)"
    )


def load_value(payload: Payload) -> Any:
    """Decode a payload that contains one value."""
    codec, data, buffers = payload
    if codec == PICKLE:
        if buffers and type(data) is bytes:
            return layouts.loads(data, buffers)
        return pickle.loads(data, buffers=buffers) if buffers else tables.load(data)
    if codec == NEUTRAL:
        return both_forms.load_result(memoryview(data))
    return bytes(data)


def _load_dependency(payload: Payload) -> Any:
    """Decode the value of another task. Functions inside it have globals of their own."""
    session, loading.session = loading.session, None
    try:
        return load_value(payload)
    finally:
        loading.session = session


def load_arguments(
    session: int, payload: Payload, values: Sequence[Payload], *, with_callable: bool
) -> tuple[Callable[..., Any] | None, Sequence[Any], dict[str, Any]]:
    """Decode `(args, kwargs)` or `(callable, args, kwargs)`. Futures in them are replaced by `values`.

    Raises `ArgumentsError`. If the arguments contained functions, `loading.found` is not empty, and the
    caller must call `Functions.share`.
    """
    codec, data, buffers = payload
    found = dependencies.Dependencies(values, _load_dependency)
    loading.session = session
    before, dependencies.current.dependencies = dependencies.current.dependencies, found
    try:
        if codec == PICKLE:
            content = pickle.loads(data, buffers=buffers)
            return tuple(content) if with_callable else (None, *content)
        if codec == NEUTRAL and not with_callable:
            if may_have_context(data):
                from isthmus_bridge.values import envelopes

                content = envelopes.unpack_rest(data, found.value, origins=True)
            else:
                content = neutral.unpack(memoryview(data), dependency=found.value, origins=True)
            if isinstance(content, dict) and content.keys() == {"args", "kwargs"}:
                return None, content["args"], content["kwargs"]
            return None, content, {}
        raise ValueError(f"codec {codec} holds no {'callable and ' * with_callable}arguments")
    except Exception as error:
        raise ArgumentsError(loading_failed("the arguments", error)) from error
    finally:
        loading.session = None
        dependencies.current.dependencies = before


def hooked(
    codec: int, data: Buffer, call: Any, attempt: tuple[int, int, int] | None
) -> contextlib.AbstractContextManager[None]:
    """The block in which a call with these arguments is made, and its coroutine is awaited."""
    if attempt is None or not may_have_context(data):
        return NO_HOOKS
    from isthmus_bridge.tasks import hooks
    from isthmus_bridge.values import envelopes

    fields, task = envelopes.read(codec, data), f"{attempt[0]:016x}-{attempt[1]}"
    return NO_HOOKS if fields is None else hooks.around(fields, hooks.name_of(call), task, attempt[2])


def load_linked(arguments: Buffer, values: Sequence[Payload]) -> Any:
    """Unpickle the arguments of a plain call, in which futures are replaced by `values`."""
    # The most frequent cases. Unpickling would import `dependency`, which takes longer than a small task.
    if arguments == ONE_DEPENDENCY:
        loading.session = None
        return (load_value(values[0]),), {}
    if arguments == only_dependencies(len(values)):
        loading.session = None
        return [load_value(value) for value in values], {}
    current = dependencies.current
    found = dependencies.Dependencies(values, _load_dependency)
    before, current.dependencies = current.dependencies, found
    try:
        return pickle.loads(arguments)
    finally:
        current.dependencies = before


class Functions:
    """The functions that sessions have defined. Each is loaded on its first call."""

    def __init__(self) -> None:
        self.loaded: dict[tuple[int, int], Callable[..., Any]] = {}
        """Functions that can be called immediately."""
        self._parked: dict[tuple[int, int], Callable[..., Any]] = {}
        """Functions whose captured globals must be restored before the next call."""
        self._captures: dict[tuple[int, int], list[namespaces.Capture]] = {}
        self._slots: dict[tuple[int, int], frozenset[namespaces.Slot]] = {}
        """The names of the captured values of each function."""
        self._definitions: dict[tuple[int, int], Payload] = {}

    def define(self, session: int, function: int, definition: Payload) -> None:
        """Store a definition. It is not loaded before the first call."""
        key = (session, function)
        self.forget(session, function)
        self._definitions[key] = definition

    def definition(self, session: int, function: int) -> Payload:
        """A function as it has arrived."""
        return self._definitions[session, function]

    def forget(self, session: int, function: int) -> None:
        """Drop a function that later tasks will not use."""
        key = (session, function)
        self._definitions.pop(key, None)
        self.loaded.pop(key, None)
        self._parked.pop(key, None)
        self._captures.pop(key, None)
        self._slots.pop(key, None)

    def forget_session(self, session: int) -> None:
        """Drop all functions of a session and their globals."""
        for key in [key for key in self._definitions if key[0] == session]:
            self.forget(*key)
        caches.forget_session(session)
        script_classes.forget_session(session)
        namespaces.forget_session(session)

    def load(self, session: int, function: int) -> Callable[..., Any]:
        """Return the callable. Raises `FunctionError`."""
        key = (session, function)
        if key in self.loaded:
            return self.loaded[key]
        if key in self._parked:
            self._park(namespaces.apply(self._captures[key]))
            self.loaded[key] = self._parked.pop(key)
            return self.loaded[key]
        if key not in self._definitions:
            raise FunctionError(f"function {function} of the session was never defined here")
        loading.session = session
        try:
            call = _load_function(self._definitions[key])
        finally:
            loading.session = None
        captures = self.share()
        if captures:
            self._captures[key] = captures
            self._slots[key] = frozenset((space, name) for space, name, _, _ in captures)
        self.loaded[key] = call
        return call

    def share(self) -> list[namespaces.Capture]:
        """Apply the globals and class attributes that arrived with the functions that were just loaded."""
        captures = loading.end() if loading.found else []
        loading.reset()
        self._park(namespaces.apply(captures))
        return captures

    def share_with_initializer(self, session: int, function: int) -> None:
        """Like `share`, for the arguments of this initializer. What it does to its globals lasts."""
        namespaces.keep([*self.share(), *self._captures.get((session, function), ())])

    def start_over(self) -> bool:
        """Let later tasks find the values that clients have sent, without the changes by earlier tasks.

        Returns false if that takes a new process: large arrays use the memory of their definition, so
        loading it again would not undo a write to them.
        """
        if any(not memoryview(one).readonly for key in self._captures for one in self._definitions[key][2]):
            return False
        namespaces.drop_changes()
        for key in list(self._captures):
            self.define(*key, self._definitions[key])
        return True

    def drop_found(self) -> None:
        """Drop the globals that arrived with something that could not be loaded."""
        self._park(loading.reset())

    def _park(self, replaced: set[namespaces.Slot]) -> None:
        """Park functions whose captured values were replaced, possibly by a function of another session."""
        if replaced:
            for key in [key for key, slots in self._slots.items() if not replaced.isdisjoint(slots)]:
                if key in self.loaded:
                    self._parked[key] = self.loaded.pop(key)


def _load_function(definition: Payload) -> Callable[..., Any]:
    codec, data, _ = definition
    try:
        if codec == RAW:
            return _builtin(bytes(data).decode())
        content = load_value(definition)
        if codec == NEUTRAL:
            if isinstance(content, str):
                return _imported(content)
            name = content["name"]
            found = _from_source(content["source"], name) if "source" in content else _imported(name)
            if content.get("hints") or content.get("keep"):
                found = (Hinted if content.get("hints") else FromSwift)(found)
            return functools.partial(_run_neutral_chunk, found) if content.get("chunks") else found
    except FunctionError:
        raise
    except Exception as error:
        raise FunctionError(loading_failed("the function", error)) from error
    return _callable(content, "the definition")


def _run_neutral_chunk(function: Callable[..., Any], columns: Sequence[Sequence[Any]]) -> Any:
    # Import this only if it is needed.
    from isthmus_bridge.tasks.chunks import run_neutral_chunk

    return run_neutral_chunk(function, columns)


def _callable(value: Any, what: str) -> Callable[..., Any]:
    if not callable(value):
        raise FunctionError(f"{what} is {type(value).__name__}, which cannot be called")
    return value  # type: ignore[no-any-return]


def _imported(path: str) -> Callable[..., Any]:
    module_name, colon, name = path.partition(":")
    if not colon or not module_name or not name:
        raise FunctionError(f"{path!r} names no function: write module:qualified.name")
    try:
        value: Any = importlib.import_module(module_name)
    except ModuleNotFoundError:
        raise
    except Exception as error:
        raise FunctionError(
            f"importing {module_name} in {_here()} raised {type(error).__name__}: {error}"
        ) from error
    try:
        for part in name.split("."):
            value = getattr(value, part)
    except AttributeError:
        raise FunctionError(f"module {module_name} of {_here()} has no {name}") from None
    return _callable(value, path)


def _from_source(source: str, name: str) -> Callable[..., Any]:
    try:
        module = sources.load(source, name)
    except TaskCancelled:
        raise
    except BaseException as error:
        raise FunctionError(f"the source text of {name} raised {type(error).__name__}: {error}") from error
    if not hasattr(module, name):
        raise FunctionError(f"the source text defines no {name}")
    return _callable(getattr(module, name), name)


def convert(value: Any) -> Any:
    """Return the argument. The scheduler uses this to convert a pickled value to neutral form."""
    return value


def put(value: Any) -> Any:
    """Return the argument. This is the function of a value that a client puts, in errors and listings."""
    return value


def _builtin(name: str) -> Callable[..., Any]:
    if name == "convert":
        return convert
    raise FunctionError(f"this executor has no built-in function {name!r}")
