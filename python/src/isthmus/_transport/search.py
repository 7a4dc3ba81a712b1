"""Finds the leader among the schedulers; see "Finding the leader" in docs/internals/wire-protocol.md.

The state machine of a session decides when to connect. The search decides where, and sets the times of the
session's policy. With one address and a scheduler without a store, it changes nothing.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Final

from .._base import limits
from .._protocol.session import MILLISECOND, Session, SessionPolicy
from .._protocol.wire import FieldValue
from .channel import Channel

#: The codes of refusals from a scheduler that does not lead, and what they say about it.
NOT_LEADING: Final = {"standby": "is a standby", "epoch": "is older than the last leader"}

_SECOND: Final = 1_000 * MILLISECOND
_TIMEOUT_MIN: Final = int(limits.SEARCH_TIMEOUT_SECONDS_MIN * _SECOND)
_TIMEOUT_MAX: Final = SessionPolicy.handshake_timeout


class Search:
    """The channels to all schedulers of a cluster. One of them is used at a time."""

    def __init__(
        self, channels: Sequence[Channel], newer: Callable[[str], Sequence[Channel]] | None = None
    ) -> None:
        #: Given the addresses in use, returns the channels that replace them, if any.
        self._newer = newer
        self._channels = channels
        #: All addresses, separated by commas.
        self.address = ",".join(channel.address for channel in channels)
        #: Whether all schedulers are on this machine.
        self.is_local = all(channel.address.startswith("ipc:") for channel in channels)
        #: The channel that is in use.
        self.channel = channels[0]
        self.policy = SessionPolicy()
        #: Whether the cluster may have another leader soon, so that a lost connection must be noticed early.
        self.is_eager = False
        #: Seconds of a search during which the next address is tried without much delay.
        self.haste = math.inf
        self._stays = True
        #: The last refusal of each scheduler that does not lead.
        self._refusals: dict[str, str] = {}
        #: When the search and its last try began, and when an epoch was first found to be too old.
        self._began: int | None = None
        self._tried = 0
        #: When the last try ended, if the owner has said so.
        self._left: int | None = None
        self._outdated: int | None = None
        #: What has happened in this round through the addresses.
        self._tries = 0
        self._was_answered = self._was_ignored = False
        if len(channels) > 1:
            self._hurry()
            self.policy.handshake_timeout = _TIMEOUT_MIN

    @property
    def trouble(self) -> str:
        """Why there is no connection to a leader, as far as it is known."""
        found = (one.trouble or self._refusals.get(one.address) for one in self._channels)
        return "; ".join(filter(None, found))

    def connect(self) -> Channel:
        """Open the channel to the next scheduler. Raises `ClusterError` if this can never succeed."""
        if self._newer and (newer := self._newer(self.address)):
            self._use_channels(newer)
        now, channels = time.monotonic_ns(), self._channels
        if self._began is None:
            self._began = now
        elif len(channels) > 1:
            # A long delay after a refusal must not look like a scheduler that does not answer.
            end = now if self._left is None else self._left + self.policy.reconnect_delay_min
            self._count_try(end - self._tried, now - self._began)
        self._tried, self._left = now, None
        self._set_delay(now - self._began)
        self.channel.close()
        if not self._stays:
            self.channel = channels[(channels.index(self.channel) + 1) % len(channels)]
        self._stays = False
        self.channel.open()
        return self.channel

    def _use_channels(self, channels: Sequence[Channel]) -> None:
        self.dispose()
        self._channels, self.channel, self._stays = channels, channels[0], True
        self.address = ",".join(channel.address for channel in channels)
        self.is_eager = False
        self._hurry()
        self.policy.handshake_timeout = _TIMEOUT_MIN if len(channels) > 1 else _TIMEOUT_MAX

    def _count_try(self, lasted: int, searched: int) -> None:
        policy = self.policy
        self._was_ignored |= lasted >= policy.handshake_timeout
        self._tries += 1
        if self._tries < len(self._channels):
            return
        # A standby that answers at once must not hide a slow leader for ever.
        if self._was_ignored and (not self._was_answered or searched > _TIMEOUT_MAX):
            policy.handshake_timeout = min(2 * policy.handshake_timeout, _TIMEOUT_MAX)
        self._tries, self._was_answered, self._was_ignored = 0, False, False

    def disconnected(self) -> None:
        """The session has given up the connection, and waits before the next one."""
        if self._left is None:
            self._left = time.monotonic_ns()

    def _set_delay(self, searched: int) -> None:
        if not self.is_eager:
            return
        seconds = limits.SEARCH_DELAY_SECONDS_MAX
        if searched >= self.haste * _SECOND:
            share = limits.SEARCH_CALM_ROUND_SECONDS_MAX / len(self._channels)
            seconds = min(limits.SEARCH_CALM_DELAY_SECONDS_MAX, share)
        self.policy.reconnect_delay_max = int(seconds * _SECOND)

    def stay(self) -> None:
        """The next connection goes to the same scheduler."""
        self._stays = True

    def welcomed(self, fields: Mapping[str, FieldValue]) -> None:
        """The leader has sent a welcome with these fields."""
        policy = self.policy
        policy.heartbeat = number(fields, "heartbeat_ms", 1_000) * MILLISECOND
        policy.lease = number(fields, "silence_ms", 0) * MILLISECOND or SessionPolicy.lease
        if "durability" in fields:
            self._hurry()
        if len(self._channels) > 1:
            policy.handshake_timeout = _TIMEOUT_MIN
        self._refusals.clear()
        self._began = self._outdated = None
        self._set_delay(0)
        self._tries, self._was_answered, self._was_ignored = 0, False, False

    def turned_away(self, session: Session, code: str, now: int) -> None:
        """The scheduler has refused with a code in `NOT_LEADING`. The session goes on elsewhere."""
        if code == "epoch" and self._outdated is None:
            self._outdated = now
        elif code == "epoch" and now - (self._outdated or 0) >= limits.OLD_EPOCH_SECONDS * _SECOND:
            session.epoch = 0
        self.refused(session, NOT_LEADING[code], now)

    def refused(self, session: Session, why: str, now: int) -> None:
        """The scheduler does not take the session now. `why` follows its name in messages."""
        self._hurry()
        self._was_answered = True
        address = self.channel.address
        self._refusals[address] = f"the scheduler at {address} {why}"
        session.connection_lost(now)

    def expect_restarts(self) -> None:
        """Find a restarted scheduler at once, however long it was away."""
        self.haste = math.inf
        self._hurry()

    def sleep_limit(self, session: Session) -> float:
        """The longest sleep of an eager or greeting peer, in seconds. A TCP failure does not wake it."""
        if not self.channel.signals_once or session.phase == "waiting":
            return 1.0
        return limits.MONITOR_SECONDS if session.phase == "established" else limits.SEARCH_LOOK_SECONDS

    def dispose(self) -> None:
        """Close all channels permanently."""
        for channel in self._channels:
            channel.dispose()

    def forsake(self) -> None:
        """Release all channels in a forked child."""
        for channel in self._channels:
            channel.forsake()

    def _hurry(self) -> None:
        if self.is_eager:
            return
        self.is_eager = True
        self._set_delay(0)
        for channel in self._channels:
            channel.is_patient = False


def number(fields: Mapping[str, FieldValue], name: str, default: int) -> int:
    """The field of a welcome that is a whole number."""
    value = fields.get(name, default)
    return value if isinstance(value, int) else default
