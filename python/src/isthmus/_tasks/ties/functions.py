"""Recognises the callables of engines. Every path on which a function is submitted calls `resolved`."""

from __future__ import annotations

import sys
import types
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from ...options import SwiftFunction, TaskOptions
from ..task import TaskFunction

if TYPE_CHECKING:
    from ..._session.threads.engine import Engine

#: Callables of these types have no options of their own, and belong to no engine.
ORDINARY: Final = frozenset(
    {
        types.FunctionType, types.BuiltinFunctionType, types.MethodType, types.MethodDescriptorType, type,
        SwiftFunction,
    }
)  # fmt: skip
#: Ray defines the last two, which `.options(...)` returns, inside of that method.
_KINDS: Final = {
    ("celery.app.task", "Task"): "celery",
    ("celery.canvas", "Signature"): "celery",
    ("ray.remote_function", "RemoteFunction"): "function",
    ("ray.actor", "ActorClass"): "class",
    ("ray.actor", "ActorMethod"): "method",
    ("ray.util.client.common", "ClientRemoteMethod"): "method",
    ("ray.remote_function", "FuncWrapper"): "function",
    ("ray.actor", "ActorOptionWrapper"): "class",
}
_NONE: Final = TaskOptions()


class Found(NamedTuple):
    """The callable of an engine, with what `functools.partial` and `task` have added."""

    kind: str
    inner: Any
    args: tuple[Any, ...]
    kwargs: dict[str, Any]
    options: TaskOptions


def find(function: Any) -> Found | None:
    """None unless this is a callable of an engine."""
    if type(function) in ORDINARY or not ("ray" in sys.modules or "celery" in sys.modules):
        return None
    if type(function) is partial:
        found = find(function.func)
        return found and found._replace(
            args=found.args + function.args, kwargs=found.kwargs | function.keywords
        )
    if isinstance(function, TaskFunction):
        found = find(function.captured()[0])
        return found and found._replace(options=function.merged_options(_NONE).over(found.options))
    # Unlike `type`, this looks through Celery's proxies.
    for base in function.__class__.__mro__:
        if kind := _KINDS.get((base.__module__, base.__name__)):
            return Found(kind, function, (), {}, _NONE)
    return None


def resolved(engine: Engine, function: Any, options: TaskOptions) -> tuple[Any, TaskOptions]:
    """What to submit for the callable of an engine, and with which options. Others stay as they are.

    Raises `TypeError` or `ValueError` if the call could not mean what it means there.
    """
    found = find(function)
    if found is None:
        return function, options
    from ..._engines.ray import functions
    from ...celery import _functions

    options = options.over(found.options)
    if found.kind == "celery":
        return _functions.call(engine, found.inner, found.args, found.kwargs, options)
    if found.kind == "class":
        raise TypeError("a remote class of Ray is no function: make an actor of it with client.actor(...)")
    convert = functions.task if found.kind == "function" else functions.method
    return convert(engine, found.inner, found.args, found.kwargs, options)


def resolved_natively(engine: Engine, function: Any, options: TaskOptions) -> tuple[Any, TaskOptions]:
    """Like `resolved`, for a call that needs the workers of Isthmus whatever its options say."""
    function, made = resolved(engine, function, replace(options, backend="native"))
    return function, replace(made, backend=options.backend)


def resolved_class(constructor: Any, options: TaskOptions) -> tuple[Any, TaskOptions, dict[str, Any]]:
    """Like `resolved`, for the constructor of an actor. Also returns its settings for `Client.actor`."""
    found = find(constructor)
    if found is None or found.kind == "celery":
        return constructor, options, {}
    if found.kind != "class":
        raise TypeError(f"an actor is made from a class, not from a remote {found.kind} of Ray: submit that")
    from ..._engines.ray import functions

    return functions.actor(found.inner, found.args, found.kwargs, options.over(found.options))
