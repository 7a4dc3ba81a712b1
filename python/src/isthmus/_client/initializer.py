"""Sends the initializer of a session."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from .._protocol import client_records, wire
from .._session.link.swift_definitions import swift_number
from .._tasks.shipping import shipment
from .._tasks.shipping.nested import tenant_at
from .._tasks.submitter import Submitter
from .._values import command
from .._values.pickling.packing import EncodedCall, neutral_arguments, pack
from ..options import SwiftFunction


def of_running_task(address: str) -> tuple[Callable[..., object], tuple[Any, ...]] | None:
    """The initializer of the running task with its arguments, if this is the address of its cluster."""
    tenant = tenant_at(address)
    if tenant is None:
        return None
    if tenant.swift_initializer is not None:
        from isthmus_bridge.values import neutral

        definition, arguments = tenant.swift_initializer
        named = neutral.unpack(memoryview(definition))
        return SwiftFunction(named if isinstance(named, str) else named["name"]), (EncodedCall(arguments),)
    if not tenant.initializer:
        return None
    from isthmus_bridge.tasks.setup import inherit, writable_copy

    session, *payloads = tenant.initializer
    return inherit, (session, *map(writable_copy, payloads))


def set_up(
    submitter: Submitter, initializer: Callable[..., object], initargs: tuple[Any, ...], *, is_inherited: bool
) -> None:
    """Make each executor of the function's language call it before its first task of this session.

    If it `is_inherited`, it has run in this process, so the session's tasks may run inside the running one.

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
        # This counts in the keys of cached calls, which must not depend on the number of a session.
        submitter.initializer = initargs[1:] if is_inherited else (initializer, initargs)
        packed = pack(engine, (initargs, {}))
        payload, attachments = wire.payload(wire.PICKLE, packed.data, packed.buffers)
    with engine.outbox.lock:
        record = client_records.setup(number, payload, len(attachments), is_inherited=is_inherited)
        engine.outbox.add(record, attachments)
