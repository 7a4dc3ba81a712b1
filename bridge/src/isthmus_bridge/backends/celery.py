"""Runs calls on the workers of a Celery app that stores its results in Redis.

Celery messages contain only names. The calls and the replies are stored as values in Redis, and the replies
are collected through one list, many at once. A worker claims a group of calls in Redis before it runs the
group, so each group runs once, even if Celery delivers the message several times. The backend claims a group
too before it takes it back. Workers are asked regularly which groups they have (`celery_watch`), so a lost
worker is noticed long before Celery's visibility timeout.

If the function of a call is a registered task of the app, the call is sent as this task, with the app's own
serializer.
"""

from __future__ import annotations

import contextlib
import functools
import os
import pickle
import threading
import time
from typing import TYPE_CHECKING, Any

from celery import Task
from celery.app.utils import find_app
from celery.backends.redis import RedisBackend
from celery.exceptions import SoftTimeLimitExceeded, TimeLimitExceeded, WorkerLostError

from isthmus_bridge import neutral, results
from isthmus_bridge.backends import base
from isthmus_bridge.backends.base import BackendError, Call, Options, Outcome
from isthmus_bridge.backends.carrying import boot_text, carried
from isthmus_bridge.backends.celery_task import KEPT_SECONDS
from isthmus_bridge.backends.celery_watch import Watch
from isthmus_bridge.backends.grouping import BEGUN_SECONDS, SILENCE_SECONDS, Group, GroupingBackend
from isthmus_bridge.calls import NEUTRAL, PICKLE, load_arguments

if TYPE_CHECKING:
    from collections.abc import Sequence

    from isthmus_bridge.backends.loading import Address

__all__ = ["CeleryBackend", "make"]

TASK = "isthmus.run"
POLL_SECONDS = 0.02
"""How often results of registered tasks are checked; one request covers all of them."""
WAIT_SECONDS = 0.25
"""How often failures are checked while there are no registered tasks."""
_TASK_MARK, _MARK_BYTES = b"_unpickle_task", 256
"""This text appears in a pickle that begins with a registered task."""
NAMED_AHEAD = 64
"""Registered tasks per slot that are sent ahead. Each one is a separate message."""


