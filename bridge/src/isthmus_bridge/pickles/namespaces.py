"""Manages the globals of functions that were sent by value, for each session of an executor.

cloudpickle gives each pickle its own namespace. Here, the functions of one client module, such as `__main__`,
share a namespace, as in a child process of `ProcessPoolExecutor`. If an initializer sets a name with
`global`, or a task fills a dict, later tasks see this. The same applies to functions whose globals do not
belong to a module, such as those of a console or of `exec` (see `identities`).

A function is sent with the values that its globals had at the time of its submission, and with the names that
did not exist. A class that is sent by value contains its attributes (see `classes`). For each name, a space
stores a mark of the value that the client sent last (see `marks`):

- If the new value has the same mark, the client has not changed it, and the value in the executor stays.
- If the mark differs, the client has changed or deleted the value, and this change is applied.

Nothing shows that the client has assigned the same object again. So what a task assigns to a name must not
reach the next task; see `assignments`.

If values of a function were replaced in the meantime, `tasks.calls.Functions` parks the function and restores
the values before the next call. A function therefore always sees the values of its submission.

Only functions in definitions and arguments of a session share a namespace. Values of other tasks, and
everything that a client unpickles, have separate namespaces as usual.
"""

from __future__ import annotations

import functools
import gc
import threading
import types
import weakref
from typing import TYPE_CHECKING, Any, Final, NamedTuple, Protocol

from isthmus_bridge.base.adapters import CLOUDPICKLE
from isthmus_bridge.base.limits import SPACES_KEPT_MAX
from isthmus_bridge.runtime import finalization

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

__all__ = [
    "ABSENT",
    "UNSENT",
    "Capture",
    "Namespace",
    "Space",
    "apply",
    "class_spaces",
    "drop_changes",
    "dropped",
    "forget_session",
    "has_assigned",
    "is_data",
    "is_pythons",
    "keep",
    "loading",
    "make_function",
    "of_initializers",
    "sent_data",
    "spaces",
    "when_forgotten",
]


class _Absent:
    """Represents the value, and the mark, of a name that does not exist in the client."""


ABSENT: Final = _Absent()
UNSENT: Final = object()
"""The mark of a value that the next one from a client replaces, whatever that is."""


class Space(Protocol):
    """A place for named values sent by a client: the globals of a module, or the attributes of a class."""

    given: dict[str, object]
    """For each name, the mark of the value that the client sent last."""

    @property
    def values(self) -> Mapping[str, Any]:
        """The present values."""

    def begin(self, name: str, value: Any) -> None:
        """The client has sent this name for the first time."""

    def renew(self, name: str, value: Any) -> None:
        """The client has sent the same value again."""

    def put(self, name: str, value: Any) -> None:
        """The client has changed the value; `ABSENT` deletes it."""


class Namespace:
    """The executor's copy of one dict of globals of a client."""

    __slots__ = ("given", "values")

    def __init__(self, values: dict[str, Any]) -> None:
        self.values = values
        self.given: dict[str, object] = {}

    def begin(self, name: str, value: Any) -> None:
        """Set the value, unless an initializer or a task has already set it."""
        if value is not ABSENT:
            self.values.setdefault(name, value)

    renew = begin
    """An existing value stays. A value that a task has deleted is restored."""

    def put(self, name: str, value: Any) -> None:
        """Set or delete the global."""
        if value is ABSENT:
            self.values.pop(name, None)
        else:
            self.values[name] = value


class Capture(NamedTuple):
    """A value that was sent with a function."""

    space: Space
    name: str
    mark: object
    value: Any


Slot = tuple[Space, str]


class _Loading:
    """The state of the current unpickling.

    Set by the code that unpickles for a session; used by `make_function`.
    """

    __slots__ = ("bases", "early", "found", "session", "thread")

    def __init__(self) -> None:
        self.session: int | None = None
        self.thread = threading.get_ident()
        self.found: list[tuple[Space, dict[str, Any], Callable[[str, Any], object]]] = []
        """Values sent with this pickle's functions and classes, and functions that compute their marks."""
        self.early: list[Slot] = []
        """Names that were changed immediately, because the rest of the pickle may need them."""
        self.bases: dict[int, Namespace] = {}
        """The namespaces used by this pickle, by the `id` of their dicts."""

    def end(self) -> list[Capture]:
        """Return all values sent with the pickle, with their marks.

        Must be called if `found` is not empty.
        """
        found = self.found
        self.early.clear()
        self.reset()
        captures: dict[tuple[int, str], Capture] = {}
        for space, values, mark in found:
            for name, value in values.items():
                key = (id(space), name)
                if key not in captures:
                    captures[key] = Capture(space, name, mark(name, value), value)
        return list(captures.values())

    def reset(self) -> set[Slot]:
        """Reset the state.

        If the pickle could not be loaded, returns the names that it has already changed.
        """
        self.session = None
        self.found = []
        self.bases = {}
        if not self.early:
            return _NOTHING
        changed = set(self.early)
        self.early.clear()
        for space, name in changed:
            space.given[name] = object()
        return changed


