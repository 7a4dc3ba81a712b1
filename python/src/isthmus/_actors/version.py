"""What the actors of a pool are made from."""

from __future__ import annotations

import contextlib
import inspect
import pickle
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

from isthmus_bridge.pickles.later import Later
from isthmus_bridge.tasks import actors

from .._protocol import wire
from .._tasks.owner import engine_of
from .._tasks.shipping.shipment import Code, of_engine
from .._values.pickling.packing import class_listeners, pack
from .creation import Recipe
from .digest import digest_of
from .serving import Serving
from .target import Target


@dataclass
class Version:
    """All that an actor of a pool starts from. The variables and packages of a client never change."""

    #: Checks another class with the settings and the options of the pool.
    recipe_for: Callable[[Any], Recipe]
    recipe: Recipe
    args: tuple[Any, ...]
    kwargs: dict[str, Any]
    code: Code
    #: The checksums of the modules that its actors have imported from files outside of installed packages.
    modules: dict[str, int] = field(default_factory=dict)

    def make(self) -> Target:
        """Start an actor."""
        return self.recipe.make(self.args, self.kwargs, self.code)

    def frozen(self, client: Any) -> Version:
        """The same for actors that are made later, when the program may have changed arguments or globals."""
        if self.recipe.about.is_swift:
            return self
        freeze = partial(_frozen, client)
        args = tuple(map(freeze, self.args))
        kwargs = {name: freeze(value) for name, value in self.kwargs.items()}
        has_futures = any(type(value) is not _Frozen for value in (*args, *kwargs.values()))
        constructor = freeze(self.recipe.constructor, with_changed_classes=has_futures)
        return replace(self, recipe=self.recipe.with_constructor(constructor), args=args, kwargs=kwargs)

    def first_actors(self, size: int, serving: Serving | None) -> list[Target]:
        """Start the actors of a new pool, except those that another process has made for the same name."""
        if serving is None or serving.name is None:
            return [self.make() for _ in range(size)]
        digest = self._digest()
        recipes = [self.recipe.shared(f"{serving.name}-{number}", digest) for number in range(size)]
        return [recipe.make(self.args, self.kwargs, self.code) for recipe in recipes]

    def check(self, serving: Serving | None) -> None:
        """Raise `AttributeError` if the class lacks a method that is to take batches."""
        about = self.recipe.about
        for method in serving.batching if serving else ():
            if about.methods is not None and method not in about.methods and not method.startswith("_"):
                raise actors.no_method(about.type, method, about.methods)

    def _digest(self) -> str:
        """It is the same in all processes of one release of a program."""
        constructor, source = self.recipe.constructor, ""
        with contextlib.suppress(OSError, TypeError):
            module: Any = inspect.getmodule(actors.class_of(constructor) or constructor)
            source = inspect.getsource(module)
        files = {name: content for name, (content, _) in self.code.files.items()}
        return digest_of(constructor, self.args, self.kwargs, (source, files))


class _Frozen(Later):
    """Stands for a value as it was when it was pickled. It is callable, because it may be a constructor."""

    def __call__(self, *args: Any, **kwargs: Any) -> Any:
        function, arguments = self.__reduce__()
        return function(*arguments)(*args, **kwargs)


def _frozen(client: Any, value: Any, *, with_changed_classes: bool = False) -> Any:
    """The value itself if it has futures, or if it is a handle that only `submit` can send."""
    engine = engine_of(client)
    try:
        packed = pack(engine, value, bytearray)
    except Exception:
        return value
    if packed.dependencies:
        return value
    data = packed.data
    if with_changed_classes:
        data = class_listeners[id(engine)].with_changed(engine, wire.Payload(wire.PICKLE, data, ())).data
    return _Frozen(partial(pickle.loads, buffers=list(map(pickle.PickleBuffer, packed.buffers))), data)


def present_code(client: Any) -> Code:
    """The files that the tasks of a client get now."""
    return of_engine[engine_of(client)].code
