"""The scheduler's service `packages`: what workers say while they install those of this client."""

from __future__ import annotations

import contextlib
import logging
import sys
from functools import partial
from typing import Final

from .._protocol.service_records import call_body
from .._session.threads.engine import Engine
from .call import Call
from .calls import Calls
from .handle import table_of_calls

SERVICE: Final = "packages"

_logger: Final = logging.getLogger("isthmus.packages")


def follow(engine: Engine) -> None:
    """Show it until the session ends."""
    _ask(table_of_calls(engine, is_of_task=False), set())


def _ask(calls: Calls, notes: set[str]) -> None:
    call: Call[list[str]] = Call(calls, call_body(SERVICE, "progress", "own", b""))
    call.add_done_callback(partial(_show, calls, notes))
    calls.add(call)
    calls.engine.push()


def _show(calls: Calls, notes: set[str], call: Call[list[str]]) -> None:
    if call.error is not None:
        return
    for word, _, text in (line.partition(" ") for line in call.result()):
        if word == "note":
            # Each worker says the same.
            if text not in notes:
                _logger.warning("%s", text)
            notes.add(text)
        elif _logger.level or _logger.isEnabledFor(logging.INFO):
            _logger.info("%s", text)
        else:
            # Without this, a first task would seem to hang for minutes.
            with contextlib.suppress(OSError, ValueError):
                print(f"isthmus: {text}", file=sys.stderr, flush=True)
    _ask(calls, notes)
