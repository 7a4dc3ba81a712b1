"""Detects calls that a Celery cluster has lost.

Celery delivers the message of a killed worker again only after the visibility timeout, an hour by default, or
never if the message was acknowledged. This module therefore asks the workers every `LOOK_SECONDS` which tasks
they have. A worker that is shutting down does not answer, but `task` tells Redis what it still runs.

A `solo` worker does not answer while it runs a call, so it gets no other calls during a long one. A CPU-bound
call blocks a whole `gevent` worker, which then counts as lost. Workers with the same name count as one, and
their alternating answers look like restarts.
"""

from __future__ import annotations

import contextlib
import threading
import time
from typing import TYPE_CHECKING, Any, Protocol

from kombu.exceptions import ChannelError

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

__all__ = ["Watch"]

LOOK_SECONDS = 2.0
ANSWER_SECONDS = 1.0
"""How long workers have to answer."""
SILENT_SECONDS = 12.0
"""A worker that does not answer for this long is considered dead. A shorter pause has no consequences."""
YOUNG_SECONDS = 3.0
"""Tasks sent more recently than this may not have reached a worker."""
REPLY_SECONDS = 0.5
"""The time until the last reply of a process that died has arrived."""
ROUNDS = 2
"""How often a task must be missing at a worker that answers before it is given up.

Its reply may be on its way.
"""


class _Backend(Protocol):
    """What the watch needs of `CeleryBackend`."""

    app: Any

    @property
    def is_connected(self) -> bool: ...
    def wait_closed(self, seconds: float) -> bool: ...
    def has(self, name: str) -> bool: ...
    def state(self, name: str) -> tuple[bool, str]: ...
    def claims(self, names: Sequence[str]) -> dict[str, str]: ...
    def alive(self, names: Sequence[str]) -> set[str]: ...
    def ended_silently(self, name: str, limited: Collection[str]) -> None: ...
    def claim(self, name: str) -> bool: ...
    def check_own_queue(self) -> None: ...
    def seen_active(self, name: str) -> None: ...
    def given_up(self, name: str, detail: str, *, may_have_run: bool) -> None: ...
    def lost(self, detail: str) -> None: ...


