"""Encodes the call that starts a step."""

from __future__ import annotations

import pickle
import sys
from collections.abc import Callable
from dataclasses import replace
from functools import lru_cache, partial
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
from ...options import TaskOptions
from .. import jobs
from ..handle import packed
from ..job_definitions import module_of, path_of
from ..limits import MESSAGE_BYTES_MAX
from . import limits
from .fingerprints import fingerprint
from .parts import parts_of


class Request(NamedTuple):
    """A step with a function."""

    #: Arguments of the verb `step`.
    about: dict[str, object]
    #: The encoded function and its arguments.
    codec: int
    definition: bytes
    arguments: bytes
    #: Whether it can run in the process of its job.
    is_plain: bool
    #: Computes the hash by which a step of 0.5.0 is compared.
    first_fingerprint: Callable[[], bytes]

    def payloads(self, arguments: bytes) -> bytes:
        """Those of the verb `step`, with these arguments or the end of them."""
        return records.payload(self.codec, self.definition) + records.payload(self.codec, arguments)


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
    elif options.has_engine and shipment.of_engine[engine].has_working_dir:
        raise ValueError("step() cannot bring working_dir to the engine of the option backend")
    about, payloads = jobs.describe(
        engine, "step", called, task_options, call, with_code=False, bytes_max=sys.maxsize
    )
    defined, (codec, data) = records.decode_payloads(payloads)
    path = path_of(function)
    _check_size("function", len(defined[1]), MESSAGE_BYTES_MAX, path)
    _check_size("arguments", len(data), limits.ARGUMENT_BYTES_MAX, path)
    if called is not function:
        about["function"] = path.partition(":")[2] or path
    digest = _digest(tuple(about.items()))
    about["definition"] = f"{digest}@{module}" if (module := module_of(function)) else digest
    parts = parts_of(function, args, kwargs, data)
    first = partial(_first_fingerprint, function, (args, kwargs), payloads, parts)
    if hooks and about["kind"] != wire.KIND_COMMAND:
        from isthmus_bridge.tasks.hooks import in_arrived_trace

        with in_arrived_trace():
            data = with_context(codec, data, options.name)
    is_small = len(defined[1]) + len(data) <= MESSAGE_BYTES_MAX
    is_plain = about["kind"] == wire.KIND_PYTHON and is_small and _are_plain(options)
    return Request(about | parts, codec, defined[1], data, is_plain, first)


@lru_cache(limits.REMEMBERED_HASHES)
def _digest(about: tuple[tuple[str, object], ...]) -> str:
    # The definition runs with the Python of the client that has sent it.
    return blake2b(packed(dict(about)) + bytes(sys.version_info[:2]), digest_size=16).hexdigest()


def _are_plain(options: TaskOptions) -> bool:
    """The scheduler applies the options for retries also to a step that has run in its job's process."""
    plain = jobs.options_of({}, "step")
    free = ("retries", "retry_on", "backoff", "backoff_max", "name")
    return options is plain or replace(options, **dict.fromkeys(free)) == plain


def _first_fingerprint(
    function: Callable[..., Any],
    call: tuple[tuple[Any, ...], dict[str, Any]],
    payloads: bytes,
    parts: dict[str, object],
) -> bytes:
    _, (codec, data) = records.decode_payloads(payloads)
    # The job may have changed the arguments since it has started the step.
    if codec == wire.PICKLE and parts_of(function, *call, data) != parts:
        call = pickle.loads(data)
    return fingerprint(path_of(function), function, *call, payloads)


def call_cached(
    function: Callable[..., Any], options: dict[str, Any], args: tuple[Any, ...], kwargs: dict[str, Any]
) -> Any:
    """The function of a step with the option `cache`, which only a client can carry out. Pickles name it."""
    return current.current().options(**options).submit(function, *args, **kwargs).result()
