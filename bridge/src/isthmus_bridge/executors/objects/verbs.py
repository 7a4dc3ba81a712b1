"""What Swift does with objects besides calling them. Clients name these functions, so they must stay."""

from __future__ import annotations

import contextlib
import importlib
import inspect
import itertools
import operator
import sys
import threading
import types
from typing import Any

from isthmus_bridge.executors.objects import awaitables, awaiting, blocks, closures, iteration, table

set_attribute, delete_attribute, length, represent, text = setattr, delattr, len, repr, str
iterate, advance, read = iteration.iterate, iteration.advance, iteration.read
resume, recover = awaiting.resume, awaiting.recover
prepare, enter, leave = blocks.prepare, blocks.enter, blocks.leave
empty_block = contextlib.ExitStack


def import_module(name: str) -> Any:
    """Import a module, also one that was written after the process has first looked at its folder."""
    if (known := sys.modules.get(name)) is None:
        importlib.invalidate_caches()
    elif getattr(getattr(known, "__spec__", None), "_initializing", True) is False:
        return known
    return importlib.import_module(name)


def same(value: Any) -> Any:
    """Return the argument."""
    return value


def apply(name: str, *operands: Any) -> Any:
    """Apply an operator."""
    return getattr(operator, name)(*operands)


def _key(indices: tuple[Any, ...]) -> Any:
    return indices[0] if len(indices) == 1 else indices


def get_item(container: Any, *indices: Any) -> Any:
    """Read a subscript."""
    return container[_key(indices)]


def set_item(container: Any, value: Any, *indices: Any) -> None:
    """Assign to a subscript."""
    container[_key(indices)] = value


def delete_item(container: Any, *indices: Any) -> None:
    """Delete a subscript."""
    del container[_key(indices)]


def unpack(iterable: Any, numbers: list[int]) -> list[Any]:
    """Keep the elements under these numbers, and return their forms."""
    elements = list(itertools.islice(iterable, len(numbers) + 1))
    if len(elements) != len(numbers):
        found = "more" if len(elements) > len(numbers) else len(elements)
        raise ValueError(f"{len(numbers)} values are to be unpacked, but there are {found}")
    return list(map(table.keep, numbers, elements))


def awaited(value: Any) -> Any:
    """Await an object. What cannot be awaited is the result of a call that has done so already."""
    awaitables.note_opened(value)
    return awaiting.Await(value) if inspect.isawaitable(value) else value


def make_class(name: str, bases: list[Any], members: dict[str, Any]) -> type:
    """The statement `class`."""
    body = {
        key: one.method(key) if type(one) is closures.SwiftClosure else one for key, one in members.items()
    }
    return types.new_class(
        name, tuple(bases), None, lambda names: names.update({"__module__": "__main__"} | body)
    )


def tidy(idle: list[int], seconds: float = 0) -> dict[str, Any]:
    """Let threads call their closures, run the event loop, and say which closures Python has dropped."""
    for number in idle:
        closures.held.pop(number, None)
    served = closures.stack.serve_threads()
    has_unlocked = table.Client.has_unlocked
    table.Client.has_unlocked = False
    return {
        **(awaiting.run_loop(0 if served else seconds) if seconds else {}),
        "dropped": [number for number in idle if number not in closures.living],
        "threads": bool(closures.living) and threading.active_count() > 1,
        "served": served,
        "unlocked": has_unlocked,
    }


def script_globals() -> dict[str, Any]:
    """Those of the main module, whose functions and classes are pickled by value."""
    return vars(sys.modules["__main__"])


def _run(source: Any, mode: str, names: Any, local_names: Any) -> Any:
    if isinstance(source, (str, bytes)):
        source = compile(source.lstrip() if mode == "eval" else source, "<string>", mode, dont_inherit=True)
    return eval(source, script_globals() if names is None else names, local_names)


SCOPED: dict[str, Any] = {
    "eval": lambda source, globals=None, locals=None: _run(source, "eval", globals, locals),  # noqa: A006
    "exec": lambda source, globals=None, locals=None: _run(source, "exec", globals, locals),  # noqa: A006
    "globals": script_globals,
    "locals": script_globals,
}
"""Replacements of the built-in functions that would see the variables of their caller, the bridge."""
