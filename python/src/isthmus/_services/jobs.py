"""Describes a job: a function with options, whose tasks a queue or a schedule submits."""

from __future__ import annotations

import inspect
import logging
import weakref
from collections.abc import Callable
from dataclasses import replace
from hashlib import blake2b
from typing import Any, Final

from isthmus_bridge.values import neutral

from .._base.folder import move_from, refuse_move
from .._base.function_names import function_name
from .._base.interrupts import raise_if_from_handler
from .._protocol import service_records as records
from .._protocol import wire
from .._session.link.option_sets import option_set, with_name
from .._session.threads.engine import Engine
from .._tasks.owner import Owner, session_of
from .._tasks.shipping import shipment
from .._tasks.task import TaskFunction
from .._tasks.ties.functions import resolved
from .._tasks.ties.values import Tie
from .._values import command
from .._values.pickling.diagnosis import not_serializable, wrapped
from .._values.pickling.packing import Packed, definition_by_name, neutral_arguments, pack
from ..errors import LimitExceeded
from ..options import CONCURRENCY_MAX, SwiftFunction, TaskOptions
from . import limits

_warned_of_initializer: Final[weakref.WeakSet[Engine]] = weakref.WeakSet()
_DEFAULTS: Final = TaskOptions()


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
    options.warn_if_never_retried()
    # The arguments of a step also identify it, so they must not depend on the folder.
    can_move = kind == wire.KIND_PYTHON and asked in {"enqueue", "schedule"} and not options.is_concurrent
    parts = _in_folder(engine, asked, parts, can_move=can_move)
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
    if (kind == wire.KIND_PYTHON or options.drives) and with_code:
        code, loss = _kept_code(engine, options, limits.MESSAGE_BYTES_MAX - size)
        if loss:
            _report_loss(engine, asked, name, loss)
        if code:
            arguments["code"] = True
            payloads.append(records.payload(wire.PICKLE, code))
    return arguments, b"".join(payloads)


def warn_of_initializer(client: Owner, asked: str, job: dict[str, object]) -> None:
    """Say once that jobs lack what the initializer sets up. That is no error: they may not need it."""
    session = session_of(client)
    has_one = session.initializer and callable(session.initializer[0])
    if has_one and job["kind"] == wire.KIND_PYTHON and session.engine not in _warned_of_initializer:
        _warned_of_initializer.add(session.engine)
        logging.getLogger("isthmus").warning(
            "%s(): %s will run without this client's initializer: if it needs that, call it in the function",
            asked,
            job["function"],
        )


def _report_loss(engine: Engine, asked: str, name: str, loss: str) -> None:
    if shipment.of_engine[engine].packages:
        raise ValueError(f"{asked}(): {name} would run without its packages and {loss}")
    logging.getLogger("isthmus").warning("%s(): %s will run without %s", asked, name, loss)


def _kept_code(engine: Engine, options: TaskOptions, room: int) -> tuple[bytes, str]:
    """The client's code for a job, and what it cannot keep. That is no error: workers may have the code."""
    shipped = shipment.of_engine[engine]
    code, loss = shipped.for_job(with_files=True), ""
    too_large = f"a definition keeps at most {limits.MESSAGE_BYTES_MAX >> 20} MiB"
    if shipped.has_code and (options.has_engine or len(code) > room):
        why = "other engines get no files" if options.has_engine else too_large
        loss = f"this client's py_modules and working_dir, because {why}: install the code where it runs"
        code = shipped.for_job(with_files=False)
    return (code, loss) if len(code) <= room else (b"", f"this client's files and env, because {too_large}")


def _in_folder(engine: Engine, asked: str, parts: list[bytes], *, can_move: bool) -> list[bytes]:
    """The definition and the arguments of a job that runs in the program's current folder."""
    move = move_from(engine.start_folder)
    if move is not None and can_move:
        return [parts[0], move.before(parts[1])]
    refuse_move(move, f"the function of {asked}()")
    return parts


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
