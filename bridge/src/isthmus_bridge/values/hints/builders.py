"""Makes the builder of a hint. Those of containers and unions are here."""

from __future__ import annotations

import collections
import functools
import itertools
import operator
from collections import abc
from typing import Any, Final

from isthmus_bridge.values.hints import leaves, records
from isthmus_bridge.values.hints.forms import (
    ANY,
    FIELDS,
    FIXED,
    NONE,
    UNION,
    UNKNOWN,
    UNPACKED,
    Hint,
    Recursion,
)
from isthmus_bridge.values.hints.limits import CACHED_MAX
from isthmus_bridge.values.hints.misfits import PLAIN, Ambiguous, Builder, Misfit, expected, unchanged
from isthmus_bridge.values.hints.record_builder import RecordBuilder
from isthmus_bridge.values.neutral_reader import SHORT_LIST
from isthmus_bridge.values.neutral_tags import Returned

#: What is made of a list for each origin.
COLLECTIONS: Final[dict[Any, Any]] = {
    **dict.fromkeys((abc.Sequence, abc.MutableSequence, abc.Collection, abc.Iterable), list),
    **dict.fromkeys((abc.Container, abc.Reversible), list),
    **dict.fromkeys((abc.Set, abc.MutableSet), set),
    **{kind: kind for kind in (list, tuple, set, frozenset, collections.deque)},
    abc.Iterator: iter,
}
#: What is made of a dict.
MAPPINGS: Final[dict[Any, Any]] = {
    **dict.fromkeys((dict, abc.Mapping, abc.MutableMapping), dict),
    **{kind: kind for kind in (collections.OrderedDict, collections.Counter)},
    collections.defaultdict: functools.partial(collections.defaultdict, None),
}


@functools.lru_cache(CACHED_MAX)
def builder_of(hint: Hint) -> Builder:
    """The function that builds values of this type."""
    origin = hint.origin
    if hint == ANY or origin in (UNKNOWN, UNPACKED):
        return unchanged
    if origin == FIELDS:
        return RecordBuilder(hint.arg(0), builder_of, leaves_validation=True)
    if isinstance(origin, Recursion):
        return lambda value, strict: builder_of(origin.target)(value, strict)
    if origin == UNION:
        return functools.partial(_union, hint, {one: builder_of(one) for one in hint.args if one != NONE})
    if origin == FIXED:
        return functools.partial(_fixed, hint, [builder_of(one) for one in hint.args])
    if origin in COLLECTIONS:
        return functools.partial(_collection, hint, builder_of(hint.arg(0)))
    if origin in MAPPINGS:
        return functools.partial(_mapping, hint, builder_of(hint.arg(0)), builder_of(hint.arg(1)))
    return RecordBuilder(hint, builder_of) if records.is_record(origin) else leaves.leaf(hint)


def _other(hint: Hint, value: Any, strict: bool) -> Any:
    """A value that is not the container of its hint. Libraries often take more than their hints say."""
    if type(value) not in PLAIN and isinstance(value, tuple if hint.origin == FIXED else hint.origin):
        return value
    if not strict and not (type(value) in PLAIN and _has_records(hint)):
        return value
    if hint.origin != FIXED and isinstance(value, hint.origin) and hint.arg(0) in (ANY, Hint(str)):
        return value
    raise expected(hint, value)


def _has_records(hint: Hint) -> bool:
    return any(
        isinstance(one, Hint) and (records.is_record(one.origin) or _has_records(one)) for one in hint.args
    )


def _each(builders: abc.Iterable[Builder], values: Any, strict: bool, keys: Any = None) -> Any:
    """The built elements, or `values` itself if none has changed."""
    built: list[Any] = []
    try:
        for build, value in zip(builders, values, strict=False):
            built.append(build(value, strict))
    except Misfit as misfit:
        misfit.inside(f"[{len(built) if keys is None else list(keys)[len(built)]!r}]")
        raise
    return values if all(map(operator.is_, built, values)) else built


