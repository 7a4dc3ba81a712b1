"""Pickles typing objects that Python pickles by name: `NewType`, `type X = ...`, `ParamSpec`, and others.

If they are defined in `__main__`, the other process cannot find them by name. They are therefore pickled by
value, unless they belong to an importable module.
"""

from __future__ import annotations

import typing
from typing import Any

from isthmus_bridge.base.adapters import CLOUDPICKLE

__all__ = ["KINDS", "reduced"]


def _new_type(name: str, module: str | None, supertype: Any) -> Any:
    make: Any = typing.NewType
    made = make(name.rpartition(".")[2], supertype)
    made.__qualname__, made.__module__ = name, module
    return made


def _parameter(
    kind: str, name: str, module: str | None, constraints: Any, keywords: dict[str, Any], identity: str
) -> Any:
    """Create a `TypeVar`, `ParamSpec` or `TypeVarTuple`, or return the existing one with this identity."""
    made = getattr(typing, kind)(name, *constraints, **keywords)
    made.__module__ = module
    return CLOUDPICKLE.lookup_class_or_track(identity, made)


_pending: dict[int, list[Any]] = {}
"""Containers for the values of aliases that are being unpickled, by the `id` of the alias."""


def _alias(name: str, module: str | None) -> Any:
    """Create `type name = ...`. The value is set later, because it may refer to the alias itself."""
    value: list[Any] = []
    space: dict[str, Any] = {"__name__": module, "_value": value}
    exec(f"type {name} = _value[0]", space)
    _pending[id(space[name])] = value
    return space[name]


def _set_alias(alias: Any, value: Any) -> None:
    _pending.pop(id(alias)).append(value)


def _generic_alias(name: str, module: str | None, parameters: tuple[Any, ...], value: Any) -> Any:
    space: dict[str, Any] = {"__name__": module, "value": value, "parameters": parameters}
    exec(
        f"from typing import TypeAliasType\nmade = TypeAliasType({name!r}, value, type_params=parameters)",
        space,
    )
    return space["made"]


def reduced(value: Any) -> Any:
    """Return how `value` is pickled. Its type is one of `KINDS`."""
    kind = type(value)
    module = getattr(value, "__module__", None)
    if kind.__name__ == "NewType":
        return _new_type, (value.__qualname__, module, value.__supertype__)
    if kind.__name__ == "TypeAliasType":
        if value.__type_params__:
            return _generic_alias, (value.__name__, module, value.__type_params__, value.__value__)
        return _alias, (value.__name__, module), value.__value__, None, None, _set_alias
    keywords: dict[str, Any] = {}
    if kind.__name__ != "TypeVarTuple":
        keywords["bound"] = value.__bound__
        # A parameter with inferred variance is displayed as `T` and not as `~T`, and cannot have the other
        # two flags.
        if getattr(value, "__infer_variance__", False):
            keywords["infer_variance"] = True
        else:
            keywords |= {"covariant": value.__covariant__, "contravariant": value.__contravariant__}
    if getattr(value, "has_default", bool)():
        keywords["default"] = value.__default__
    constraints = getattr(value, "__constraints__", ())
    identity = CLOUDPICKLE.get_or_create_tracker_id(value)
    return _parameter, (kind.__name__, value.__name__, module, constraints, keywords, identity)


KINDS = frozenset({"NewType", "TypeAliasType", "TypeVar", "ParamSpec", "TypeVarTuple"})
