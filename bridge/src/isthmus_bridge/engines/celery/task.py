"""The Celery task that runs calls of Isthmus.

Workers load it with `-I isthmus_bridge.engines.celery.task`. If isthmus is not installed there, copy this
file next to the app as `isthmus_task.py` and load it with `-I isthmus_task`. It needs only Celery, and gets
everything else through the app's result store.
"""

import contextlib
import functools
import os
import pickle
import signal
import threading
import time
import uuid
from collections.abc import Callable
from typing import Any

from celery import shared_task
from celery.exceptions import Ignore, Reject
from celery.signals import (
    before_task_publish,
    task_postrun,
    task_received,
    task_revoked,
    worker_init,
    worker_ready,
)
from celery.worker import state

KEPT_SECONDS = 86_400
"""How long unused data stays in Redis."""
PATIENCE_SECONDS = 120
"""How long a worker tries to deliver its results."""
BEAT_SECONDS = 1.0
"""How often a worker tells Redis which tasks it runs."""
ALIVE_SECONDS = 5
"""How long this is believed. It delays the next attempt after a worker was killed."""
ATTENDED = "-attended"
"""Ends the first part of an id if the backend subscribes to a channel of that name. Older backends do not."""

SENT, TAKEN, REVOKED, DROPPED = b"sent", b"taken", b"revoked", b"dropped"
"""The states of a registered task; see `registered`."""
LEFT_OUT, IGNORED = b"left out", b"ignored"
"""How a registered task has ended without a result: before its start, or by `Ignore` or `Reject`."""

spaces: dict[bytes, dict[str, Any]] = {}
"""The loaded code of isthmus, by release."""


@shared_task(  # type: ignore[untyped-decorator]
    name="isthmus.run",
    bind=True,
    ignore_result=True,
    acks_late=False,
    max_retries=0,
    store_errors_even_if_ignored=True,
    # Tells the backend that this copy of the file has `admit`.
    guards_starts=True,
)
def run(task: Any, name: str, release: str, replies: str) -> None:
    """Run a group of calls, unless it has already been claimed."""
    store = task.app.backend.client
    who = f"{task.request.hostname} {os.getpid()}"
    if not store.set(f"{name}:claim", who, nx=True, ex=KEPT_SECONDS):
        return
    data = store.pipeline().get(f"{name}:call").delete(f"{name}:call").execute()[0]
    if data is None:
        return
    reply = None if is_orphan(store, name) else run_here(store, release, data)
    patiently(store.rpush, replies, pickle.dumps((name, reply), 5))
    patiently(store.expire, replies, KEPT_SECONDS)


def patiently(action: Callable[..., Any], *args: Any) -> Any:
    """Repeat requests to Redis until it is reachable."""
    until = time.monotonic() + PATIENCE_SECONDS
    while True:
        try:
            return action(*args)
        except Exception:
            if time.monotonic() > until:
                raise
            time.sleep(0.5)


def is_orphan(store: Any, name: str) -> bool:
    """Whether the backend that sent this is gone. Its scheduler has given the calls to another one."""
    owner, mark, _ = name.partition(ATTENDED)
    # Unlike a key that expires, a subscription ends at once when its process is killed.
    return bool(mark) and not patiently(store.pubsub_numsub, owner + mark)[0][1]


def run_here(store: Any, release: str, data: bytes) -> Any:
    """Load the code of isthmus and run the group. If this is impossible, returns the reason as a text."""
    key = release.encode()
    if key not in spaces:
        found = store.get(release)
        if found is None:
            return f"Redis no longer has {release}"
        text, package = pickle.loads(found)
        space: dict[str, Any] = {"__name__": "isthmus_boot"}
        exec(text, space)
        space["problem"] = space["install"](*package)
        spaces[key] = space
    if spaces[key]["problem"]:
        return spaces[key]["problem"]
    from isthmus_bridge.backends import remote

    on_main = threading.current_thread() is threading.main_thread()
    signals = (signal.SIGUSR1,) if on_main else ()
    return remote.run_bytes(data, signals, functools.partial(ask, store))


def ask(store: Any, name: str) -> Any:
    """The calls of a group that have to stop."""
    from isthmus_bridge.backends.remote import Order

    told = store.get(f"{name}:order")
    return Order(*map(frozenset, pickle.loads(told))) if told else Order()


def exchange_state(store: Any, task_id: str, new: bytes) -> Any:
    """Replace the state of a registered task atomically, and return the old one."""
    key = f"{task_id}:state"
    return store.pipeline().get(key).set(key, new, ex=KEPT_SECONDS).execute()[0]


def is_registered(task: Any, task_id: Any) -> bool:
    """Whether this is a task of the app itself that Isthmus has sent."""
    return task.name != "isthmus.run" and str(task_id).startswith("isthmus-")


@task_received.connect  # type: ignore[untyped-decorator]
def drop_if_revoked(request: Any, **_: Any) -> None:
    """Honour a revocation from the time when no worker was alive, which Celery itself forgets."""
    if not is_registered(request.task, request.id):
        return
    if exchange_state(request.app.backend.client, request.id, TAKEN) in (REVOKED, DROPPED):
        state.revoked.add(request.id)


