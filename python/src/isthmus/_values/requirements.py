"""Validates the options for resources, labels and retries, and converts them to the protocol's form."""

from __future__ import annotations

import json
import re
import warnings
from collections.abc import Iterator, Mapping
from typing import Any, Final

from .._base import limits
from .._protocol.wire import FieldValue

_NAME: Final = re.compile(r"[A-Za-z0-9_.\-/]+", re.ASCII)
_PREFIX: Final = "resource."
_NAME_MAX: Final = limits.FIELD_NAME_BYTES_MAX - len(_PREFIX)
#: `ByteCount` of the command accepts the same.
_SIZE: Final = re.compile(r"([0-9]+\.?[0-9]*|\.[0-9]+) *([KMGT]i?)?B?", re.ASCII | re.IGNORECASE)
_UNITS: Final = {"": 1} | {f"{u}i": 1 << (10 * n) for n, u in enumerate("KMGT", 1)} | {
    u: 1000**n for n, u in enumerate("KMGT", 1)
}  # fmt: skip
_AMOUNT_MAX: Final = 2**63
#: The name of a generic Swift type may have anything in its brackets.
_CLASS_NAME: Final = re.compile(r"[^\s,|*(<]+(<.*)?|<.+")
#: Failures that end a task whatever its options say.
_FINAL_FAILURE: Final = re.compile(
    r"(isthmus\.(errors\.)?)?(DeadlineExceeded|DependencyFailed|ActorEnded|TaskRefused|PoolFull"
    r"|InitializerFailed|ValueLost|ResultNotLoadable|SessionLost)"
)

#: A mapping in a form that can be hashed and compared.
Pairs = tuple[tuple[str, Any], ...]


def resources(value: Mapping[str, Any] | Pairs | None) -> Pairs | None:
    """Amounts by name in the protocol's units: memory in bytes, everything else in thousandths."""
    if value is None or isinstance(value, tuple):
        return value
    if not isinstance(value, Mapping):
        raise TypeError(f'resources is a dict like {{"cpu": 2, "memory": "1GiB"}}, not {value!r}')
    return tuple(sorted((_name("resources", name), _amount(name, amount)) for name, amount in value.items()))


def _amount(name: str, amount: Any) -> int:
    if name == "memory":
        return _bytes(amount)
    if isinstance(amount, bool) or not isinstance(amount, (int, float)):
        raise TypeError(f"the resource {name} is a number, not {amount!r}")
    # The comparison is also false for NaN.
    if not 0 <= amount < _AMOUNT_MAX // 1000:
        raise ValueError(f"the resource {name} is a number from 0, not {amount!r}")
    thousandths = round(amount * 1000)
    if amount and not thousandths:
        raise ValueError(f"the resource {name} is counted in thousandths: {amount!r} is less than one")
    if name == "gpu" and thousandths > 1000 and thousandths % 1000:
        raise ValueError(
            f"the resource gpu is a whole number of gpus, or less than 1 for a share of one, not {amount!r}"
        )
    return thousandths


def _bytes(amount: Any) -> int:
    if isinstance(amount, int) and not isinstance(amount, bool):
        if not 0 <= amount < _AMOUNT_MAX:
            raise ValueError(f"the resource memory is a number of bytes from 0, not {amount!r}")
        return amount
    if not isinstance(amount, str):
        raise TypeError(f'the resource memory is a number of bytes or a text like "2GiB", not {amount!r}')
    return parse_size("the resource memory", amount)


def parse_size(what: str, text: str) -> int:
    """The bytes of a text like "2GiB". Raises `ValueError`, which names `what`."""
    found = _SIZE.fullmatch(text.strip())
    if found is None:
        raise ValueError(f'{what} is a number of bytes or a text like "2GiB", not {text!r}')
    return int(float(found[1]) * _UNITS[(found[2] or "").capitalize()])


def offered(amounts: Mapping[str, float]) -> dict[str, FieldValue]:
    """The fields for the resources of an engine, as far as tasks can ask for them. Its cpus are its slots."""
    usable = [name for name in amounts if name != "cpu" and _is_name(name)]
    usable.sort(key=lambda name: (name not in {"gpu", "memory"}, name))
    found: dict[str, FieldValue] = {}
    for name in usable[: limits.ENGINE_RESOURCES_MAX]:
        amount = int(min(amounts[name], limits.DEVICES_PER_WORKER_MAX)) if name == "gpu" else amounts[name]
        found[_PREFIX + name] = round(min(amount * _scale(name), limits.RESOURCE_AMOUNT_MAX))
    return found


def asked(fields: Mapping[str, FieldValue]) -> Pairs:
    """The resources in these fields, in the units in which users write them."""
    named = {name[len(_PREFIX) :]: int(fields[name]) for name in fields if name.startswith(_PREFIX)}
    return tuple((name, amount / _scale(name)) for name, amount in named.items())