_leaf_mark: Callable[[Any], object | None] | None = None
_mark: Callable[[Any], object] | None = None


def _load_marks() -> tuple[Callable[[Any], object | None], Callable[[Any], object]]:
    """Import `marks` on first use, because it imports cloudpickle, which takes time."""
    global _leaf_mark, _mark
    from isthmus_bridge.pickles.marks import leaf_mark, mark

    _leaf_mark, _mark = leaf_mark, mark
    return leaf_mark, mark


_NOTHING: Final[set[Slot]] = set()
_WITHOUT_FINALIZER: Final = (
    *(types.ModuleType, types.FunctionType, types.BuiltinFunctionType, type),
    *(type(None), int, float, str, bytes),
)

loading = _Loading()
_namespaces: dict[tuple[int, str | int], Namespace] = {}
"""Namespaces by session and module name. A client has few modules whose functions are sent by value.

Globals without a module have a number instead of a name. They are ordered by their last use.
"""
sent_data: Final[dict[Space, dict[str, Any]]] = {}
"""The objects that names must have when a task begins; see `is_data`."""
of_initializers: Final[dict[Space, set[str]]] = {}
dropped: Final[weakref.WeakSet[type]] = weakref.WeakSet()
"""Classes that may have changes by tasks, so that they get their attributes as if they were new."""
class_spaces: Final[weakref.WeakKeyDictionary[type, Any]] = weakref.WeakKeyDictionary()
"""The space of each class; see `attributes`. The marks of methods refer to the script's globals."""
finalization.tables.extend((_namespaces, sent_data, of_initializers, class_spaces))
when_forgotten: Final[list[Callable[[int], None]]] = []
"""Each is called with a session that has ended."""


def _shared(session: int, space: str | int, base: dict[str, Any]) -> Namespace:
    """The session's namespace for these globals of its client."""
    key = (session, space)
    if isinstance(space, str):
        found = _namespaces.get(key)
        if found is None:
            found = _namespaces[key] = Namespace(dict(base))
        return found
    found = _namespaces.pop(key, None)
    if found is None:
        found = Namespace(dict(base))
        others = [one for one in _namespaces if one[0] == session and isinstance(one[1], int)]
        if len(others) >= SPACES_KEPT_MAX:
            _drop(others[0])
    _namespaces[key] = found
    return found


def _drop(key: tuple[int, str | int]) -> None:
    namespace = _namespaces.pop(key)
    sent_data.pop(namespace, None)
    of_initializers.pop(namespace, None)


def forget_session(session: int) -> None:
    """Drop the namespaces of a session. Their objects are finalised, unless something else needs them."""
    keys = [key for key in _namespaces if key[0] == session]
    # A namespace is in a cycle with its functions, so an open file would wait for the next collection.
    collects = any(_has_objects(_namespaces[key].values) for key in keys)
    if collects:
        finalization.order_young_objects()
    for action in when_forgotten:
        action(session)
    for key in keys:
        _drop(key)
    if collects:
        gc.collect()


def _has_objects(values: dict[str, Any]) -> bool:
    """Most scripts share only definitions and constants, and a collection takes long in a large process."""
    kinds = {type(value) for name, value in values.copy().items() if not name.startswith("__")}
    return not all(issubclass(kind, _WITHOUT_FINALIZER) for kind in kinds)


def apply(captures: list[Capture]) -> set[Slot]:
    """Apply values that were sent with a function.

    Returns the names for which another function had other values.
    """
    replaced = set()
    for space, name, mark, value in captures:
        before = space.given.get(name)
        if before == mark:
            space.renew(name, value)
            # An equal object may have taken the place of the one that was sent before.
            if name in sent_data.get(space, ()) and space.values.get(name) is value:
                sent_data[space][name] = value
            continue
        space.given[name] = mark
        if before is None:
            space.begin(name, value)
        else:
            space.put(name, value)
            replaced.add((space, name))
        present = space.values.get(name)
        if is_data(name, present) and name not in of_initializers.get(space, ()):
            sent_data.setdefault(space, {})[name] = present
        elif space in sent_data:
            sent_data[space].pop(name, None)
    return replaced


