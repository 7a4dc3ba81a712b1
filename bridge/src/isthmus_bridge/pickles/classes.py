"""Pickles classes by value, and recreates them in the other process.

cloudpickle recreates such a class by calling its metaclass. This runs the `__init_subclass__` of its bases
and the metaclass's own `__new__`, without the arguments that the program originally passed. Here, no code of
the program runs while a class is recreated. The effects of this code on the class are among its attributes
and are pickled with it.

A process that defined a class keeps its own attributes when the class comes back inside a result. Only a
class that is new to the process gets the received attributes. The attributes sent by a client have
precedence: a task sees those of the time of its submission, even if its executor already knows the class.
"""

from __future__ import annotations

import abc
import contextlib
import os
import sys
import threading
import types
from collections import OrderedDict
from enum import Enum
from typing import TYPE_CHECKING, Any

from isthmus_bridge.base.adapters import CLOUDPICKLE
from isthmus_bridge.pickles import identities, lazy_annotations, per_process, script_classes
from isthmus_bridge.pickles.namespaces import dropped, is_data, loading

if TYPE_CHECKING:
    from collections.abc import Iterator

__all__ = ["identify", "received", "reduced"]

_TYPED_DICT = "_TypedDictMeta"

_HEAP_TYPE = 1 << 9
"""The flag of a class that was created at run time and can be changed."""

_State = tuple[Any, ...]
"""The arguments of `attributes.fill` after the class. Stored pickles may lack the last one."""

_making = threading.Lock()
_tracking = CLOUDPICKLE.DYNAMIC_CLASS_TRACKER_LOCK


def _forked() -> None:
    """Reset the locks in a forked child, where their owners do not exist; cloudpickle does not do this."""
    _making._at_fork_reinit()  # type: ignore[attr-defined]
    _tracking._at_fork_reinit()


os.register_at_fork(after_in_child=_forked)


_unfilled: set[int] = set()
"""Classes that were created and have no attributes yet, by `id`. Only used during unpickling."""

_MEMBER_ATTRIBUTES = frozenset({"_value_", "_name_", "__objclass__", "_sort_order_"})
"""Attributes of a member that `EnumType` sets itself."""


def identify(kind: type) -> None:
    """Give a class of the script its identity, before cloudpickle gives it one that is only random."""
    if script_classes.is_of_script(kind) and kind not in CLOUDPICKLE.DYNAMIC_CLASS_TRACKER_BY_CLASS:
        new = script_classes.new_identity(kind)
        with _tracking:
            identity = CLOUDPICKLE.DYNAMIC_CLASS_TRACKER_BY_CLASS.setdefault(kind, new)
            CLOUDPICKLE.DYNAMIC_CLASS_TRACKER_BY_ID[identity] = kind


def reduced(kind: type, *, is_owner: bool) -> tuple[Any, ...]:
    """How a class is pickled by value. `is_owner`: its attributes replace those in the other process."""
    setter = _fill if is_owner else _fill_new
    # The type of a dict marks a class that is not its owner's. Stored pickles have this form.
    marked = dict if is_owner else OrderedDict
    identity = CLOUDPICKLE.get_or_create_tracker_id(kind)

    def tokens(attributes: dict[str, Any]) -> dict[str, int]:
        if not is_owner:
            return {}
        data = {name: one for name, one in vars(kind).items() if name in attributes and is_data(name, one)}
        # A function may define any number of classes, so they are told apart only by their names.
        return identities.numbers_of(f"{kind.__module__}:{kind.__qualname__}", data)

    if issubclass(kind, Enum):
        members = kind.__members__
        state, _ = CLOUDPICKLE.enum_getstate(kind)
        for name in members:
            state.pop(name, None)
        lazy_annotations.replace_in_class(kind, state)
        values = {name: member.value for name, member in members.items()}
        made = kind.__bases__, kind.__name__, kind.__qualname__, marked(values), kind.__module__, identity
        own = {name: _own_attributes(member) for name, member in members.items()}
        return _make_enum, made, (state, own, None, tokens(state)), None, None, setter
    if not _needs_no_metaclass_call(type(kind)):
        arguments = CLOUDPICKLE.class_getnewargs(kind)
        arguments = (*arguments[:3], marked(arguments[3]), *arguments[4:])
        state = _attributes(kind)
        return _make_by_metaclass, arguments, (state, {}, None, tokens(state)), None, None, setter
    state = _attributes(kind)
    head: dict[str, Any] = {"__qualname__": kind.__qualname__}
    for name in ("__module__", "__slots__", "__orig_bases__"):
        if name in kind.__dict__:
            head[name] = kind.__dict__[name]
    if isinstance(kind.__dict__.get("__dict__"), property):
        head["__dict__"] = kind.__dict__["__dict__"]
    for name, value in list(state.items()):
        if isinstance(value, types.MemberDescriptorType) and value.__objclass__ is kind:
            del state[name]
    state.pop("__slots__", None)
    arguments = (type(kind), kind.__name__, kind.__bases__, marked(head), identity)
    return _make, arguments, (state, {}, kind.__bases__, tokens(state)), None, None, setter


def _attributes(kind: type) -> dict[str, Any]:
    attributes: dict[str, Any] = CLOUDPICKLE.class_getstate(kind)[0]
    per_process.replace(attributes)
    lazy_annotations.replace_in_class(kind, attributes)
    return attributes


