"""Values that another engine holds, as arguments of calls that run on this engine.

A client pickles a future of Dask or an object reference of Ray in such a call as a *reference*. That contains
a text, which the backend finds without unpickling the arguments. The backend lets the engine provide the
value, and the worker puts it in the place of the reference.
"""

from __future__ import annotations

import json
import re
import threading
from typing import TYPE_CHECKING, Any, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

__all__ = ["Origin", "found", "given", "handle_in_ray", "keys", "reduced", "value"]

_TEXT = re.compile(rb"isthmus-reference:[0-9a-f]+;")


class Origin(NamedTuple):
    """Where a value is."""

    engine: str
    """The name of the engine: `dask` or `ray`."""
    cluster: str
    """The identity of the engine's cluster."""
    key: str
    """The `repr` of its key in Dask, or its pickled reference in Ray as hexadecimal digits."""


def reduced(origin: Origin) -> tuple[Any, ...]:
    """How a future of Dask or a reference of Ray is pickled. It must exist until the call has ended."""
    return value, (f"isthmus-reference:{json.dumps(origin).encode().hex()};",)


def handle_in_ray(origin: Sequence[str]) -> Any:
    """In a worker of Ray, the reference itself. Pickles name this function here."""
    from isthmus_bridge.engines.ray.references import handle_of

    return handle_of(origin)


def found(arguments: Any) -> dict[str, Origin]:
    """The references in pickled arguments, by their texts."""
    texts = {text.decode() for text in _TEXT.findall(arguments)}
    return {text: Origin(*json.loads(bytes.fromhex(text.partition(":")[2][:-1]))) for text in texts}


def keys(origins: Mapping[str, Sequence[str]], engine: str, cluster: str) -> dict[str, str]:
    """The keys of the values that this engine has, by the texts of their references.

    Raises `LookupError` if one of them is in another cluster.
    """
    own = {}
    for text, (name, place, key) in origins.items():
        if name == engine and place != cluster:
            raise LookupError(
                f"an argument is a value of another {engine.capitalize()} cluster than the one that runs the "
                'task: pass the value itself, or say backend="native" to have it copied'
            )
        if name == engine:
            own[text] = key
    return own


class _Given(threading.local):
    values: dict[str, Any] | None = None


given = _Given()
"""The values that the engine has provided for the call that this thread runs, by the texts of references."""


def value(text: str) -> Any:
    """Return the value of a reference. A reference calls this when it is unpickled."""
    if given.values is None or text not in given.values:
        (origin,) = found(text.encode()).values()
        raise LookupError(
            f"an argument is a value of {origin.engine.capitalize()}, which only tasks with the option "
            f"backend={origin.engine!r} can use"
        )
    return given.values[text]
