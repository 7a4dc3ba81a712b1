"""Sends the metrics of a client's process through its session."""

from __future__ import annotations

from functools import partial

from isthmus_bridge.tasks.metric_reports import reporter

from .._session.threads.engine import Engine


def attach(engine: Engine) -> None:
    """Use this session until it ends. In a task, the executor reports to its worker instead."""
    if engine.blocked is None:
        outlet = partial(_send, engine)
        engine.closing.last_calls.append(partial(reporter.close, outlet, flushes=True))
        engine.when_closed(partial(reporter.close, outlet, flushes=False))
        reporter.open(outlet)


def _send(engine: Engine, report: bytes) -> None:
    # A client that uses no service does not pay for these imports.
    from .._protocol.service_records import call_body
    from .._services.call import Call
    from .._services.calls import Calls
    from .._services.handle import packed

    ledger = engine.ledger
    if ledger.has_failed:
        return
    with ledger.outbox_lock:
        calls = ledger.calls = ledger.calls or Calls(engine, is_of_task=False)
    assert isinstance(calls, Calls)
    body = call_body("metrics", "add", "process", packed({"report": report}))
    calls.add(Call(calls, body, "a report of metrics"))
    calls.push()
