"""Builds arguments from type hints, so that a function gets its dataclass where Swift has sent a map.

docs/reference/bindings.md has the rules.
"""

from __future__ import annotations

import functools
import weakref
from collections.abc import Callable, Sequence
from inspect import Parameter
from typing import Any, Final

from isthmus_bridge.values.hints import built_enums
from isthmus_bridge.values.hints.builders import builder_of
from isthmus_bridge.values.hints.forms import UNPACKED, Hint, resolve
from isthmus_bridge.values.hints.limits import CACHED_MAX
from isthmus_bridge.values.hints.misfits import Builder, Misfit, unchanged
from isthmus_bridge.values.hints.record_builder import for_converter
from isthmus_bridge.values.hints.scopes import Scope
from isthmus_bridge.values.hints.signatures import Signature, target

__all__ = ["bind", "build", "takes_unchanged"]

#: The only key of a map that stands for a positional argument that is left out before one that is given.
OMITTED: Final = "isthmus.default"
_SCALARS: Final = (int, float, str, bool, bytes)


def bind(
    function: Callable[..., Any], args: Sequence[Any], kwargs: dict[str, Any]
) -> tuple[Sequence[Any], dict[str, Any]]:
    """The arguments as the hints of the callable ask for them. Raises `TypeError`, which names the place.

    Arguments that the callable does not take are left for the call to refuse.
    """
    bound = _bound(function, args, kwargs) if args or kwargs else (args, kwargs)
    # Resolving the hints may have imported an enum.
    built_enums.check()
    return bound


def _bound(
    function: Callable[..., Any], args: Sequence[Any], kwargs: dict[str, Any]
) -> tuple[Sequence[Any], dict[str, Any]]:
    found, given, owner = target(function)
    if found is None:
        return args, kwargs
    try:
        plan = _plans[found][owner]
    except KeyError:
        plan = _learn(found, owner)
    except TypeError:
        # The metaclass has taken away the hash.
        plan = _plan(found, owner)
    return (args, kwargs) if plan is None else plan.bind(given, args, kwargs)


def takes_unchanged(function: Callable[..., Any], kinds: Sequence[type]) -> bool:
    """Whether `bind` leaves all positional arguments of these types as they are. False if in doubt."""
    found, given, owner = target(function)
    try:
        plan = _plans[found][owner] if kinds else None
    except (KeyError, TypeError):
        return False
    if plan is None:
        return True
    parameters = plan.positional[given:]
    return len(kinds) <= len(parameters) and all(
        kind in plan.scalars.get(one.name, ()) for one, kind in zip(parameters, kinds, strict=False)
    )


def build(hint: Any, value: Any, place: str) -> Any:
    """One value as the hint asks for it. Raises `TypeError`, whose message begins with `place`."""
    return _built(builder_of(resolve(hint, Scope({}, {}, {}))), value, place)


def _built(builder: Builder, value: Any, place: str) -> Any:
    try:
        return builder(value, False)
    except Misfit as misfit:
        raise TypeError(f"{place}{misfit.place}: {misfit.problem}") from misfit.__cause__
    except RecursionError:
        raise TypeError(f"{place}: it is nested too deeply, or contains itself") from None


class _Plan:
    """How the arguments of one function are built."""

    def __init__(self, name: str, signature: Signature) -> None:
        self.name, self.signature = name, signature
        parameters = signature.parameters
        self.positional = [one for one in parameters if one.kind < one.VAR_POSITIONAL]
        self.named = {
            one.name: one for one in parameters if one.kind in (one.POSITIONAL_OR_KEYWORD, one.KEYWORD_ONLY)
        }
        self.more = next((one for one in parameters if one.kind is one.VAR_POSITIONAL), None)
        self.more_named = next((one for one in parameters if one.kind is one.VAR_KEYWORD), None)
        self.builders: dict[str, tuple[Builder, str, bool]] = {}
        #: For the parameters that have builders, the types of scalars that are exactly what the hint names.
        self.scalars: dict[str, list[type]] = {}
        self.positional_names = [one.name for one in self.positional]

    def builder(self, parameter: Parameter) -> tuple[Builder, str, bool]:
        """The builder, the place, and whether it is for all keywords together."""
        if (found := self.builders.get(parameter.name)) is None:
            hint = self.signature.hint(parameter)
            place = f"{self.name}, argument {parameter.name}"
            if hint is not None and hint.origin == UNPACKED and parameter is self.more_named:
                found = builder_of(hint.arg(0)), place, True
            elif hint is not None and parameter.name in self.signature.converted:
                found = functools.partial(for_converter, builder_of(hint)), place, False
            else:
                found = unchanged if hint is None else builder_of(hint), place, False
                self.scalars[parameter.name] = [kind for kind in _SCALARS if hint in (None, Hint(kind))]
            self.builders[parameter.name] = found
        return found

    def one(self, parameter: Parameter | None, value: Any, step: str = "") -> Any:
        if parameter is None or (value is None and parameter.default is None):
            return value
        if (
            type(value) is dict
            and len(value) == 1
            and OMITTED in value
            and parameter.default is not parameter.empty
        ):
            return parameter.default
        builder, place, _ = self.builder(parameter)
        return _built(builder, value, place + step)

    def has_only_exact_scalars(self, given: int, args: Sequence[Any], kwargs: dict[str, Any]) -> bool:
        """Then nothing has to be built, which would take a twentieth of a short call of an actor."""
        names, scalars = self.positional_names, self.scalars
        if given + len(args) > len(names):
            return False
        for place, value in enumerate(args, given):
            if type(value) not in scalars.get(names[place], ()):
                return False
        for name, value in kwargs.items():
            if name not in self.named or type(value) not in scalars.get(name, ()):
                return False
        return True

    def bind(
        self, given: int, args: Sequence[Any], kwargs: dict[str, Any]
    ) -> tuple[Sequence[Any], dict[str, Any]]:
        if self.has_only_exact_scalars(given, args, kwargs):
            return args, kwargs
        built = list(map(self.one, self.positional[given:], args))
        if len(built) < len(args):
            built += [
                self.one(self.more, value, f"[{index}]") for index, value in enumerate(args[len(built) :])
            ]
        if not kwargs:
            return built, kwargs
        named = {name: self.one(self.named.get(name), value) for name, value in kwargs.items()}
        if self.more_named and (
            rest := {name: one for name, one in kwargs.items() if name not in self.named}
        ):
            if self.builder(self.more_named)[2]:
                named.update(self.one(self.more_named, rest))
            else:
                named.update(
                    (name, self.one(self.more_named, one, f"[{name!r}]")) for name, one in rest.items()
                )
        return built, named


_plans: weakref.WeakKeyDictionary[Any, dict[type | None, _Plan | None]] = weakref.WeakKeyDictionary()


def _learn(function: Any, owner: type | None) -> _Plan | None:
    if max(len(_plans), len(_plans.get(function, ()))) >= CACHED_MAX:
        _plans.clear()
    plan = _plans.setdefault(function, {})[owner] = _plan(function, owner)
    return plan


def _plan(function: Any, owner: type | None) -> _Plan | None:
    """None if there is nothing to do."""
    try:
        signature = Signature(function, owner)
    except (ValueError, TypeError):
        return None
    plan = _Plan(function.__qualname__, signature)
    may_omit = any(
        one.default is not one.empty and (plan.more or one.kind is one.POSITIONAL_ONLY)
        for one in plan.positional
    )
    return plan if may_omit or any(one.annotation is not one.empty for one in signature.parameters) else None
