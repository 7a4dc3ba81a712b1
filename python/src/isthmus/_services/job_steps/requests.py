"""Encodes the call that starts a step."""

from __future__ import annotations

import pickle
import sys
import types
from collections.abc import Callable
from hashlib import blake2b
from typing import Any, Final, NamedTuple

from isthmus_bridge.base.client_features import hooks
from isthmus_bridge.tasks.cached.values import LEAVES

from ..._base import current
from ..._protocol import service_records as records
from ..._protocol import wire
from ..._session.threads.engine import Engine
from ..._tasks.shipping import shipment
from ..._tasks.task import TaskFunction
from ..._values.pickling.captured import Watch
from ..._values.pickling.packing import PROTOCOL, definition_by_name, neutral_arguments, with_context
from ...errors import LimitExceeded
from ...options import SwiftFunction
from .. import jobs
from ..handle import packed
from ..job_definitions import module_of, path_of
from ..limits import MESSAGE_BYTES_MAX
from . import limits
from .fingerprints import fingerprint

#: Calls of these with plain arguments can use the definition of an earlier call.
_REUSED: Final = types.FunctionType, types.BuiltinFunctionType, SwiftFunction


class Request(NamedTuple):
    """A step with a function."""

    #: Arguments of the verb `step`.
    about: dict[str, object]
    #: The definition as a payload, and the encoded arguments.
    definition: bytes
    codec: int
    arguments: bytes


class Requests:
    """Encodes the steps of one attempt. Describing a function takes as long as all the rest of a step."""

    def __init__(self, engine: Engine) -> None:
        self._engine = engine
        #: An earlier request and the path of its function, with the watch of one that is sent by value.
        self._known: dict[object, tuple[Request, str, Watch | None]] = {}

    def make(
        self,
        function: Callable[..., Any],
        args: tuple[Any, ...],
        kwargs: dict[str, Any],
        options: dict[str, Any],
    ) -> Request:
        """Raises what `submit` raises for such a call."""
        is_usual = type(function) in _REUSED and not hooks and "cache" not in options
        if (
            not is_usual
            or not LEAVES.issuperset(map(type, options.values()))
            or not _is_plain((args, kwargs))
        ):
            return _describe(self._engine, function, args, kwargs, options)
        key = function, *options.items()
        known, path, watch = self._known.get(key, (None, "", None))
        if known is None or not (watch is None or watch.holds(function)):
            return self._learn(key, function, args, kwargs, options)
        if known.codec == wire.PICKLE:
            data = pickle.dumps((args, kwargs), PROTOCOL)
        else:
            data = neutral_arguments(self._engine, args, kwargs).data
        _check_size("arguments", len(data), limits.ARGUMENT_BYTES_MAX, path)
        about = {**known.about, "fingerprint": fingerprint(path, function, args, kwargs, data)}
        return Request(about, known.definition, known.codec, data)

    def _learn(
        self,
        key: object,
        function: Callable[..., Any],
        args: tuple[Any, ...],
        kwargs: dict[str, Any],
        options: dict[str, Any],
    ) -> Request:
        path = path_of(function)
        # A local function is mostly made for one step.
        is_kept = "<" not in path and len(self._known) < limits.DEFINITIONS_KEPT_MAX
        is_named = isinstance(function, SwiftFunction) or definition_by_name(function) is not None
        watch = Watch(function) if is_kept and not is_named else None
        request = _describe(self._engine, function, args, kwargs, options)
        self._known.pop(key, None)
        if is_kept and (watch is None or not watch.is_blind):
            self._known[key] = request._replace(arguments=b""), path, watch
        return request


def _is_plain(items: Any, depth: int = 0) -> bool:
    """Whether a list, a tuple or a dict has only such containers and scalars, and so no code or handle."""
    if type(items) is dict:
        items = (*items, *items.values())
    if LEAVES.issuperset(map(type, items)):
        return True
    return depth < limits.PLAIN_DEPTH_MAX and all(
        type(item) in LEAVES or (type(item) in (list, tuple, dict) and _is_plain(item, depth + 1))
        for item in items
    )


def _check_size(what: str, size: int, most: int, path: str) -> None:
    if size > most:
        words = f"the {what} of a step may take {most >> 20} MiB, and not {size} bytes as with {path}"
        raise LimitExceeded(f"{words}. Nothing was sent. Let it read the data from a file", size)


def _describe(
    engine: Engine,
    function: Callable[..., Any],
    args: tuple[Any, ...],
    kwargs: dict[str, Any],
    task_options: dict[str, Any],
) -> Request:
    options = jobs.options_of(task_options, "step")
    if isinstance(function, TaskFunction):
        options = function.merged_options(options)
    called, call = function, (args, kwargs)
    if options.cache:
        called, call = call_cached, ((function, task_options, args, kwargs), {})
        task_options = {"idempotent": options.idempotent, "backend": "native"}
    elif options.has_engine and shipment.of_engine[engine].has_code:
        raise ValueError(
            "step() cannot bring packages, py_modules or working_dir to the engine of the option backend"
        )
    about, payloads = jobs.describe(
        engine, "step", called, task_options, call, with_code=False, bytes_max=sys.maxsize
    )
    defined, (codec, data) = records.decode_payloads(payloads)
    path = path_of(function)
    _check_size("function", len(defined[1]), MESSAGE_BYTES_MAX, path)
    _check_size("arguments", len(data), limits.ARGUMENT_BYTES_MAX, path)
    if called is not function:
        about["function"] = path.partition(":")[2] or path
    # The definition runs with the Python of the client that has sent it.
    digest = blake2b(packed(about) + bytes(sys.version_info[:2]), digest_size=16).hexdigest()
    about["definition"] = f"{digest}@{module}" if (module := module_of(function)) else digest
    about["fingerprint"] = fingerprint(path, function, args, kwargs, payloads)
    if hooks and about["kind"] != wire.KIND_COMMAND:
        data = with_context(codec, data, options.name)
    return Request(about, records.payload(*defined), codec, data)


def call_cached(
    function: Callable[..., Any], options: dict[str, Any], args: tuple[Any, ...], kwargs: dict[str, Any]
) -> Any:
    """The function of a step with the option `cache`, which only a client can carry out. Pickles name it."""
    return current.current().options(**options).submit(function, *args, **kwargs).result()