def _own_attributes(member: Any) -> dict[str, Any]:
    """Attributes that the enumeration's own `__init__` or `__new__` has set, and a value that is mutable."""
    own = {name: value for name, value in vars(member).items() if name not in _MEMBER_ATTRIBUTES}
    if type(member.value).__hash__ is None:
        own["_value_"] = member.value
    return own


def _needs_no_metaclass_call(metaclass: type) -> bool:
    """Whether a class is complete without running the `__new__` and `__init__` of this metaclass."""
    for kind in metaclass.__mro__:
        if kind is type or kind is abc.ABCMeta:
            return True
        if kind.__name__ == _TYPED_DICT and kind.__module__ in {"typing", "typing_extensions"}:
            return True
        if kind.__module__ != "typing" and CLOUDPICKLE.should_pickle_by_reference(kind):
            return False
    return False


@contextlib.contextmanager
def _without_subclass_hooks(bases: tuple[type, ...]) -> Iterator[None]:
    """Disable the `__init_subclass__` of these bases while a class is created."""
    told: dict[type, Any] = {}
    for kind in dict.fromkeys(above for one in bases for above in one.__mro__):
        if kind.__flags__ & _HEAP_TYPE and kind.__module__ != "typing":
            hook = kind.__dict__.get("__init_subclass__")
            if hook is not None:
                told[kind] = hook
    if not told:
        yield
        return
    with _making:
        try:
            for kind in told:
                type.__setattr__(kind, "__init_subclass__", _nothing)
            yield
        finally:
            for kind, hook in told.items():
                type.__setattr__(kind, "__init_subclass__", hook)


@classmethod  # type: ignore[misc]
def _nothing(cls: Any, **_: Any) -> None:
    pass


def _known(identity: str, marked: dict[str, Any]) -> Any:
    """The class of this process that stands for a received one. `marked` is its head, or its members."""
    own = script_classes.counterpart(identity) if type(marked) is OrderedDict else None
    if own is not None and (not issubclass(own, Enum) or _has_members(own, marked)):
        return own
    with _tracking:
        tracked = CLOUDPICKLE.DYNAMIC_CLASS_TRACKER_BY_ID.get(identity)
    if tracked is None and type(marked) is OrderedDict:
        script_classes.warn_if_changed(identity)
    if tracked in dropped:
        _unfilled.add(id(tracked))
    return tracked


def received(identity: str) -> Any:
    """The class that a result with this identity would use unchanged. None if only its pickle can tell."""
    tracked = CLOUDPICKLE.DYNAMIC_CLASS_TRACKER_BY_ID.get(identity)
    needs_attributes = id(tracked) in _unfilled or tracked in dropped
    return None if needs_attributes or script_classes.counterpart(identity) is not None else tracked


def _has_members(kind: type[Enum], members: dict[str, Any]) -> bool:
    try:
        return all(kind[name].value == value for name, value in members.items())
    except Exception:
        # A member is gone, or its value cannot be compared.
        return False


def _tracked(made: type, identity: str) -> Any:
    found = CLOUDPICKLE.lookup_class_or_track(identity, made)
    if found is made:
        _unfilled.add(id(made))
    return found


def _make(metaclass: Any, name: str, bases: tuple[type, ...], head: dict[str, Any], identity: str) -> Any:
    """The class with this identity if it is known here, otherwise a new one without attributes."""
    found = _known(identity, head)
    if found is not None:
        return found
    new: Any = abc.ABCMeta.__new__ if issubclass(metaclass, abc.ABCMeta) else type.__new__
    with _without_subclass_hooks(bases):
        made: Any = new(metaclass, name, bases, dict(head))
    return _tracked(made, identity)


def _make_by_metaclass(
    metaclass: Any, name: str, bases: tuple[Any, ...], head: dict[str, Any], identity: str, _: Any
) -> Any:
    """Like `_make`, for a class whose metaclass must be called."""
    found = _known(identity, head)
    if found is not None:
        return found
    made = types.new_class(name, bases, {"metaclass": metaclass}, lambda space: space.update(head))
    return _tracked(made, identity)


def _make_enum(
    bases: tuple[Any, ...],
    name: str,
    qualname: str,
    members: dict[str, Any],
    module: str,
    identity: str,
) -> Any:
    found = _known(identity, members)
    if found is not None:
        return found
    return _tracked(
        CLOUDPICKLE.make_skeleton_enum(bases, name, qualname, members, module, None, None), identity
    )


def _fill(kind: Any, state: _State) -> None:
    """Set the received attributes, and delete those that were received before but not this time."""
    script_classes.note(kind, CLOUDPICKLE.DYNAMIC_CLASS_TRACKER_BY_CLASS.get(kind, ""))
    _set_attributes(kind, state)


def _set_attributes(kind: Any, state: _State) -> None:
    # Import this only here: it marks values, for which it needs cloudpickle.
    from isthmus_bridge.pickles.attributes import fill

    is_new = id(kind) in _unfilled
    _unfilled.discard(id(kind))
    dropped.discard(kind)
    fill(kind, *state, is_new=is_new)


def _fill_new(kind: Any, state: _State) -> None:
    """Like `_fill`, but only if the class is new in this process."""
    if id(kind) in _unfilled:
        _set_attributes(kind, state)
        if loading.session is None and "_isthmus" in sys.modules:
            # Like `attributes`, this needs cloudpickle.
            from isthmus_bridge.pickles.assignments import adopt

            adopt(kind)
