"""What a trial and its study say to each other, through topics or the socket of `_nearby`.

A request is `[trial's number, name of the line, sequence number, pickle of a Question]`, and a reply is
`[sequence number, pickle of (error, value)]`. A topic carries `[topic of the reply, request]`. The pickles
are made here and not by the topic, which would drop one that cannot be loaded, and leave the other side
waiting.

A trial may send a request again. The study then repeats its reply, and does not make the call a second time.
"""

from __future__ import annotations

import pickle
from concurrent import futures
from contextlib import suppress
from typing import Any, Literal

import cloudpickle

import isthmus

Target = Literal["trial", "study"]
#: The name of an attribute, with the arguments to call it with, or None to read it.
Question = tuple[Target, str, tuple[tuple[Any, ...], dict[str, Any]] | None]


def pack(value: object) -> bytes:
    """The bytes of a question or an answer."""
    data: bytes = cloudpickle.dumps(value)
    return data


def unpack(data: bytes) -> Any:
    """The reverse of `pack`."""
    return pickle.loads(data)


def pack_error(error: Exception) -> bytes:
    """An answer that raises `error`, or its text if it has no pickle."""
    try:
        return pack((error, None))
    except Exception:
        return pack((RuntimeError(f"{type(error).__name__}: {error}"), None))


def send_now(client: isthmus.Client) -> None:
    """A client gathers a fast series of messages, but here no other follows before the answer."""
    with suppress(futures.TimeoutError):
        client.flush(0)
