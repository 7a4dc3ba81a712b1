"""Turns Python's overloads into signatures that Swift can tell apart, and whose types it can infer."""

from __future__ import annotations

import dataclasses
from collections import abc
from inspect import Parameter
from typing import Any

from isthmus_bridge.bindings.to_swift import mappings
from isthmus_bridge.bindings.to_swift.reading import members
from isthmus_bridge.bindings.to_swift.reading.annotations import (
    ELLIPSIS,
    Variable,
    either,
    unknown,
    variables_in,
    within,
)
from isthmus_bridge.bindings.to_swift.reading.callables import Input, Overload
from isthmus_bridge.bindings.to_swift.writing.crossing import awaited, is_async
from isthmus_bridge.bindings.to_swift.writing.registry import Registry, is_value
from isthmus_bridge.values.hints import records
from isthmus_bridge.values.hints.builders import COLLECTIONS, MAPPINGS
from isthmus_bridge.values.hints.forms import ANY, FIXED, LITERAL, NONE, UNION, UNPACKED, Hint


def prepared(registry: Registry, overloads: list[Overload], known: list[Variable]) -> list[Overload]:
    """`known` has the type variables of the class."""
    found = []
    for one in overloads:
        inputs = tuple(each for written in one.inputs for each in _spread(written, one))
        whole = Overload(inputs, one.result and awaited(one.result), one.knows_defaults)
        found += _split(whole) if len(overloads) > 1 else [whole]
    return [_inferable(registry, one, known) for one in found]


def _spread(one: Input, overload: Overload) -> list[Input]:
    """`**options: Unpack[Options]` is a parameter for each key."""
    if one.hint is None or one.hint.origin != UNPACKED or not members.is_typed_dict(one.hint.arg(0).origin):
        return [one]
    taken = {each.name for each in overload.inputs if each is not one}
    is_built = one.built_as == one.hint and is_value(one.hint.arg(0), is_result=False)
    keys = [key for key in members.keys_of(one.hint.arg(0)) if key.name not in taken]
    return [key._replace(built_as=key.hint if is_built else None) for key in keys]


def _split(overload: Overload) -> list[Overload]:
    """Swift sees that an argument is left out, but not whether it is true."""
    has_rest = any(one.kind is Parameter.VAR_POSITIONAL for one in overload.inputs)

    def may_go(one: Input) -> bool:
        is_named = one.kind is Parameter.KEYWORD_ONLY or (
            one.kind is Parameter.POSITIONAL_OR_KEYWORD and not has_rest
        )
        return is_named and not one.is_required

    inputs = [one for one in overload.inputs if not (may_go(one) and one.hint == NONE)]
    flags = [one for one in inputs if one.hint and one.hint.origin == LITERAL and mappings.simple(one.hint)]
    flags = list(filter(may_go, flags))
    choices = [inputs]
    if len(flags) == 1:
        given = flags[0]._replace(default=records.REQUIRED, kind=Parameter.KEYWORD_ONLY)
        choices = [
            [one for one in inputs if one is not flags[0]],
            [given if one is flags[0] else one for one in inputs],
        ]
    return [dataclasses.replace(overload, inputs=tuple(one)) for one in choices]


def _shown(hint: Hint) -> list[Variable]:
    """The type variables that Swift learns from an argument."""
    hint = hint.without_none()
    if hint.origin is abc.Callable:
        return _shown(awaited(hint.arg(1))) if hint.arg(0).origin == FIXED or hint.arg(0) == ELLIPSIS else []
    if hint.origin in (FIXED, *COLLECTIONS, *MAPPINGS):
        return [variable for one in hint.args for variable in _shown(one)]
    if hint.origin == UNION:
        return [one for one in _shown(hint.args[0]) if all(one in _shown(each) for each in hint.args)]
    return [hint.origin] if isinstance(hint.origin, Variable) else []


def _inferable(registry: Registry, overload: Overload, known: list[Variable]) -> Overload:
    """Replaces the type variables that cannot be generic parameters."""
    hints = [*(one.hint for one in overload.inputs), overload.result]
    given = [one.hint for one in overload.inputs if one.hint and one.default is records.REQUIRED]
    shown = {variable for hint in given for variable in _shown(hint)}
    uses = [one.origin for hint in hints for one in within(hint)]
    meanings: dict[Any, Hint] = {}
    for variable in variables_in(*hints):
        bound = variable.bound.origin
        # As a generic parameter, a closure or a record would not become what Python expects.
        is_narrow = bound in (abc.Callable, type) or (isinstance(bound, type) and not registry.is_open(bound))
        if variable in known or (variable in shown and uses.count(variable) > 1 and not is_narrow):
            continue
        is_lost = variable.bound == ANY and uses.count(variable) > 1
        meanings[variable] = unknown(f"the type variable {variable.__name__}") if is_lost else variable.bound
    return overload.replacing(meanings)


def _closures(one: Input, *, are_async: bool) -> list[Hint]:
    hint = one.hint or ANY
    functions = [
        each for each in (hint.args if hint.origin == UNION else [hint]) if each.origin is abc.Callable
    ]
    return [each for each in functions if is_async(each) == are_async]


def awaits(overload: Overload) -> bool:
    """Whether it would make a coroutine function of a closure without the case of a union."""
    return any(
        one.hint.without_none() in _closures(one, are_async=True) for one in overload.inputs if one.hint
    )


def _is_same_place(first: Overload, one: Input, second: Overload, other: Input) -> bool:
    is_unnamed = one.kind is other.kind is Parameter.POSITIONAL_ONLY
    return first.inputs.index(one) == second.inputs.index(other) if is_unnamed else one.name == other.name


def synchronous_forms(overload: Overload, others: list[Overload]) -> list[Overload]:
    """The overloads that take a plain function where this takes a coroutine function.

    Both are the same closure in Swift, and a coroutine may never be awaited. Each form takes the closure
    without the case of a union, so that Swift can prefer it.
    """
    return [
        _narrowed(rival, other, hint)
        for one in overload.inputs
        if _closures(one, are_async=True)
        for rival in others
        for other in rival.inputs
        if _is_same_place(overload, one, rival, other)
        for hint in _closures(other, are_async=False)
    ]


def _narrowed(overload: Overload, one: Input, hint: Hint) -> Overload:
    if one.hint and one.hint.without_none() == hint:
        return overload
    has_rest = any(each.kind is Parameter.VAR_POSITIONAL for each in overload.inputs)
    is_named = one.kind is Parameter.POSITIONAL_OR_KEYWORD and not (one.is_required or has_rest)
    kind = Parameter.KEYWORD_ONLY if is_named else one.kind
    given = one._replace(hint=hint, default=records.REQUIRED, kind=kind)
    return dataclasses.replace(
        overload, inputs=tuple(given if each is one else each for each in overload.inputs)
    )


def merged(first: Overload, second: Overload) -> Overload:
    """One for two whose parameters are the same in Swift."""
    inputs = [
        other if one.is_required and not other.is_required else one
        for one, other in zip(first.inputs, second.inputs, strict=True)
    ]
    names = (variables_in(*(one.hint for one in each.inputs)) for each in (second, first))
    renamed = {old: Hint(new) for old, new in zip(*names, strict=False)}
    result = second.replacing(renamed).result
    inputs = [one._replace(hint=old.hint) for one, old in zip(inputs, first.inputs, strict=True)]
    return Overload(
        tuple(inputs), first.result and result and either([first.result, result]), first.knows_defaults
    )
