"""Gives each call of a `map` its own copy of a repeated argument, and of the objects of its function."""

from __future__ import annotations

import pickle
from types import CellType, FunctionType
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Iterator

__all__ = ["CopiedFunction", "Copies", "new_function", "set_state"]


class Copies:
    """The column of a chunk that repeats one container of immutable items. Each copy is made for its call."""

    def __init__(self, container: Any, count: int) -> None:
        self._container = container
        self._count = count

    def __len__(self) -> int:
        """The number of calls."""
        return self._count

    def __iter__(self) -> Iterator[Any]:
        """The argument of each call."""
        return (self._container.copy() for _ in range(self._count))


class CopiedFunction:
    """Loads a function anew for each call. `data` and `buffers` are an inner pickle; see `pickles.apart`."""

    def __init__(self, name: str, data: bytes, buffers: list[Any]) -> None:
        self._name = name
        self._data = data
        self._buffers = buffers
        #: The places of the buffers that a call could change. The lists have the shared objects.
        self._writable = [
            place
            for place, buffer in enumerate(buffers)
            if type(buffer) is not list and not memoryview(buffer).readonly
        ]

    def __call__(self, /, *args: Any) -> Any:
        """Call a new copy."""
        buffers = self._buffers.copy()
        for place in self._writable:
            buffers[place] = bytearray(buffers[place])
        return pickle.loads(self._data, buffers=buffers)(*args)

    def __repr__(self) -> str:
        """Errors about the result name the function with this."""
        return self._name


def new_function(model: FunctionType) -> FunctionType:
    """A function with the code and the globals of `model`, with empty cells and without defaults."""
    cells = tuple(CellType() for _ in model.__code__.co_freevars)
    function = FunctionType(model.__code__, model.__globals__, model.__name__, None, cells)
    function.__module__ = model.__module__
    function.__qualname__ = model.__qualname__
    function.__doc__ = model.__doc__
    return function


def set_state(function: FunctionType, state: tuple[dict[str, Any], dict[int, Any]]) -> None:
    """Give a new function its attributes, and the contents of its cells by their places."""
    attributes, contents = state
    for name, value in attributes.items():
        setattr(function, name, value)
    for place, cell in enumerate(function.__closure__ or ()):
        if place in contents:
            cell.cell_contents = contents[place]
