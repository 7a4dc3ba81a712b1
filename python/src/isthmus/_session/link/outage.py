"""Measures how long the scheduler has been unreachable, logs this, and decides when the client gives up."""

from __future__ import annotations

import logging
from collections.abc import Callable
from functools import partial
from typing import Final, Literal, TypeAlias

from ..._base import limits

_logger: Final = logging.getLogger("isthmus")

#: The argument `reconnect_timeout` of a client.
Timeout: TypeAlias = float | Literal["auto"] | None


class Outage:
    """The time since the connection was lost. The link calls `look` at least once a second.

    `later` runs an action without holding any lock, because log handlers are user code.
    """

    def __init__(self, timeout: Timeout, later: Callable[[Callable[[], object]], object]) -> None:
        self._is_default = timeout == "auto"
        #: Seconds after which the client gives up; None means never.
        self.timeout = limits.RECONNECT_SECONDS if isinstance(timeout, str) else timeout
        self.later = later
        self._since: float | None = None
        self._looked = 0.0
        #: Whether an outage has lasted so long that the client has warned of it.
        self.is_known = False

    def expect_return(self, seconds: float = limits.RETURN_SECONDS) -> None:
        """The session may survive for so long: a restart if it is durable, or an outage of the network."""
        if self._is_default:
            self.timeout = max(self.timeout or 0, seconds)

    def over(self, address: str) -> None:
        """The scheduler has answered."""
        if self._since is None:
            return
        seconds, self._since = self._looked - self._since, None
        if self.is_known:
            self.is_known = False
            self.later(
                partial(_logger.warning, "the scheduler at %s answers again after %.0f s", address, seconds)
            )

    def look(self, now: float, address: str, trouble: str, unfinished: int) -> bool:
        """The scheduler does not answer. Returns true if this has lasted too long."""
        gap = now - self._looked
        self._looked = now
        if self._since is None:
            self._since = now
            return False
        if gap > limits.OUTAGE_GAP_SECONDS:
            # This process did not run, because it was stopped or the GIL was held. The scheduler may have
            # been reachable all the time.
            self._since += gap
        lasted = now - self._since
        if not self.is_known and lasted >= limits.OUTAGE_WARNING_SECONDS:
            self.is_known = True
            self.later(
                partial(
                    _logger.warning,
                    "no connection to the scheduler at %s%s; %s unfinished; %s",
                    address,
                    f" ({trouble})" if trouble else "",
                    "1 task is" if unfinished == 1 else f"{unfinished} tasks are",
                    "trying for ever"
                    if self.timeout is None
                    else f"trying for {self.timeout:g} s (reconnect_timeout)",
                )
            )
        return self.timeout is not None and lasted >= self.timeout
