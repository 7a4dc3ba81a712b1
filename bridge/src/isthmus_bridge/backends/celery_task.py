"""The Celery task that runs calls of Isthmus.

Workers load it with `-I isthmus_bridge.backends.celery_task`. If isthmus is not installed there, copy this
file next to the app as `isthmus_task.py` and load it with `-I isthmus_task`. It needs only Celery, and gets
everything else through the app's result store.
"""

import functools
import os
import pickle
import signal
import threading
import time
from typing import Any

from celery import shared_task
from celery.signals import task_prerun, task_received, task_revoked
from celery.worker import state

KEPT_SECONDS = 86_400
"""How long unused data stays in Redis."""
PATIENCE_SECONDS = 120
"""How long a worker tries to deliver its results."""

SENT, TAKEN, REVOKED, DROPPED = b"sent", b"taken", b"revoked", b"dropped"
"""The states of a registered task; see `celery_registered`."""

spaces: dict[bytes, dict[str, Any]] = {}
"""The loaded code of isthmus, by release."""


@shared_task(  # type: ignore[untyped-decorator]
    name="isthmus.run",
    bind=True,
    ignore_result=True,
    acks_late=False,
    max_retries=0,
    store_errors_even_if_ignored=True,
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
    reply = run_here(store, release, data)
    until = time.monotonic() + PATIENCE_SECONDS
    while True:
        try:
            store.rpush(replies, pickle.dumps((name, reply), 5))
            store.expire(replies, KEPT_SECONDS)
            return
        except Exception:
            # Redis is not reachable. Keep the results and try again.
            if time.monotonic() > until:
                raise
            time.sleep(0.5)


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


@task_prerun.connect  # type: ignore[untyped-decorator]
def report_start(task: Any, task_id: str, **_: Any) -> None:
    """Tell the backend that a registered task runs."""
    if is_registered(task, task_id):
        task.app.backend.client.set(f"{task_id}:begun", "", ex=KEPT_SECONDS)
