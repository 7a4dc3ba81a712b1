"""Makes the parts of a client that belong to one session."""

from __future__ import annotations

import logging
import secrets
import sys
import weakref
from collections.abc import Callable
from functools import partial
from typing import Any

import cloudpickle

from .._code.shipment import Shipment
from .._engine.engine import Engine
from .._link.outage import Timeout
from .._outcomes import surveyors
from .._submitter import Submitter
from .._ties.values import Tie
from .._transport.addresses import check_address, needs_keys, search_at
from .._transport.keys import Keys
from ..options import TaskOptions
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
    renews: bool = False,
) -> tuple[Engine, Submitter]:
    """The parts of a client for one session, which is not connected yet."""
    hello: dict[str, Any] = {}
    if keys is None and needs_keys(address):
        from .._transport.task_keys import access_of_task

        keys, hello = access_of_task()
    check_address(address, keys)
    hello |= introduction(address, name, lease, durability, is_detached)
    if discards:
        hello["discard"] = True
    engine = Engine(search_at(address, keys), secrets.randbits(64) | 1, hello, reconnect_timeout)
    if renews:
        engine.link.renews = True
        engine.link.search.expect_restarts()
    submitter = Submitter(engine)
    if forward_output:
        engine.when_closed(engine.forward_output())
    if shipment.packages:
        _with_packages.add(engine)
    shipment.begin(engine)
    engine.ledger.ships_code = shipment.has_code
    if initializer is not None:
        with Tie(engine, TaskOptions(), "an initializer runs everywhere").pickling(warns=False):
            submitter.set_up(initializer, initargs)
    if shipment.env:
        # Like the initializer, the variables may change results, so they count in the keys of cached tasks.
        submitter.initializer += (sorted(shipment.env.items()),)
    if shipment.packages:
        from .._code.packages import digest

        submitter.initializer += (digest(shipment.packages),)
    return engine, submitter


def take_over(engine: Engine, lost: Engine) -> None:
    """Let a session follow a lost one. It takes work before its welcome, so no call waits for the cluster."""
    engine.link.is_renewal = True
    lost.link.successor = weakref.ref(engine)
    ledger, old = engine.ledger, lost.ledger
    ledger.reset(old.credit_tasks, old.credit_bytes)
    ledger.services, ledger.labels_tasks = old.services, old.labels_tasks
    ledger.engines = [*old.engines, *old.backends.values()]
    engine.outbox.forgets_options = lost.outbox.forgets_options
    # The next `flush` must not report that all tasks were accepted.
    ledger.lacking_task = old.lacking_task
    if old.detached and not old.has_accepted(old.sequence):
        ledger.lacking_task = f"the batch {old.detached!r} may lack tasks: {old.refusal}"
    engine.later(partial(logging.getLogger("isthmus").warning, "%s", str(old.refusal)))


#: Their tasks do not run with the packages that a worker tells of.
_with_packages: weakref.WeakSet[Engine] = weakref.WeakSet()


def _survey(engine: Engine, worker: int) -> Any:
    from .._services import checks

    found = checks.survey_of(engine, worker)
    return found | {"packages": {}} if found and engine in _with_packages else found


surveyors.append(_survey)


def send_main_by_value() -> None:
    """Send functions of the script by value, if this is a child process spawned by multiprocessing.

    The script is then a module that executors cannot import.
    """
    main = sys.modules.get("__mp_main__")
    # In the parent process, this is only another name for `__main__`.
    if main is not None and main.__name__ == "__mp_main__":
        cloudpickle.register_pickle_by_value(main)