def as_given(resources: Pairs) -> dict[str, float]:
    """The amounts as the option takes them."""
    return {name: amount if name == "memory" else amount / 1000 for name, amount in resources}


def places(resources: Pairs, offers: Mapping[str, float]) -> Iterator[int]:
    """For each resource that a task needs, how many such tasks a worker's offer is enough for."""
    for name, amount in ({"cpu": 1000} | dict(resources)).items():
        total = round(offers.get(name, 0) * _scale(name))
        if name == "gpu" and 0 < amount < 1000:
            # The free parts of several gpus are not combined.
            yield total // 1000 * (1000 // amount)
        elif amount:
            yield total // amount


def _scale(name: str) -> int:
    return 1 if name == "memory" else 1000


class _Json(str):
    """Options that are already checked and encoded."""

    __slots__ = ()


def backend_options(value: Any) -> str | None:
    """The options of an engine as a JSON object; None if there are none."""
    if value is None or isinstance(value, _Json):
        return value
    if not isinstance(value, Mapping):
        raise TypeError(f'backend_options is a dict like {{"queue": "slow"}}, not {value!r}')
    try:
        text = json.dumps(dict(value), sort_keys=True)
    except (TypeError, ValueError) as error:
        raise TypeError(f"backend_options contains only what JSON can express: {error}") from None
    if len(text) > limits.FIELD_VALUE_BYTES_MAX:
        raise ValueError(f"backend_options has at most {limits.FIELD_VALUE_BYTES_MAX} bytes, not {len(text)}")
    return _Json(text) if value else None


def session_label(session: str) -> str:
    """The key of the label that only this worker has. Listings leave it out."""
    return f"isthmus.worker.{session}"


def labels(option: str, value: Mapping[str, str] | Pairs | None) -> Pairs | None:
    """Labels of workers by key."""
    if value is None or isinstance(value, tuple):
        return value
    if not isinstance(value, Mapping):
        raise TypeError(f'{option} is a dict of labels like {{"zone": "a"}}, not {value!r}')
    for key, label in value.items():
        if not isinstance(label, str):
            raise TypeError(f"{option}: the label {key!r} is a text, not {label!r}")
        if "\n" in label:
            raise ValueError(f"{option}: the label {key!r} must be one line, not {label!r}")
    return tuple(sorted((_name(option, key), label) for key, label in value.items()))


def _is_name(name: str) -> bool:
    return bool(_NAME.fullmatch(name)) and len(name) <= _NAME_MAX


def _name(option: str, name: Any) -> str:
    if not isinstance(name, str):
        raise TypeError(f"{option}: a name is a text, not {name!r}")
    if not _is_name(name):
        raise ValueError(
            f"{option}: a name has letters, digits and _ . - / and at most {_NAME_MAX} of them, not {name!r}"
        )
    return name


def exception_names(value: Any) -> tuple[str, ...] | None:
    """The names of exception classes as they appear in a traceback. Each name includes its subclasses."""
    if value is None:
        return None
    wanted = value if isinstance(value, (tuple, list)) else (value,)
    if not wanted:
        raise ValueError("retry_on names no exception: leave it out to retry on every one, or set retries=0")
    names = tuple(map(_exception_name, wanted))
    for name in filter(_FINAL_FAILURE.fullmatch, names):
        # It is no error, because the function may pass on such a failure of a task that it has submitted.
        warnings.warn(
            f"retry_on names {name}, but a task that ends in this way is not retried. It is retried only if "
            "its function raises that exception. To retry slow attempts, use timeout and TaskTimeout",
            RuntimeWarning,
            stacklevel=1,
        )
    return names


def _exception_name(value: Any) -> str:
    if isinstance(value, type) and issubclass(value, BaseException):
        if value.__module__ in {"builtins", "__main__"}:
            return value.__qualname__
        return f"{value.__module__}.{value.__qualname__}"
    if isinstance(value, str) and _CLASS_NAME.fullmatch(value):
        # Tracebacks omit the module name for classes of these two modules.
        return value.removeprefix("__main__.").removeprefix("builtins.") or value
    raise TypeError(f"retry_on has exception classes or their names, not {value!r}")


def fields(
    resources: Pairs | None, affinity: Pairs | None, anti_affinity: Pairs | None, retry_on: Any
) -> dict[str, FieldValue]:
    """The fields for the protocol."""
    found: dict[str, FieldValue] = {_PREFIX + name: amount for name, amount in resources or ()}
    for name, pairs in (("affinity", affinity), ("anti_affinity", anti_affinity)):
        if pairs:
            found[name] = "\n".join(f"{key}={label}" for key, label in pairs)
    if retry_on:
        found["retry_on"] = "\n".join(retry_on)
    return found