@task_revoked.connect  # type: ignore[untyped-decorator]
def report_drop(sender: Any, request: Any, **_: Any) -> None:
    """Tell the backend that this worker had a registered task, and does not run it."""
    if is_registered(sender, request.id):
        exchange_state(sender.app.backend.client, request.id, DROPPED)


def admit(store: Any, task_id: str, turn: str, token: bytes) -> bool:
    """Decide whether a message of a registered task runs, and tell the backend. This can be repeated."""
    starts, begun = f"{task_id}:starts", f"{task_id}:begun"
    if ATTENDED not in task_id:
        return bool(store.set(begun, "", ex=KEPT_SECONDS))
    claim = store.pipeline().hsetnx(starts, turn, token).hget(starts, turn).expire(starts, KEPT_SECONDS)
    if claim.execute()[1] != token:
        return False
    if not is_orphan(store, task_id):
        # In one transaction, so a backend that revokes the task sees that it has begun, or is obeyed.
        found = store.pipeline().get(f"{task_id}:state").set(begun, "", ex=KEPT_SECONDS).execute()[0]
        if found not in (REVOKED, DROPPED):
            return True
    store.set(f"{task_id}:end", LEFT_OUT, ex=KEPT_SECONDS)
    return False


@before_task_publish.connect  # type: ignore[untyped-decorator]
def stamp(headers: Any, **_: Any) -> None:
    """Tell apart the messages with one id that a task sends on purpose, with `retry` and `replace`."""
    if ATTENDED in str(headers.get("id")):
        headers["isthmus_turn"] = uuid.uuid4().hex


def turn_of(task: Any) -> str:
    """What only the copies of this message share. Messages of Celery's protocol 1 have no stamp."""
    return f"{task.name} {task.request.retries} {task.request.get('isthmus_turn')}"


def guard(kind: Any) -> None:
    """Make the tasks of this class call `admit`. A signal would not do, because it cannot stop a task."""
    original = kind.before_start

    def before_start(task: Any, task_id: str, args: Any, kwargs: Any) -> Any:
        # The class may inherit from another guarded one.
        if is_registered(task, task_id) and not task.request.get("isthmus_admitted"):
            if not patiently(admit, task.app.backend.client, task_id, turn_of(task), uuid.uuid4().bytes):
                raise Ignore("Isthmus has taken it back, or it was delivered twice")
            task.request.isthmus_admitted = True
        return original(task, task_id, args, kwargs)

    kind.before_start = before_start


@worker_init.connect  # type: ignore[untyped-decorator]
def guard_tasks(sender: Any, **_: Any) -> None:
    """Guard all tasks of the app. Celery looks for `before_start` later, and only in their classes."""
    for kind in {type(task) for task in sender.app.tasks.values()}:
        guard(kind)


@worker_init.connect  # type: ignore[untyped-decorator]
def guard_results(sender: Any, **_: Any) -> None:
    """Celery sends a retry before it stores the state RETRY, which could so replace the retry's result."""
    # Celery's own result backends override this method to decide which state wins.
    kind, hook = type(sender.app.backend), "_set_with_state"
    if (original := getattr(kind, hook, None)) is None:
        return

    def set_with_state(backend: Any, key: Any, value: Any, state: str) -> Any:
        if state == "RETRY" and ATTENDED in repr(key):
            return backend.ensure(store_unless_ended, (backend, key, value))
        return original(backend, key, value, state)

    setattr(kind, hook, set_with_state)


def store_unless_ended(backend: Any, key: Any, value: Any) -> None:
    """Store the state of a task as Celery does, in one transaction with the check that it has no result."""

    def attempt(pipe: Any) -> None:
        stored = pipe.get(key)
        if stored is None or backend.decode(stored)["status"] not in backend.READY_STATES:
            pipe.multi()
            pipe.set(key, value, ex=backend.expires or None).publish(key, value)

    backend.client.transaction(attempt, key)


@task_postrun.connect  # type: ignore[untyped-decorator]
def report_end(task: Any, task_id: str, retval: Any = None, **_: Any) -> None:
    """Tell the backend about the ends for which Celery stores no result."""
    if not task.request.get("isthmus_admitted") or not isinstance(retval, (Ignore, Reject)):
        return
    store = task.app.backend.client
    if isinstance(retval, Reject) and retval.requeue:
        patiently(store.hdel, f"{task_id}:starts", turn_of(task))
    elif retval.args != ("Replaced by new task",):
        patiently(lambda: store.set(f"{task_id}:end", IGNORED, ex=KEPT_SECONDS))


@worker_ready.connect  # type: ignore[untyped-decorator]
def start_beating(sender: Any, **_: Any) -> None:
    """A worker does not answer remote control during a warm shutdown, although its tasks go on."""
    threading.Thread(target=beat, args=(sender.app,), name="isthmus-beat", daemon=True).start()


def beat(app: Any) -> None:
    """Tell Redis which tasks of Isthmus run here, until the process ends."""
    while True:
        time.sleep(BEAT_SECONDS)
        # If Redis is not reachable, or another thread changes the set, the next beat makes up for it.
        with contextlib.suppress(Exception):
            names = [one.id for one in tuple(state.active_requests) if ATTENDED in one.id]
            if names:
                pipe = app.backend.client.pipeline()
                for name in names:
                    pipe.set(f"{name}:alive", "", ex=ALIVE_SECONDS)
                pipe.execute()
