"""Waits for answers of the scheduler that are no outcomes: reports, and the acceptance of tasks.

They need no slot, so a task that waits for one does not lend its own.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from concurrent.futures import TimeoutError as FutureTimeoutError
from typing import TYPE_CHECKING, Any

from ...errors import ClusterError, TaskRefused

if TYPE_CHECKING:
    from ..._session.threads.engine import Engine
    from ..submitter import Submitter


def ask(submitter: Submitter, encode: Callable[[int], bytes], timeout: float | None) -> Any:
    """Send the record that `encode` makes for the number of a request, and return the neutral answer.

    Raises `ClusterError` if there is none within `timeout` seconds.
    """
    from isthmus_bridge.values import neutral

    from ..._session.threads.waiting import Condition

    engine, ledger = submitter.engine, submitter.engine.ledger
    reports, number = ledger.reports, next(ledger.requests)
    try:
        reports[number] = None
        ledger.questions[number] = record = encode(number)
        with ledger.outbox_lock:
            if ledger.refusal is not None:
                raise submitter.refusal()
            engine.outbox.add(record)
        engine.push()
        answered = Condition(lambda: reports[number] is not None or ledger.has_failed)
        if not engine.lead.wait_for(answered, timeout):
            raise ClusterError(f"the scheduler did not answer within {timeout} seconds")
        report = reports[number]
    finally:
        ledger.questions.pop(number, None)
        reports.pop(number, None)
    if report is None:
        raise _why_ended(submitter)
    return neutral.unpack(report)


def flush(submitter: Submitter, timeout: float | None) -> None:
    """See `Client.flush`."""
    from ..._session.threads.waiting import Condition

    engine, ledger = submitter.engine, submitter.engine.ledger
    began, pools = time.monotonic(), engine.lead.tended.copy()
    for pool in pools:
        pool.flush()
    if not engine.lead.wait_for(Condition(lambda: all(pool.is_flushed() for pool in pools)), timeout):
        raise FutureTimeoutError(f"the scheduler has no room for the calls of pools after {timeout} seconds")
    left = None if timeout is None else max(0.0, timeout - (time.monotonic() - began))
    last = ledger.sequence
    if not ledger.has_failed:
        engine.push()
    earlier_stall = ledger.stall
    is_over = Condition(
        lambda: ledger.has_accepted(last) or ledger.has_failed or ledger.stall is not earlier_stall
    )
    if not engine.lead.wait_for(is_over, left):
        raise FutureTimeoutError(
            f"the scheduler has accepted {min(ledger.accepted, last)} of {last} tasks after {timeout} seconds"
        )
    if not ledger.has_accepted(last):
        raise ledger.stall if ledger.stall and not ledger.has_failed else _why_ended(submitter)
    raise_if_batch_lacks_task(engine)


def raise_if_batch_lacks_task(engine: Engine) -> None:
    """Raise `TaskRefused` if a task of a detached client was refused since the last call."""
    words, engine.ledger.lacking_task = engine.ledger.lacking_task, ""
    if words:
        raise TaskRefused(words)


def _why_ended(submitter: Submitter) -> BaseException:
    is_refused = submitter.engine.ledger.refusal is not None
    return submitter.refusal() if is_refused else ClusterError("the client was shut down")
