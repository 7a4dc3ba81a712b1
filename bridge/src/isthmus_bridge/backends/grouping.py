"""The common part of all backends: calls are grouped, and each group is one task of the engine.

A task of an engine costs between a tenth of a millisecond and several milliseconds, so calls of short
functions share one. A group contains as many calls as run in `GROUP_SECONDS`, according to earlier calls of
the function. Calls of unknown functions and second attempts are sent alone, since the first attempt may have
killed its worker.

An unexpectedly long call delays the rest of its group. If the process dies, every unfinished call of the
group counts as possibly started.

A subclass adds an engine with four methods: `connect`, `slots`, `send` and `stop`. The engine's callbacks may
come from any thread, and must call `ended`, `failed` or `disconnected`.
"""

from __future__ import annotations

import abc
import collections
import itertools
import math
import os
import threading
import time
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple

from isthmus_bridge.backends import base, kept, remote
from isthmus_bridge.backends.base import Backend, BackendError, Call, CallId, Health, Outcome
from isthmus_bridge.backends.group import Group
from isthmus_bridge.tasks import references

if TYPE_CHECKING:
    from collections.abc import Sequence

    from isthmus_bridge.tasks.results import Part

__all__ = ["Group", "GroupingBackend"]

GROUP_SECONDS = 0.1
"""The amount of work in a group: much more than the overhead of an engine's task."""
AHEAD_SECONDS = 0.2
"""The amount of work that waits in the engine for each slot.

It covers the time from the end of a group until the engine has the next one. A slow engine gets
`OVERHEADS_AHEAD` times its overhead instead, but at most `AHEAD_SECONDS_MAX`.
"""
OVERHEADS_AHEAD = 3
AHEAD_SECONDS_MAX = 2.0
GROUP_CALLS_MAX = 512
GROUP_BYTES_MAX = 1 << 20
"""The size of the arguments in a group of several calls."""
CALL_SECONDS_MIN = 30e-6
"""The overhead of a call in addition to its function."""
FUNCTIONS_MAX = 10_000
"""The number of functions whose run times are remembered."""
RECONNECT_SECONDS = (0.2, 5.0)
"""The first and the longest pause between two attempts to reach an unavailable engine."""
LATE_SECONDS = 1.0
"""The delay before a call is ended by force if its worker did not enforce its time limit and grace period."""
SILENCE_SECONDS = 20.0
"""An engine that does not answer for this long counts as lost. A large graph can block it for seconds."""
REST_SECONDS = 1.0
"""The pause after an engine has refused a call."""
SENDS_MAX = 20
"""How often a call is offered to an engine that refuses it."""


class _Event(NamedTuple):
    """A message from the engine to the thread that calls `outcomes`."""

    kind: int
    name: str
    reply: Any = None
    reason: int = base.NO_REASON
    detail: str = ""
    may_have_run: bool = True


_ENDED, _FAILED, _LEFT_OUT, _BEGUN = range(4)


