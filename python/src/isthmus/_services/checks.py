"""The scheduler's service `checks`, through which workers tell about themselves without a slot."""

from __future__ import annotations

import json
import time
import weakref
from collections.abc import Mapping
from typing import Any, Final

from .._base import current
from .._protocol.service_records import call_body
from .._session.threads.engine import Engine
from .._tasks.owner import engine_of
from ..errors import ClusterError
from .call import Call, Reply
from .calls import Calls
from .handle import calls_in, packed

SERVICE: Final = "checks"

#: How long the error of a result waits for the versions of its worker, and how long the answer is used.
_SURVEY_SECONDS: Final = 3.0
_SURVEY_KEPT_SECONDS: Final = 30.0

_surveys: Final[weakref.WeakKeyDictionary[Calls, dict[int, tuple[float, Any]]]] = weakref.WeakKeyDictionary()


def send(calls: Calls, worker: str = "", survey: Mapping[str, object] | None = None) -> Call[Any]:
    """Ask the worker with this session, or the scheduler. `survey` is for `isthmus_bridge.base.installed`."""
    arguments = packed({"survey": None if survey is None else json.dumps(survey)})
    call: Call[Any] = Call(calls, call_body(SERVICE, "ask" if worker else "list", worker or "all", arguments))
    calls.add(call)
    calls.push()
    return call


def answer(calls: Calls, call: Call[Any], deadline: float) -> Any:
    """What was asked for. Raises `ClusterError` with the reason if there is no answer by the deadline."""
    if not calls.engine.lead.wait_for(Reply(call), max(0.0, deadline - time.monotonic())):
        calls.give_up(call)
        raise ClusterError("it did not answer in time")
    found = call.result()
    if "problem" in found:
        raise ClusterError(found["problem"])
    try:
        return json.loads(found["report"]) if "report" in found else found
    except ValueError:
        raise ClusterError("its report is malformed") from None


def survey_of(engine: Engine, worker: int) -> Any:
    """The host and the packages of a worker; None if it does not tell them soon."""
    # Waiting needs locks that this thread then has in the wrong order.
    if engine.ledger.is_changing_here() or engine.needs_successor:
        return None
    now = time.monotonic()
    try:
        is_of_task = any(engine_of(client) is engine for client in current.task_clients)
        calls = calls_in(engine, is_of_task=is_of_task)
        known = {key: kept for key, kept in _surveys.get(calls, {}).copy().items() if now < kept[0]}
        _surveys[calls] = known
        if worker not in known:
            # Silence is remembered too, so that many results wait only once.
            known[worker] = now + _SURVEY_KEPT_SECONDS, None
            found = answer(calls, send(calls, f"{worker:016x}", {}), now + _SURVEY_SECONDS)
            known[worker] = now + _SURVEY_KEPT_SECONDS, found
    except (ClusterError, RuntimeError):
        return None
    return known[worker][1]
