"""Decides which member of a pool gets which calls, and when. It does no IO, and is told the time.

An interrupt may come between any two steps. So a call is always added to its new place before it is removed
from the old one, and `repair` removes what is left over.
"""

from __future__ import annotations

import math
from collections import OrderedDict
from collections.abc import Callable, Iterable, Sequence
from itertools import islice
from typing import Any, Generic, Protocol, TypeVar

from .. import limits
from . import small_batches

#: The states of a member: it needs a probe, has one, takes calls, or is gone for good.
UNKNOWN, PROBED, READY, ENDED = range(4)


class Kind:
    """What the calls of one method with equal options have in common."""

    def __init__(self, batch_size: int = 0, *, is_stream: bool = False) -> None:
        #: 0 if its calls are not batched.
        self.batch_size = batch_size
        self.is_stream = is_stream
        #: How long its calls have run lately. Batches and streams are not measured, and so are never short.
        self.seconds = math.inf
        self.small_batches = small_batches.SmallBatches()


class Call(Protocol):
    """What the queue needs of a call."""

    @property
    def kind(self) -> Kind:
        """Its method and options."""

    #: Only calls with equal groups are joined.
    group: object
    #: Its part of the size of a batch.
    rows: int
    arrived: float
    #: Whether it belongs to a `map`, which means that many more follow.
    is_bulk: bool
    #: The `Flight` that has it, or None.
    flight: Any


C = TypeVar("C", bound=Call)


class Member(Generic[C]):
    """An actor that runs `places` tasks at once."""

    def __init__(self, places: int) -> None:
        self.places = places
        #: Oldest first.
        self.flights: dict[Flight[C], None] = {}
        self.state = UNKNOWN
        #: When it was last known to start something without delay.
        self.prompt_at = -math.inf
        #: When it has last got a call.
        self.used_at = -math.inf


class Flight(Generic[C]):
    """One call or one batch, from the choice of its member to the end of its task."""

    __slots__ = (
        "calls", "has_begun", "has_reader", "is_ahead", "is_asked", "is_claimed", "member", "returned",
        "sender", "sent_at", "task",
    )  # fmt: skip

    def __init__(self, member: Member[C], calls: Sequence[C], now: float, is_ahead: bool = False) -> None:
        self.member = member
        self.calls = calls
        self.sent_at = now
        self.is_ahead = is_ahead
        #: Whether its calls have run in an earlier task on this member, which they may have crashed.
        self.has_begun = False
        #: Whether the scheduler was asked to give it back; the status and the reason if it came back.
        self.is_asked = False
        self.returned: tuple[str, str] | None = None
        #: For the dispatcher: the future of its task; whether a caller is going to read its answer, and
        #: whether one does; the thread that has sent it for its own call.
        self.task: Any = None
        self.is_claimed = self.has_reader = False
        self.sender = 0


