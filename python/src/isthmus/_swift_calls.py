"""Converts calls of Swift functions and commands to tasks. Their arguments are neutral, not pickled."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from . import _command
from ._link.option_sets import OptionSet
from ._link.swift_definitions import swift_number
from ._pickling.diagnosis import wrapped
from ._pickling.packing import neutral_arguments
from ._protocol import wire
from ._transport import memory, segments
from .future import Future
from .options import SwiftFunction

if TYPE_CHECKING:
    from ._engine.engine import Engine


def submit_swift(
    submitter: Any,
    function: SwiftFunction,
    args: tuple[Any, ...],
    kwargs: dict[str, Any],
    options: OptionSet,
    late: bool = False,
    chunked: bool = False,
) -> Future[Any]:
    """Submit a call of a registered Swift function, or of a command.

    If `chunked` is true, `args` are columns, and the function is called for each row.
    """
    from isthmus_bridge import neutral
    from isthmus_bridge.values import columns

    engine: Engine = submitter.engine
    future: Future[Any]
    number = swift_number(engine.outbox, function, chunked, options.given)
    if isinstance(function, _command.Command):
        _command.check_options(function, options.given)
        args, kwargs = _command.call_of(function, args, kwargs)
    elif chunked:
        args = (tuple(map(columns.packed, args)),)
    try:
        join = segments.joined if engine.is_local else memory.joined
        packed = neutral_arguments(engine, args, kwargs, join)
    except neutral.NeutralError as error:
        message = f"{error} [in the arguments of {function!r}]"
        future = submitter.failed(wrapped(error, message), late)
        return future
    payload = wire.Payload(wire.NEUTRAL, packed.data, ())
    future = submitter.add(number, options, _command.kind_of(function), payload, packed.dependencies, late)
    return future
