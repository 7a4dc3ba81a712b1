"""Calls whose function is a registered task of a Celery app.

Each is one message with the app's own serializer, and its value comes through the app's result backend.

Celery's state REVOKED proves nothing: any worker sets it, also while another one runs the task. So each task
has a state of ours in Redis. Whoever replaces `SENT` first decides whether the task may start:

    SENT ──worker──▶ TAKEN ──backend──▶ REVOKED ──worker, unless the task runs──▶ DROPPED
      └──────────────backend──────────────▲
"""

from __future__ import annotations

import collections
import contextlib
import functools
import itertools
import pickle
from typing import TYPE_CHECKING, Any, Protocol

from celery import Task
from celery.exceptions import OperationalError, SoftTimeLimitExceeded, TimeLimitExceeded, WorkerLostError
from redis import RedisError

from isthmus_bridge import neutral, results
from isthmus_bridge.backends import base
from isthmus_bridge.backends.base import Call, CallId, Outcome
from isthmus_bridge.backends.celery_task import DROPPED, REVOKED, SENT, exchange_state
from isthmus_bridge.calls import NEUTRAL, PICKLE, load_arguments

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from isthmus_bridge.backends.celery_watch import Watch

__all__ = ["RegisteredTasks"]

_TASK_MARK, _MARK_BYTES = b"_unpickle_task", 256
"""This text appears in a pickle that begins with a registered task."""


class _Backend(Protocol):
    """What registered tasks need of `CeleryBackend`."""

    app: Any
    send_options: dict[str, Any]
    workers: Watch
    notify: Callable[[], object]

    @property
    def store(self) -> Any: ...
    def request(self, action: Callable[..., object], *args: Any) -> None: ...
    def queue_problem(self, task: str, how: dict[str, Any], args: Any, kwargs: Any) -> str: ...


