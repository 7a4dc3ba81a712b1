"""What the actors of a pool are made from."""

from __future__ import annotations

import contextlib
import copyreg
import enum
import hashlib
import inspect
import os
import pickle
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from functools import partial
from types import CodeType, FunctionType, ModuleType
from typing import Any

from isthmus_bridge.pickles.later import Later
from isthmus_bridge.tasks import actors

from .._tasks.owner import engine_of
from .._tasks.shipping.shipment import Code, of_engine
from .._values.pickling.packing import pack
from .creation import Recipe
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
        return replace(
            self,
            recipe=self.recipe.with_constructor(freeze(self.recipe.constructor)),
            args=tuple(map(freeze, self.args)),
            kwargs={name: freeze(value) for name, value in self.kwargs.items()},
        )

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
        """It is the same in all processes of one program, up to the slash that private attributes follow."""
        constructor, source = self.recipe.constructor, ""
        with contextlib.suppress(OSError, TypeError):
            module: Any = inspect.getmodule(actors.class_of(constructor) or constructor)
            source = inspect.getsource(module)
        bound = [getattr(constructor, name, None) for name in ("args", "keywords")]
        given = [self.args, self.kwargs, bound]
        arguments = _Digests(with_private=False).of(given)
        whole = hashlib.blake2b(ascii((self.recipe.about.type, arguments, source)).encode(), digest_size=16)
        for name, (content, _) in sorted(self.code.files.items()):
            whole.update(b"%s\0%d\0%s" % (os.fsencode(name), len(content), content))
        return f"{whole.hexdigest()}/{_Digests(with_private=True).of(given)}"


class _Frozen(Later):
    """Stands for a value as it was when it was pickled. It is callable, because it may be a constructor."""

    def __call__(self, *args: Any, **kwargs: Any) -> Any:
        function, arguments = self.__reduce__()
        return function(*arguments)(*args, **kwargs)


def _frozen(client: Any, value: Any) -> Any:
    """The value itself if it has futures, or if it is a handle that only `submit` can send."""
    try:
        packed = pack(engine_of(client), value, bytearray)
    except Exception:
        return value
    if packed.dependencies:
        return value
    return _Frozen(partial(pickle.loads, buffers=list(map(pickle.PickleBuffer, packed.buffers))), packed.data)


class _Digests:
    """Arguments by their content. Pickles differ between processes, as the order of a set does."""

    def __init__(self, *, with_private: bool) -> None:
        self._with_private = with_private
        #: By id. The values are kept, so that no other gets the same id.
        self._known: dict[int, tuple[object, str]] = {}

    def of(self, value: object) -> str:
        """It is the same for values that reach an actor with the same content."""
        if value is None or isinstance(value, (str, int, float, enum.Enum)):
            return ascii(value)
        if id(value) not in self._known:
            # This stands for the value among its own parts.
            self._known[id(value)] = value, type(value).__name__
            digest = hashlib.blake2b(type(value).__name__.encode(), digest_size=16)
            digest.update(self._content(value))
            self._known[id(value)] = value, digest.hexdigest()
        return self._known[id(value)][1]

    def _content(self, value: Any) -> bytes:
        if isinstance(value, (bytes, bytearray)):
            return bytes(value)
        if type(value) in (list, tuple):
            return ",".join(map(self.of, value)).encode()
        if type(value) in (set, frozenset, dict):
            return ",".join(sorted(map(self.of, value.items() if type(value) is dict else value))).encode()
        return self.of(_parts(value, self._with_private)).encode()


def _parts(value: Any, with_private: bool) -> object:
    """What pickle sends of a value."""
    if isinstance(value, (type, ModuleType)):
        return getattr(value, "__qualname__", value.__name__)
    if isinstance(value, CodeType):
        return value.co_code, value.co_consts, value.co_names
    if isinstance(value, FunctionType):
        if "<" not in value.__qualname__:
            return value.__qualname__
        cells = []
        for cell in value.__closure__ or ():
            with contextlib.suppress(ValueError):
                cells.append(cell.cell_contents)
        return value.__code__, value.__defaults__, value.__kwdefaults__, cells
    if hasattr(type(value), "untyped_storage"):
        # The pickle of a tensor has the address of its memory.
        return str(value.dtype), pickle.dumps(value.tolist())
    if isinstance(value, (set, frozenset)):
        return frozenset(value), getattr(value, "__dict__", None)
    try:
        reduce = copyreg.dispatch_table.get(type(value))
        parts = reduce(value) if reduce else value.__reduce_ex__(4)
    except Exception:
        # Only `submit` can send it, or nothing can.
        return _public(getattr(value, "__dict__", None))
    if isinstance(parts, str):
        return parts
    parts = [list(part) if isinstance(part, Iterator) else part for part in parts]
    if not with_private:
        parts[2:3] = map(_public, parts[2:3])
    return parts


def _public(state: object) -> object:
    """The state of an object without its private attributes. That of one with slots is a pair."""
    if type(state) is tuple:
        return tuple(map(_public, state))
    if type(state) is not dict:
        return state
    return {name: one for name, one in state.items() if name == "__dict__" or not str(name).startswith("_")}


def present_code(client: Any) -> Code:
    """The files that the tasks of a client get now."""
    return of_engine[engine_of(client)].code
