"""Detects whether the values captured by a function that is sent by value have changed.

A `Watch` records the identity of everything that the pickle of a function contains: its code, defaults,
closure cells, the globals that its code names, and the same for each captured function and class that is sent
by value too. Checking this again takes about a microsecond, pickling again about twenty.

Small lists, dicts and sets are checked item by item, and so are objects whose state is their attributes. If
anything else could change without being noticed, such as an array, the function is pickled again and compared
with what was sent. A function that could itself keep state in a closure cell or a default between calls is
not watched, because its calls must not share this state.
"""

from __future__ import annotations

import abc
import dis
import functools
import sys
import types
import typing
from collections.abc import Callable, Iterable
from enum import Enum
from operator import attrgetter, is_
from typing import Any, Final

from isthmus_bridge.base import limits
from isthmus_bridge.base.adapters import CLOUDPICKLE
from isthmus_bridge.pickles import lazy_annotations as lazy
from isthmus_bridge.pickles.by_value import is_importable
from isthmus_bridge.pickles.conditions import MISSING, Conditions, attributes_of

#: The globals that cloudpickle always includes, even if the code does not name them.
_HEAD: Final = ("__package__", "__name__", "__path__", "__file__")

_plain_parts: Final = attrgetter("__code__", "__module__", "__name__", "__qualname__", "__doc__")
_content: Final = attrgetter("cell_contents")

#: Types whose values are immutable and contain no other values.
_LEAVES: Final = frozenset(
    {
        *(bool, int, float, complex, str, bytes, range, type(None), type(...), type(NotImplemented)),
        *(types.CodeType, types.GetSetDescriptorType, types.MemberDescriptorType),
        *(types.WrapperDescriptorType, types.MethodDescriptorType, types.ClassMethodDescriptorType),
    }
)

#: More such types, by name, so that this module does not import anything that the program has not imported.
_LEAVES_BY_NAME: Final = frozenset(
    {
        *("datetime.date", "datetime.timedelta", "datetime.timezone"),
        *("decimal.Decimal", "fractions.Fraction", "uuid.UUID", "re.Pattern", "zoneinfo.ZoneInfo"),
        *("pathlib.PosixPath", "pathlib.PurePosixPath"),
        *("pathlib._local.PosixPath", "pathlib._local.PurePosixPath"),
        *("logging.Logger", "numpy.ufunc", "numpy._ArrayFunctionDispatcher", "_abc._abc_data"),
        *(f"isthmus_bridge.tasks.instruments.{kind}" for kind in ("Counter", "Gauge", "Histogram", "Timer")),
        *("isthmus.options.TaskOptions", "isthmus.options.SwiftFunction"),
        *("_thread.lock", "_thread.RLock", "_thread._local", "annotationlib.ForwardRef"),
        *("_collections._tuplegetter", "collections._tuplegetter", "dataclasses._DataclassParams"),
        *("dataclasses._FIELD_BASE", "dataclasses._MISSING_TYPE"),
        *("dataclasses._KW_ONLY_TYPE", "dataclasses._HAS_DEFAULT_FACTORY_CLASS"),
        "pydantic_core._pydantic_core.PydanticUndefinedType",
        "pydantic._internal._model_construction._PydanticWeakRef",
    }
)

#: Types whose values are determined by these attributes.
_PARTS_BY_NAME: Final[dict[str, Callable[[Any], Any]]] = {
    "builtins.staticmethod": attrgetter("__func__"),
    "builtins.classmethod": attrgetter("__func__"),
    "builtins.property": attrgetter("fget", "fset", "fdel", "__doc__"),
    "builtins.method": attrgetter("__func__", "__self__"),
    "datetime.datetime": attrgetter("tzinfo"),
    "datetime.time": attrgetter("tzinfo"),
    "functools.partial": attrgetter("func", "args", "keywords", "__dict__"),
    "functools.partialmethod": attrgetter("func", "args", "keywords"),
    "functools.cached_property": attrgetter("func", "attrname"),
    "functools._lru_cache_wrapper": attrgetter("__wrapped__", "__dict__"),
    "dataclasses.Field": attrgetter("name", "type", "default", "default_factory", "metadata", "_field_type"),
    "isthmus_bridge.tasks.graphs.Listing": attrgetter("function"),
    "isthmus._values.pickling.function_cache.WithClasses": attrgetter("classes"),
    "pydantic_core._pydantic_core.SchemaValidator": lambda value: value.__reduce__()[1],
    "pydantic_core._pydantic_core.SchemaSerializer": lambda value: value.__reduce__()[1],
}


