"""Sends the initializer of a session."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from .._protocol import client_records, wire
from .._session.link.swift_definitions import swift_number
from .._tasks.shipping import shipment
from .._tasks.submitter import Submitter
from .._values import command
from .._values.pickling.packing import neutral_arguments, pack
from ..options import SwiftFunction


def set_up(submitter: Submitter, initializer: Callable[..., object], initargs: tuple[Any, ...]) -> None:
    """Make each executor of the function's language call it before its first task of this session.

    Raises:
        TypeError: an argument of a Swift function cannot be represented in Swift, or is a future.
    """
    engine = submitter.engine
    shipment.of_engine[engine].initializer = initializer, initargs
    if isinstance(initializer, SwiftFunction):
        if isinstance(initializer, command.Command):
            raise TypeError("a command is no initializer: submit it, or call it from a function")
        number = swift_number(engine.outbox, initializer)
        given = neutral_arguments(engine, initargs, {})
        if given.dependencies:
            raise TypeError("an initializer runs before all tasks, so a future cannot be its argument")
        payload, attachments = wire.payload(wire.NEUTRAL, given.data, ())
    else:
        number = submitter.definitions.define_value(initializer)
        submitter.initializer = initializer, initargs
        packed = pack(engine, (initargs, {}))
        payload, attachments = wire.payload(wire.PICKLE, packed.data, packed.buffers)
    with engine.outbox.lock:
        engine.outbox.add(client_records.setup(number, payload, len(attachments)), attachments)
