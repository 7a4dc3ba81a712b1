"""Finds the settings that a context manager may change outside of context variables, and their changes.

All calls of an interpreter run in one thread, as sqlite3, signals and reentrant locks need. So the settings
of that thread are exchanged when a call belongs to another block than the last one.
"""

from __future__ import annotations

import contextlib
import functools
import gc
import operator
import os
import sys
import threading
import weakref
from typing import TYPE_CHECKING, Any, NamedTuple

from isthmus_bridge.executors.objects.limits import SETTINGS_DEPTH_MAX, SETTINGS_LENGTH_MAX

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from contextvars import Context

_ABSENT = object()
_probe = threading.local()

#: Variables of modules that are settings of the whole process, or dicts of them.
_GLOBALS = {
    "sys": ("stdin", "stdout", "stderr"),
    "warnings": ("filters", "showwarning", "_showwarnmsg_impl"),
    "pandas._config.config": ("_global_config",),
    "matplotlib": ("rcParams",),
    "dask.config": ("config",),
    "numpy.core.arrayprint": ("_format_options",),
}


class Setting(NamedTuple):
    """A place with a value."""

    key: object
    read: Callable[[], Any]
    write: Callable[[Any], object]
    is_global: bool = False


class Snapshot:
    """The present values of the settings of this thread, and if it `has_globals`, of the process."""

    def __init__(self, variables: Context, *, has_globals: bool = True) -> None:
        settings = *(_of_process() if has_globals else ()), *_of_torch(), *_of_decimal(variables)
        self._values = [(one, one.read()) for one in settings]
        self._dicts: dict[int, tuple[dict[Any, Any], dict[Any, Any], bool]] = {}
        for _, value in self._values[:]:
            if isinstance(value, dict):
                self._add(value, 0, is_global=True)
        for local in _thread_locals():
            self._add(local, 0, is_global=False)

    def _add(self, container: Any, depth: int, *, is_global: bool) -> None:
        if depth > SETTINGS_DEPTH_MAX or id(container) in self._dicts or len(container) > SETTINGS_LENGTH_MAX:
            return
        if isinstance(container, dict):
            # matplotlib overrides the methods of its dict.
            self._dicts[id(container)] = container, dict(dict.items(container)), is_global
            for inner in [one for one in dict.values(container) if type(one) in (dict, list)]:
                self._add(inner, depth + 1, is_global=is_global)
        elif not is_global:
            write = functools.partial(container.__setitem__, slice(None))
            self._values.append((Setting(id(container), lambda: tuple(container), write), tuple(container)))

    def changes(self) -> Iterator[tuple[Setting, Any]]:
        """The settings that have changed since, with their earlier values."""
        yield from ((one, value) for one, value in self._values if not is_same(one.read(), value))
        for container, before, is_global in self._dicts.values():
            for key in before.keys() | dict.keys(container):
                if (value := before.get(key, _ABSENT)) is not dict.get(container, key, _ABSENT):
                    yield _entry(container, key, is_global=is_global), value


def is_same(first: Any, second: Any) -> bool:
    """Compare without running code of the values."""
    if type(first) is type(second) is tuple:
        return len(first) == len(second) and all(map(is_same, first, second))
    return first is second or (type(first) is type(second) and type(first) in (str, int) and first == second)


def _entry(container: dict[Any, Any], key: Any, *, is_global: bool) -> Setting:
    def write(value: Any) -> None:
        if value is _ABSENT:
            dict.pop(container, key, None)
        else:
            dict.__setitem__(container, key, value)
        if key == "filters" and (warnings := sys.modules.get("warnings")):
            # Otherwise it would remember what the other filters have decided.
            warnings._filters_mutated()

    return Setting((id(container), key), lambda: dict.get(container, key, _ABSENT), write, is_global)