def _alike(hint: Hint, build: Builder, values: Any, strict: bool, keys: Any = None) -> Any:
    # A million numbers are checked without a call for each.
    if build is unchanged or (not hint.args and set(map(type, values)) <= {hint.origin}):
        return values
    if isinstance(build, RecordBuilder) and len(values) >= SHORT_LIST and build.takes_as_they_are(values):
        build = build.construct
    return _each(itertools.repeat(build), values, strict, keys)


def _collection(hint: Hint, build: Builder, value: Any, strict: bool) -> Any:
    kind = type(value)
    is_instance = isinstance(value, hint.origin)
    # Swift's `[UInt8]` arrives as bytes, or through a handle as a bytearray.
    is_listed = kind is list or (kind in (bytes, bytearray) and hint.arg(0).origin in (int, float))
    if not is_listed and not (is_instance and kind in (tuple, set, frozenset)):
        return _other(hint, value, strict)
    built = _alike(hint.arg(0), build, value, strict)
    if built is value and is_instance:
        return value
    try:
        return (COLLECTIONS[hint.origin] if is_listed else kind)(built)
    except TypeError as error:
        raise Misfit(f"these elements make no {hint}: {error}") from None


def _fixed(hint: Hint, builders: list[Builder], value: Any, strict: bool) -> Any:
    if type(value) not in (list, tuple, bytes, bytearray) or (
        type(value) is tuple and len(value) != len(builders)
    ):
        return _other(hint, value, strict)
    if len(value) != len(builders):
        raise Misfit(f"expected the {len(builders)} elements of {hint}, found {len(value)}")
    return tuple(_each(builders, value, strict))


def _mapping(hint: Hint, build_key: Builder, build: Builder, value: Any, strict: bool) -> Any:
    if type(value) not in (dict, Returned):
        return _other(hint, value, strict)
    given = value.values()
    keys = _alike(hint.arg(0), build_key, value, strict, value)
    values = _alike(hint.arg(1), build, given, strict, value)
    if keys is value and values is given and isinstance(value, hint.origin):
        return value
    made = dict(zip(keys, values, strict=True))
    if len(made) != len(value):
        raise Misfit(f"two keys are the same {hint.arg(0)}")
    return MAPPINGS[hint.origin](made)


def _union(hint: Hint, members: dict[Hint, Builder], value: Any, strict: bool) -> Any:
    if value is None and len(members) < len(hint.args):
        return None
    if len(members) == 1:
        return next(iter(members.values()))(value, strict)
    if ANY in members or Hint(type(value)) in members:
        return value
    fitting: dict[Hint, Any] = {}
    misfits: dict[Hint, Misfit] = {}
    for member, build in members.items():
        try:
            fitting[member] = build(value, True)
        except Misfit as misfit:
            misfits[member] = misfit
        else:
            if fitting[member] is value:
                return value
    for unclear in misfits.values():
        if isinstance(unclear, Ambiguous):
            raise unclear
    if fitting:
        return _only(fitting, value)
    if not strict and all(_is_tabular(one) or _lets_pass(build, value) for one, build in members.items()):
        return value
    # If only one member got inside the value, that one was meant.
    if len(inside := [misfit for misfit in misfits.values() if misfit.place]) == 1 and (
        sum(records.is_record(one.origin) for one in members) <= 1
    ):
        raise inside[0]
    reasons = "; ".join(f"{member}{misfit.place}: {misfit.problem}" for member, misfit in misfits.items())
    raise Misfit(f"it fits no member of {hint} ({reasons})")


def _only(fitting: dict[Hint, Any], value: Any) -> Any:
    # A list need not become a tuple where a list will do.
    choices = [one for one in fitting.values() if type(one) is list] or list(fitting.values())
    first = choices[0]
    if all(type(one) is type(first) and repr(one) == repr(first) for one in choices[1:]):
        return first
    # "An array or the like" takes a list too.
    if any(map(_is_tabular, fitting)):
        return value
    raise Ambiguous(
        f"it fits {' and '.join(map(str, fitting))}: tell them apart with a Literal field, or pass an "
        "object that Python has made"
    )


def _is_tabular(hint: Hint) -> bool:
    return leaves.library_name(hint.origin) in (leaves.ARRAY, *leaves.FRAMES)


def _lets_pass(build: Builder, value: Any) -> bool:
    try:
        return build(value, False) is value
    except Misfit:
        return False