def _captured(function: Any) -> tuple[Any, ...]:
    # Call it through the class, because the instance has the attributes of the function that it wraps.
    parts: tuple[Any, ...] = type(function).captured(function)
    return parts


class Unwatchable(Exception):
    """The function captured state that its calls may change and must not share."""


class TooMuch(Unwatchable):
    """Checking everything would take longer than pickling."""


class Watch:
    """The values that `function` has captured at one moment. Raises `Unwatchable`.

    With `allows_state`, only changes matter, because no calls share the pickle.
    """

    def __init__(self, function: Any, *, allows_state: bool = False) -> None:
        self.function = function
        self.allows_state = allows_state
        #: Whether something can change without being noticed. `compare` must then be set; it compares
        #: pickles.
        self.is_blind = False
        self.compare: Callable[[Callable[..., Any]], bool] | None = None
        #: The captured classes that are sent by value.
        self.classes: list[type] = []
        self._modules = 0
        self._token: Any = None
        #: The conditions to check again.
        self._conditions = Conditions()
        #: Parts that a function reads, and the contents of cells.
        self._parts: list[tuple[Callable[[Any], Iterable[Any]], Any, tuple[Any, ...]]] = []
        self._cells: list[tuple[Any, tuple[Any, ...]]] = []
        walk = _Walk(self)
        walk.see(function, is_kept=True)
        for space, names in walk.names.values():
            self._conditions.globals_are(space, names)
        self._is_unchanged = self._conditions.compiled()
        self._has_more = (self.is_blind or self._token is not None) or any(
            (self._parts, self._cells, self._modules)
        )

    def holds(self, function: Any) -> bool:
        """Whether pickling `function` now would give the same result as for the watched function.

        `function` is either the watched function or another one made from the same code.
        """
        if function is not self.function and not _is_alike(function, self.function):
            return False
        try:
            return self._is_unchanged() and (not self._has_more or self._contents_hold(function))
        except AttributeError:
            return False

    def _contents_hold(self, function: Callable[..., Any]) -> bool:
        for parts, value, before in self._parts:
            if not all(map(is_, parts(value), before)):
                return False
        for cells, values in self._cells:
            if not _have(cells, values):
                return False
        if self._modules and len(sys.modules) != self._modules:
            return False
        if self._token is not None and abc.get_cache_token() != self._token:
            return False
        return self.compare is None or self.compare(function)


def holds_state(function: Callable[..., Any]) -> bool:
    """Whether a call may change something that belongs to `function`. Globals and classes do not count."""
    is_plain = type(function) is types.FunctionType and not (
        function.__closure__ or function.__defaults__ or function.__kwdefaults__ or function.__dict__
    )
    if is_plain or is_importable(function):
        return False
    try:
        # Inside a `partial`, a callable object counts as state, like any other object.
        Watch(functools.partial(function))
    except Unwatchable:
        return True
    return False


def _is_same(container: Any, items: tuple[Any, ...]) -> bool:
    return len(container) == len(items) and all(map(is_, container, items))


def _have(cells: Any, values: tuple[Any, ...]) -> bool:
    try:
        return all(map(is_, map(_content, cells), values))
    except ValueError:
        return False


