"""Makes the parts of a client that belong to one session."""

from __future__ import annotations

import secrets
import sys
from collections.abc import Callable
from typing import Any

import cloudpickle

from .._code.shipment import Shipment
from .._engine.engine import Engine
from .._link.outage import Timeout
from .._submitter import Submitter
from .._transport.addresses import check_address, search_at
from .._transport.keys import Keys
from .arguments import Durability, introduction


def new_session(
    address: str,
    keys: Keys | None,
    shipment: Shipment,
    *,
    name: str,
    lease: float | None,
    durability: Durability | None,
    is_detached: bool,
    discards: bool,
    reconnect_timeout: Timeout,
    forward_output: bool,
    initializer: Callable[..., object] | None,
    initargs: tuple[Any, ...],
) -> tuple[Engine, Submitter]:
    """The parts of a client for one session, which is not connected yet."""
    check_address(address, keys)
    hello = introduction(address, name, lease, durability, is_detached)
    if discards:
        hello["discard"] = True
    engine = Engine(search_at(address, keys), secrets.randbits(64) | 1, hello, reconnect_timeout)
    submitter = Submitter(engine)
    if forward_output:
        engine.when_closed(engine.forward_output())
    shipment.begin(engine)
    if initializer is not None:
        submitter.set_up(initializer, initargs)
    if shipment.env:
        # Like the initializer, the variables may change results, so they count in the keys of cached tasks.
        submitter.initializer += (sorted(shipment.env.items()),)
    return engine, submitter


def send_main_by_value() -> None:
    """Send functions of the script by value, if this is a child process spawned by multiprocessing.

    The script is then a module that executors cannot import.
    """
    main = sys.modules.get("__mp_main__")
    # In the parent process, this is only another name for `__main__`.
    if main is not None and main.__name__ == "__mp_main__":
        cloudpickle.register_pickle_by_value(main)
