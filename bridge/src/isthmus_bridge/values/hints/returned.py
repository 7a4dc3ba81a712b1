"""Restores a record that Swift had from Python, with the fields that Swift has assigned.

The other fields are those of the original. See `values.origins`.
"""

from __future__ import annotations

import contextlib
import copy
import functools
import itertools
from collections import deque
from collections.abc import Hashable, Iterator
from datetime import datetime
from decimal import Decimal
from pathlib import PurePath
from typing import Any, Final, Protocol

from isthmus_bridge.values import neutral
from isthmus_bridge.values.hints import records
from isthmus_bridge.values.hints.forms import Hint
from isthmus_bridge.values.hints.misfits import PLAIN, Builder, Misfit
from isthmus_bridge.values.neutral_tags import Returned, unpickled

#: Stands among the changed names for the fields that a model does not declare.
_EXTRAS: Final = "*"
_ABSENT: Final = object()


class _Class(Protocol):
    """What is needed of a `RecordBuilder`."""

    hint: Hint
    kind: Any
    is_dict: bool

    @property
    def fields(self) -> dict[str, tuple[records.Field, Builder]]: ...

    def built(self, values: dict[str, Any]) -> dict[str, Any]: ...


def restored(builder: _Class, value: Returned) -> Any:
    """The record; None if its origin is not of the builder's class."""
    if isinstance(value.origin, dict):
        return _with_entries(builder, value, value.origin) if builder.is_dict else None
    original = _load(value)
    if not isinstance(original, dict if builder.is_dict else builder.kind):
        return None
    state = _state(original)
    # A job may have waited while its class got another field.
    names = [name for name, (field, _) in builder.fields.items() if field.is_stored and name not in state]
    unset = [] if builder.is_dict else names
    given = builder.built({name: value[name] for name in value.changed if name in value})
    if _EXTRAS in value.changed:
        given |= {name: one for name, one in value.items() if name not in builder.fields}
        unset += [name for name in getattr(original, "model_extra", ()) if name not in value]
    unset += [name for name in value.changed if name in builder.fields and name not in given]
    whole = set(_restored_in([value[name] for name in given]))
    merged = {name: _merged(state.get(name, _ABSENT), one, whole) for name, one in given.items()}
    changes = {name: one for name, one in merged.items() if one is not state.get(name, _ABSENT)}
    if not changes and not unset:
        return original
    if builder.is_dict:
        return {name: one for name, one in (original | changes).items() if name not in unset}
    try:
        if records.is_model(type(original)):
            return _changed_model(original, value, changes, unset)
        return _changed_record(original, value, changes, unset)
    except Exception as error:
        raise Misfit(f"{builder.hint} raised {type(error).__name__}: {error}") from error


def _load(value: Returned) -> Any:
    try:
        return unpickled(value.origin)
    except ValueError as error:
        raise Misfit(str(error)) from error


def _state(record: Any) -> dict[str, Any]:
    if isinstance(record, dict):
        return record
    if records.is_model(type(record)):
        return {**vars(record), **(record.__pydantic_extra__ or {})}
    kind: Any = type(record)
    names = (field.name for field in _stored_fields(kind))
    return {name: getattr(record, name) for name in names if hasattr(record, name)}


@functools.lru_cache
def _stored_fields(kind: type) -> list[records.Field]:
    return [field for field in records.fields_of(Hint(kind)) if field.is_stored]


def _with_entries(builder: _Class, value: Returned, received: dict[str, Any]) -> dict[str, Any]:
    """For a dict whose neutral form is exact, Swift keeps that form in place of a pickle."""
    extras = {name: one for name, one in received.items() if name not in builder.fields}
    built = builder.built(value) | extras
    entries: dict[str, Any] = _merged(received, built, set(_restored_in(list(value.values()))))
    return entries


def _restored_in(sent: Any) -> Iterator[int]:
    """The ids of the records in a value that had origins of their own."""
    if type(sent) is Returned and sent.record is not None:
        yield id(sent.record)
    elif isinstance(sent, (dict, list)):
        for one in sent.values() if isinstance(sent, dict) else sent:
            yield from _restored_in(one)