class CeleryBackend(GroupingBackend):
    """`app` is a Celery app whose result backend is Redis. `queue` replaces the app's default queue."""

    option_names = ("queue",)

    def __init__(self, app: Any, queue: str | None = None) -> None:
        super().__init__(f"Celery app {app.main}")
        self.app = app
        self._send_options: dict[str, Any] = {"retry": False, **({"queue": queue} if queue else {})}
        self._looked = 0.0
        self._replies = f"{self._prefix}-replies"
        self._release = f"isthmus:release:{carried().digest}"
        self._named: dict[str, Call] = {}
        """The registered tasks that were sent, by Celery's task id."""
        self._named_ended: list[tuple[str, Any]] = []
        self.workers = Watch(self)
        threading.Thread(target=self._collect, name="isthmus-celery", daemon=True).start()
        self.start()

    @property
    def store(self) -> Any:
        """The Redis client of the result backend."""
        return self.app.backend.client

    def connect(self) -> None:
        if not isinstance(self.app.backend, RedisBackend):
            raise BackendError(
                f"its result backend is {type(self.app.backend).__name__}, but Isthmus needs Redis: "
                "set result_backend to redis://..."
            )
        self.store.ping()
        with self.app.connection_for_write() as connection:
            connection.ensure_connection(max_retries=1, timeout=3)
        self.store.set(self._release, pickle.dumps((boot_text(), tuple(carried())), 5), ex=30 * KEPT_SECONDS)
        if not self.workers.look():
            raise RuntimeError("none of its workers answers")
        queue = self._send_options.get("queue")
        if queue and not self.workers.reads(queue):
            raise RuntimeError(f"none of its workers reads the queue {queue!r}")
        if not self.workers.has_task:
            raise BackendError(
                f"its workers do not know the task {TASK}: start them with "
                "-I isthmus_bridge.backends.celery_task"
            )

    def slots(self) -> int:
        """See `Backend`."""
        return max(1, self.workers.slots)

    def watch(self) -> None:
        # The threads that ask cannot notice this themselves, because they wait for Redis.
        if self._health.is_ready and time.monotonic() > self.workers.looked + SILENCE_SECONDS:
            self.lost("its broker or store does not answer")

    def check_options(self, options: Options) -> None:
        """See `Backend`."""
        asked = options.engine()
        if "queue" in asked and not self.workers.reads(asked["queue"]):
            raise BackendError(
                f"no worker of {self._title} reads the queue {asked['queue']!r}: start one with -Q, or use "
                f"one of {', '.join(self.workers.queues)}"
            )

    def send(self, group: Group) -> None:
        name = group.name
        self.store.set(f"{name}:call", pickle.dumps((name, group.task), 5), ex=KEPT_SECONDS)
        call = (name, self._release, self._replies)
        how = self._send_options | group.options.engine()
        self.app.send_task(TASK, call, task_id=name, ignore_result=True, **how)
        self.workers.add(name)

    def _collect(self) -> None:
        """Collect replies as they arrive."""
        while not self._closed.is_set():
            if not self._health.is_ready:
                self._closed.wait(0.05)
                continue
            try:
                self._look_for_results()
                self._look_for_claims()
                first = self.store.blpop(self._replies, POLL_SECONDS if self._named else WAIT_SECONDS)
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
        self.ended(name, reply if isinstance(reply, str) else pickle.loads(reply))

    def lost(self, detail: str) -> None:
        """Redis or the workers do not answer. Running calls continue, and their replies arrive later."""
        self.disconnected(detail, keeps_groups=True)

    def stop(self, group: Group) -> None:
        name = group.name
        running = [index for index, is_running in group.stopped.items() if is_running]
        order = pickle.dumps((list(group.stopped), running))
        self.store.set(f"{name}:order", order, ex=KEPT_SECONDS)
        if len(group.stopped) == len(group.calls) and self.claim(name):
            self.left_out(name, list(group.stopped))
        elif not self.store.exists(f"{name}:claim"):
            # A worker that claims the group later will find this order.
            self.left_out(name, list(group.stopped))
        elif running:
            self.app.control.revoke(name, terminate=True, signal="SIGUSR1")

    def has(self, name: str) -> bool:
        """Whether this group or task has not ended."""
        return name in self._groups or name in self._named

    def state(self, name: str) -> tuple[bool, str]:
        """Whether this group or task has not started, and who has claimed it."""
        if name in self._named:
            return True, ""
        claim, waits = self.store.pipeline().get(f"{name}:claim").exists(f"{name}:call").execute()
        return bool(waits), (claim or b"").decode()

    def claims(self, names: Sequence[str]) -> dict[str, str]:
        """The worker and process that have started each of these groups."""
        groups = [name for name in names if name in self._groups]
        found = self.store.mget([f"{name}:claim" for name in groups]) if groups else ()
        return {name: who.decode() for name, who in zip(groups, found, strict=True) if who and b" " in who}

    def claim(self, name: str) -> bool:
        """Take a group back. Returns false if a worker may have started it."""
        return name not in self._named and bool(
            self.store.set(f"{name}:claim", "returned", nx=True, ex=KEPT_SECONDS)
        )

    def kill(self, group: Group) -> None:
        self.app.control.revoke(group.name, terminate=True, signal="SIGKILL")
        self.failed(group.name, base.CLIENT_REQUEST, "it was ended by force", may_have_run=True)

    # Registered tasks of the app.

    def capacity(self) -> int:
        """See `Backend`."""
        if self._named and not self._groups and self._health.is_ready:
            return max(0, NAMED_AHEAD * self.slots() - len(self._named))
        return super().capacity()

    def submit(self, calls: Sequence[Call]) -> None:
        """See `Backend`."""
        super().submit([call for call in calls if not self._is_named(call)])

    def _is_named(self, call: Call) -> bool:
        """Whether the function of a call is a task of the app. If so, the call is sent as this task."""
        name, has_callable = None, call.function is None
        if call.function is not None:
            codec, data, _ = call.function.definition
            name = _task_name(codec, bytes(data))
        elif _TASK_MARK in bytes(memoryview(call.arguments[1])[:_MARK_BYTES]):
            name = ""
        if name is None:
            return False
        try:
            task, args, kwargs = load_arguments(0, call.arguments, call.values, with_callable=has_callable)
            if has_callable and not isinstance(task, Task):
                return False
            self._send_named(call, name or task.name, args, kwargs)  # type: ignore[union-attr]
        except Exception as error:
            words = f"the Celery task cannot be sent with these arguments: {type(error).__name__}: {error}"
            parts = results.exception_parts(error)
            self._ready.append(Outcome(call.id, base.EXCEPTION, base.ARGUMENTS_NOT_LOADABLE, words, parts))
        return True

    def _send_named(self, call: Call, name: str, args: Any, kwargs: Any) -> None:
        if getattr(self.app.tasks.get(name), "ignore_result", False):
            words = f"the Celery task {name} has ignore_result, so its end would never be known: remove that"
            self._ready.append(Outcome(call.id, base.REFUSED, base.UNSERVABLE, words))
            return
        how = self._send_options | call.options.engine()
        if call.options.timeout is not None:
            timeout = call.options.timeout
            how |= {"soft_time_limit": timeout, "time_limit": timeout + call.options.grace}
        key = f"{self._prefix}-{next(self._names)}"
        self._named[key] = call
        try:
            self.app.send_task(name, tuple(args), kwargs, task_id=key, **how)
        except BaseException:
            del self._named[key]
            raise
        self.workers.add(key)

    def _look_for_results(self) -> None:
        """Check Celery's own results: values of registered tasks, and crashes of processes with a group."""
        backend = self.app.backend
        keys = [*self._named, *self._groups]
        if not keys:
            return
        for key, data in zip(
            keys, backend.mget([backend.get_key_for_task(key) for key in keys]), strict=True
        ):
            if data is None:
                continue
            meta = backend.decode_result(data)
            if key in self._groups:
                if meta["status"] == "FAILURE":
                    words = f"{type(meta['result']).__name__}: {meta['result']}"
                    self.failed(key, base.EXECUTOR_CRASHED, words, may_have_run=True)
            elif meta["status"] in backend.READY_STATES:
                self._named_ended.append((key, meta))
                backend.client.delete(backend.get_key_for_task(key))
        if self._named_ended:
            self.notify()

    def _look_for_claims(self) -> None:
        """Find out which groups were started: their workers have claimed them."""
        groups = self.doubtful()
        if groups and time.monotonic() >= self._looked + BEGUN_SECONDS:
            self._looked = time.monotonic()
            claims = self.store.mget([f"{group.name}:claim" for group in groups])
            for group, claim in zip(groups, claims, strict=True):
                if claim is not None:
                    self.begun(group.name)

    def outcomes(self) -> list[Outcome]:
        """See `Backend`."""
        while self._named_ended:
            key, meta = self._named_ended.pop()
            call = self._named.pop(key, None)
            if call is not None:
                self._ready.append(_named_outcome(call, meta))
        return super().outcomes()

    def cancel(self, calls: Sequence[base.CallId], *, running: bool) -> None:
        """See `Backend`."""
        wanted = set(calls)
        for key, call in list(self._named.items()):
            if call.id in wanted:
                self.app.control.revoke(key, terminate=running, signal="SIGTERM")
        super().cancel(calls, running=running)

    def given_up(self, name: str, detail: str, *, may_have_run: bool) -> None:
        """Called by `celery_watch` when no worker has this group or task any more."""
        call = self._named.get(name)
        if call is None:
            self.failed(name, base.EXECUTOR_CRASHED, detail, may_have_run=may_have_run)
            return
        self._named_ended.append((name, {"status": "LOST", "result": detail}))
        self.notify()

    def close(self) -> None:
        """See `Backend`."""
        super().close()
        with contextlib.suppress(Exception):
            self.store.delete(self._replies)