class Watch:
    """Asks the workers regularly, in a thread of its own."""

    def __init__(self, backend: _Backend) -> None:
        self._backend = backend
        self._sent: dict[str, float] = {}
        self._missing: dict[str, int] = {}
        self._heard: dict[str, float] = {}
        """When each worker last answered."""
        self._processes: dict[str, Any] = {}
        self._children: dict[str, frozenset[int]] = {}
        """The processes of each worker that run its tasks."""
        self._last_loss = 0.0
        self.looked = 0.0
        """When the workers were last asked."""
        self.slots = 0
        self._slots: dict[str, int] = {}
        self._has_task: dict[str, bool] = {}
        """Whether each worker has loaded `task`, if it has answered that."""
        self.all_have_task = self.lack_task = self.knows_queues = self._had_plain_worker = False
        self._unguarded: dict[str, set[str]] = {}
        """The workers without `task.admit`, each with its tasks that have `acks_late`."""
        self.all_guard = self._had_unguarded = False
        self._unseen: set[str] = set()
        """What was nowhere in an idle app in the last round."""
        self.queues: list[str] = []
        """The queues that the workers read."""
        self._readers: dict[str, Any] = {}
        """The worker processes when the queues were last listed."""
        threading.Thread(target=self._serve, name="isthmus-celery-watch", daemon=True).start()

    def add(self, name: str) -> None:
        """A group or task was sent."""
        self._sent[name] = time.monotonic()

    def note_loss(self) -> None:
        """Messages that were sent before now may be gone."""
        self._last_loss = time.monotonic()

    def may_read(self, queue: str) -> bool:
        """Whether a worker reads this queue. If none does, they are asked again, because one may begin to."""
        if queue in self.queues or not self.knows_queues:
            return True
        self._readers = {}
        return False

    def may_repeat(self, task: str) -> bool:
        """Whether a worker would start this registered task again if its broker delivers it again."""
        return any(task in late for late in list(self._unguarded.values()))

    def look(self) -> bool:
        """Ask the workers for their state. Returns false if none answers."""
        inspect = self._backend.app.control.inspect(timeout=ANSWER_SECONDS)
        stats = inspect.stats() or {}
        now = self.looked = time.monotonic()
        for worker, told in stats.items():
            if self._processes.get(worker, told.get("pid")) != told.get("pid"):
                # Another worker has taken its name.
                self._has_task.pop(worker, None)
                self._last_loss = now
            self._processes[worker] = told.get("pid")
            self._heard[worker] = now
            # The pool of an autoscaler reports its least size, and grows only when it gets more tasks.
            most = told.get("autoscaler", {}).get("max") or told.get("pool", {}).get("max-concurrency", 1)
            self._slots[worker] = int(most)
            self._children[worker] = frozenset(told.get("pool", {}).get("processes", ()))
        for worker in [worker for worker, heard in self._heard.items() if now > heard + SILENT_SECONDS]:
            del self._heard[worker], self._processes[worker], self._children[worker], self._slots[worker]
            self._has_task.pop(worker, None)
            self._unguarded.pop(worker, None)
            self._last_loss = now
        self._look_for_task(inspect)
        if stats and self._readers != self._processes:
            answers = inspect.active_queues() or {}
            queues = {one["name"] for own in answers.values() for one in own}
            if answers.keys() >= self._processes.keys():
                self._readers = dict(self._processes)
            else:
                queues.update(self.queues)
            self.queues = sorted(queues)
            self.knows_queues |= self._readers == self._processes
            self._backend.check_own_queue()
        self.slots = sum(self._slots.values())
        return bool(stats)

    def _look_for_task(self, inspect: Any) -> None:
        if self._processes.keys() - self._has_task.keys():
            self.all_have_task = self.all_guard = False
            for worker, names in (inspect.registered("guards_starts", "acks_late") or {}).items():
                self._has_task[worker] = any("isthmus.run" in name for name in names)
                if any("guards_starts=True" in name for name in names):
                    self._unguarded.pop(worker, None)
                else:
                    self._unguarded[worker] = _tasks_with("acks_late=True", names)
                    self._had_unguarded = True
        if answers := {self._has_task.get(worker) for worker in self._processes}:
            # A worker that was lost may have taken tasks without telling.
            self._had_plain_worker |= False in answers
            self.all_have_task = answers == {True} and not self._had_plain_worker
            self.all_guard = self.all_have_task and not self._had_unguarded
            self.lack_task = answers == {False}

    def _serve(self) -> None:
        backend = self._backend
        while not backend.wait_closed(LOOK_SECONDS):
            if not backend.is_connected:
                continue
            try:
                self._round()
            except Exception as error:
                if not backend.wait_closed(0):
                    backend.lost(f"{type(error).__name__}: {error}")

    def _round(self) -> None:
        backend = self._backend
        for name in [name for name in list(self._sent) if not backend.has(name)]:
            self._sent.pop(name, None)
            self._missing.pop(name, None)
        # Read the claims first, so that the list of processes includes all that have claimed something.
        claims = backend.claims(list(self._sent))
        self.look()
        alive = backend.alive(list(self._sent))
        if not self._heard:
            self.note_loss()
            if not alive:
                # Before their calls are given up, which would come back at once.
                backend.lost("none of its workers answers")
        self._give_up_dead(claims)
        now = time.monotonic()
        old = [
            name for name, sent in list(self._sent.items()) if now > sent + YOUNG_SECONDS or not self._heard
        ]
        if not old:
            return
        inspect = backend.app.control.inspect(timeout=ANSWER_SECONDS)
        answers: dict[str, Any] = (inspect.query_task(*old) or {}) if self._heard else {}
        known = {name: state for answer in answers.values() for name, (state, _) in answer.items()}
        known |= dict.fromkeys(alive, "active")
        for name in old:
            if known.get(name) == "active":
                backend.seen_active(name)
            if name in known:
                self._missing.pop(name, None)
            else:
                self._judge(name, answers.keys())
        if self._had_unguarded:
            self._look_for_silent_ends(
                {name for name in old if name not in known and name not in self._missing}
            )

    def _look_for_silent_ends(self, unseen: set[str]) -> None:
        """Find tasks that raised `Ignore` on a worker that does not report this.

        Such a task looks like one that waits, unless there is nothing left in the app that it could wait for.
        """
        before, self._unseen = self._unseen, set()
        if not unseen or not self._heard or not self._are_queues_empty():
            return
        inspect = self._backend.app.control.inspect(timeout=ANSWER_SECONDS, limit=len(self._heard))
        for ask in (inspect.scheduled, inspect.reserved, inspect.active):
            answers = ask() or {}
            # A task that Isthmus has not sent may be a step of a chain that replaces one of ours.
            held = [one.get("request", one)["id"] for own in answers.values() for one in own]
            if answers.keys() != self._heard.keys() or unseen.intersection(held):
                return
            if not all(name.startswith("isthmus-") for name in held):
                return
        # Workers do not list what waits for a rate limit.
        answers = inspect.registered("rate_limit") or {}
        # Of workers with equal names, only one was heard above.
        replies = self._backend.app.control.ping(timeout=ANSWER_SECONDS)
        if answers.keys() == self._heard.keys() and len(replies) == len(answers):
            self._unseen = unseen
            limited = _tasks_with("rate_limit=", [name for names in answers.values() for name in names])
            for name in unseen & before:
                self._backend.ended_silently(name, limited)

    def _are_queues_empty(self) -> bool:
        with self._backend.app.connection_for_read() as connection:
            for queue in self.queues:
                # An empty queue does not exist in Redis.
                with contextlib.suppress(ChannelError), connection.channel() as channel:
                    if channel.queue_declare(queue, passive=True).message_count:
                        return False
        return True

    def _give_up_dead(self, claims: dict[str, str]) -> None:
        """Give up groups that were claimed by a process that no longer exists."""
        dead = []
        for name, claim in claims.items():
            worker, _, pid = claim.partition(" ")
            # An earlier list of processes may lack one that was started since then.
            children = self._children[worker] if self._heard.get(worker) == self.looked else None
            if children and int(pid) not in children:
                dead.append((name, f"the process that ran it on {worker} died"))
        if dead and not self._backend.wait_closed(REPLY_SECONDS):
            for name, words in dead:
                if self._backend.has(name):
                    self._backend.given_up(name, words, may_have_run=True)

    def _judge(self, name: str, answered: Collection[str]) -> None:
        """Decide about a task that no worker reports: it is in a queue, has just ended, or is lost."""
        backend = self._backend
        is_waiting, claim = backend.state(name)
        worker = claim.partition(" ")[0]
        may_have_run = True
        if worker:
            words = f"the worker {worker} was lost"
            if worker in self._heard:
                if worker not in answered:
                    return
                words = f"the process that ran it on {worker} died"
        elif is_waiting:
            if self._sent.get(name, float("inf")) > self._last_loss:
                return
            # It is still in the queue, or was taken by a worker that died before starting it.
            words = "the worker or broker that had it was lost"
            may_have_run = not backend.claim(name)
        else:
            words = "the app's broker or store has lost it"
        self._missing[name] = self._missing.get(name, 0) + 1
        if self._missing[name] >= ROUNDS or not may_have_run or not self._heard:
            backend.given_up(name, words, may_have_run=may_have_run)


def _tasks_with(setting: str, entries: Sequence[str]) -> set[str]:
    """The names in those entries of `inspect.registered` that have a setting: `name [setting ...]`."""
    return {entry.rpartition(" [")[0] for entry in entries if setting in entry.rpartition(" [")[2]}
