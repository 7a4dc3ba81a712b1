"""Jobs share their *definition*: the function, its options and the client's code.

It is named by its digest, and sent only if the scheduler does not have it.
"""

from __future__ import annotations

import inspect
import logging
import sys
import weakref
from collections.abc import Callable, Collection, Mapping
from functools import partial
from hashlib import blake2b
from typing import Any, Final

from .._protocol import service_records as records
from .._protocol import wire
from .._session.threads.engine import Engine
from .._tasks.owner import Owner
from .._tasks.shipping import shipment
from .._tasks.task import TaskFunction
from .._values.command import Command
from ..errors import LimitExceeded
from ..options import SwiftFunction, TaskOptions
from . import jobs, limits
from .calls import Calls
from .handle import calls_of, packed
from .job_calls import JobChanges, change, request
from .steps import Steps

#: The name of a definition has a digest, the module, and at most 255 bytes.
_MODULE_BYTES_MAX: Final = 200
_warnings: Final[weakref.WeakKeyDictionary[Engine, set[str]]] = weakref.WeakKeyDictionary()


def update(
    client: Owner, function: Callable[..., Any], job_id: str | None, selection: Mapping[str, object]
) -> Steps[JobChanges]:
    """See `JobSelection.update`."""
    calls, options = calls_of(client), checked_options(function, {})
    about, definition = jobs.describe(calls.engine, "update", function, {}, with_code=False)
    # A command may be a driver, which needs the code too.
    code, define = definition_of(calls, function, about, definition, options)
    return (yield from change(client, "update", job_id, {**selection, "definition": code}, define))


def definition_of(
    calls: Calls, function: object, about: dict[str, object], payload: bytes, with_code: TaskOptions | None
) -> tuple[str, Callable[[], Steps[object]]]:
    """The name of a definition, and a function that sends it."""
    if with_code is None:
        code, code_digest = b"", b""
    elif about["kind"] == wire.KIND_SWIFT and not with_code.drives:
        code, code_digest = _code_of_steps(calls.engine, with_code, len(payload))
    else:
        code, code_digest = _code(calls.engine, with_code, len(payload))
    # The definition runs with the Python of the client that has sent it.
    name = blake2b(packed(about) + code_digest + bytes(sys.version_info[:2]), digest_size=16).hexdigest()
    if module := module_of(function):
        name += f"@{module}"

    def define() -> Steps[object]:
        setup = records.payload(wire.PICKLE, code) if code else b""
        return request(calls, "define", name, payload + setup, **about, code=bool(code))

    return name, define


def path_of(function: Callable[..., Any]) -> str:
    """The name under which the scheduler lists its jobs, such as "shop:invoice"."""
    name = function.name if isinstance(function, SwiftFunction) else jobs.name_of(function)
    return f"{module}:{name}" if (module := module_of(function)) else name


def module_of(function: object) -> str:
    """Commands and Swift functions have the prefixes that the Swift client gives them."""
    if isinstance(function, SwiftFunction):
        return "command" if isinstance(function, Command) else "swift"
    while isinstance(function, partial):
        function = function.func
    module = getattr(function, "__module__", None)
    is_usable = isinstance(module, str) and module.isprintable() and len(module.encode()) <= _MODULE_BYTES_MAX
    return str(module) if is_usable else ""


def checked_options(function: object, given: dict[str, Any]) -> TaskOptions:
    """The options of a job. Raises `TypeError` for those that it cannot have."""
    options = jobs.options_of(given, "enqueue")
    if isinstance(function, TaskFunction):
        options = function.merged_options(options)
    if options.cache:
        raise TypeError(
            "enqueue() does not take the option cache: pass cache=False, and use key against repeats"
        )
    if options.deadline is not None:
        raise TypeError("enqueue() does not take the option deadline, since a job may wait: use timeout")
    return options


def withheld_parameters(
    asked: str,
    function: Callable[..., Any],
    call: tuple[tuple[Any, ...], dict[str, Any]],
    options: Collection[str],
) -> list[str]:
    """A warning for each of the `options` that is also a parameter which the call leaves open."""
    # `inspect.signature` is too slow for each step.
    code = getattr(inspect.unwrap(function), "__code__", None) if options else None
    if code is None:
        return []
    first = min(len(call[0]) + inspect.ismethod(function), code.co_argcount)
    return [
        f"{asked}() takes {name} as its own option, so {code.co_name}() does not get it. To set the "
        f"parameter, which also ends this warning, write kwargs={{{name!r}: ...}}"
        for name in code.co_varnames[first : code.co_argcount + code.co_kwonlyargcount]
        if name in options and name not in call[1]
    ]


def warn_once(engine: Engine, text: str) -> None:
    """Log a warning, unless this client has logged it before."""
    logged = _warnings.setdefault(engine, set())
    if text not in logged:
        logged.add(text)
        logging.getLogger("isthmus").warning("%s", text)


def _code_of_steps(engine: Engine, options: TaskOptions, taken: int) -> tuple[bytes, bytes]:
    """The Python steps of a Swift job need the code. A job without any must not be refused for it."""
    if options.has_engine:
        return b"", b""
    try:
        return _code(engine, options, taken)
    except LimitExceeded:
        warn_once(
            engine,
            "the Python steps of Swift jobs will run without this client's files and env, because a job "
            f"keeps at most {limits.MESSAGE_BYTES_MAX >> 20} MiB: install the code on the workers",
        )
        return b"", b""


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
