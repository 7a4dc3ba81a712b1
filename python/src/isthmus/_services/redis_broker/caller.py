"""Calls the script of one queue or topic. A call that is repeated after an outage has no second effect."""

from __future__ import annotations

import logging
import secrets
import time
from collections.abc import Callable
from typing import Any, Final

from ...errors import ServiceError
from . import limits
from .address import Address
from .connection import Connection, Declined, Outage, script

_logger: Final = logging.getLogger("isthmus")


def stream_of(kind: str, name: str) -> str:
    """The key of the stream."""
    return name if kind == "queue" else f"isthmus:topic:{name}"


def key_of(kind: str, name: str, part: str) -> str:
    """Another key of a queue or a topic."""
    return f"isthmus:{kind}-{part}:{name}"


class Caller:
    """A member of a queue or a topic, under a random name. Only one thread may use it."""

    def __init__(
        self, address: Address, kind: str, name: str, during_outage: Callable[[float], None]
    ) -> None:
        self._address = address
        self._script = script(kind)
        self._during_outage = during_outage
        self._connection = Connection(address)
        #: Redis sees this connection as long as the process lives, even while another thread holds the GIL.
        self._presence = Connection(address)
        self._wants_presence = self._is_present = self._is_refused = False
        self.has_answered = False
        self._name = name
        self._first_keys = [stream_of(kind, name)]
        self._first_keys += [key_of(kind, name, part) for part in ("meta", "members", "suspects")]
        if kind == "queue":
            self._last_keys = [key_of(kind, name, part) for part in ("later", "due", "signal")]
            self._last_keys += [f"{name}.dead", key_of(kind, f"{name}.dead", "meta")]
        else:
            self._last_keys = [key_of(kind, name, "subscribers")]
        self.rename()

    def rename(self) -> None:
        """Become another member. What the former one holds is given back when its lease has ended."""
        self._member = f"isthmus-{secrets.token_hex(8)}"
        self._keys = [*self._first_keys, f"isthmus:receipt:{self._member}", *self._last_keys]
        self._number = 0
        self._presence.close()
        self._is_present = False

    def ask(self, verb: str, *arguments: Any) -> list[Any]:
        """Try once. For verbs that may be executed any number of times."""
        return self._run(verb, 0, arguments)

    def call(self, verb: str, *arguments: Any, has_effect: bool = True) -> list[Any]:
        """Repeat the call until Redis answers, or until `reconnect_timeout` has passed."""
        self._number += has_effect
        since, is_there = None, self.has_answered
        while True:
            try:
                reply = self._run(verb, self._number if has_effect else 0, arguments)
            except Outage as outage:
                is_there |= isinstance(outage, Declined)
                since = since or time.monotonic()
                waited = time.monotonic() - since
                # A server that has never answered most likely has another address.
                if not is_there or waited >= self._address.reconnect_timeout:
                    raise
                self._during_outage(waited)
                time.sleep(limits.REDIS_RETRY_SECONDS)
            else:
                return reply

    def _run(self, verb: str, number: int, arguments: tuple[Any, ...]) -> list[Any]:
        head = [verb, number, self._member, round(self._address.lease * 1000)]
        reply: list[Any] = self._connection.run(self._script, self._keys, [*head, *arguments])
        self.has_answered = True
        if reply[0] == b"layout":
            layout = reply[1].decode(errors="replace")
            raise ServiceError(
                f"Redis at {self._address} keeps {self._name!r} in layout {layout}, "
                "which this version of Isthmus does not know; upgrade it, or choose another name",
                "invalid",
            )
        return reply

    def be_present(self) -> None:
        """Called before this member takes anything."""
        self._wants_presence = True
        if not self._is_present:
            self.stay_present()

    def stay_present(self) -> None:
        """Open the connection again if it has broken."""
        if self._is_refused or not self._wants_presence or (self._is_present and self._presence.is_quiet()):
            return
        self._presence.close()
        self._is_present = False
        try:
            self._presence.command("SUBSCRIBE", f"isthmus:alive:{self._member}")
            self._is_present = True
        except Outage:
            pass
        except ServiceError:
            self._is_refused = True
            _logger.warning(
                "Redis at %s does not allow the channels isthmus:alive:*. A consumer that holds the GIL for "
                "longer than its lease loses its messages.",
                self._address,
            )

    def close(self) -> None:
        """Close the connections."""
        self._connection.close()
        self._presence.close()
