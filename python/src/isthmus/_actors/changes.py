"""The actors of a pool: waits until they are ready, and adds, removes and replaces them."""

from __future__ import annotations

import contextlib
import logging
import math
import re
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import TimeoutError as FutureTimeoutError
from typing import Any, Final, NamedTuple

from isthmus_bridge.tasks import actors

from .._base.threaded import stop_of_thread
from .._session.threads.waiting import Condition
from .._tasks.owner import session_of, ship_edits
from ..errors import ActorEnded, ClusterError, ExecutorCrashed, RemoteError, TaskRefused
from . import limits
from .creation import Recipe
from .handle import Actor
from .member_target import MemberTarget
from .queueing.core import ENDED, READY, UNKNOWN
from .queueing.front import Front
from .queueing.members import Replica
from .service import request
from .serving import Serving

_log: Final = logging.getLogger("isthmus")


class Plan(NamedTuple):
    """How the members of a pool are made."""

    #: Checks another class with the settings and the options of the pool.
    recipe_for: Callable[[Any], Recipe]
    recipe: Recipe
    args: tuple[Any, ...]
    kwargs: dict[str, Any]

    def make(self) -> Replica:
        """Start an actor."""
        return Replica(self.recipe.make(self.args, self.kwargs), self.recipe.concurrency)

    def check(self, serving: Serving | None) -> None:
        """Raise `AttributeError` if the class lacks a method that is to take batches."""
        about = self.recipe.about
        for method in serving.batching if serving else ():
            if about.methods is not None and method not in about.methods and not method.startswith("_"):
                raise actors.no_method(about.type, method, about.methods)


