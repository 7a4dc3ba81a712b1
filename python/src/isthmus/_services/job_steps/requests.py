"""Encodes the call that starts a step."""

from __future__ import annotations

import sys
from collections.abc import Callable
from hashlib import blake2b
from typing import Any, NamedTuple

from isthmus_bridge.base.client_features import hooks

from ..._base import current
from ..._protocol import service_records as records
from ..._protocol import wire
from ..._session.threads.engine import Engine
from ..._tasks.shipping import shipment
from ..._tasks.task import TaskFunction
from ..._values.pickling.packing import with_context
from ...errors import LimitExceeded
from .. import jobs
from ..handle import packed
from ..job_definitions import module_of, path_of
from ..limits import MESSAGE_BYTES_MAX
from . import limits
from .fingerprints import fingerprint


class Request(NamedTuple):
    """A step with a function."""

    #: Arguments of the verb `step`.
    about: dict[str, object]
    #: The definition as a payload, and the encoded arguments.
    definition: bytes
    codec: int
    arguments: bytes


def _check_size(what: str, size: int, most: int, path: str) -> None:
    if size > most:
        words = f"the {what} of a step may take {most >> 20} MiB, and not {size} bytes as with {path}"
        raise LimitExceeded(f"{words}. Nothing was sent. Let it read the data from a file", size)


def request_of(
    engine: Engine,
    function: Callable[..., Any],
    args: tuple[Any, ...],
    kwargs: dict[str, Any],
    task_options: dict[str, Any],
) -> Request:
    """Raises what `enqueue` raises for such a call."""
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