def _is_alike(one: Any, other: Any) -> bool:
    """Whether two functions with the same code, such as a `lambda` in a loop, captured the same values."""
    if type(one) is not types.FunctionType or one.__globals__ is not other.__globals__:
        return False
    if not all(map(is_, _plain_parts(one), _plain_parts(other))):
        return False
    if not _is_same(one.__defaults__ or (), other.__defaults__ or ()):
        return False
    for mine, its in (
        (one.__kwdefaults__ or {}, other.__kwdefaults__ or {}),
        (one.__dict__, other.__dict__),
        (lazy.of_function(one), lazy.of_function(other)),
    ):
        if not _is_same(mine, tuple(its)) or not all(map(is_, mine.values(), its.values())):
            return False
    cells = one.__closure__ or ()
    try:
        return all(map(is_, map(_content, cells), map(_content, other.__closure__ or ())))
    except ValueError:
        return False


class _Walk:
    """Visits everything that a function has captured, and adds conditions to its watch."""

    def __init__(self, watch: Watch) -> None:
        self.watch = watch
        self.names: dict[int, tuple[dict[str, Any], dict[str, Any]]] = {}
        #: Visited objects by `id`. They are kept so that no other object can get the same id in the meantime.
        self._seen: dict[int, Any] = {}
        self._room = limits.WATCHED_ITEMS_MAX
        self._is_in_class = False

    def see(self, value: Any, *, is_kept: bool) -> None:
        """Visit `value`. `is_kept` says that an executor may keep its mutable parts between calls."""
        kind = type(value)
        if kind in _LEAVES:
            return
        is_kept = is_kept or self.watch.allows_state
        if not is_kept and kind in _MUTABLE:
            raise Unwatchable(kind)
        if id(value) in self._seen:
            return
        self._seen[id(value)] = value
        self._count(1)
        if kind is types.FunctionType:
            self._function(value)
        elif isinstance(value, type):
            self._class(value)
        elif kind is tuple or kind is frozenset:
            self._all(value, is_kept=is_kept)
        elif kind in _MUTABLE:
            self._contents(value)
        elif not self._is_module_or_method(value):
            self._other(value, kind, is_kept=is_kept)

    def _all(self, values: Iterable[Any], *, is_kept: bool) -> None:
        for value in values:
            self.see(value, is_kept=is_kept)

    def _count(self, more: int) -> None:
        self._room -= more
        if self._room < 0:
            raise TooMuch

    def _global(self, value: Any) -> None:
        """Visit a global, which an executor keeps between calls anyway.

        Of a large one, compare only the pickle.
        """
        room, known = self._room, len(self._seen)
        try:
            self.see(value, is_kept=True)
        except TooMuch:
            if isinstance(value, (type, types.FunctionType)):
                raise
            self.watch.is_blind = True
            self._room = room
            while len(self._seen) > known:
                self._seen.popitem()

    def _function(self, function: types.FunctionType) -> None:
        watch = self.watch
        if CLOUDPICKLE.should_pickle_by_reference(function) and function is not watch.function:
            return
        if lazy.is_annotate(function):
            self._annotate(function)
            return
        # Wrappers of the standard library may keep state, as dataclasses do to detect a recursive repr.
        is_library = watch.allows_state or _is_of_the_library(function)
        if not is_library and _may_assign(function.__code__, frozenset(function.__code__.co_freevars)):
            raise Unwatchable(function)
        watch._conditions.function_is(function)
        if function.__code__ is DISPATCHES:
            # The dispatch cache is derived from the registry, so it can be ignored.
            cache = function._clear_cache.__self__  # type: ignore[attr-defined]
            self._seen[id(cache)] = cache
        self._all(function.__defaults__ or (), is_kept=False)
        for mapping in (function.__kwdefaults__, function.__dict__):
            if mapping is not None:
                self._mapping(mapping, is_kept=is_library)
        self._annotations(function)
        if getattr(function, "__type_params__", ()):
            self.see(function.__type_params__, is_kept=True)  # type: ignore[attr-defined]
        if function.__closure__:
            try:
                contents = tuple(map(_content, function.__closure__))
            except ValueError:
                raise Unwatchable("an empty cell") from None
            watch._cells.append((function.__closure__, contents))
            self._all(contents, is_kept=is_library)
        space = function.__globals__
        _, names = self.names.setdefault(id(space), (space, {}))
        for name in (*_HEAD, *CLOUDPICKLE.extract_code_globals(function.__code__)):
            if name not in names:
                names[name] = space.get(name, MISSING)
                if names[name] is not MISSING:
                    self._global(names[name])

    def _annotations(self, function: Any) -> None:
        conditions = self.watch._conditions
        if lazy.ARE_LAZY:
            conditions.attribute_is(function, "__annotate__", function.__annotate__)
        try:
            values = function.__annotations__
        except Exception:
            self._annotate(function.__annotate__)
            return
        conditions.attribute_is(function, "__annotations__", values)
        conditions.annotations_are(values)
        self._all(values.values(), is_kept=True)

    def _annotate(self, annotate: Any) -> None:
        """Visit what an `__annotate__` returns, which changes if the program defines a missing name."""
        self._seen[id(annotate)] = annotate
        if type(annotate) is types.FunctionType:
            space = annotate.__globals__
            names = {name: space.get(name, MISSING) for name in annotate.__code__.co_names}
            self.watch._conditions.globals_are(space, names)
        self._all(lazy.evaluated(annotate).values(), is_kept=True)

    def _class(self, kind: Any) -> None:
        if kind in CLOUDPICKLE.BUILTIN_TYPE_NAMES or CLOUDPICKLE.should_pickle_by_reference(kind):
            return
        own = kind.__dict__
        if own.get(lazy.OF_CLASSES) is not None:
            self._annotate(own[lazy.OF_CLASSES])
            body = own.get(lazy.BODY)
            self._seen[id(body)] = body
        self.watch.classes.append(kind)
        self._room += limits.WATCHED_ITEMS_PER_CLASS
        self._attributes(kind, ("__bases__", "__name__", "__qualname__"))
        if isinstance(kind, abc.ABCMeta):
            self.watch._token = abc.get_cache_token()
        if issubclass(kind, Enum):
            # The tables of an enumeration are created with it. Changes by the program affect its other
            # attributes.
            self._note(own, tuple(own), tuple(own.values()))
            own = {name: value for name, value in own.items() if name not in _TABLES_OF_ENUMERATIONS}
            self._all([vars(member) for member in kind.__members__.values()], is_kept=True)
            self._all(own.values(), is_kept=True)
        else:
            outer = self._is_in_class
            self._is_in_class = True
            try:
                self._mapping(own, is_kept=True)
            finally:
                self._is_in_class = outer
        self._all((type(kind), *kind.__bases__), is_kept=True)

    def _attributes(self, owner: Any, names: Iterable[str]) -> list[Any]:
        values = {name: getattr(owner, name) for name in names}
        for name, value in values.items():
            self.watch._conditions.attribute_is(owner, name, value)
        return list(values.values())

    def _mapping(self, mapping: Any, *, is_kept: bool) -> None:
        if not mapping:
            self.watch._conditions.is_empty(mapping)
            return
        keys, values = tuple(mapping), tuple(mapping.values())
        self._note(mapping, keys, values)
        self._all(keys, is_kept=is_kept)
        self._all(values, is_kept=is_kept)

    def _note(self, mapping: Any, keys: tuple[Any, ...], values: tuple[Any, ...]) -> None:
        self._count(len(keys))
        self.watch._conditions.items_are(mapping.keys(), keys)
        self.watch._conditions.items_are(mapping.values(), values)

    def _contents(self, container: Any) -> None:
        if isinstance(container, (dict, types.MappingProxyType)):
            self._mapping(container, is_kept=True)
        elif container:
            items = tuple(container)
            self._count(len(items))
            self.watch._conditions.items_are(container, items)
            self._all(items, is_kept=True)
        else:
            self.watch._conditions.is_empty(container)

    def _is_module_or_method(self, value: Any) -> bool:
        if isinstance(value, types.ModuleType):
            if not CLOUDPICKLE.should_pickle_by_reference(value):
                self.watch.is_blind = True
            if hasattr(value, "__path__"):
                # Submodules that the code names are imported in the executor if they are imported here.
                self.watch._modules = len(sys.modules)
            return True
        if isinstance(value, types.BuiltinFunctionType):
            if value.__self__ is not None and not isinstance(value.__self__, types.ModuleType):
                self.see(value.__self__, is_kept=False)
            return True
        return False

    def _other(self, value: Any, kind: Any, *, is_kept: bool) -> None:
        name = f"{kind.__module__}.{kind.__qualname__}"
        parts = _captured if hasattr(kind, "reduce_by_value") else _PARTS_BY_NAME.get(name)
        if name in _LEAVES_BY_NAME or _is_scalar(value, kind):
            return
        if (
            (kind in _BY_NAME_OR_PARTS or parts is _captured)
            and value is not self.watch.function
            and is_importable(value)
        ):
            return
        if parts is not None:
            own = parts(value)
            own = own if type(own) is tuple else (own,)
            if len(own) > 1:
                self.watch._parts.append((parts, value, own))
            # An executor keeps such an attribute of a class too, as it does a list.
            is_data = self._is_in_class and kind is functools.partial and is_importable(value.func)
            is_kept = is_kept and (is_data or name not in _HOLDS_STATE)
            self._all([one for one in own if not isinstance(one, dict)], is_kept=is_kept)
            for one in own:
                if isinstance(one, dict):
                    self._mapping(one, is_kept=is_kept)
        elif isinstance(value, Enum):
            self.see(kind, is_kept=True)
        elif kind.__module__ in {"typing", "types"} and name not in _MUTABLE_OF_TYPES:
            self._typing(value)
        elif not is_kept:
            raise Unwatchable(value)
        elif names := attributes_of(value, kind):
            self._count(len(names))
            self._all(self._attributes(value, names), is_kept=True)
        else:
            self.watch.is_blind = True

    def _typing(self, value: Any) -> None:
        """Visit the parts of an annotation."""
        try:
            for name in (
                "__origin__",
                "__args__",
                "__supertype__",
                "__bound__",
                "__constraints__",
                "__value__",
                "__metadata__",
            ):
                self.see(getattr(value, name, None), is_kept=True)
        except NameError:
            raise Unwatchable(value) from None