class CallQueue(Generic[C]):
    """The waiting calls of a pool, first in and first out, and the members that take them."""

    def __init__(self, max_waiting: float = math.inf, batch_wait: float = 0) -> None:
        self.max_waiting, self.batch_wait = max_waiting, batch_wait
        #: Any thread may add a call at the end.
        self.waiting: OrderedDict[C, None] = OrderedDict()
        self.members: Sequence[Member[C]] = ()
        #: Whether a lone call goes straight to its executor.
        self.is_direct = True
        self.is_paused = False
        #: Whether one caller makes call after call without waiting, which is a backlog from the start.
        self.is_series = False
        #: When `dispatch` has to be called for a batch that waits to be filled.
        self.due = math.inf
        #: The flights that had not started in time at the last `look`.
        self.overdue: list[Flight[C]] = []
        self._round_trip = math.inf

    @property
    def round_trip(self) -> float:
        """The shortest time that a task has taken beyond its run; 0 while that is not known."""
        known = self._round_trip
        return 0.0 if known == math.inf else min(known, limits.POOL_ROUND_TRIP_SECONDS_MAX)

    @property
    def has_ended(self) -> bool:
        """Whether no member is left."""
        return all(member.state == ENDED for member in self.members)

    def front(self, count: int) -> list[C]:
        """The first waiting calls."""
        while True:
            try:
                return list(islice(self.waiting, count))
            except RuntimeError:
                # Another thread has added one at this moment.
                continue

    def dispatch(self, now: float) -> list[Flight[C]]:
        """Give waiting calls to the members that can take them."""
        waiting = self.waiting
        made: list[Flight[C]] = []
        self.due = math.inf
        while waiting and not self.is_paused:
            member = self._free_member()
            if member is None:
                return made + (self.force(list(waiting), now) if self.has_ended else self._send_ahead(now))
            (first,) = self.front(1)
            calls = self._next_batch(now, first) if first.kind.batch_size else (first,)
            if not calls:
                break
            made.append(self.assign(member, calls, now))
        return made

    def _free_member(self) -> Member[C] | None:
        """The least busy one. Among equally busy ones, they take turns."""
        best, least = None, (math.inf, 0.0)
        for member in self.members:
            busy = len(member.flights)
            if member.state == READY and busy < member.places and (busy, member.used_at) < least:
                best, least = member, (busy, member.used_at)
        return best

    def _next_batch(self, now: float, first: C) -> Sequence[C]:
        """The first calls that need not wait for others; none if all do."""
        waiting = self.waiting
        calls = self.front(limits.POOL_BATCH_SEARCH * first.kind.batch_size)
        may_wait = self.batch_wait > 0 and len(waiting) < self.max_waiting
        while calls:
            first = calls[0]
            batch, is_full = _batch_of(calls)
            if not self.batch_wait and _is_small(batch) and first.kind.small_batches.goes_alone(len(batch)):
                return (first,)
            due = first.arrived + self.batch_wait
            if is_full or not may_wait or now >= due:
                return batch
            self.due = min(self.due, due)
            calls = [call for call in calls if not call.kind.batch_size or call.group != first.group]
        return ()

    def _send_ahead(self, now: float) -> list[Flight[C]]:
        """All places are taken. Let short calls wait behind other short ones, if that is faster."""
        waiting, first = self.waiting, self.front(1)[0]
        if first.kind.seconds == math.inf:
            return []
        backlog = len(waiting) + sum(len(member.flights) for member in self.members)
        is_large = backlog >= limits.POOL_BACKLOG_CALLS_MIN * len(self.members)
        is_backlog = is_large or first.is_bulk or self.is_series
        if self.is_direct and not is_backlog:
            return []
        way = self.round_trip
        short = max(limits.POOL_SHORT_SECONDS, limits.POOL_SHORT_ROUND_TRIPS * way)
        stock = limits.POOL_AHEAD_SECONDS + way if is_backlog else way
        # A member whose oldest call is this late is held up by something.
        since = now - limits.POOL_START_SECONDS - short - 2 * stock
        members = [
            member
            for member in self.members
            if member.state == READY
            and next(reversed(member.flights)).calls[0].kind.seconds < short
            and next(iter(member.flights)).sent_at > since
        ]
        made: list[Flight[C]] = []
        for place, member in enumerate(sorted(members, key=lambda member: len(member.flights))):
            kind, room = None, 0
            for call in self.front(min(math.ceil(len(waiting) / (len(members) - place)), _MOST)):
                if call.kind is not kind:
                    kind = call.kind
                    if kind.seconds >= short:
                        return made
                    ahead = math.ceil(member.places * stock / max(kind.seconds, 1e-6))
                    room = member.places + min(ahead, _MOST) - len(member.flights)
                if room <= 0:
                    break
                room -= 1
                made.append(self.assign(member, (call,), now, True))
        return made

    def assign(self, member: Member[C], calls: Sequence[C], now: float, is_ahead: bool = False) -> Flight[C]:
        """Make these calls one task of this member."""
        flight = Flight(member, calls, now, is_ahead)
        member.flights[flight], member.used_at = None, now
        for call in calls:
            call.flight = flight
            self.waiting.pop(call, None)
        return flight

    def least_busy(self) -> Member[C]:
        """The member for a call that cannot wait. One that has ended is chosen only if all have."""
        ranks = {READY: 0, UNKNOWN: 1, PROBED: 1, ENDED: 2}
        if self.has_ended:
            return self.members[0]
        return min(self.members, key=lambda member: (ranks[member.state], len(member.flights)))

    def force(self, calls: Iterable[C], now: float) -> list[Flight[C]]:
        """Give these calls to members although none may be free."""
        groups: dict[object, list[C]] = {}
        made = []
        for call in calls:
            if call.kind.batch_size:
                groups.setdefault(call.group, []).append(call)
            else:
                made.append(self.assign(self.least_busy(), (call,), now, True))
        for group in groups.values():
            while group:
                batch, _ = _batch_of(group)
                made.append(self.assign(self.least_busy(), batch, now, True))
                del group[: len(batch)]
        return made

    def ended(self, flight: Flight[C], now: float, ran: float) -> None:
        """The task has ended after a run of so many seconds."""
        member, kind = flight.member, flight.calls[0].kind
        delay = now - flight.sent_at - ran
        if not flight.is_ahead and 0 < delay < self._round_trip:
            self._round_trip = delay
        if delay < limits.POOL_START_SECONDS or delay < limits.POOL_START_SECONDS + self.round_trip:
            member.prompt_at = now
        if not kind.batch_size and not kind.is_stream:
            # One long call counts at once, and is forgotten gradually.
            kind.seconds = ran if not ran < kind.seconds < math.inf else (kind.seconds + ran) / 2
        elif kind.batch_size and not flight.is_ahead and len(member.flights) == 1 and _is_small(flight.calls):
            # The answer may be read much later, if its caller does something else first.
            kind.small_batches.note(len(flight.calls), ran + self.round_trip)
        member.flights.pop(flight, None)

    def drop(self, flight: Flight[C], *, is_suspect: bool) -> None:
        """The task has no run to learn from. If its member `is_suspect`, that has to answer a probe first."""
        member = flight.member
        if is_suspect and member.state == READY:
            member.state = UNKNOWN
        member.flights.pop(flight, None)

    def put_back(self, calls: Sequence[C]) -> None:
        """Let these calls wait again, before all others and in this order."""
        for call in reversed(calls):
            self.waiting[call] = None
            self.waiting.move_to_end(call, last=False)
            call.flight = None

    def split(self, calls: Sequence[C]) -> None:
        """Let the calls of a failed batch run again as two batches, which no other call joins."""
        middle = (len(calls) + 1) // 2
        for half in (calls[:middle], calls[middle:]):
            group = object()
            for call in half:
                call.group = group
        self.put_back(calls)

    def answered(self, member: Member[C], asked_at: float, now: float) -> None:
        """The member has answered a probe."""
        member.state = READY
        if now - asked_at < limits.POOL_START_SECONDS + self.round_trip:
            member.prompt_at = now

    def look(self, members: Iterable[Member[C]], now: float, may_move: Callable[[Flight[C]], bool]) -> float:
        """Find the overdue flights. Returns when the next one may become overdue."""
        patience = limits.POOL_START_SECONDS + self.round_trip
        if all(len(member.flights) > member.places for member in self.members):
            # They have nowhere to go, and in a backlog there are many to look at.
            self.overdue = []
            return now + patience
        overdue, due = [], math.inf
        for member in members:
            for flight in member.flights:
                if now < flight.sent_at + patience:
                    due = min(due, flight.sent_at + patience)
                    break
                if not flight.is_asked and not flight.has_begun and may_move(flight):
                    overdue.append(flight)
        self.overdue = overdue
        return due

    def free_beside(self, member: Member[C]) -> list[Member[C]]:
        """The other members that would take a call now."""
        return [
            other
            for other in self.members
            if other is not member and other.state == READY and len(other.flights) < other.places
        ]

    def recall(self, now: float) -> list[Flight[C]]:
        """The overdue flights to take back: those of one member for each other one that is free and prompt.

        Several processes may share the members. If calls moved to any member that seems free, they could lose
        their places in line again and again.
        """
        prompt = sum(now - member.prompt_at < limits.POOL_PROMPT_SECONDS for member in self._relief())
        if not prompt:
            return []
        stuck = set(list(dict.fromkeys(flight.member for flight in self.overdue))[:prompt])
        chosen = [flight for flight in self.overdue if flight.member in stuck]
        self.overdue = [flight for flight in self.overdue if flight.member not in stuck]
        return [flight for flight in chosen if flight in flight.member.flights]

    def doubt(self) -> None:
        """Overdue flights remain. Let a free member prove by a probe that it would start them."""
        self.overdue = [flight for flight in self.overdue if flight in flight.member.flights]
        if self.overdue:
            for member in self._relief()[:1]:
                member.state = UNKNOWN

    def _relief(self) -> list[Member[C]]:
        stuck = {flight.member for flight in self.overdue}
        return [member for member in self.free_beside(self.overdue[0].member) if member not in stuck]

    def repair(self, members: Iterable[Member[C]]) -> None:
        """After an interrupt, a call that is in two places stays in its newest flight."""
        for member in members:
            for flight in member.flights:
                for call in flight.calls:
                    if call.flight is None:
                        call.flight = flight
                    self.waiting.pop(call, None)


_MOST = limits.POOL_AHEAD_CALLS_MAX


def _is_small(batch: Sequence[Call]) -> bool:
    return len(batch) <= small_batches.SIZE_MAX and all(call.rows == 1 for call in batch)


def _batch_of(calls: Sequence[C]) -> tuple[list[C], bool]:
    """The first call with those that may join it, and whether no further one would fit."""
    first = calls[0]
    batch, room, group = [first], first.kind.batch_size - first.rows, first.group
    for call in islice(calls, 1, None):
        if room <= 0:
            break
        if call.group == group:
            if call.rows > room:
                return batch, True
            batch.append(call)
            room -= call.rows
    return batch, room <= 0
