"""What generated Swift calls in an interpreter. Its files hold shapes, so these must stay valid.

A shape is the text of a list that describes a type without the stubs, which a worker may lack:

    ['any']                      ['class', path, *arguments]    ['has', *attributes]
    ['literal', *values]         ['keys', *required]            ['optional', shape]
    ['union', *shapes]           ['tuple', *shapes]             ['list', path, shape]
    ['map', path, key, value]    ['fields', *[name, is_required, shape]]
    ['value', shape]             Swift copies and checks it as a whole
"""

from __future__ import annotations

import ast
import functools
import inspect
import numbers
import operator
import pkgutil
from collections import abc
from typing import Any, Final

from isthmus_bridge.values.hints import records
from isthmus_bridge.values.hints.builders import COLLECTIONS, MAPPINGS, builder_of
from isthmus_bridge.values.hints.forms import ANY, FIXED, LITERAL, NONE, Hint, union
from isthmus_bridge.values.hints.limits import CACHED_MAX
from isthmus_bridge.values.hints.misfits import Misfit, expected

_parsed = functools.lru_cache(CACHED_MAX)(ast.literal_eval)
#: What a hint allows besides its own class.
_PROMOTED: Final[dict[Any, Any]] = {
    int: numbers.Integral,
    float: numbers.Real,
    complex: numbers.Complex,
    bytes: (bytes, bytearray, memoryview),
}


def compare(name: str, left: Any, right: Any) -> bool:
    """Apply a comparison."""
    return bool(getattr(operator, name)(left, right))


def caller(function: Any) -> Any:
    """An object whose `__call__` calls the function. That of a class would be meant for its instances."""
    return functools.partial(function)


def fits(value: Any, shape: str) -> bool:
    """Whether a value has a shape."""
    try:
        flatten(value, shape, "")
    except TypeError:
        return False
    return True


def flatten(value: Any, shape: str, place: str) -> list[Any] | None:
    """The parts in the order in which Swift reads them; None if the value is the only one."""
    try:
        parts = list(_parts(value, _parsed(shape), is_choosing=False))
    except Misfit as misfit:
        raise TypeError(
            f"{place}{misfit.place} does not fit its hint: {misfit.problem}. Generate the bindings again, or "
            "use a handle if the hint is wrong"
        ) from None
    return None if len(parts) == 1 and parts[0] is value else parts


def _parts(value: Any, shape: list[Any], *, is_choosing: bool) -> abc.Iterator[Any]:
    def inside(step: Any, part: Any, its_shape: list[Any]) -> abc.Iterator[Any]:
        try:
            yield from _parts(part, its_shape, is_choosing=is_choosing)
        except Misfit as misfit:
            misfit.inside("" if step is None else f"[{step!r}]")
            raise

    if not _is_outwardly(value, shape):
        raise expected(_named(shape), value)
    match shape:
        case ["value", inner] if is_choosing:
            list(inside(None, value, inner))
            yield value
        case ["optional", inner]:
            yield from [False] if value is None else [True, *inside(None, value, inner)]
        case ["union", *members]:
            yield from _member(value, members)
        case ["tuple", *shapes]:
            for index, inner in enumerate(shapes):
                yield from inside(index, value[index], inner)
        case ["list" | "map" as kind, _, *shapes]:
            elements = list(value.items() if kind == "map" else value)
            yield len(elements)
            for index, element in enumerate(elements):
                yield from inside(index, element, ["tuple", *shapes] if kind == "map" else shapes[0])
        case ["fields", *fields]:
            for name, is_required, inner in fields:
                yield from () if is_required else [name in value]
                yield from inside(name, value[name], inner) if name in value else ()
        case _:
            yield value


def _is_outwardly(value: Any, shape: list[Any]) -> bool:
    match shape:
        case ["class" | "list" | "map", path, *_]:
            kind = pkgutil.resolve_name(path)
            if records.is_typed_dict(kind):
                return isinstance(value, dict) and _builds(Hint(kind), value)
            return isinstance(value, _PROMOTED.get(kind, kind))
        case ["has", *names]:
            return value is not None and all(hasattr(value, name) for name in names)
        case ["literal", *choices]:
            return any(type(value) is type(one) and value == one for one in choices)
        case ["keys", *names]:
            return isinstance(value, abc.Mapping) and all(name in value for name in names)
        case ["tuple", *shapes]:
            return isinstance(value, tuple) and len(value) == len(shapes)
    return True


