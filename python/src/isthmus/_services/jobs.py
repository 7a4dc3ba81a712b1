"""Describes a job: a function with options, whose tasks a queue or a schedule submits."""

from __future__ import annotations

import inspect
import weakref
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from hashlib import blake2b
from typing import Any, Final, NamedTuple

from isthmus_bridge.base.client_features import hooks
from isthmus_bridge.values import neutral

from .._base.folder import move_from, refuse_move
from .._base.function_names import function_name
from .._base.interrupts import raise_if_from_handler
from .._protocol import service_records as records
from .._protocol import wire
from .._session.link.option_sets import option_set, with_name
from .._session.threads.engine import Engine
from .._tasks.shipping import shipment
from .._tasks.task import TaskFunction
from .._tasks.ties.functions import resolved
from .._tasks.ties.values import Tie
from .._values import command
from .._values.pickling.diagnosis import not_serializable, wrapped
from .._values.pickling.packing import Packed, definition_by_name, neutral_arguments, pack
from ..errors import LimitExceeded
from ..options import CONCURRENCY_MAX, SwiftFunction, TaskOptions
from . import limits, stored_code
from .call import Call
from .handle import calls_in
from .handle import packed as packed_arguments

_DEFAULTS: Final = TaskOptions()


class Setups(NamedTuple):
    """What a job keeps of its client's settings, as additions to the call that defines it."""

    arguments: dict[str, object]
    payloads: tuple[tuple[int, bytes], ...]
    digest: bytes

    def encoded(self) -> bytes:
        """The payloads as they are sent."""
        return b"".join(records.payload(*payload) for payload in self.payloads)


NO_SETUPS: Final = Setups({}, (), b"")
#: Each `enqueue` asks for the initializer, so it is pickled only once.
_initializers: Final[weakref.WeakKeyDictionary[Engine, Setups]] = weakref.WeakKeyDictionary()


def options_of(given: dict[str, Any], asked: str) -> TaskOptions:
    """Checking options is a large part of an `enqueue`, so the defaults are checked only once."""
    return _DEFAULTS.changed(given, asked) if given else _DEFAULTS


def describe(
    engine: Engine,
    asked: str,
    function: Callable[..., Any],
    task_options: dict[str, Any],
    call: tuple[tuple[Any, ...], dict[str, Any]] | None = None,
    *,
    unfinished_max: int | None = None,
    with_code: bool = True,
    bytes_max: int = limits.MESSAGE_BYTES_MAX,
) -> tuple[dict[str, object], bytes]:
    """The arguments and the payloads of a call that defines a job. `asked` is the user's method."""
    function, options = resolved(engine, function, options_of(task_options, asked))
    if not callable(function):
        raise TypeError(f"{asked}() needs a function or swift(name), not {function!r}")
    if _is_generator(function):
        raise TypeError(
            f"{asked}() cannot use the generator function {name_of(function)}: nobody iterates it, so its "
            "body would never run. Pass a function without yield"
        )
    if isinstance(function, command.Command):
        command.check_options(function, options)
        kind, codec, name = wire.KIND_COMMAND, wire.NEUTRAL, function.name
        parts = command.job_parts(function, call)
    elif isinstance(function, SwiftFunction):
        kind, codec, name = wire.KIND_SWIFT, wire.NEUTRAL, function.name
        parts = [neutral.pack(name)]
        if call is not None:
            parts.append(_for_swift(engine, function, *call))
    else:
        kind, codec, name = wire.KIND_PYTHON, wire.PICKLE, name_of(function)
        if isinstance(function, TaskFunction):
            options, function = function.merged_options(options), function.importable()
        options = with_name(option_set(options), name).given
        tie = Tie(engine, options, "the call outlives it")
        with tie.pickling():
            parts = _for_python(engine, function, call)
        options = tie.options
    if options.cache:
        raise TypeError(f"{asked}() drops the values of its tasks, so it cannot cache them: pass cache=False")
    options.check_retries()
    # The arguments of a step also identify it, so they must not depend on the folder.
    can_move = kind == wire.KIND_PYTHON and asked in {"enqueue", "schedule"} and not options.is_concurrent
    parts = _in_folder(engine, asked, parts, can_move=can_move)
    if asked == "schedule" and hooks and kind != wire.KIND_COMMAND:
        parts[1] = _with_headers(codec, parts[1], options.name)
    options = _sharing(function, options, unfinished_max)
    size = sum(map(len, parts))
    if size > bytes_max:
        raise LimitExceeded(
            f"the function and its arguments take {size} bytes, more than message_bytes_max "
            f"({limits.MESSAGE_BYTES_MAX} bytes). Nothing was sent. Let it read the data from a file",
            size,
        )
    payloads = [records.payload(codec, part) for part in parts]
    arguments = {
        "kind": kind,
        "digest": blake2b(parts[0], digest_size=16).digest(),
        "options": option_set(options).encoded,
        "function": name,
    }
    if (kind != wire.KIND_COMMAND or options.drives) and with_code:
        setups = setups_of(engine, options, size)
        arguments |= setups.arguments
        payloads.append(setups.encoded())
    return arguments, b"".join(payloads)