def is_pythons(name: str) -> bool:
    """Whether the name belongs to Python, like `__doc__` and the tables of an enum, or is like `<bases>`."""
    return name.endswith(("__", "_abc_impl", "hashable_values_", "hashable_values_map_", ">"))


def is_data(name: str, value: Any) -> bool:
    """Whether a task's assignment to a name that has this value ends with the task.

    It lasts for None, so that a model is loaded once for each executor. It also lasts for modules, classes
    and functions, because checking these would slow down every task, and keep classes alive.
    """
    kind = type(value)
    is_definition = issubclass(kind, (type, types.ModuleType, types.BuiltinFunctionType))
    return not (value is None or is_pythons(name) or is_definition or hasattr(kind, "__get__"))


def keep(captures: list[Capture]) -> None:
    """An initializer uses these names, so only a change by the client replaces their values."""
    for space, name, _, _ in captures:
        of_initializers.setdefault(space, set()).add(name)
        sent_data.get(space, {}).pop(name, None)


def has_assigned() -> bool:
    """Whether a task has assigned to a name in `sent_data`. This runs after each task."""
    for space, sent in sent_data.copy().items():
        values = space.values
        for name, value in sent.items():
            if values.get(name) is not value:
                return True
    return False


def spaces() -> set[Space]:
    """All spaces of this process."""
    return {*_namespaces.values(), *class_spaces.values(), *sent_data.copy()}


def drop_changes() -> None:
    """Let the values that arrive next replace the present ones, which threads of tasks may still be using."""
    for space in spaces():
        space.given.update(dict.fromkeys(space.given.keys() - of_initializers.get(space, ()), UNSENT))
    sent_data.clear()
    dropped.update(kind for kind, space in class_spaces.items() if space not in of_initializers)


def make_function(
    code: types.CodeType, base: dict[str, Any], name: Any, defaults: Any, closure: Any, space: str | int
) -> types.FunctionType:
    """Like cloudpickle's function of this name, but uses the session's namespace.

    Called during unpickling.
    """
    if loading.session is not None and loading.thread == threading.get_ident():
        namespace = _shared(loading.session, space, base)
        base = namespace.values
        loading.bases[id(base)] = namespace
    made: types.FunctionType = CLOUDPICKLE.make_function(code, base, name, defaults, closure)
    return made


def set_state(
    function: types.FunctionType,
    state: tuple[dict[str, Any], dict[str, Any], tuple[str, ...], dict[str, int]],
) -> None:
    """Like cloudpickle's function for the state, but uses the session's namespace. Called during unpickling.

    The state contains cloudpickle's state, the names that do not exist in the client, and the numbers of
    mutable objects.
    """
    own, slots, absent, tokens = state
    namespace = loading.bases.get(id(function.__globals__)) if loading.bases else None
    if namespace is not None:
        brought = slots["__globals__"]
        values = {**brought, **dict.fromkeys(absent, ABSENT)}
        loading.found.append((namespace, values, functools.partial(_global_mark, tokens)))
        # Code that runs during unpickling, such as a `__setstate__`, may need them immediately.
        slots["__globals__"] = _new(namespace, brought)
    CLOUDPICKLE.function_setstate(function, (own, slots))


def _global_mark(tokens: dict[str, int], name: str, value: Any) -> object:
    """The mark of a global.

    For a mutable value, it includes the object's number, so that a new object is detected.
    """
    if value is ABSENT:
        return ABSENT
    mark = (_mark or _load_marks()[1])(value)
    return (tokens[name], mark) if name in tokens else mark


def _new(namespace: Namespace, brought: dict[str, Any]) -> dict[str, Any]:
    leaf_mark = _leaf_mark or _load_marks()[0]
    new = {}
    for name, value in brought.items():
        if name not in namespace.given:
            if name not in namespace.values:
                new[name] = value
                loading.early.append((namespace, name))
        else:
            mark = leaf_mark(value)
            if mark is not None and namespace.given[name] != mark:
                new[name] = value
                loading.early.append((namespace, name))
    return new
