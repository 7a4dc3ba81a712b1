"""Your own metrics, from tasks and clients. The scheduler adds them up and shows them beside its own.

    isthmus.metrics.histogram("rows", {"table": "users"}).record(len(rows))
    with isthmus.metrics.timer("parse_seconds"):
        parse(rows)

Each function raises `ValueError` for a name, a label or buckets that Prometheus would not accept.
"""

from __future__ import annotations

import math
import re
from collections.abc import Mapping, Sequence
from typing import Any, Final, TypeVar

from isthmus_bridge.base import limits
from isthmus_bridge.tasks.instruments import Counter, Gauge, Histogram, Instrument, Labels, Timer, find
from isthmus_bridge.tasks.metric_reports import reporter

__all__ = ["Counter", "Gauge", "Histogram", "Timer", "counter", "flush", "gauge", "histogram", "timer"]

T = TypeVar("T", bound=Instrument)

#: The powers of ten of the default buckets, as in Swift's `Histogram`.
_POWERS: Final[dict[type, range]] = {Histogram: range(-3, 11), Timer: range(-5, 5)}
#: Prometheus adds all but the first to each scrape.
_RESERVED_NAMES: Final = r"isthmus_.*|up|scrape_(duration_seconds|samples_.*|series_added)"
_RESERVED_LABELS: Final = r"__.*|le|quantile"

#: By the arguments as they were given, so that these are checked only once.
_known: Final[dict[tuple[object, ...], Any]] = {}


def counter(name: str, labels: Mapping[str, object] | None = None) -> Counter:
    """Return the counter with this name and these labels. By convention, its name ends in `_total`."""
    return _instrument(Counter, name, labels, None)


def gauge(name: str, labels: Mapping[str, object] | None = None) -> Gauge:
    """Return the gauge with this name and these labels."""
    return _instrument(Gauge, name, labels, None)


def histogram(
    name: str, labels: Mapping[str, object] | None = None, *, buckets: Sequence[float] | None = None
) -> Histogram:
    """Return a histogram. `buckets` are ascending upper bounds; by default from 0.001 to 50 billion."""
    return _instrument(Histogram, name, labels, buckets)


def timer(
    name: str, labels: Mapping[str, object] | None = None, *, buckets: Sequence[float] | None = None
) -> Timer:
    """A histogram of seconds, and a context manager. The default buckets reach from 10 µs to 14 hours."""
    return _instrument(Timer, name, labels, buckets)


def flush() -> None:
    """Send what this process has recorded now, instead of within a second. It waits for no answer."""
    reporter.flush()


def _instrument(
    kind: type[T], name: str, labels: Mapping[str, object] | None, buckets: Sequence[float] | None
) -> T:
    try:
        key = kind, name, tuple(labels.items()) if labels else (), None if buckets is None else tuple(buckets)
        found: T | None = _known.get(key)
    except (AttributeError, TypeError):
        raise TypeError(
            'a metric takes a name, labels such as {"table": "users"}, and buckets such as [1, 10, 100], '
            f"not {name!r}, {labels!r} and {buckets!r}"
        ) from None
    if found is None:
        _check_name("metric", name, limits.METRIC_NAME_BYTES_MAX, _RESERVED_NAMES)
        if len(_known) >= 2 * limits.METRIC_SERIES_MAX:
            _known.clear()
        found = _known[key] = find(kind, name, _labels(labels or {}), _bounds(kind, key[3]))
    return found


def _check_name(what: str, name: object, longest: int, reserved: str) -> None:
    if not (isinstance(name, str) and name.isascii() and name.isidentifier() and len(name) <= longest):
        raise ValueError(
            f"the name of a {what} has 1 to {longest} ASCII letters, digits and _, and no digit first, "
            f"unlike {name!r}"
        )
    if re.fullmatch(reserved, name):
        raise ValueError(f"the {what} {name!r} is reserved for Isthmus or Prometheus: choose another name")


def _labels(labels: Mapping[str, object]) -> Labels:
    if len(labels) > limits.METRIC_LABELS_MAX:
        raise ValueError(f"a metric has at most {limits.METRIC_LABELS_MAX} labels, not {len(labels)}")
    for label in labels:
        _check_name("label", label, limits.METRIC_LABEL_NAME_BYTES_MAX, _RESERVED_LABELS)
    return tuple((label, _label_value(labels[label])) for label in sorted(labels))


def _label_value(value: object) -> str:
    """A value that is too long ends with its FNV-1a hash, as in Swift, so that it keeps its own series."""
    encoded = str(value).encode(errors="replace")
    if len(encoded) <= limits.METRIC_LABEL_VALUE_BYTES_MAX:
        return encoded.decode()
    digest = 0x811C9DC5
    for byte in encoded:
        digest = (digest ^ byte) * 0x1000193 & 0xFFFFFFFF
    ending = f"~{digest:x}"
    return encoded[: limits.METRIC_LABEL_VALUE_BYTES_MAX - len(ending)].decode(errors="ignore") + ending


def _bounds(kind: type, buckets: Sequence[float] | None) -> tuple[float, ...]:
    if buckets is None:
        return tuple(float(f"{digit}e{power}") for power in _POWERS.get(kind, ()) for digit in (1, 2, 5))
    # The last bucket is always unbounded.
    bounds = [float(bound) for bound in buckets if bound != math.inf]
    is_valid = all(map(math.isfinite, bounds)) and bounds == sorted(set(bounds))
    if not is_valid or not 0 < len(bounds) <= limits.METRIC_BUCKETS_MAX:
        raise ValueError(f"buckets are 1 to {limits.METRIC_BUCKETS_MAX} ascending numbers, not {buckets!r}")
    return tuple(bounds)
