"""Warns when tasks run elsewhere because the backend that they request is unavailable."""

from __future__ import annotations

import logging
import re
from collections.abc import Callable
from functools import partial
from typing import Any, Final

from isthmus_bridge.runtime.guests import WARNING, warn_once

from ..._protocol import wire
from ..._values.outcomes import RawOutcome, choices, decode
from ...future import Future
from ..ledger import Ledger
from ..task_table import label_of

_logger: Final = logging.getLogger("isthmus")

_FALLBACK: Final = choices("fallback")
_REQUESTED: Final = choices("requested")


class Fallbacks:
    """Logs one warning when tasks begin to fall back, and one when their backend runs tasks again.

    `later` runs an action without holding any lock, because log handlers are user code. `log` returns the
    end of an embedded cluster's log, which its user does not see otherwise.
    """

    def __init__(
        self,
        ledger: Ledger,
        later: Callable[[Callable[[], object]], object],
        log: Callable[[], str],
    ) -> None:
        self._ledger = ledger
        self._later = later
        self._log = log
        self._unavailable: set[str] = set()
        #: The last task that was submitted before a backend was available again. Earlier ones may still
        #: report the same outage.
        self._returned: dict[str, int] = {}

    def note(self, future: Future[Any], head: wire.OutcomeHead) -> None:
        """Called with each outcome whose choice is in `Ledger.noted_choices`."""
        _, options = label_of(future)
        requested = options.backend
        if requested is None:
            return
        if head.choice in _FALLBACK:
            self._fell_back(requested, future, head)
        elif requested in self._unavailable and wire.STATUSES[head.status] == "value":
            # Other outcomes may be those of tasks that the outage has ended.
            self._unavailable.discard(requested)
            self._returned[requested] = self._ledger.sequence
            self._later(partial(_logger.warning, "the backend %r runs tasks again", requested))
        # Outcomes of requested backends are only of interest during an outage.
        self._ledger.noted_choices = _FALLBACK | _REQUESTED if self._unavailable else _FALLBACK

    def warn(self, texts: list[str]) -> None:
        """Log other warnings in the same way."""
        for text in texts:
            self._later(partial(_logger.warning, "%s", text))

    def warn_if_quiet(self, head: wire.OutcomeHead, raw: RawOutcome) -> None:
        """Log the warning of an outcome without its value, such as an inner node's. Nobody may read it."""
        if head.status or not head.detail.startswith(WARNING):
            return
        if all(kind != wire.PART_VALUE for kind, _ in decode(raw)[1]):
            self._later(partial(warn_once, head.detail))

    def _fell_back(self, requested: str, future: Future[Any], head: wire.OutcomeHead) -> None:
        if requested in self._unavailable or future.sequence <= self._returned.get(requested, 0):
            return
        self._unavailable.add(requested)
        problems = re.findall(rf"the backend {re.escape(requested)} is unavailable: ([^\n\"]*)", self._log())
        self._later(
            partial(
                _logger.warning,
                "the backend %r is unavailable, so tasks that request it run elsewhere, the first one (%s) "
                "on %r; with the option fallback=False they fail instead%s",
                requested,
                future.task_id,
                self._ledger.backends.get(head.choice & 15, "another"),
                f". {problems[-1]}" if problems else "",
            )
        )
