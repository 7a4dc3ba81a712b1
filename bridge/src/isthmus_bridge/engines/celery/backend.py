"""Runs calls on the workers of a Celery app that stores its results in Redis.

Celery messages contain only names. The calls and the replies are stored as values in Redis, and the replies
are collected through one list, many at once. A worker claims a group of calls in Redis before it runs the
group, so each group runs once, even if Celery delivers the message several times. The backend claims a group
too before it takes it back. Workers are asked regularly which groups they have (`watch`), so a lost
worker is noticed long before Celery's visibility timeout. The backend subscribes to a channel in Redis,
and workers start its messages only while it does, because a killed backend cannot take them back.

Registered tasks of the app are sent as themselves; see `registered`.
"""

from __future__ import annotations

import contextlib
import functools
import os
import pickle
import threading
import time
from queue import SimpleQueue
from typing import TYPE_CHECKING, Any

from celery.exceptions import NotRegistered

from isthmus_bridge.backends import base
from isthmus_bridge.backends.base import BackendError, Call, Health, Options, Outcome
from isthmus_bridge.backends.carrying import boot_text, carried
from isthmus_bridge.backends.group import BEGUN_SECONDS
from isthmus_bridge.backends.grouping import SILENCE_SECONDS, Group, GroupingBackend
from isthmus_bridge.engines.celery import settings
from isthmus_bridge.engines.celery.driver import adapter
from isthmus_bridge.engines.celery.registered import RegisteredTasks
from isthmus_bridge.engines.celery.task import ATTENDED, KEPT_SECONDS
from isthmus_bridge.engines.celery.watch import Watch

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping, Sequence

    from isthmus_bridge.backends.loading import Address

__all__ = ["CeleryBackend", "make"]

TASK = "isthmus.run"
POLL_SECONDS = 0.02
"""How often results of registered tasks are checked; one request covers all of them."""
WAIT_SECONDS = 0.25
"""How often failures are checked while there are no registered tasks."""
CLOSE_SECONDS = 2.0
"""How long the last requests to Redis may delay the end of the process."""
CHECK_SECONDS = 5.0
"""How long the start waits for Redis and the broker to accept or refuse the settings."""
_LOAD_TASK = "start every worker with -I isthmus_bridge.engines.celery.task"
REGISTERED_AHEAD = 64
"""Registered tasks per slot that are sent ahead. Each one is a separate message."""