class Membership:
    """The actors of a pool, with their queue in the present session."""

    def __init__(self, members: Sequence[Replica], plan: Plan | None, serving: Serving | None) -> None:
        self.client, self.serving = members[0].target.client(), serving
        self.plan, self._is_closed = plan, False
        self._changing = threading.Lock()
        self.front = self._new_front(members)

    def _known_plan(self) -> Plan:
        if self.plan is None:
            raise TypeError("this pool was made of existing actors: use Client.actor_pool to change it later")
        return self.plan

    def _new_front(self, members: Sequence[Replica]) -> Front:
        front = Front(session_of(self.client), self.serving)
        front.members = front.queue.members = members
        front.step()
        return front

    def current(self) -> Front:
        """The queue for new calls. A forked child has one of its own, and so has a renewed session."""
        front = self.front
        if front.ledger.has_failed and (engine := session_of(self.client).engine) is not front.engine:
            made = self._new_front([Replica(one.target, one.places) for one in self.members])
            # Another thread may have been faster.
            with engine.outbox.lock:
                if self.front is front:
                    self._changing, self.front = threading.Lock(), made
        return self.front

    @property
    def members(self) -> Sequence[Replica]:
        """Those that get new calls."""
        return self.front.queue.members  # type: ignore[return-value]

    def handle(self, member: Replica) -> Actor:
        """See `ActorPool.actors`."""
        if member.handle is None:
            member.handle = Actor(member.target if self.serving else MemberTarget(member.target, self._send))
        handle: Actor = member.handle
        return handle

    def _send(self) -> None:
        front = self.front
        if (front.queue.waiting or front.parked) and not front.ledger.has_failed:
            front.flush()

    def ready(self, timeout: float | None) -> None:
        """See `ActorPool.ready`."""
        front = self.current()
        self._check_open()
        with front.lock:
            # An actor without calls may have died unnoticed.
            for member in self.members:
                if member.state == READY and not member.flights:
                    member.state = UNKNOWN
        self._wait_until_ready(front, lambda: self.members, timeout)
        if front.queue.has_ended:
            _raise_why_ended(self.members[0])

    def _wait_until_ready(
        self, front: Front, members: Callable[[], Sequence[Replica]], timeout: float | None
    ) -> None:
        def starting() -> list[Replica]:
            for member in members():
                if member.state == ENDED and not member.was_ready:
                    return []
            return [member for member in members() if member.state not in (READY, ENDED)]

        def is_over() -> bool:
            front.step()
            return front.ledger.refusal is not None or not starting()

        began = time.monotonic()
        end, held_since = math.inf if timeout is None else began + timeout, math.inf
        front.sends_probes = True
        try:
            while True:
                left = max(0.0, end - time.monotonic())
                if front.engine.wait_for(Condition(is_over), min(left, limits.POOL_FIND_SECONDS)):
                    break
                now, late = time.monotonic(), starting()
                why = self._held_up(front, late) if late and now < end else ""
                held_since = min(held_since, now) if why else math.inf
                if now - held_since >= limits.POOL_HELD_UP_SECONDS:
                    raise TaskRefused(
                        f"an actor of the pool {why}. The pool's own actors hold these resources, and new "
                        "ones start beside them: make the pool smaller with resize first, or add a worker"
                    )
                if late and now >= end:
                    raise FutureTimeoutError(
                        f"{len(late)} of the {len(members())} actors of the pool are not ready after "
                        f"{timeout} seconds"
                    )
        finally:
            front.sends_probes = not front.ledger.detached
        if front.ledger.refusal is not None:
            raise front.submitter.refusal()
        for member in members():
            if member.state == ENDED and not member.was_ready:
                _raise_why_ended(member)

    def _held_up(self, front: Front, late: Sequence[Replica]) -> str:
        """The scheduler's words, if only actors of this pool keep the first from starting.

        Raises `ExecutorCrashed` if it cannot load.
        """
        member = min(late, key=lambda one: one.was_ready)
        row = self._row(member)
        if not member.was_ready and row.get("restarts", 0) >= limits.POOL_FAILED_STARTS_MAX:
            raise ExecutorCrashed(
                f"the actor {member.target.id} of the pool has failed {row['restarts']} times in its "
                "constructor, and was never ready. The cluster's log has the causes"
            )
        words = str(row.get("held_up") or "")
        own = {one.target.id for one in front.members if not one.is_leaving}
        holders = set(re.findall(r"\b[0-9a-f]{16}-\d+", words))
        return words.partition(";")[0] if holders and holders <= own else ""

    def _row(self, member: Replica) -> dict[str, Any]:
        """What the scheduler knows of an actor; empty if it has ended."""
        return request(self.client, "find", member.target.id).result() or {}

    @contextlib.contextmanager
    def _change(self) -> Iterator[Front]:
        """One change follows another."""
        front, stop = self.current(), stop_of_thread.get()
        changing = self._changing
        while not changing.acquire(timeout=limits.POOL_FIND_SECONDS):
            if stop is not None:
                stop.raise_if_cancelled()
        try:
            self._check_open()
            yield front
        finally:
            changing.release()

    def _check_open(self) -> None:
        if self._is_closed:
            raise ActorEnded("the pool was closed or killed: make a new one")

    def resize(self, size: int) -> None:
        """See `ActorPool.resize`."""
        with self._change() as front:
            self.note_ended()
            living = [member for member in self.members if member.state != ENDED]
            # A busy one may have a long stream, behind which all later calls would wait.
            staying = sorted(living, key=lambda member: (member.state != READY, len(member.flights)))[:size]
            new = self._started(front, self._known_plan(), size - len(staying))
            old = self._swap(front, [member for member in living if member in staying] + new)
        self._retire(front, old)

    def replace(self, constructor: Any, args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
        """See `ActorPool.replace`."""
        before = self._known_plan()
        plan = before._replace(recipe=before.recipe_for(constructor), args=args, kwargs=kwargs)
        if plan.recipe.about.is_swift != before.recipe.about.is_swift:
            raise TypeError(
                "the actors of a pool keep their language, because waiting calls are encoded for it: make "
                "another pool"
            )
        plan.check(self.serving)
        with self._change() as front:
            restarts = {member: self._row(member).get("restarts") for member in self.members}
            undo = ship_edits(self.client)
            try:
                new = self._started(front, plan, len(self.members))
            except BaseException:
                with contextlib.suppress(ClusterError, RuntimeError):
                    undo()
                    self._renew(front, restarts)
                raise
            # In this order, because callers that see the new plan look up the methods of the members.
            old = self._swap(front, new)
            self.plan = plan
        self._retire(front, old)

    def _renew(self, front: Front, restarts: dict[Replica, Any]) -> None:
        """Replace the members that have restarted since. They may have the files of a failed version."""
        kept = [one for one, count in restarts.items() if self._row(one).get("restarts", count) == count]
        if len(kept) < len(restarts):
            new = self._started(front, self._known_plan(), len(restarts) - len(kept))
            self._retire(front, self._swap(front, kept + new))

    def _started(self, front: Front, plan: Plan, count: int) -> list[Replica]:
        """New actors that are ready, and get no calls yet. If one fails, all are killed."""
        new: list[Replica] = []
        try:
            for _ in range(count):
                new.append(plan.make())
                with front.lock:
                    front.members = [*front.members, new[-1]]
            self._wait_until_ready(front, lambda: new, None)
            self._check_open()
        except BaseException:
            self._forget(front, new)
            with contextlib.suppress(ClusterError, RuntimeError):
                for member in new:
                    member.target.kill()
            raise
        return new

    def _swap(self, front: Front, members: Sequence[Replica]) -> list[Replica]:
        """Returns those that get no calls from now on."""
        with front.lock:
            old = [member for member in self.members if member not in members]
            front.queue.members = members
            for member in old:
                member.is_leaving = True
        front.step()
        return old

    def _forget(self, front: Front, members: Sequence[Replica]) -> None:
        with front.lock:
            front.members = [member for member in front.members if member not in members]
        front.step()

    def _retire(self, front: Front, members: Sequence[Replica]) -> None:
        """End these actors after their calls. This thread may be the one that reads their streams."""
        enders = []
        for member in members:
            thread = threading.Thread(
                target=self._end, args=(front, member), name="isthmus pool", daemon=True
            )
            thread.start()
            if not any(flight.calls[0].kind.is_stream for flight in member.flights.copy()):
                enders.append(thread)
        stop = stop_of_thread.get()
        for thread in enders:
            while thread.is_alive():
                if stop is not None:
                    stop.raise_if_cancelled()
                thread.join(limits.POOL_FIND_SECONDS)

    def _end(self, front: Front, member: Replica) -> None:
        # The actors end with their client in any case.
        with contextlib.suppress(ClusterError, RuntimeError):
            while flights := member.flights.copy():
                task = next(iter(flights)).task
                if task is None or task.done():
                    time.sleep(limits.POOL_AHEAD_SECONDS)
                else:
                    front.engine.lead.wait_for(task, limits.POOL_FIND_SECONDS)
                front.catch_up()
            try:
                member.target.close()
            except RemoteError as error:
                _log.warning(
                    "the actor %s, which has left its pool, failed to stop: %s", member.target.id, error
                )
        self._forget(front, [member])

    def note_ended(self) -> None:
        """Take a step, and mark the members that have ended while they had no calls."""
        front = self.current()
        ended = [member for member in self.members if member.target.has_ended]
        with front.lock:
            for member in ended:
                member.state = ENDED
        front.catch_up()

    def close(self) -> None:
        """See `ActorPool.close`."""
        front = self.current()
        self._is_closed = True
        front.drain()
        # One that fails to stop must not keep the others alive.
        with contextlib.ExitStack() as stack:
            for member in reversed(front.members):
                stack.callback(member.target.close)

    def kill(self) -> None:
        """See `ActorPool.kill`."""
        front = self.current()
        self._is_closed = True
        with front.lock:
            # The waiting calls must not move on to those that are killed last.
            members, front.queue.is_paused = front.members, True
        try:
            for member in members:
                member.target.kill()
                member.state = ENDED
        finally:
            front.queue.is_paused = False
            front.step()


def _raise_why_ended(member: Replica) -> None:
    Actor(member.target).method(actors.PROBE).options(deadline=None)().result()