def _builds(hint: Hint, value: Any) -> bool:
    try:
        builder_of(hint)(value, True)
    except Misfit:
        return False
    return True


def _member(value: Any, members: list[Any]) -> list[Any]:
    for index, shape in sorted(enumerate(members), key=lambda one: _distance(value, one[1])):
        try:
            return [index, *_parts(value, shape, is_choosing=True)]
        except Misfit:
            continue
    raise expected(" or ".join(map(_named, members)), value)


def _distance(value: Any, shape: list[Any]) -> int:
    """The nearest class wins: a `datetime` is also a `date`, and a text a `Sequence`."""
    bases = type(value).__mro__
    match shape:
        case ["value", inner]:
            return _distance(value, inner)
        case ["class" | "list" | "map", path, *_]:
            kind = pkgutil.resolve_name(path)
            return bases.index(kind) if kind in bases else len(bases)
        case ["tuple", *_] if tuple in bases:
            return bases.index(tuple)
        case ["keys", *names]:
            return -len(names)
    return {"has": len(bases) + 1, "any": len(bases) + 2}.get(shape[0], -1)


def _named(shape: list[Any]) -> str:
    match shape:
        case ["value", inner]:
            return _named(inner)
        case ["class" | "list" | "map", path, *_]:
            return str(path).partition(":")[2]
        case ["has" | "keys", *names]:
            return f"an object with {', '.join(names)}" if names else "an object"
    return str(_hint(shape))


def _hint(shape: list[Any]) -> Hint:
    match shape:
        case ["value", inner]:
            return _hint(inner)
        case ["class" | "list" | "map", path, *shapes]:
            return Hint(pkgutil.resolve_name(path), tuple(map(_hint, shapes)))
        case ["optional" | "union" as kind, *shapes]:
            return union([*map(_hint, shapes), *[NONE] * (kind == "optional")])
        case ["tuple", *shapes]:
            return Hint(FIXED, tuple(map(_hint, shapes)))
        case ["literal", *choices]:
            return Hint(LITERAL, tuple((type(one), one) for one in choices))
    return ANY


def make(recipe: Any, place: str) -> Any:
    """The object that a `PythonBinding.Part` describes."""
    match recipe:
        case ["plain", value]:
            return value
        case ["value", value, shape]:
            try:
                return builder_of(_hint(_parsed(shape)))(value, False)
            except Misfit as misfit:
                raise TypeError(f"{place}{misfit.place}: {misfit.problem}") from misfit.__cause__
        case ["list", path, parts]:
            elements = [make(one, f"{place}[{index}]") for index, one in enumerate(parts)]
            return COLLECTIONS[pkgutil.resolve_name(path)](elements)
        case ["map", path, parts]:
            return MAPPINGS[pkgutil.resolve_name(path)](dict(make(one, place) for one in parts))
        case ["class", str(shape)] if _parsed(shape)[0] == "class":
            return _hint(_parsed(shape)).origin
        case ["function", closure, shape, is_async]:
            return _function(closure, shape, place, is_async=is_async)
    raise TypeError(f"{place}: Python has no such {recipe[0]}: pass it through a handle")


def _function(closure: Any, shape: str, place: str, *, is_async: bool) -> Any:
    is_variadic = _parsed(shape) == ["any"]

    def call(*args: Any, **kwargs: Any) -> Any:
        if is_variadic:
            parts = [len(args), *args, len(kwargs), *(one for pair in kwargs.items() for one in pair)]
        elif kwargs:
            raise TypeError(f"{place}: its hint has no keywords, but it gets some: pass a PythonFunction")
        else:
            parts = flatten(args, shape, f"{place}, the tuple of its arguments") or []
        return make(closure(*parts), f"{place}, its result")

    async def awaitable(*args: Any, **kwargs: Any) -> Any:
        return call(*args, **kwargs)

    function: Any = awaitable if is_async else call
    if not is_variadic:
        names = [f"argument{number}" for number in range(1, len(_parsed(shape)))]
        kind = inspect.Parameter.POSITIONAL_ONLY
        function.__signature__ = inspect.Signature([inspect.Parameter(name, kind) for name in names])
    return function
