"""Converts calls of Swift functions and commands to tasks. Their arguments are neutral, not pickled."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, Any, Literal

from .._base.folder import move_from, refuse_move
from .._protocol import wire
from .._session.link.option_sets import OptionSet
from .._session.link.swift_definitions import swift_number
from .._transport import memory, segments
from .._values import command
from .._values.pickling.diagnosis import wrapped
from .._values.pickling.packing import neutral_arguments
from ..future import Future
from ..options import SwiftFunction

if TYPE_CHECKING:
    from isthmus_bridge.runtime.moved_folder import Move

    from .._session.threads.engine import Engine


def submit_swift(
    submitter: Any,
    function: SwiftFunction,
    args: tuple[Any, ...],
    kwargs: dict[str, Any],
    options: OptionSet,
    late: bool = False,
    chunked: bool = False,
    move: Move | Literal["now"] | None = "now",
) -> Future[Any]:
    """Submit a call of a registered Swift function, or of a command.

    If `chunked` is true, `args` are columns, and the function is called for each row. For `move`, see
    `Submitter.add`.
    """
    from isthmus_bridge.values import columns, neutral

    engine: Engine = submitter.engine
    future: Future[Any]
    number = swift_number(engine.outbox, function, chunked, options.given)
    found = move_from(engine.start_folder) if isinstance(move, str) else move
    if isinstance(function, command.Command):
        command.check_options(function, options.given)
        args, kwargs = command.call_of(function, args, kwargs)
        if found is not None and isinstance(folder := kwargs["cwd"] or "", (str, bytes)):
            kwargs["cwd"] = os.path.join(os.fsencode(found.folder), os.fsencode(folder))
    else:
        if not options.callee:
            refuse_move(found, "a Swift function")
        if chunked:
            args = (tuple(map(columns.packed, args)),)
    try:
        join = segments.joined if engine.is_local else memory.joined
        packed = neutral_arguments(engine, args, kwargs, join)
    except neutral.NeutralError as error:
        message = f"{error} [in the arguments of {function!r}]"
        future = submitter.failed(wrapped(error, message), late)
        return future
    payload = wire.Payload(wire.NEUTRAL, packed.data, ())
    future = submitter.add(number, options, command.kind_of(function), payload, packed.dependencies, late)
    return future