def _thread_locals() -> Iterator[dict[str, Any]]:
    """This thread's dict of each `threading.local`.

    Python has no list of them, and searching the heap takes too long. But each has a weak reference to an
    object that ends with the thread, and the callback of that reference knows it.
    """
    if sentinels := [one() for part in gc.get_referents(_probe) if type(part) is set for one in part]:
        owners = [getattr(one.__callback__, "__self__", None) for one in weakref.getweakrefs(sentinels[0])]
        references = [one[0] for one in owners if type(one) is tuple]
    else:
        # Before Python 3.12.5, each has such an object of its own.
        dummies = [one for one in _thread_state().values() if type(one).__name__ == "_localdummy"]
        references = [
            getattr(one.__callback__, "__self__", None)
            for dummy in dummies
            for one in weakref.getweakrefs(dummy)
        ]
    for reference in filter(None, references):
        if (local := reference()) is not None:
            yield threading.local.__getattribute__(local, "__dict__")


@functools.cache
def _thread_state() -> dict[Any, Any]:
    import ctypes

    address = ctypes.PYFUNCTYPE(ctypes.c_void_p)(("PyThreadState_GetDict", ctypes.pythonapi))()
    state: dict[Any, Any] = ctypes.cast(address, ctypes.py_object).value
    return state


def _of_process() -> Iterator[Setting]:
    for module, names in _GLOBALS.items():
        if sys.modules.get(module) is not None:
            yield from (_entry(vars(sys.modules[module]), name, is_global=True) for name in names)
    yield Setting("folder", _folder, _change_folder, is_global=True)


def _folder() -> str:
    try:
        return os.getcwd()
    except FileNotFoundError:
        return ""


def _change_folder(path: str) -> None:
    # A folder that was deleted cannot be entered again.
    with contextlib.suppress(FileNotFoundError):
        os.chdir(path)


_DECIMAL = ("prec", "rounding", "Emin", "Emax", "capitals", "clamp")
_read_decimal = operator.attrgetter(*_DECIMAL)


def _of_decimal(variables: Context) -> Iterator[Setting]:
    """`getcontext().prec = 3` changes an object that the copies of a context variable share."""
    if (find := getattr(sys.modules.get("decimal"), "getcontext", None)) is None:
        return
    context = variables.run(find)

    def write(values: tuple[Any, ...]) -> None:
        for name, value in zip(_DECIMAL, values, strict=False):
            setattr(context, name, value)
        context.traps = dict(zip(context.traps, values[len(_DECIMAL) :], strict=True))

    yield Setting(id(context), lambda: (*_read_decimal(context), *context.traps.copy().values()), write)


def torch_modes() -> tuple[Any, ...]:
    """The present modes of PyTorch; none if it is not imported."""
    return tuple(one.read() for one in _of_torch()) if "torch" in sys.modules else ()


_inference: list[Any] = []


def _of_torch() -> Iterator[Setting]:
    """PyTorch keeps its modes in thread-local variables of C++."""
    torch: Any = sys.modules.get("torch")
    if not hasattr(torch, "overrides") or not hasattr(torch, "inference_mode"):
        return

    def set_inference(mode: bool) -> None:
        # There is no setter, but only a guard, which sets the mode of gradients too.
        has_gradients = torch.is_grad_enabled()
        while _inference:
            _inference.pop().__exit__(None, None, None)
        _inference.append(torch.inference_mode(mode))
        _inference[0].__enter__()
        torch.set_grad_enabled(has_gradients)

    def set_modes(modes: tuple[Any, ...]) -> None:
        for _ in torch.overrides._get_current_function_mode_stack():
            torch.overrides._pop_mode()
        for mode in modes:
            torch.overrides._push_mode(mode)

    yield Setting("gradients", torch.is_grad_enabled, torch.set_grad_enabled)
    yield Setting("inference", torch.is_inference_mode_enabled, set_inference)
    yield Setting("modes", lambda: tuple(torch.overrides._get_current_function_mode_stack()), set_modes)
    # These take a device since PyTorch 2.4.
    for device in ("cpu", "cuda") if hasattr(torch, "get_autocast_dtype") else ():
        for read, write in (
            (torch.is_autocast_enabled, torch.set_autocast_enabled),
            (torch.get_autocast_dtype, torch.set_autocast_dtype),
        ):
            yield Setting((read, device), functools.partial(read, device), functools.partial(write, device))


def package_of(thing: Any) -> str:
    """The top-level package of a function or class."""
    return str(getattr(thing, "__module__", "")).partition(".")[0].lstrip("_")
