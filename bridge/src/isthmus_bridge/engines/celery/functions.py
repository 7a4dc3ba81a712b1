"""Tells the calls of registered tasks and signatures of Celery from those of ordinary functions."""

from __future__ import annotations

import functools
import io
import pickle
import sys
from typing import TYPE_CHECKING, Any

from celery import Task

from isthmus_bridge.base.released_names import released_name
from isthmus_bridge.engines.celery.calls import Message
from isthmus_bridge.tasks.calls import NEUTRAL, PICKLE, load_arguments
from isthmus_bridge.values import envelopes, neutral

if TYPE_CHECKING:
    from isthmus_bridge.backends.base import Call

__all__ = ["is_canvas", "may_be_task", "read"]

_TASK_MARK, _MARK_BYTES = b"_unpickle_task", 256
"""This text appears in a pickle that begins with a registered task."""
_MESSAGE_MARKS = Message.__module__.encode(), released_name(Message.__module__).encode()
"""One of these appears in a pickle that begins with a `Message`. Stored calls may have the second."""


def may_be_task(call: Call) -> bool:
    """False for most ordinary functions, without unpickling them."""
    codec, data, _ = call.arguments if call.function is None else call.function.definition
    start = bytes(memoryview(data)[envelopes.end_of(codec, data) :][:_MARK_BYTES])
    if any(mark in start for mark in _MESSAGE_MARKS):
        return True
    return _TASK_MARK in start if call.function is None else _task_name(codec, bytes(data)) is not None


def read(call: Call) -> tuple[Any, Any, Any] | None:
    """The signature, arguments and keywords to send; None for an ordinary function."""
    function: Any
    function, args, kwargs = load_arguments(
        0, call.arguments, call.values, with_callable=call.function is None
    )
    if call.function is not None:
        codec, data, buffers = call.function.definition
        function = _task_name(codec, bytes(data)) or pickle.loads(data, buffers=buffers)
    if isinstance(function, (str, Task)):
        return {"task": getattr(function, "name", function), "options": {}}, args, kwargs
    if not isinstance(function, Message):
        return None
    signature, args, kwargs = function.signature, (*function.args, *args), function.kwargs | kwargs
    if is_canvas(signature):
        return signature, args, kwargs
    whole = signature.clone(args, kwargs)
    return whole, whole.args, whole.kwargs


def is_canvas(signature: Any) -> bool:
    """Whether it is more than the call of one task."""
    return bool(signature.get("subtask_type"))


class _NameReader(pickle.Unpickler):
    """Reads the pickle of a task as its name, because perhaps only the workers can import its module."""

    def find_class(self, module: str, name: str) -> Any:
        if module != "celery.app.registry":
            raise pickle.UnpicklingError(name)
        return lambda task, *_: task


@functools.lru_cache(maxsize=1_024)
def _task_name(codec: int, data: bytes) -> str | None:
    name = None
    if codec == NEUTRAL:
        name = neutral.unpack(memoryview(data))
        if isinstance(name, dict) and "source" not in name and not name.get("chunks"):
            name = name.get("name")
        if isinstance(name, str) and ":" in name:
            module, _, attribute = name.partition(":")
            found = getattr(sys.modules.get(module), attribute, None)
            name = found.name if isinstance(found, Task) else None
    elif codec == PICKLE and _TASK_MARK in data:
        try:
            name = _NameReader(io.BytesIO(data)).load()
        except pickle.UnpicklingError:
            return None
    return name if isinstance(name, str) else None