@functools.lru_cache(maxsize=1_024)
def _task_name(codec: int, data: bytes) -> str | None:
    if codec == NEUTRAL:
        content = neutral.unpack(memoryview(data))
        name = content.get("name") if isinstance(content, dict) and "source" not in content else content
        return name if isinstance(name, str) and ":" not in name else None
    if codec == PICKLE and _TASK_MARK in data:
        with contextlib.suppress(Exception):
            found = pickle.loads(data)
            return str(found.name) if isinstance(found, Task) else None
    return None


def _named_outcome(call: Call, meta: Any) -> Outcome:
    status, value = meta["status"], meta["result"]
    if status == "LOST":
        return Outcome(call.id, base.LOST, base.EXECUTOR_CRASHED, value, is_given_back=True)
    if status == "REVOKED":
        return Outcome(call.id, base.CANCELLED, base.CLIENT_REQUEST)
    if isinstance(value, (SoftTimeLimitExceeded, TimeLimitExceeded)):
        return Outcome(call.id, base.TIMED_OUT, base.EXECUTION_TIMEOUT)
    if isinstance(value, WorkerLostError):
        return Outcome(call.id, base.LOST, base.EXECUTOR_CRASHED, str(value), is_given_back=True)
    if status == "SUCCESS":
        try:
            return Outcome(
                call.id, base.VALUE, parts=results.value_parts(value, call.result_codec, "the task")
            )
        except results.NotSerializableError as error:
            return Outcome(
                call.id, base.EXCEPTION, base.NOT_SERIALIZABLE, str(error), results.exception_parts(error)
            )
    raised = value if isinstance(value, BaseException) else RuntimeError(str(value))
    parts = results.exception_parts(raised)
    text = str(meta.get("traceback") or "").encode("utf-8", "backslashreplace")
    return Outcome(
        call.id,
        base.EXCEPTION,
        parts=tuple(
            (kind, codec, text if kind == 4 and text else data, rest) for kind, codec, data, rest in parts
        ),
    )


def make(address: Address) -> CeleryBackend:
    """Create a backend for `celery://module:app` or `celery://module:app?queue=name`."""
    address.check("queue")
    if not address.place:
        raise BackendError(f"{address.text}: name the app, as in celery://module:app")
    try:
        app = find_app(address.place)
    except Exception as error:
        raise BackendError(
            f"{address.text}: the app cannot be imported in {os.getcwd()}: {type(error).__name__}: {error}"
        ) from error
    return CeleryBackend(app, address.options.get("queue"))
