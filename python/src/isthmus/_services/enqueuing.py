"""Hands a call to the cluster as a job.

Jobs share their *definition*: the function, its options and the client's code. It is named by its digest, and
sent only if the scheduler does not have it.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime, timedelta
from hashlib import blake2b
from typing import Any, Final

from isthmus_bridge.runtime.client_features import hooks

from .._base import limits
from .._code import shipment
from .._engine.engine import Engine
from .._owner import Owner
from .._pickling.packing import with_context
from .._protocol import service_records as records
from .._protocol import wire
from .._task import TaskFunction
from ..errors import LimitExceeded
from ..options import TaskOptions
from . import jobs
from .enqueued import EPOCH, SERVICE, Job, request
from .handle import calls_of, check_integer, check_name, microseconds, packed
from .steps import Steps

#: The scheduler's `rateCountMax`.
_RATE_COUNT_MAX: Final = 1_000_000


@dataclass(frozen=True)
class Rate:
    """A rate limit for `Client.enqueue`: at most `count` jobs start within any `per` seconds.

    All jobs in the cluster whose rates have the same `name` share the limit. If their `count` or `per`
    differ, the values of the most recently enqueued job apply.
    """

    name: str
    count: int
    per: float | timedelta = 1

    def __post_init__(self) -> None:
        check_name("a rate", self.name)
        check_integer("count", self.count, 1, _RATE_COUNT_MAX)
        if not microseconds("per", self.per):
            raise ValueError(f"per is more than 0 seconds, not {self.per!r}")


def rules_of(delay: object, at: object, key: object, rate: object, keep: object) -> dict[str, object]:
    """The arguments of the verb `enqueue`. Raises `TypeError` and `ValueError`."""
    rules: dict[str, object] = {"key": key}
    if key is not None:
        check_name("a job's key", key)
    if delay is not None:
        rules["delay_us"] = microseconds("delay", delay)
    if keep is not None:
        rules["keep_us"] = microseconds("keep", keep)
    if at is not None:
        if delay is not None:
            raise TypeError("enqueue() takes delay or at, not both")
        if not isinstance(at, datetime):
            raise TypeError(f"at is a datetime, not {at!r}; a duration is given as delay")
        if at.utcoffset() is None:
            raise ValueError(
                f"at has no time zone: give {at} a tzinfo, or call its astimezone() for local time"
            )
        rules["at"] = (at - EPOCH) // timedelta(microseconds=1)
    if rate is not None:
        if not isinstance(rate, Rate):
            raise TypeError(f'rate is a Rate, such as isthmus.Rate("mail", 100, per=60), not {rate!r}')
        rules.update(rate=rate.name, rate_count=rate.count, rate_period_us=microseconds("per", rate.per))
    return rules


def enqueue(
    client: Owner,
    function: Callable[..., Any],
    call: tuple[tuple[Any, ...], dict[str, Any]],
    rules: dict[str, object],
    task_options: dict[str, Any],
) -> Steps[Job[Any]]:
    """See `Client.enqueue`."""
    calls = calls_of(client, SERVICE)
    options = _checked_options(function, task_options)
    about, payloads = jobs.describe(calls.engine, "enqueue", function, task_options, call, with_code=False)
    jobs.warn_of_initializer(client, "enqueue", about)
    defined, (codec, data) = records.decode_payloads(payloads)
    if hooks and about["kind"] != wire.KIND_COMMAND:
        data = with_context(codec, data, options.name)
    definition, arguments = records.payload(*defined), records.payload(codec, data)
    code = code_digest = b""
    if about["kind"] == wire.KIND_PYTHON or options.drives:
        code, code_digest = _code(calls.engine, options, len(definition))
    # The definition runs with the Python of the client that has sent it.
    name = blake2b(packed(about) + code_digest + bytes(sys.version_info[:2]), digest_size=16).hexdigest()
    own = os.urandom(16).hex()
    while (found := (yield from request(calls, "enqueue", own, arguments, definition=name, **rules))) is None:
        setup = records.payload(wire.PICKLE, code) if code else b""
        yield from request(calls, "define", name, definition + setup, **about, code=bool(code))
    job: Job[Any] = Job(client, found)
    job.is_new = found == own
    return job


def _checked_options(function: object, given: dict[str, Any]) -> TaskOptions:
    options = TaskOptions().changed(given, "enqueue")
    if isinstance(function, TaskFunction):
        options = function.merged_options(options)
    if options.cache:
        raise TypeError(
            "enqueue() does not take the option cache: pass cache=False, and use key against repeats"
        )
    if options.deadline is not None:
        raise TypeError("enqueue() does not take the option deadline, since a job may wait: use timeout")
    return options


def _code(engine: Engine, options: TaskOptions, taken: int) -> tuple[bytes, bytes]:
    shipped = shipment.of_engine[engine]
    if shipped.has_code and options.has_engine:
        raise ValueError(
            "enqueue() cannot bring packages, py_modules or working_dir to the engine of the option backend"
        )
    code, digest = shipped.for_enqueued()
    if code and taken + len(code) > limits.MESSAGE_BYTES_MAX:
        raise LimitExceeded(
            f"the function takes {taken + len(code)} bytes with this client's files, and a job keeps at "
            f"most {limits.MESSAGE_BYTES_MAX}. Nothing was sent. Install the code on the workers",
            taken + len(code),
        )
    return code, digest