def _merged(old: Any, new: Any, whole: set[int]) -> Any:
    """The new value, with what Swift cannot express taken from the old one; `old` if nothing differs."""
    # Equal records may still differ, as in their private attributes.
    if old is _ABSENT or id(new) in whole or records.is_record(type(new)):
        return new
    if isinstance(old, dict) and isinstance(new, dict):
        entries = {key: _merged(old[key], new[key], whole) for key in old if key in new}
        if len(old) == len(new) == sum(one is old[key] for key, one in entries.items()):
            return old
        made = copy.copy(old)
        made.clear()
        for key, one in (entries | {key: one for key, one in new.items() if key not in old}).items():
            made[key] = one
        return made
    if type(old) in (list, tuple, deque) and type(new) in (list, type(old)):
        # An element may have moved.
        known = {_identity(one): one for one in old if type(one) not in PLAIN}
        known.pop(None, None)
        elements = [
            _merged(known.get(_identity(one), other) if known else other, one, whole)
            for one, other in zip(new, itertools.chain(old, itertools.repeat(_ABSENT)), strict=False)
        ]
        if len(old) == len(new) and all(one is other for one, other in zip(old, elements, strict=True)):
            return old
        return deque(elements, old.maxlen) if type(old) is deque else type(old)(elements)
    if isinstance(old, datetime) and isinstance(new, datetime):
        new = new.astimezone(old.tzinfo).replace(tzinfo=old.tzinfo)
    return old if _is_same(old, new) else new


def _identity(value: Any) -> Any:
    """What Swift sees of a value for which it has a lossy type; None for other values."""
    if isinstance(value, datetime):
        with contextlib.suppress(OverflowError, ValueError):
            return "instant", value.timestamp()
    return str(value) if isinstance(value, (str, PurePath)) else value if type(value) is Decimal else None


def _is_same(old: Any, new: Any) -> bool:
    """Whether Swift sees no difference between the two."""
    is_alike = type(old) is type(new) or (type(old) is int and type(new) is float)
    if is_alike and isinstance(old, Hashable):
        return bool(old == new)
    try:
        return neutral.pack(old, labels=False) == neutral.pack(new, labels=False)
    except neutral.NeutralError:
        return False


def _changed_record(original: Any, value: Returned, changes: dict[str, Any], unset: list[str]) -> Any:
    """The constructor runs on a copy, from which only the changed fields are taken."""
    kind: Any = type(original)
    fields = records.fields_of(Hint(kind))
    given = {name: one for name, one in _state(_load(value)).items() if name not in unset} | changes
    trial = kind(**{one.keyword: given[one.name] for one in fields if one.keyword and one.name in given})
    checked = {one.name for one in _stored_fields(kind) if one.keyword and one.name in changes}
    changes = changes | {name: getattr(trial, name) for name in (*checked, *unset)}
    if isinstance(original, tuple):
        # The only records that are tuples are named ones.
        return original._replace(**changes)  # type: ignore[attr-defined]
    for field in _stored_fields(kind):
        if field.name in changes:
            object.__setattr__(original, field.name, changes[field.name])
    return _without_caches(original)


def _changed_model(original: Any, value: Returned, changes: dict[str, Any], unset: list[str]) -> Any:
    """Each field is validated on a copy, because a validator of the model may change the other ones too."""
    kind = type(original)
    defaults = vars(kind.model_construct()) if unset else {}
    for name in unset:
        original.__pydantic_fields_set__.discard(name)
        if name not in kind.model_fields:
            del original.__pydantic_extra__[name]
        elif name in defaults:
            _store(original, name, defaults[name])
        else:
            raise TypeError(f"it needs the field {name!r}")
    known = {name: defaults[name] for name in unset if name in defaults} | changes
    for name, new in changes.items():
        trial = _without_caches(_load(value))
        copies: dict[int, Any] = {}
        for other, one in copy.deepcopy(known, copies).items():
            _holder(trial, other)[other] = one
        kind.__pydantic_validator__.validate_assignment(trial, name, _holder(trial, name)[name])
        # pydantic runs the validators of the models inside it again, so those are taken as they were.
        kept = {id(copies[id(one)]): one for one in _records_in(new) if id(one) in copies}
        known[name] = copy.deepcopy(_holder(trial, name)[name], kept)
        _store(original, name, known[name])
        original.__pydantic_fields_set__.add(name)
    return _without_caches(original)


def _store(model: Any, name: str, value: Any) -> None:
    """Assign without validating. The descriptor of a field has to know, or SQLModel would not save it."""
    if name in type(model).model_fields:
        # That of a deprecated field refuses.
        with contextlib.suppress(AttributeError):
            object.__setattr__(model, name, value)
            return
    _holder(model, name)[name] = value


def _holder(model: Any, name: str) -> dict[str, Any]:
    holder: dict[str, Any] = vars(model) if name in type(model).model_fields else model.__pydantic_extra__
    return holder


def _records_in(value: Any) -> Iterator[Any]:
    if records.is_record(type(value)):
        yield value
    elif isinstance(value, (dict, list, tuple, set, frozenset, deque)):
        for one in value.values() if isinstance(value, dict) else value:
            yield from _records_in(one)


def _without_caches(record: Any) -> Any:
    for name in list(getattr(record, "__dict__", ())):
        if isinstance(getattr(type(record), name, None), functools.cached_property):
            del vars(record)[name]
    return record
