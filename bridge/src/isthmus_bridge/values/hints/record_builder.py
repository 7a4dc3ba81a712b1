"""Builds a record from a dict with its fields."""

from __future__ import annotations

import functools
import inspect
import itertools
from collections.abc import Callable, Collection
from typing import Any, Final

from isthmus_bridge.values.hints import leaves, records, returned
from isthmus_bridge.values.hints.forms import FIELDS, LITERAL, Hint
from isthmus_bridge.values.hints.misfits import PLAIN, Builder, Misfit, left_alone, listed
from isthmus_bridge.values.hints.records import REQUIRED, Field
from isthmus_bridge.values.neutral_tags import Returned

_SCALARS: Final = (bool, int, float, str, bytes)


class RecordBuilder:
    """The builder of one class. It looks at the fields on first use, because they may contain the class."""

    def __init__(
        self, hint: Hint, builder_of: Callable[[Hint], Builder], *, leaves_validation: bool = False
    ) -> None:
        self.hint, self.builder_of = hint, builder_of
        self.leaves_validation = leaves_validation
        kind = self.kind = hint.origin
        self.is_dict = records.is_typed_dict(kind)
        self.is_root = records.is_root_model(kind)
        is_model = records.is_model(kind)
        self.takes_extras = is_model and kind.model_config.get("extra") == "allow"
        # Since pydantic 2.11. Unlike keywords, this reaches fields whose alias is a path.
        self.takes_names = is_model and "by_name" in inspect.signature(kind.model_validate).parameters

    @functools.cached_property
    def fields(self) -> dict[str, tuple[Field, Builder]]:
        """Literals come first: they rule out members of a union before anything is built."""
        found = sorted(records.fields_of(self.hint), key=lambda field: field.hint.origin != LITERAL)
        return {field.name: (field, self.builder_of(field.hint)) for field in found}

    @functools.cached_property
    def raw_fields(self) -> dict[str, tuple[Field, Builder]]:
        """The builders for a new record. They leave to pydantic what it would otherwise validate twice."""
        # With type arguments in the hint, the class does not know them.
        if not self.takes_names or self.kind.__pydantic_custom_init__ or self.hint.args:
            return self.fields
        return {name: (field, self.builder_of(_raw(field.hint))) for name, (field, _) in self.fields.items()}

    def __call__(self, value: Any, strict: bool) -> Any:
        """See `Builder`."""
        if not self.is_dict and isinstance(value, self.kind):
            return value
        if type(value) is Returned:
            value.record = returned.restored(self, value)
            if value.record is not None:
                return value.record
            value = dict(value)
        if self.is_root and type(value) is not object:
            return self.construct({"root": _field(*self.fields["root"], value)})
        if type(value) in (list, tuple) and records.is_named_tuple(self.kind):
            if len(value) > len(self.fields):
                raise Misfit(f"{self.hint} has {len(self.fields)} fields, not {len(value)}")
            value = dict(zip(self.kind._fields, value, strict=False))
        if type(value) is not dict:
            return left_alone(f"the fields of {self.hint}", value, strict)
        given = self.built(self._by_name(value), self.raw_fields)
        for name, (field, _) in self.fields.items():
            if name not in given and field.default is REQUIRED:
                if not field.hint.is_optional:
                    raise Misfit(f"{self.hint} needs the field {name!r}")
                # Swift leaves out a field that is nil.
                given[name] = None
        if self.is_dict:
            is_same = given.keys() == value.keys() and all(value[name] is one for name, one in given.items())
            return value if is_same else given
        return given if self.leaves_validation else self.construct(given)

    def built(
        self, values: dict[str, Any], fields: dict[str, tuple[Field, Builder]] | None = None
    ) -> dict[str, Any]:
        """These fields, each as its hint asks for it."""
        given = dict(values)
        for name, (field, build) in (fields or self.fields).items():
            if name not in given:
                continue
            try:
                given[name] = _field(field, build, given[name])
            except Misfit as misfit:
                if not self.is_dict or given[name] is not None or field.default is REQUIRED:
                    misfit.inside(f".{name}")
                    raise
                # An optional is all that Swift has for a key that may be absent.
                del given[name]
        return given

    def _by_name(self, value: dict[Any, Any]) -> dict[Any, Any]:
        given = dict(value)
        for key in value:
            if key not in self.fields:
                name = next((field.name for field, _ in self.fields.values() if field.keyword == key), None)
                if name is not None and name in given:
                    raise Misfit(f"the field {name!r} of {self.hint} is also given as {key!r}")
                if name is not None:
                    given[name] = given.pop(key)
                elif not self.takes_extras:
                    raise Misfit(f"{self.hint} has no field {key!r}; it has {listed(self.fields)}")
        return given

    def takes_as_they_are(self, values: Collection[Any]) -> bool:
        """Whether each value has exactly the fields, as scalars of their types."""
        if self.is_dict or self.is_root or self.leaves_validation or set(map(type, values)) != {dict}:
            return False
        if set(map(len, values)) != {len(self.fields)}:
            return False
        for name, (field, _) in self.fields.items():
            hint = field.hint.without_none() if field.hint.is_optional else field.hint
            kinds = {hint.origin, type(None)} if field.hint.is_optional else {hint.origin}
            column = map(dict.get, values, itertools.repeat(name), itertools.repeat(...))
            if hint.origin not in _SCALARS or not kinds.issuperset(map(type, column)):
                return False
        return True

    @functools.cached_property
    def _has_own_keywords(self) -> bool:
        return any(field.keyword != name for name, (field, _) in self.fields.items())

    def construct(self, given: dict[str, Any], _strict: bool = True) -> Any:
        """The `Builder` for fields that are built already."""
        try:
            if self.is_root:
                return self.kind(given["root"])
            if self.takes_names and not self.kind.__pydantic_custom_init__:
                return self.kind.model_validate(given, by_name=True, by_alias=False)
            if not self._has_own_keywords:
                return self.kind(**given)
            keywords = {name: self.fields[name][0].keyword if name in self.fields else name for name in given}
            made = self.kind(**{keyword: given[name] for name, keyword in keywords.items() if keyword})
            for name, keyword in keywords.items():
                if keyword is None:
                    object.__setattr__(made, name, given[name])
        except Exception as error:
            raise Misfit(f"{self.hint} raised {type(error).__name__}: {error}") from error
        return made


def _raw(hint: Hint) -> Hint:
    """pydantic runs the validators of a model again for an instance, so such a model stays a dict."""
    kind = hint.origin
    if records.is_record(kind) and records.is_model(kind):
        is_plain = not (records.is_root_model(kind) or kind.__pydantic_custom_init__)
        return Hint(FIELDS, (hint,)) if is_plain and kind.__pydantic_decorators__.model_validators else hint
    if leaves.has_base(kind, leaves.URLS | leaves.SECRETS):
        return Hint(str)
    if kind in (set, frozenset) or records.is_record(kind):
        return hint
    return Hint(kind, tuple(_raw(one) if isinstance(one, Hint) else one for one in hint.args))


def _field(field: Field, build: Builder, value: Any) -> Any:
    if value is None and field.default is None:
        return None
    if not field.is_converted or field.hint.origin == LITERAL:
        return build(value, type(value) in PLAIN)
    return for_converter(build, value, False)


def for_converter(build: Builder, value: Any, strict: bool) -> Any:
    """Build the value of a field that its class converts or validates."""
    try:
        return build(value, strict)
    except Misfit:
        # A validator may take text for an enum, or the like. But pydantic would drop unknown fields.
        if type(value) in (dict, list, Returned):
            raise
        return value