class CeleryBackend(GroupingBackend):
    """`app` is a Celery app whose result backend is Redis. `queue` replaces the app's default queue."""

    stops_running = True
    option_names = ("queue",)

    def __init__(self, app: Any, queue: str | None = None) -> None:
        super().__init__(f"Celery app {app.main}")
        if problem := settings.problem(app):
            raise BackendError(f"{self._title}: {problem}")
        self.app = app
        self.for_drivers: Callable[[], Mapping[str, str | None]] = dict
        self._prefix += ATTENDED
        self._presence: Any = None
        """The subscription by which workers know that this backend is alive."""
        self.send_options: dict[str, Any] = {"retry": False, **({"queue": queue} if queue else {})}
        self._needs_queue = bool(queue)
        self._looked = 0.0
        self._was_admitted = False
        self._has_broker = False
        """Whether Redis and the broker have answered the last try to connect."""
        self._was_tried = threading.Event()
        self._refusal = ""
        """Why Redis or the broker has refused the settings."""
        self._replies = f"{self._prefix}-replies"
        self._release = f"isthmus:release:{carried().digest}"
        self._requests: SimpleQueue[Callable[[], object] | None] = SimpleQueue()
        """Its length is bounded by `capacity`."""
        self._sender = threading.Thread(target=self._make_requests, name="isthmus-celery-send", daemon=True)
        self._sender.start()
        self.registered = RegisteredTasks(self, self._prefix)
        self.workers = Watch(self)
        threading.Thread(target=self._collect, name="isthmus-celery", daemon=True).start()
        self.start()

    @property
    def store(self) -> Any:
        """The Redis client of the result backend."""
        return self.app.backend.client

    def connect(self) -> None:
        self._log_in()
        self._subscribe()
        self.store.set(self._release, pickle.dumps((boot_text(), tuple(carried())), 5), ex=30 * KEPT_SECONDS)
        if not self.workers.look():
            raise RuntimeError("none of its workers answers")
        # The broker may have restarted without its messages.
        self.workers.note_loss()

    def driver_environment(self) -> Mapping[str, str | None]:
        """See `Backend`."""
        return self.for_drivers()

    def awaits_workers(self) -> bool:
        """See `Backend`."""
        return super().awaits_workers() if self.is_connected else self._has_broker

    def _log_in(self) -> None:
        """Reach Redis and the broker. Until both have accepted the settings once, a refusal is final."""
        setting = "result_backend"
        try:
            self.store.ping()
            setting = "broker_url"
            with self.app.connection_for_write() as connection:
                connection.ensure_connection(max_retries=0, timeout=3)
            self._was_admitted = self._has_broker = True
        except Exception as error:
            self._has_broker = False
            if not self._was_admitted and (words := settings.refusal(error, setting)):
                self._refusal = words
                raise BackendError(words) from error
            raise
        finally:
            self._was_tried.set()

    def check_settings(self) -> None:
        """Wait for the first try to connect. If it is refused, close the backend and raise `BackendError`."""
        self._was_tried.wait(CHECK_SECONDS)
        if self._refusal:
            self.close()
            raise BackendError(f"{self._title}: {self._refusal}")

    def _subscribe(self) -> None:
        presence = self.store.pubsub()
        presence.subscribe(self._prefix)
        if presence.get_message(timeout=SILENCE_SECONDS) is None:
            raise RuntimeError("Redis does not confirm a subscription")
        # The old one closes when the collecting thread no longer uses it.
        self._presence = presence

    def check_own_queue(self) -> None:
        """The engine is unusable while nobody reads its queue, unless the app has no use for that queue."""
        problem = self.queue_problem(TASK, self.send_options)
        self._needs_queue |= not problem and self.workers.knows_queues
        self._usable = Health(False, problem) if problem and self._needs_queue else Health(True)

    def queue_problem(self, task: str, how: dict[str, Any]) -> str:
        """The `route_problem` of a message with these options."""
        return self.route_problem(self.app.amqp.router.route(dict(how), task, ()))

    def route_problem(self, route: dict[str, Any]) -> str:
        """Why a message would wait for ever; empty if a worker reads its queue, or if that is not known."""
        if route.get("exchange") or route.get("routing_key") or self.workers.may_read(route["queue"].name):
            return ""
        return (
            f"no worker of {self._title} reads the queue {route['queue'].name!r}: start one with -Q, or use "
            f"one of {', '.join(self.workers.queues)}"
        )

    def slots(self) -> int:
        """See `Backend`. There are none while the last workers finish their tasks before they shut down."""
        return self.workers.slots

    def watch(self) -> None:
        # The threads that ask cannot notice this themselves, because they wait for Redis.
        if self._health.is_ready and time.monotonic() > self.workers.looked + SILENCE_SECONDS:
            self.lost("its broker or store does not answer")

    def check_options(self, options: Options) -> None:
        """See `Backend`."""
        if not isinstance(options.engine().get("queue", ""), str):
            raise BackendError("backend_options: the queue is a string")

    def request(self, action: Callable[..., object], *args: Any) -> None:
        """Run an action that may wait for the broker or Redis. Actions run in order, in another thread."""
        self._requests.put(functools.partial(action, *args))

    def _make_requests(self) -> None:
        for action in iter(self._requests.get, None):
            try:
                action()
            except Exception as error:
                self.lost(f"{type(error).__name__}: {error}")

    def send(self, group: Group) -> None:
        words = self.queue_problem(TASK, self.send_options | group.options.engine())
        if self.workers.lack_task:
            words = f"{self._title} can only run its registered tasks: {_LOAD_TASK}"
        if words:
            self.failed(group.name, base.UNSERVABLE, words, may_have_run=False)
        else:
            self.request(self._send, group)

    def _send(self, group: Group) -> None:
        name = group.name
        try:
            self.store.set(f"{name}:call", pickle.dumps((name, group.task), 5), ex=KEPT_SECONDS)
        except Exception as error:
            self.refused(group, f"{type(error).__name__}: {error}")
            return
        if len(group.stopped) == len(group.calls):
            # It was cancelled while Redis did not answer. The request that returns it follows.
            self.workers.add(name)
            return
        try:
            how = self.send_options | group.options.engine()
            call = (name, self._release, self._replies)
            self.app.send_task(TASK, call, task_id=name, ignore_result=True, **how)
        except Exception as error:
            # The broker may have the message all the same.
            words = f"{type(error).__name__}: {error}"
            with contextlib.suppress(Exception):
                if self.claim(name):
                    self.refused(group, words)
                    return
            self.failed(name, base.WORKER_LOST, f"the broker was lost: {words}", may_have_run=True)
        else:
            self.workers.add(name)

    def _collect(self) -> None:
        """Collect replies as they arrive."""
        while not self._closed.is_set():
            if not self._health.is_ready:
                self._closed.wait(0.05)
                continue
            try:
                # This renews the subscription if its connection was closed.
                self._presence.get_message()
                self.registered.look()
                self._look_for_failures()
                self._look_for_claims()
                first = self.store.blpop(
                    self._replies, POLL_SECONDS if self.registered.calls else WAIT_SECONDS
                )
                if first is None:
                    continue
                self._take_reply(first[1])
                pipe = self.store.pipeline()
                for data in pipe.lrange(self._replies, 0, 99).ltrim(self._replies, 100, -1).execute()[0]:
                    self._take_reply(data)
            except Exception as error:
                if not self._closed.is_set():
                    self.lost(f"{type(error).__name__}: {error}")

    def _take_reply(self, data: bytes) -> None:
        name, reply = pickle.loads(data)
        if reply is None:
            self.failed(name, base.WORKER_LOST, "the backend had lost Redis", may_have_run=False)
        else:
            self.ended(name, reply if isinstance(reply, str) else pickle.loads(reply))

    def lost(self, detail: str) -> None:
        """Redis or the workers do not answer. Running calls continue, and their replies arrive later."""
        self.disconnected(detail, keeps_groups=True)

    def stop(self, group: Group) -> None:
        self.request(self._stop, group, *group.to_stop())

    def _stop(self, group: Group, waiting: list[int], running: list[int]) -> None:
        name, stopped = group.name, waiting + running
        self.store.set(f"{name}:order", pickle.dumps((stopped, running)), ex=KEPT_SECONDS)
        if len(stopped) == len(group.calls) and self.claim(name):
            self.left_out(name, stopped)
            self.store.delete(f"{name}:call")
        elif not self.store.exists(f"{name}:claim"):
            # A worker that claims the group later will find this order.
            self.left_out(name, stopped)
        elif running:
            self.app.control.revoke(name, terminate=True, signal="SIGUSR1")

    def has(self, name: str) -> bool:
        """Whether this group or task has not ended."""
        return name in self._groups or name in self.registered.calls

    def state(self, name: str) -> tuple[bool, str]:
        """Whether this group or task has not started, and who has claimed it."""
        if name in self.registered.calls:
            return bool(self.store.exists(f"{name}:state")), ""
        claim, waits = self.store.pipeline().get(f"{name}:claim").exists(f"{name}:call").execute()
        return bool(waits), (claim or b"").decode()

    def claims(self, names: Sequence[str]) -> dict[str, str]:
        """The worker and process that have started each of these groups."""
        groups = [name for name in names if name in self._groups]
        found = self.store.mget([f"{name}:claim" for name in groups]) if groups else ()
        return {name: who.decode() for name, who in zip(groups, found, strict=True) if who and b" " in who}

    def alive(self, names: Sequence[str]) -> set[str]:
        """Those of these groups and tasks for which a worker has recently told Redis that it runs them."""
        found = self.store.mget([f"{name}:alive" for name in names]) if names else ()
        return {name for name, mark in zip(names, found, strict=True) if mark is not None}

    def claim(self, name: str) -> bool:
        """Take a group back. Returns false if a worker may have started it."""
        return name not in self.registered.calls and bool(
            self.store.set(f"{name}:claim", "returned", nx=True, ex=KEPT_SECONDS)
        )

    def kill(self, group: Group) -> None:
        self.request(lambda: self.app.control.revoke(group.name, terminate=True, signal="SIGKILL"))
        self.failed(group.name, base.CLIENT_REQUEST, "it was ended by force", may_have_run=True)

    def capacity(self) -> int:
        """See `Backend`."""
        if self.registered.calls and not self._groups and self._health.is_ready:
            return max(0, REGISTERED_AHEAD * self.slots() - len(self.registered.calls))
        return super().capacity()

    def submit(self, calls: Sequence[Call]) -> None:
        """See `Backend`."""
        super().submit([call for call in calls if not self.registered.submit(call)])

    def _look_for_failures(self) -> None:
        """Check Celery's own results. A group has one only if its process died, or it could not start."""
        backend, groups = self.app.backend, list(self._groups.values())
        found = backend.mget([backend.get_key_for_task(group.name) for group in groups]) if groups else ()
        for group, data in zip(groups, found, strict=True):
            if data is None or (meta := backend.decode_result(data))["status"] != "FAILURE":
                continue
            if isinstance(meta["result"], NotRegistered):
                self.refused(group, f"a worker does not know the task {TASK}: {_LOAD_TASK}")
            else:
                words = f"{type(meta['result']).__name__}: {meta['result']}"
                self.failed(group.name, base.EXECUTOR_CRASHED, words, may_have_run=True)

    def _look_for_claims(self) -> None:
        """Find out which groups were started: their workers have claimed them."""
        names = [group.name for group in self.doubtful()]
        if names and time.monotonic() >= self._looked + BEGUN_SECONDS:
            self._looked = time.monotonic()
            for name in self.claims(names):
                self.begun(name)

    def outcomes(self) -> list[Outcome]:
        """See `Backend`."""
        return self.registered.outcomes() + super().outcomes()

    def started(self) -> Sequence[base.CallId]:
        """See `Backend`."""
        return [*self.registered.started(), *super().started()]

    def cancel(self, calls: Sequence[base.CallId], *, running: bool) -> None:
        """See `Backend`."""
        self.registered.cancel(calls, running=running)
        super().cancel(calls, running=running)

    def seen_active(self, name: str) -> None:
        """Called by `watch` when a worker says that it runs this group or task."""
        self.registered.begun(name)

    def ended_silently(self, name: str, limited: Collection[str]) -> None:
        """Called by `watch` when this is nowhere in the app, unless its task is one of `limited`."""
        self.registered.ended_silently(name, limited)

    def given_up(self, name: str, detail: str, *, may_have_run: bool) -> None:
        """Called by `watch` when no worker has this group or task any more."""
        if name in self.registered.calls:
            self.registered.give_up(name, detail)
        else:
            self.failed(name, base.EXECUTOR_CRASHED, detail, may_have_run=may_have_run)

    def close(self) -> None:
        """See `Backend`."""
        super().close()
        self.request(lambda: self.store.delete(self._replies))
        self.request(lambda: self._presence and self._presence.close())
        self._requests.put(None)
        self._sender.join(CLOSE_SECONDS)


def make(address: Address) -> CeleryBackend:
    """Create a backend for `celery://module:app` or `celery://module:app?queue=name`."""
    address.check("queue")
    before = dict(os.environ)
    backend = CeleryBackend(settings.app_at(address), address.options.get("queue"))
    backend.for_drivers = functools.cache(functools.partial(adapter.environment, address.place, before))
    backend.check_settings()
    return backend
