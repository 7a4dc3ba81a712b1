"""Creates a backend from its address.

| address | backend |
|---|---|
| `dask`, `dask://host:8786` | a new cluster on this machine; an existing scheduler |
| `ray`, `ray://host:10001`, `ray:auto` | the same for Ray; the Ray cluster that runs on this machine |
| `celery://module:app` | an existing app |
| `futures` | a pool of processes |
| `NAME`, `NAME://...`, `NAME:...` | a backend that a package has registered under this name; see `GROUP` |

Options follow after a question mark, separated by `&`: `dask?slots=4`.
"""

from __future__ import annotations

import importlib
import math
import re
from importlib.metadata import entry_points
from typing import TYPE_CHECKING, Any, NamedTuple
from urllib.parse import parse_qsl

from isthmus_bridge.backends.base import Backend, BackendError
from isthmus_bridge.base import machine, oldest

if TYPE_CHECKING:
    from collections.abc import Callable

__all__ = ["GROUP", "Address", "load"]

GROUP = "isthmus.backends"
"""The entry point group in which packages register functions that create a `Backend` from an `Address`."""

#: What each of them needs.
_BUILTIN = {
    "dask": "pip install 'isthmus[dask]'",
    "ray": "pip install 'isthmus[ray]'",
    "celery": "pip install 'isthmus[celery]'",
    "futures": "",
}
_LIBRARIES = {"dask": ("dask", "distributed"), "ray": ("ray",), "celery": ("celery",)}


class Address(NamedTuple):
    """The parts of an address."""

    text: str
    scheme: str
    place: str
    """The part after `://` or `:`; empty if there is none."""
    options: dict[str, str]

    def slots(self) -> int:
        """The slots of a new cluster: the option `slots`, or the number of processors."""
        text = self.options.get("slots")
        if text is None:
            return machine.cpus()
        if not text.isdecimal() or int(text) < 1:
            raise BackendError(f"{self.text}: slots is {text!r}, which is not a number of at least 1")
        return int(text)

    def amount(self, name: str, otherwise: float) -> float:
        """The value of a numeric option."""
        text = self.options.get(name)
        return otherwise if text is None else self._number(name, text)

    def amounts(self, name: str) -> dict[str, float]:
        """The value of an option with named amounts: `resources=GPU:1,licence:2`."""
        pairs = [pair.partition(":") for pair in self.options.get(name, "").split(",") if pair]
        return {thing: self._number(name, text) for thing, _, text in pairs}

    def _number(self, name: str, text: str) -> float:
        try:
            number = float(text)
        except ValueError:
            raise BackendError(f"{self.text}: {text!r} in {name} is not a number") from None
        if not 0 <= number < math.inf:
            raise BackendError(f"{self.text}: {text!r} in {name} is not a finite number of at least 0")
        return number

    def check(self, *known: str, hint: str = "") -> None:
        """Raise `BackendError` if there are unknown options. `hint` is added to its message."""
        for name in self.options:
            if name not in known:
                # The backend worker has taken `python` out of the address.
                words = f"it knows {', '.join([*known, 'python'])}" + f"; {hint}" * bool(hint)
                raise BackendError(f"{self.text}: there is no option {name!r}; {words}")


def load(text: str) -> Backend:
    """Create the backend for an address. Raises `BackendError`. `health` shows whether the engine answers."""
    address = _parse(text)
    if address.scheme in _BUILTIN:
        return _builtin(address)
    found = [point for point in entry_points(group=GROUP) if point.name == address.scheme]
    if not found:
        if address.scheme in {"tcp", "tls"}:
            raise BackendError(f"{text!r} names no engine; for a scheduler of Dask, write dask://{text}")
        names = sorted({*_BUILTIN, *(point.name for point in entry_points(group=GROUP))})
        raise BackendError(f"{text!r} is not a known backend; there are {', '.join(names)}")
    try:
        make: Callable[[Address], Any] = found[0].load()
    except Exception as error:
        raise BackendError(
            f"the backend {address.scheme} ({found[0].value}) cannot be imported: "
            f"{type(error).__name__}: {error}"
        ) from error
    made = make(address)
    if not isinstance(made, Backend):
        raise BackendError(f"{found[0].value} gave {type(made).__name__}, which is not a Backend")
    return made


def _parse(text: str) -> Address:
    match = re.fullmatch(r"([A-Za-z][\w.+-]*)(?::(?://)?([^?]+))?(?:\?(.*))?", text)
    if match is None:
        raise BackendError(
            f"{text!r} is not the address of a backend: write dask, ray://host:10001, celery://module:app"
        )
    return Address(text, match[1], match[2] or "", dict(parse_qsl(match[3] or "", keep_blank_values=True)))


def _builtin(address: Address) -> Backend:
    try:
        oldest.require(*_LIBRARIES.get(address.scheme, ()))
        # Only the adapter imports its engine, because it may have to prepare the environment before.
        place = "backends.futures" if address.scheme == "futures" else f"engines.{address.scheme}.backend"
        made: Backend = importlib.import_module(f"isthmus_bridge.{place}").make(address)
    except ImportError as error:
        remedy = _BUILTIN[address.scheme]
        raise BackendError(
            f"{address.text}: the engine cannot be imported here ({error}): {remedy}"
        ) from error
    return made
