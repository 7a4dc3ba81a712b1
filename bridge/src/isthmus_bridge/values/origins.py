"""The origin of a record: its pickle, which Swift keeps beside the fields and sends back with them.

Swift's types cannot hold all of a record, such as a time zone or a private attribute, and building the record
from its fields again would run its validators again. `hints.returned` reads what comes back.
"""

from __future__ import annotations

import functools
import io
import itertools
import operator
import pickle
import sys
from collections.abc import Sequence
from datetime import date, datetime, time, timezone
from typing import Any, Final, NamedTuple

from isthmus_bridge.values.exactness import is_exact
from isthmus_bridge.values.hints import leaves, records
from isthmus_bridge.values.hints.forms import NONE, UNION, Hint
from isthmus_bridge.values.hints.limits import CACHED_MAX
from isthmus_bridge.values.neutral_objects import field_names
from isthmus_bridge.values.neutral_tags import NAIVE, UNKNOWN, Pickled

#: Swift has an exact type for each of these.
_EXACT: Final = (bool, int, float, str, bytes, date)


class _Layout(NamedTuple):
    is_record: bool
    exact_fields: frozenset[str] | None
    """The names of the fields, if the constructor makes an equal record of what Swift sends for them."""


def origin_of(value: Any) -> Pickled | str | None:
    """The origin, or why the value cannot come back. None if it needs no origin."""
    if isinstance(value, dict):
        # Any dict may be a `TypedDict`. Arrays and frames have forms of their own, and may be large.
        if is_exact([one for one in value.values() if not hasattr(type(one), "__array__")]):
            return None
    else:
        kind: Any = type(value)
        layout = _layout(kind)
        names = layout.exact_fields
        if not layout.is_record or (names is not None and names.issuperset(getattr(value, "__dict__", ()))):
            return None
    try:
        return Pickled(_dumps(value))
    except Exception as error:
        return f"{type(value).__name__}{_culprit(value)} cannot be pickled ({error})"


def fields_without_origins(values: Sequence[Any]) -> list[dict[str, Any]] | None:
    """The fields of each value, if all are instances of one dataclass and none needs an origin."""
    kind: Any = type(values[0])
    exact = _layout(kind).exact_fields
    names = field_names(kind) if exact and not hasattr(kind, "__isthmus_neutral__") else None
    if not exact or not names or set(map(type, values)) != {kind}:
        return None
    if kind.__dictoffset__ and not exact.issuperset(itertools.chain.from_iterable(map(vars, values))):
        return None
    try:
        columns = [list(map(operator.attrgetter(name), values)) for name in names]
    except AttributeError:
        return None
    return list(map(dict, map(zip, itertools.repeat(names), zip(*columns, strict=True))))


def stand_in(value: Any, *, is_in_record: bool) -> Any:
    """What Swift reads for a value that has no neutral form, or `UNKNOWN`."""
    if isinstance(value, datetime) and is_in_record and value.tzinfo is None:
        # Python takes it for local time. Only an origin can bring it back as it was.
        try:
            return {NAIVE: [value.astimezone(timezone.utc)]}
        except (OverflowError, ValueError):
            # `datetime.min` and `datetime.max` stand for "never", and have no local time.
            return {NAIVE: [value.replace(tzinfo=timezone.utc)]}
    if isinstance(value, time):
        return value.isoformat()
    if leaves.has_base(type(value), leaves.SECRETS):
        return value.get_secret_value()
    return str(value) if leaves.has_base(type(value), leaves.URLS) else UNKNOWN


@functools.lru_cache(CACHED_MAX)
def _layout(kind: type) -> _Layout:
    if not records.is_record(kind):
        return _Layout(is_record=False, exact_fields=None)
    # A hint may name a base of the class, so only a class without one is known from its hint.
    is_plain = kind.__bases__ in ((object,), (tuple,)) and not any(
        hasattr(kind, name) for name in ("__post_init__", "__attrs_attrs__", "__pydantic_fields__")
    )
    fields = records.fields_of(Hint(kind)) if is_plain else []
    is_exact_class = is_plain and all(field.keyword and _is_exact_hint(field.hint) for field in fields)
    names = frozenset(field.name for field in fields)
    return _Layout(is_record=True, exact_fields=names if is_exact_class else None)


def _is_exact_hint(hint: Hint) -> bool:
    if hint.origin == UNION:
        return len(hint.args) == 2 and NONE in hint.args and _is_exact_hint(hint.without_none())
    if hint.origin is list:
        return _is_exact_hint(hint.arg(0))
    return hint.origin in _EXACT or leaves.library_name(hint.origin) in (leaves.ARRAY, *leaves.FRAMES)


class _Pickler(pickle.Pickler):
    def reducer_override(self, value: Any) -> Any:
        # pydantic makes a class for `Page[Line]`, which its module need not have under that name.
        if isinstance(value, type):
            generic = vars(value).get("__pydantic_generic_metadata__")
            if generic and generic["origin"]:
                return operator.getitem, (generic["origin"], generic["args"])
        return NotImplemented


def _dumps(value: Any) -> bytes:
    if "pydantic.main" not in sys.modules:
        return pickle.dumps(value, 5)
    file = io.BytesIO()
    _Pickler(file, 5).dump(value)
    return file.getvalue()


def _culprit(value: Any) -> str:
    """The place of the first attribute that cannot be pickled."""
    parts = value if isinstance(value, dict) else getattr(value, "__dict__", {})
    for name, part in {**parts, **(getattr(value, "__pydantic_private__", None) or {})}.items():
        try:
            _dumps(part)
        except Exception:
            return f".{name}"
    return ""