def setups_of(engine: Engine, options: TaskOptions, taken: int) -> Setups:
    """The client's code and initializer, for a function of `taken` bytes. Raises if they cannot apply.

    A Swift function needs the Python code too, for its steps and nested tasks.
    """
    shipped = shipment.of_engine[engine]
    if shipped.has_working_dir and options.has_engine:
        raise ValueError(
            "a stored function cannot bring working_dir to the engine of the option backend: use a client "
            "without it"
        )
    setups = NO_SETUPS
    if shipped.initializer is not None:
        if engine not in _initializers:
            _initializers[engine] = _initializer(engine, *shipped.initializer)
        setups = _initializers[engine]
    codec, code, digest = shipped.for_job(setups.digest)
    payloads = (stored_code.payload_of(engine, codec, code, digest), *setups.payloads)
    setups = Setups({**setups.arguments, "code": True}, payloads, digest + setups.digest)
    size = taken + sum(len(data) for _, data in setups.payloads)
    if size > limits.MESSAGE_BYTES_MAX:
        raise LimitExceeded(
            f"the function takes {size} bytes with this client's initializer, and the cluster stores at "
            f"most {limits.MESSAGE_BYTES_MAX} for a function. It was not sent. Ship large data as a file",
            size,
        )
    return setups


def follow_restarts(engine: Engine, service: str, name: str, job: dict[str, object]) -> None:
    """This served queue or schedule gets the code of each restart, until another client defines it."""
    if job.get("code"):
        shipment.of_engine[engine].served[service, name] = partial(_update_code, service, name)


def _update_code(service: str, name: str, engine: Engine) -> None:
    calls = calls_in(engine, is_of_task=False)
    code = records.payload(*setups_of(engine, _DEFAULTS, 0).payloads[0])
    body = records.call_body(service, "update_code", name, packed_arguments({}))
    calls.send(Call(calls, body + code, f"the new code for {name!r}"))


def _initializer(engine: Engine, function: Callable[..., Any], args: tuple[Any, ...]) -> Setups:
    if isinstance(function, SwiftFunction):
        kind, codec = wire.KIND_SWIFT, wire.NEUTRAL
        definition = neutral.pack(function.name)
        call = _for_swift(engine, function, args, {})
    else:
        kind, codec = wire.KIND_PYTHON, wire.PICKLE
        with Tie(engine, _DEFAULTS, "an initializer runs everywhere").pickling(warns=False):
            definition, call = _for_python(engine, function, (args, {}))
    digest = blake2b(definition, digest_size=16).digest()
    return Setups(
        {"initializer_kind": kind, "initializer_digest": digest},
        ((codec, definition), (codec, call)),
        digest + blake2b(call).digest(),
    )


def _in_folder(engine: Engine, asked: str, parts: list[bytes], *, can_move: bool) -> list[bytes]:
    """The definition and the arguments of a job that runs in the program's current folder."""
    move = move_from(engine.start_folder)
    if move is not None and can_move:
        return [parts[0], move.before(parts[1])]
    refuse_move(move, f"the function of {asked}()")
    return parts


def _with_headers(codec: int, arguments: bytes, name: str | None) -> bytes:
    from isthmus_bridge.tasks.hooks import envelope_of_schedule
    from isthmus_bridge.values import envelopes

    envelope = envelope_of_schedule(name)
    return envelopes.before(envelope, codec, arguments) if envelope else arguments


def _sharing(function: Callable[..., Any], options: TaskOptions, unfinished_max: int | None) -> TaskOptions:
    """Let served threads and coroutines share an executor. They would otherwise take a slot each."""
    if not unfinished_max or options.concurrency or options.has_engine or options.mode in {None, "process"}:
        return options
    if options.drives:
        return options
    forms = function, inspect.unwrap(function), type(function).__call__
    if options.mode == "thread" and any(map(inspect.iscoroutinefunction, forms)):
        # Threads run no coroutines, but an executor of their own does.
        return options
    return replace(options, concurrency=min(unfinished_max, CONCURRENCY_MAX))


def _is_generator(function: Callable[..., Any]) -> bool:
    # Other decorators may consume the generator that they wrap.
    inner = vars(function)["__wrapped__"] if isinstance(function, TaskFunction) else function
    return any(
        inspect.isgeneratorfunction(one) or inspect.isasyncgenfunction(one)
        for one in (inner, type(inner).__call__)
    )


def name_of(function: object) -> str:
    """The name of a Python function in listings."""
    name = function_name(function)
    return name.encode(errors="replace")[: limits.SERVICE_NAME_BYTES_MAX].decode(errors="ignore")


def _for_swift(
    engine: Engine, function: SwiftFunction, args: tuple[Any, ...], kwargs: dict[str, Any]
) -> bytes:
    try:
        return _without_futures(neutral_arguments(engine, args, kwargs)).data
    except neutral.NeutralError as error:
        raise wrapped(error, f"{error} [in the arguments of {function!r}]") from error


def _for_python(
    engine: Engine, function: Callable[..., Any], call: tuple[tuple[Any, ...], dict[str, Any]] | None
) -> list[bytes]:
    by_name = definition_by_name(function)
    values = [*([function] if by_name is None else []), *([] if call is None else [call])]
    try:
        # Calls of services have no attachments, so large buffers stay inside the pickle.
        packed = [pack(engine, value, None) for value in values]
    except LimitExceeded:
        raise
    except Exception as error:
        raise_if_from_handler(error)
        raise not_serializable(engine, error, function, *(call or ((), {}))) from error
    parts = [_without_futures(one).data for one in packed]
    return parts if by_name is None else [by_name, *parts]


def _without_futures(packed: Packed) -> Packed:
    if packed.dependencies:
        raise TypeError("these tasks outlive the client, so they cannot use its futures: pass the results")
    return packed