#: The code shared by all functions that `functools.singledispatch` creates.
DISPATCHES: Final = functools.singledispatch(len).__code__  # type: ignore[attr-defined]

_MUTABLE: Final = frozenset({list, dict, set, types.MappingProxyType})
_MUTABLE_OF_TYPES: Final = frozenset({"types.SimpleNamespace", "types.ModuleType"})
_HOLDS_STATE: Final = frozenset({"functools.partial", "builtins.method"})
_BY_NAME_OR_PARTS: Final = frozenset({type(functools.lru_cache(len)), typing.NewType})
_TABLES_OF_ENUMERATIONS: Final = frozenset(
    {"_member_names_", "_member_map_", "_value2member_map_", "_hashable_values_", "_unhashable_values_"}
    | {"_unhashable_values_map_"}
)


def _is_scalar(value: Any, kind: Any) -> bool:
    """Whether the value is a NumPy scalar or dtype."""
    if kind.__module__ == "numpy.dtypes":
        return True
    numpy = sys.modules.get("numpy")
    return numpy is not None and isinstance(value, (numpy.number, numpy.bool_, numpy.dtype))


def _is_of_the_library(function: types.FunctionType) -> bool:
    name = function.__globals__.get("__name__")
    if name not in sys.stdlib_module_names or name == "__main__":
        return False
    return getattr(sys.modules.get(name), "__dict__", None) is function.__globals__


def _may_assign(code: types.CodeType, names: frozenset[str]) -> bool:
    """Whether the code can assign one of these variables of an enclosing function."""
    if not names:
        return False
    for step in dis.get_instructions(code):
        if step.opname in {"STORE_DEREF", "DELETE_DEREF"} and step.argval in names:
            return True
    inner = (one for one in code.co_consts if isinstance(one, types.CodeType))
    return any(_may_assign(one, names & frozenset(one.co_freevars)) for one in inner)