class RegisteredTasks:
    """The ids of the tasks begin with `prefix`."""

    def __init__(self, backend: _Backend, prefix: str) -> None:
        self._backend = backend
        self._app = backend.app
        self._ids = (f"{prefix}-task-{number}" for number in itertools.count())
        self.calls: dict[str, Call] = {}
        """The calls without an outcome, by Celery's task id."""
        self._ended: collections.deque[tuple[str, Outcome]] = collections.deque()
        self._begun: collections.deque[str] = collections.deque()
        self._running: set[str] = set()
        self._terminated: set[str] = set()

    def submit(self, call: Call) -> bool:
        """Send a call if its function is a registered task. Returns whether it is."""
        name, has_callable = None, call.function is None
        if call.function is not None:
            codec, data, _ = call.function.definition
            name = _task_name(codec, bytes(data))
        elif _TASK_MARK in bytes(memoryview(call.arguments[1])[:_MARK_BYTES]):
            name = ""
        if name is None:
            return False
        key = next(self._ids)
        try:
            task, args, kwargs = load_arguments(0, call.arguments, call.values, with_callable=has_callable)
        except Exception as error:
            self.calls[key] = call
            self._end(key, _unsendable(call, error))
            return True
        if has_callable and not isinstance(task, Task):
            return False
        self.calls[key] = call
        name = name or task.name  # type: ignore[union-attr]
        self._backend.request(self._send, key, call, name, args, kwargs)
        return True

    def _send(self, key: str, call: Call, name: str, args: Any, kwargs: Any) -> None:
        if getattr(self._app.tasks.get(name), "ignore_result", False):
            words = f"the Celery task {name} has ignore_result, so its end would never be known: remove that"
            self._end(key, Outcome(call.id, base.REFUSED, base.UNSERVABLE, words))
            return
        how = self._backend.send_options | call.options.engine()
        if (timeout := call.options.timeout) is not None:
            how |= {"soft_time_limit": timeout, "time_limit": timeout + call.options.grace}
        try:
            if problem := self._backend.queue_problem(name, how, args, kwargs):
                self._end(key, Outcome(call.id, base.REFUSED, base.UNSERVABLE, problem))
                return
            exchange_state(self._backend.store, key, SENT)
            self._app.send_task(name, tuple(args), kwargs, task_id=key, **how)
        except (OperationalError, RedisError, OSError, RuntimeError) as error:
            # Celery raises `RuntimeError` if it cannot reconnect to its result backend.
            words = f"the broker was lost while the task was sent: {error}"
            self._end(key, Outcome(call.id, base.LOST, base.WORKER_LOST, words, is_given_back=True))
            raise
        except Exception as error:
            self._end(key, _unsendable(call, error))
        else:
            self._backend.workers.add(key)

    def cancel(self, calls: Sequence[CallId], *, running: bool) -> None:
        """See `Backend`."""
        wanted = set(calls)
        keys = [key for key, call in self.calls.items() if call.id in wanted]
        if running:
            self._terminated.update(keys)
        if keys := [key for key in keys if running or key not in self._running]:
            self._backend.request(self._revoke, keys, running)

    def give_up(self, key: str, detail: str) -> None:
        """No worker has this task. Its message may still be in the broker, so it is revoked."""
        if (call := self.calls.get(key)) is not None:
            lost = Outcome(call.id, base.LOST, base.WORKER_LOST, detail, is_given_back=True)
            self._end(key, lost._replace(may_have_run=not self._withdraw(key)))
            self._app.control.revoke(key)

    def _withdraw(self, key: str) -> bool:
        """Keep workers from taking a task. Returns whether it is certain that none has it."""
        return (
            exchange_state(self._backend.store, key, REVOKED) == SENT and self._backend.workers.all_have_task
        )

    def _revoke(self, keys: list[str], terminate: bool) -> None:
        for key in keys:
            if (call := self.calls.get(key)) is not None and self._withdraw(key):
                self._end(key, Outcome(call.id, base.CANCELLED, base.CLIENT_REQUEST))
        self._app.control.revoke(keys, terminate=terminate, signal="SIGTERM")

    def look(self) -> None:
        """Ask Redis which tasks have started or ended."""
        store, backend, calls = self._backend.store, self._app.backend, self.calls.copy()
        if not calls:
            return
        places = {key: (backend.get_key_for_task(key), f"{key}:begun", f"{key}:state") for key in calls}
        found = store.mget([place for own in places.values() for place in own])
        used: list[Any] = []
        for key, data, begun, state in zip(calls, found[::3], found[1::3], found[2::3], strict=True):
            meta = {"status": "PENDING"} if data is None else backend.decode_result(data)
            if meta["status"] == "REVOKED":
                self._judge_revoked(key, calls[key], is_dropped=state == DROPPED, has_begun=begun is not None)
            elif meta["status"] in backend.READY_STATES:
                self._end(key, _outcome(calls[key], meta))
                used += places[key]
            elif begun is not None:
                self.begun(key)
        if used:
            store.delete(*used)

    def _judge_revoked(self, key: str, call: Call, *, is_dropped: bool, has_begun: bool) -> None:
        if key in self._terminated or (is_dropped and not has_begun):
            self._end(key, Outcome(call.id, base.CANCELLED, base.CLIENT_REQUEST))
        elif has_begun and not is_dropped:
            self.begun(key)
        elif is_dropped or not self._backend.workers.all_have_task:
            self.give_up(key, "it was revoked, and may have started")

    def begun(self, key: str) -> None:
        """A task is running."""
        if key not in self._running:
            self._begun.append(key)

    def _end(self, key: str, outcome: Outcome) -> None:
        self._ended.append((key, outcome))
        self._backend.notify()

    def started(self) -> list[CallId]:
        """See `Backend`."""
        keys = {self._begun.popleft() for _ in range(len(self._begun))} & self.calls.keys()
        self._running |= keys
        return [self.calls[key].id for key in keys]

    def outcomes(self) -> list[Outcome]:
        """See `Backend`."""
        found = []
        while self._ended:
            key, outcome = self._ended.popleft()
            self._running.discard(key)
            self._terminated.discard(key)
            if self.calls.pop(key, None) is not None:
                found.append(outcome)
        return found


def _unsendable(call: Call, error: Exception) -> Outcome:
    words = f"the Celery task cannot be sent with these arguments: {type(error).__name__}: {error}"
    parts = results.exception_parts(error)
    return Outcome(call.id, base.EXCEPTION, base.ARGUMENTS_NOT_LOADABLE, words, parts)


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


def _outcome(call: Call, meta: Any) -> Outcome:
    status, value = meta["status"], meta["result"]
    traceback = str(meta.get("traceback") or "")
    if isinstance(value, RedisError) and (not traceback or "celery/backends/" in traceback):
        words = f"its result could not be stored: {value}"
        return Outcome(call.id, base.LOST, base.WORKER_LOST, words, is_given_back=True)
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
    text = traceback.encode("utf-8", "backslashreplace")
    return Outcome(
        call.id,
        base.EXCEPTION,
        parts=tuple(
            (kind, codec, text if kind == 4 and text else data, rest) for kind, codec, data, rest in parts
        ),
    )