class GroupingBackend(Backend):
    """A backend that is based on four methods of an engine."""

    groups_per_slot = 2
    """Groups per slot that the engine has at once: one runs and one waits. More wait if they are short.

    Use 1 if waiting calls cannot be cancelled.
    """

    group_seconds = GROUP_SECONDS
    """The amount of work in a group. More suits an engine whose tasks are expensive."""

    keeps_values = False
    """Whether the engine keeps the reply of a group while `Group.handle` exists.

    `send` must then provide the replies in `Group.replies`, and call `lost_reply` if one is lost.
    """

    def __init__(self, title: str) -> None:
        self._title = title
        """The name and address of the engine, for messages."""
        self._mail: collections.deque[_Event] = collections.deque()
        self._ready: list[Outcome] = []
        self._started: list[CallId] = []
        self._groups: dict[str, Group] = {}
        self._places: dict[CallId, tuple[Group, int]] = {}
        self._seconds: dict[bytes, float] = {}
        """The measured run time of a call, by the digest of its function."""
        self._value_bytes: dict[bytes, int] = {}
        """The size of the last value of each function that returned a large one."""
        self._limits: dict[tuple[int, bytes], str] = {}
        """What functions needed and could not have here, by session and digest.

        See `runtime.engine_calls`.
        """
        self._connection = 0
        """The number of times that the engine was connected."""
        self._recent = 1
        """The size of the most recent group."""
        self._recent_seconds = AHEAD_SECONDS
        """The expected run time of this group."""
        self._overhead = 0.0
        """How much longer than its calls a group took that did not wait for others, in seconds."""
        self._names = itertools.count()
        self._prefix = f"isthmus-{os.getpid():x}-{time.time_ns():x}"
        self._health = Health(False)
        self._usable = Health(True)
        """Whether the engine can run calls while it is connected. It may have no suitable worker."""
        self._lock = threading.Lock()
        self._connecting = False
        self._rests_until = 0.0
        self._closed = threading.Event()

    # Methods for subclasses to implement.

    @abc.abstractmethod
    def connect(self) -> None:
        """Connect to the engine. Called in a thread of its own.

        Raise `BackendError` if another try is pointless.
        """

    @abc.abstractmethod
    def send(self, group: Group) -> None:
        """Make the engine run `remote.run(group.name, group.task)` once."""

    @abc.abstractmethod
    def stop(self, group: Group) -> None:
        """Stop the calls in `group.stopped`.

        If possible, remove calls that have not started from the engine's queue.
        """

    def kill(self, group: Group) -> None:
        """End a group by force, because its calls did not stop in time."""

    def watch(self) -> None:
        """Check whether the engine is still available. Called with each `outcomes`."""

    # Methods for the engine's callbacks; they may be called from any thread.

    def ended(self, name: str, reply: Any) -> None:
        """A group has ended. `reply` is the result of `remote.run` or `boot.run`."""
        self._say(_Event(_ENDED, name, reply))

    def failed(self, name: str, reason: int, detail: str, *, may_have_run: bool) -> None:
        """The engine has no result for a group."""
        self._say(_Event(_FAILED, name, None, reason, detail, may_have_run))

    def refused(self, group: Group, detail: str) -> None:
        """The engine has not accepted a group. Its calls are offered again after a pause."""
        reason = base.WORKER_LOST if group.calls[0].id.attempt < SENDS_MAX else base.UNSERVABLE
        self._rests_until = time.monotonic() + REST_SECONDS
        self.failed(group.name, reason, f"{self._title} refused it: {detail}", may_have_run=False)

    def lacks_argument(self, name: str, error: BaseException) -> None:
        """The engine could not provide the value of a reference, so the only call of this group fails."""
        self.ended(name, remote.failure(error))

    def lost_reply(self, name: str) -> None:
        """The engine has lost a value that this group needs, so its calls have not started."""
        words = f"{self._title} has lost a value that it kept"
        self.failed(name, base.WORKER_LOST, words, may_have_run=False)

    def left_out(self, name: str, places: Sequence[int]) -> None:
        """These calls of a group have not started and will not start."""
        self._say(_Event(_LEFT_OUT, name, tuple(places)))

    def begun(self, name: str) -> None:
        """A group is running. This need not be reported for groups that end soon."""
        self._say(_Event(_BEGUN, name))

    def doubtful(self) -> list[Group]:
        """The groups for which `begun` should be called if they are running."""
        now, groups = time.monotonic(), list(self._groups.values())
        return [group for group in groups if not group.has_begun and now - group.since > group.begun_seconds]

    @property
    def is_connected(self) -> bool:
        """Whether the engine was reached, and has not been lost since."""
        return self._health.is_ready

    def wait_closed(self, seconds: float) -> bool:
        """Wait for `close`, at most this long. Returns whether the backend is closed."""
        return self._closed.wait(seconds)

    def _say(self, event: _Event) -> None:
        self._mail.append(event)
        self.notify()

    def disconnected(self, detail: str, *, keeps_groups: bool = False) -> None:
        """The engine was lost, with all its groups unless `keeps_groups` is true. Starts to reconnect."""
        with self._lock:
            if self._connecting or self._closed.is_set():
                return
            self._connecting = True
        self._health = Health(False, f"{self._title} is not available: {detail}")
        if not keeps_groups:
            for name in list(self._groups):
                self.failed(name, base.WORKER_LOST, f"{self._title} was lost: {detail}", may_have_run=True)
        threading.Thread(target=self._reconnect, name="isthmus-connect", daemon=True).start()

    def _reconnect(self, *, is_first: bool = False) -> None:
        pause, longest = RECONNECT_SECONDS
        if not is_first:
            # If each connection fails immediately, there must be a pause between two tries.
            self._closed.wait(pause)
        while not self._closed.is_set():
            try:
                self.connect()
            except BackendError as error:
                self._health = Health(False, f"{self._title}: {error}", is_final=True)
                break
            except Exception as error:
                words = f"{type(error).__name__}: {error}".splitlines()[0]
                self._health = Health(False, f"{self._title} cannot be reached ({words}). Is it running?")
                self.notify()
                self._closed.wait(pause)
                pause = min(2 * pause, longest)
            else:
                self._connection += 1
                self._health = Health(True)
                break
        self._connecting = False
        self.notify()

    def start(self) -> None:
        """Start to connect. Subclasses call this at the end of `__init__`."""
        self._connecting = True
        first = partial(self._reconnect, is_first=True)
        threading.Thread(target=first, name="isthmus-connect", daemon=True).start()

    # The interface `Backend`.

    def health(self) -> Health:
        """See `Backend`."""
        return self._usable if self._health.is_ready else self._health

    def awaits_workers(self) -> bool:
        """See `Backend`."""
        return self._health.is_ready and not (self._usable.is_ready and self.slots())

    def capacity(self) -> int:
        """See `Backend`."""
        if not self._health.is_ready or time.monotonic() < self._rests_until:
            return 0
        per_slot = self.groups_per_slot
        if per_slot > 1:
            ahead = min(max(AHEAD_SECONDS, OVERHEADS_AHEAD * self._overhead), AHEAD_SECONDS_MAX)
            per_slot = max(per_slot, 1 + math.ceil(ahead / self._recent_seconds))
        return max(0, per_slot * self.slots() - len(self._groups)) * self._recent

    def submit(self, calls: Sequence[Call]) -> None:
        """See `Backend`."""
        waiting: dict[Any, list[Call]] = {}
        room: dict[Any, tuple[int, int]] = {}
        # A few calls are distributed over all idle slots.
        idle = self.slots() - len(self._groups)
        share = math.ceil(len(calls) / idle) if idle > 0 else GROUP_CALLS_MAX
        for call in calls:
            if call.can_move and (limit := self._limits.get((call.id.session, _key(call)))):
                self._ready.append(Outcome(call.id, base.REFUSED, base.UNSERVABLE, limit))
                continue
            size = min(self._group_size(call), share)
            if size == 1:
                self._go([call])
                continue
            # Equal groups, because a small rest would cost the engine as much as a full group.
            size = min(math.ceil(len(calls) / max(1, round(len(calls) / size))), share)
            kind = (call.id.session, len(call.setups), call.options)
            together = waiting.setdefault(kind, [])
            together.append(call)
            most, bytes_left = room.get(kind, (GROUP_CALLS_MAX, GROUP_BYTES_MAX))
            # The values of a group are kept together, so large ones should not be in the same group.
            bytes_left -= base.size_of(call.arguments, *call.values) + self._value_bytes.get(_key(call), 0)
            most = min(most, size)
            room[kind] = most, bytes_left
            if len(together) >= most or bytes_left <= 0:
                self._go(together)
                del waiting[kind], room[kind]
        for together in waiting.values():
            self._go(together)

    def _goes_alone(self, call: Call) -> bool:
        return call.id.attempt > 1 or bool(references.found(call.arguments[1]))

    def _group_size(self, call: Call) -> int:
        if self._goes_alone(call):
            return 1
        seconds = self._seconds.get(_key(call), AHEAD_SECONDS)
        self._recent = max(1, min(GROUP_CALLS_MAX, int(self.group_seconds / seconds)))
        self._recent_seconds = self._recent * seconds
        return self._recent

    def _go(self, calls: list[Call]) -> None:
        sent, replies = kept.replace(calls, self._connection)
        group = Group(f"{self._prefix}-{next(self._names)}", calls, remote.task(sent), replies)
        group.is_direct = len(self._groups) < self.slots()
        for index, call in enumerate(calls):
            self._places[call.id] = group, index
        self._groups[group.name] = group
        try:
            self.send(group)
        except Exception as error:
            self.refused(group, f"{type(error).__name__}: {error}")

    def cancel(self, calls: Sequence[CallId], *, running: bool) -> None:
        """See `Backend`."""
        touched: dict[str, Group] = {}
        for name in calls:
            if name in self._places:
                group, index = self._places[name]
                group.stopped[index] = running or group.stopped.get(index, False)
                touched[group.name] = group
        for group in touched.values():
            if running:
                group.until = min(group.until, time.monotonic() + group.options.grace)
            try:
                self.stop(group)
            except Exception as error:
                # The engine is not available. Its calls are returned.
                self.disconnected(f"{type(error).__name__}: {error}")

    def outcomes(self) -> list[Outcome]:
        """See `Backend`."""
        # Before `watch`, which must not find a group that `send` has failed to send.
        self._read_mail()
        self.watch()
        now = time.monotonic()
        for group in [group for group in self._groups.values() if group.until <= now]:
            group.until = float("inf")
            # If several calls share a time limit, it is not known which of them exceeded it.
            group.is_late = not group.stopped and len(group.calls) == 1
            self.kill(group)
        self._read_mail()
        ready, self._ready = self._ready, []
        return ready

    def _read_mail(self) -> None:
        while self._mail:
            event = self._mail.popleft()
            found = self._groups.get(event.name)
            if found is not None and self._is_over(found, event):
                del self._groups[event.name]
                for call in found.calls:
                    del self._places[call.id]

    def started(self) -> Sequence[CallId]:
        """See `Backend`."""
        started, self._started = self._started, []
        return started

    def _is_over(self, group: Group, event: _Event) -> bool:
        """Process a message about a group. Returns whether the group has ended."""
        if event.kind == _BEGUN:
            group.has_begun = True
            if group.options.timeout is not None:
                # Normally the worker enforces the time limit. This is for workers that do not respond.
                longest = group.options.timeout * len(group.calls) + group.options.grace + LATE_SECONDS
                group.until = min(group.until, time.monotonic() + longest)
            self._started += [call.id for index, call in enumerate(group.calls) if index not in group.told]
            return False
        if event.kind == _LEFT_OUT:
            for index in event.reply:
                if index not in group.told:
                    self._missing(group, index, event._replace(may_have_run=False))
            return len(group.told) == len(group.calls)
        if event.kind == _ENDED and not isinstance(event.reply, str):
            self._take(group, remote.unpack(event.reply))
            return True
        if event.kind == _ENDED:
            # The worker could not run the group at all; see `boot.install`.
            event = _Event(_FAILED, "", None, base.UNSERVABLE, event.reply, may_have_run=False)
        for index in range(len(group.calls)):
            if index not in group.told:
                self._missing(group, index, event)
        return True

    def _take(self, group: Group, results: list[remote.Result | None]) -> None:
        if group.is_direct:
            ran = sum(result.ran for result in results if result is not None)
            overhead = max(0.0, time.monotonic() - group.since - ran)
            # A single slow group, for which the engine may have started a process, should not count for long.
            self._overhead = min(overhead, self._overhead + overhead / 4)
        for index, (call, result) in enumerate(zip(group.calls, results, strict=True)):
            if index in group.told:
                continue
            if result is None or (result.reason == base.CLIENT_REQUEST and index not in group.stopped):
                self._missing(group, index, _Event(_FAILED, "", may_have_run=result is not None))
                continue
            parts = tuple(
                (kind, codec, _plain(data), tuple(map(_plain, buffers)))
                for kind, codec, data, buffers in result.parts
            )
            outcome = Outcome(call.id, result.status, result.reason, result.detail, parts, result.ran)
            if result.limit and call.can_move and not call.is_idempotent:
                # The scheduler only learns from refusals, so the next call is refused before it starts.
                if len(self._limits) >= FUNCTIONS_MAX:
                    self._limits.clear()
                self._limits[call.id.session, _key(call)] = result.limit
            if result.status == base.VALUE:
                self._learn(call, result.ran)
                if self.keeps_values and self._is_large(call, parts[0]):
                    outcome = outcome._replace(kept=kept.Kept(group.handle, index, self._connection))
            self._ready.append(outcome)

    def _is_large(self, call: Call, value: Part) -> bool:
        """Whether a value is worth keeping. If so, later calls of its function are in smaller groups."""
        _, _, data, buffers = value
        size = sum(memoryview(one).nbytes for one in (data, *buffers))
        if size < kept.BYTES_MIN:
            self._value_bytes.pop(_key(call), None)
            return False
        self._value_bytes[_key(call)] = size
        return True

    def _missing(self, group: Group, index: int, why: _Event) -> None:
        """Handle a call without a result: cancelled if this was requested, otherwise returned."""
        group.told.add(index)
        name = group.calls[index].id
        if index in group.stopped and (group.stopped[index] or not why.may_have_run):
            self._ready.append(Outcome(name, base.CANCELLED, base.CLIENT_REQUEST))
            return
        if group.is_late:
            words = "It exceeded its time limit and did not stop, so it was killed or abandoned."
            self._ready.append(Outcome(name, base.TIMED_OUT, base.EXECUTION_TIMEOUT, words))
            return
        status = base.REFUSED if why.reason == base.UNSERVABLE else base.LOST
        self._ready.append(
            Outcome(name, status, why.reason, why.detail, is_given_back=True, may_have_run=why.may_have_run)
        )

    def _learn(self, call: Call, seconds: float) -> None:
        # After a long call, groups become small quickly; after short calls, they grow slowly. Other calls in
        # the same group have to wait for a long one.
        key = _key(call)
        seconds = max(seconds, CALL_SECONDS_MIN)
        before = self._seconds.get(key, seconds)
        if len(self._seconds) >= FUNCTIONS_MAX:
            self._seconds.clear()
            self._value_bytes.clear()
        weight = 0.5 if seconds > before else 0.1
        self._seconds[key] = before + weight * (seconds - before)

    def close(self) -> None:
        """See `Backend`."""
        self._closed.set()


def _key(call: Call) -> bytes:
    return b"" if call.function is None else call.function.digest


def _plain(data: Any) -> Any:
    return data if type(data) is bytes else memoryview(data)
