"""Ends what a task has assigned to the globals and class attributes of its program.

The names get their objects back before the result is pickled, so a later task finds the program's values even
in a class that only reaches it inside that result.

Other values may depend on an assignment, as a list does on the flag that says it has been filled. So if tasks
have changed anything else, all changes are dropped together instead, and the next task finds the values of a
new executor; see `Functions.start_over`. Names that an initializer uses are exempt, as it runs only once.
"""

from __future__ import annotations

import functools
import types
import weakref
from typing import Any

from isthmus_bridge.base.adapters import CLOUDPICKLE
from isthmus_bridge.pickles import namespaces
from isthmus_bridge.pickles.attributes import shallow_mark
from isthmus_bridge.pickles.marks import mark
from isthmus_bridge.pickles.namespaces import ABSENT, UNSENT, Space, of_initializers, sent_data

__all__ = ["adopt", "undo"]


def undo() -> bool:
    """Give the names the objects that were sent. Returns false, with no effect, if that is not enough."""
    if not all(map(_has_only_assignments, namespaces.spaces())):
        return False
    for space, sent in list(sent_data.items()):
        for name, value in sent.items():
            space.put(name, value)
    return True


def _has_only_assignments(space: Space) -> bool:
    sent = sent_data.get(space, {})
    values = space.values
    for name, given in list(space.given.items()) if values else ():
        if given is UNSENT or namespaces.is_pythons(name) or name in of_initializers.get(space, ()):
            continue
        if name in sent:
            is_same = _is_part(mark(sent[name]), given)
        else:
            value = values.get(name, ABSENT)
            is_same = given is value or given == id(value) or _is_part(shallow_mark(value) or UNSENT, given)
        if not is_same:
            return False
    return True


def _is_part(found: object, given: object) -> bool:
    """Whether a value has kept its mark, before which `given` may have a session or an object's number."""
    return given == found or (type(given) is tuple and given[-1] == found)


class _OwnGlobals:
    """The globals of a method that has arrived inside a value. It must not keep the method's class alive."""

    def __init__(self, method: types.FunctionType) -> None:
        self._method = weakref.ref(method, functools.partial(sent_data.pop, self))
        self.given: dict[str, object] = {}

    @property
    def values(self) -> dict[str, Any]:
        """The globals; none if the method no longer exists."""
        method = self._method()
        return {} if method is None else method.__globals__

    def put(self, name: str, value: Any) -> None:
        """Set the global."""
        self.values[name] = value

    begin = renew = put


def adopt(kind: type) -> None:
    """The class has arrived inside a value. Treat it like one that has arrived with a call."""
    space = namespaces.class_spaces[kind]
    _note(space, {name: value for name, value in vars(kind).items() if name in space.given})
    for method in {id(one.__globals__): one for one in _methods(kind)}.values():
        initialized = _from_initializer(method.__globals__)
        method.__globals__.update(initialized)
        own = {name: value for name, value in method.__globals__.items() if name not in initialized}
        _note(_OwnGlobals(method), own)


def _note(space: Space, values: dict[str, Any]) -> None:
    data = {name: value for name, value in values.items() if namespaces.is_data(name, value)}
    # The mark of a method would keep its class alive.
    space.given.update({name: mark(value) if name in data else id(value) for name, value in values.items()})
    if data:
        sent_data[space] = data


def _methods(kind: type) -> list[types.FunctionType]:
    """The functions in a class that were sent by value."""
    found: list[Any] = []
    for value in vars(kind).values():
        if type(value) is property:
            found += value.fget, value.fset, value.fdel
        else:
            found.append(value.__func__ if type(value) in {classmethod, staticmethod} else value)
    functions = [one for one in found if type(one) is types.FunctionType]
    return [one for one in functions if not CLOUDPICKLE.should_pickle_by_reference(one)]


def _from_initializer(own: dict[str, Any]) -> dict[str, Any]:
    """The globals that the initializer uses, unless the program has changed them since."""
    return {
        name: space.values[name]
        for space, names in of_initializers.items()
        if "__name__" in own and space.values.get("__name__") == own["__name__"]
        for name in names & space.values.keys()
        if _is_part(mark(own[name]) if name in own else ABSENT, space.given[name])
    }
