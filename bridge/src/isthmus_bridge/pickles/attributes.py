"""Manages attributes of classes that were sent by value, and of enumeration members.

They are handled by name, like globals (see `namespaces`). Changes made by the client have precedence, and
before a function is called again, it gets the values of the time of its submission.
"""

from __future__ import annotations

import functools
import types
import weakref
from typing import TYPE_CHECKING, Any, Final

from isthmus_bridge.base.adapters import CLOUDPICKLE
from isthmus_bridge.pickles.marks import Same, data_mark, leaf_mark, mark
from isthmus_bridge.pickles.namespaces import ABSENT, UNSENT, class_spaces, loading, sent_data, when_forgotten

if TYPE_CHECKING:
    from collections.abc import Mapping

__all__ = ["fill", "shallow_mark"]

#: Special names that no attribute can have: the bases of a class, and the set of its attributes.
_BASES: Final = "<bases>"
_NAMES: Final = "<names>"


class _Attributes:
    """The attributes of one class. The attribute of an enumeration member is named `MEMBER.attribute`."""

    __slots__ = ("_owner", "given")

    def __init__(self, owner: type) -> None:
        self._owner = weakref.ref(owner, functools.partial(sent_data.pop, self))
        self.given: dict[str, object] = {}

    @property
    def values(self) -> Mapping[str, Any]:
        """The attributes of the class; none if it no longer exists."""
        owner = self._owner()
        return {} if owner is None else vars(owner)

    def begin(self, name: str, value: Any) -> None:
        """Set the value; the existing one is older."""
        self.put(name, value)

    def renew(self, name: str, value: Any) -> None:
        """Do nothing: `fill` has already set missing attributes."""

    def put(self, name: str, value: Any) -> None:
        """Set an attribute, or delete all attributes that are not listed."""
        owner = self._owner()
        if owner is None:
            return
        if name == _NAMES:
            for gone in self.given.keys() - value - {_BASES, _NAMES}:
                del self.given[gone]
                _delete(owner, gone)
        elif _get(owner, name) is not value:
            _set(owner, {name: value})


def _get(owner: Any, name: str) -> Any:
    """The current value."""
    member, dot, own = name.partition(".")
    if name == _BASES:
        return owner.__bases__
    return (vars(owner[member]) if dot else owner.__dict__).get(own if dot else name, ABSENT)


def _set(owner: Any, values: dict[str, Any]) -> None:
    attributes = {}
    for name, value in values.items():
        member, dot, own = name.partition(".")
        if dot:
            vars(owner[member])[own] = value
        elif name != _BASES:
            attributes[name] = value
        elif owner.__bases__ != value:
            type.__setattr__(owner, "__bases__", value)
    CLOUDPICKLE.class_setstate(owner, (attributes, {}))


def _delete(owner: Any, name: str) -> None:
    member, dot, own = name.partition(".")
    if dot:
        vars(owner[member]).pop(own, None)
    elif name in owner.__dict__:
        type.__delattr__(owner, name)


def _forget_session(session: int) -> None:
    """The marks of its methods would keep its globals, and those keep its classes."""
    for space in list(class_spaces.values()):
        for name, given in space.given.items():
            if type(given) is tuple and given[0] == session:
                space.given[name] = UNSENT
                sent_data.pop(space, None)


when_forgotten.append(_forget_session)


def fill(
    kind: Any,
    attributes: dict[str, Any],
    members: dict[str, dict[str, Any]],
    bases: tuple[type, ...] | None,
    tokens: dict[str, int] | None = None,
    *,
    is_new: bool,
) -> None:
    """Set the received attributes of a class, and delete those that were received before but not now.

    `tokens` has the numbers of mutable objects; see `identities`.
    """
    tokens = tokens or {}
    values = {} if bases is None else {_BASES: bases}
    values |= attributes
    values |= {f"{member}.{name}": value for member, own in members.items() for name, value in own.items()}
    space = class_spaces.get(kind)
    if space is None:
        space = class_spaces[kind] = _Attributes(kind)
    names, session = frozenset(values), loading.session
    if session is None:
        space.put(_NAMES, names)
        space.given = dict.fromkeys((*names, _NAMES), UNSENT)
        sent_data.pop(space, None)
        _set(kind, values)
        return
    marks: dict[str, object] = {_NAMES: names}
    changed = {}
    for name, value in values.items():
        quick = _quick_mark(value)
        if quick is not None and type(value) not in _METHODS:
            marks[name] = quick
        is_given = quick is not None and space.given.get(name) == (session, tokens.get(name), quick)
        if is_new or not is_given or _get(kind, name) is ABSENT:
            changed[name] = value
            loading.early.append((space, name))
    # Instances in the same pickle may need them immediately.
    _set(kind, changed)
    final_mark = functools.partial(_final_mark, session, tokens, marks)
    loading.found.append((space, {_NAMES: names, **values}, final_mark))


def _final_mark(
    session: int, tokens: dict[str, int], marks: dict[str, object], name: str, value: Any
) -> object:
    """The final mark of an attribute.

    Marks differ between sessions, because tasks may have changed the class.
    """
    if name in marks:
        return session, tokens.get(name), marks[name]
    found = _method_mark(value) if type(value) in _METHODS else mark(value)
    return session, tokens.get(name), object() if found is None else found


def shallow_mark(value: Any) -> object | None:
    """The mark of a method, or of a value that contains no others. None for other values."""
    return _method_mark(value) if type(value) in _METHODS else leaf_mark(value)


def _quick_mark(value: Any) -> object | None:
    """A mark that is valid before the whole pickle has been read. For a method, it may cover only a part."""
    kind = type(value)
    if kind in _METHODS:
        return _method_mark(value)
    if kind is tuple and value and all(isinstance(one, type) for one in value):
        return tuple(map(Same, value))
    return data_mark(value)


def _method_mark(value: Any) -> object | None:
    kind = type(value)
    if kind is types.FunctionType:
        return leaf_mark(value)
    parts = (value.fget, value.fset, value.fdel) if kind is property else (value.__func__,)
    marks = [leaf_mark(part) for part in parts]
    return None if None in marks else (kind, marks, value.__doc__)


_METHODS: Final = frozenset({types.FunctionType, classmethod, staticmethod, property})
