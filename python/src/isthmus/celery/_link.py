"""The connection of an app to its cluster, in a program that sends tasks or in an executor."""

from __future__ import annotations

import contextlib
import logging
import os
import sys
import threading
import weakref
from collections.abc import Callable
from functools import partial
from pathlib import Path
from types import ModuleType
from typing import Any, Final, NamedTuple, TypeVar

from kombu.exceptions import OperationalError

from .. import Client, ClusterError, Job, Queue, Rate, SessionLost
from .._base import current
from .._services.nodes import session_label
from . import _changes, _checks
from . import _limits as limits
from ._letters import Letter
from ._settings import Settings, placement, queue_name

T = TypeVar("T")

_ATTRIBUTE: Final = "isthmus_link"
_links: Final[weakref.WeakSet[Link]] = weakref.WeakSet()


class Calls(NamedTuple):
    """The functions of `_entry`."""

    run: Callable[..., None]
    recover: Callable[..., None]
    probe: Callable[..., None]
    release: Callable[..., None]
    inspect: Callable[..., Any]


def link_of(app: Any) -> Link | None:
    """The link that `install` has given to an app."""
    return getattr(app, _ATTRIBUTE, None)


class Link:
    """Connects on first use, and again after a fork or a lost session. Threads share it."""

    confirms = True

    def __init__(
        self, app: Any, address: str, keys: str | None, settings: Settings, calls: Calls, *, is_worker: bool
    ) -> None:
        self.app = app
        self.address = address
        # On a worker, the client finds a key by itself, and its session then ends with the executor.
        self._needs_keys = "tcp://" in address and "ISTHMUS_TASK_KEY" not in os.environ
        default = os.environ.get("ISTHMUS_CLIENT_KEY") if self._needs_keys else None
        self.keys = (keys or default) if "tcp://" in address else None
        self.settings = settings
        self.calls = calls
        self._is_worker = is_worker
        self.reset()
        _links.add(self)
        setattr(app, _ATTRIBUTE, self)

    def reset(self) -> None:
        """Begin without a session."""
        self._lock = threading.RLock()
        self._client: Client | None = None
        self._served: dict[str, Queue[bytes]] = {}

    def client(self) -> Client:
        """An open client. A new one serves the queues again, since a restarted scheduler may have none."""
        with self._lock:
            if self._client is None or not self._client.is_open:
                _checks.check_settings(self.app)
                self.settings["app"] = self.settings["app"] or _import_name(self.app)
                if self._needs_keys and not self.keys:
                    raise ClusterError(
                        f"start {'the workers' if self._is_worker else 'this program'} with "
                        f"ISTHMUS_CLIENT_KEY=FILE, the client.key for {self.address}"
                    )
                most = self.app.conf.worker_max_tasks_per_child or None
                self._client, self._served = (
                    Client(self.address, keys=self.keys, max_tasks_per_child=most),
                    {},
                )
                current.withdraw(self._client)
            return self._client

    def ask(self, request: Callable[[Client], T]) -> T:
        """Make a request, with the exception that programs expect of a broker."""
        try:
            try:
                return request(self.client())
            except SessionLost:
                if not self.app.conf.task_publish_retry:
                    raise
                return request(self.client())
        except ClusterError as error:
            raise OperationalError(str(error)) from error

    def queue(self, client: Client, queue: str) -> Queue[bytes]:
        """The cluster's queue for one of Celery's."""
        return client.queue(queue_name(self.settings, queue))

    def put(self, queue: str, letter: Letter, delay: float = 0) -> None:
        """Return when the scheduler has the message, so that it outlives this process."""
        if letter.is_early or delay > limits.CELERY_DELAY_STEP_SECONDS:
            letter = letter._replace(is_early=delay > limits.CELERY_DELAY_STEP_SECONDS)
            delay = min(delay, limits.CELERY_DELAY_STEP_SECONDS)
        data = letter.encode()
        if not self.confirms:
            self.ask(lambda client: self.served(client, queue).put(data, delay, letter.priority))
            return
        # Tasks that waited for room would hold the very messages that fill the queue.
        self.ask(lambda client: self.served(client, queue).put(data, delay, letter.priority, "fail").result())

    def put_in_turn(self, queue: str, letter: Letter, rate: Rate) -> None:
        """Let a job put the message when the rate allows. Until then it takes no slot."""
        call = self.calls.release, self.settings, queue, letter.encode()
        options = {"retries": limits.CELERY_RELEASE_RETRIES, "backoff": 1, **placement(self.settings, queue)}
        self.ask(lambda client: client.enqueue(*call, rate=rate, keep=0, **options))

    def served(self, client: Client, queue: str) -> Queue[bytes]:
        """Like `queue`, and the cluster runs its messages."""
        with self._lock:
            if not self._served and not self._is_worker:
                _checks.warn_of_unused(self.app)
                self._probe(client, queue)
                # These may get their messages only from tasks.
                for named in self.settings["queues"]:
                    self._serve(client, named)
            if queue not in self._served:
                self._serve(client, queue)
            return self._served[queue]

    def _serve(self, client: Client, queue: str) -> None:
        _checks.check_queue(queue)
        handle = self.queue(client, queue)
        # An executor may have the settings of an earlier deployment.
        if not self._is_worker or handle.status().served_by is None:
            self.serve(client, queue, _changes.cancelled(client, self.settings["app"], queue))
        self._served[queue] = handle

    def serve(self, client: Client, queue: str, cancelled: set[str]) -> None:
        """Let the cluster run the messages of a queue, except on the workers with these sessions."""
        handle, settings = self.queue(client, queue), self.settings
        dead = handle.dead_letters
        dead.serve(partial(self.calls.recover, settings, queue), name=dead.name, **placement(settings, queue))
        options: dict[str, Any] = {"name": handle.name, "backend": "native"}
        options |= settings["queues"].get(queue, {})
        if avoided := {session_label(one): "yes" for one in sorted(cancelled)}:
            options["anti_affinity"] = {**(options.get("anti_affinity") or {}), **avoided}
        handle.serve(partial(self.calls.run, settings, queue), idempotent=False, **options)

    def _probe(self, client: Client, queue: str) -> None:
        """A worker without the app cannot reach its result backend, so the sender would never hear of it."""
        options = {"key": queue_name(self.settings, queue), **placement(self.settings, queue)}
        job = client.enqueue(self.calls.probe, self.settings, keep=limits.CELERY_PROBE_SECONDS, **options)
        threading.Thread(target=_report, args=(job,), name="isthmus-celery-probe", daemon=True).start()


def _report(job: Job[None]) -> None:
    with contextlib.suppress(Exception):
        job.result(limits.CELERY_PROBE_SECONDS)
        return
    # The program may be ending.
    with contextlib.suppress(Exception):
        if why := job.status().error:
            logging.getLogger("isthmus").error("Celery's tasks cannot run: %s", why)


def _globals(module: object) -> dict[str, Any]:
    # `vars` would load a lazy module.
    return object.__getattribute__(module, "__dict__") if issubclass(type(module), ModuleType) else {}


def _import_name(app: Any) -> str:
    # Modules are in the order in which their imports have ended, so the maker comes before its importers.
    main = sys.modules["__main__"]
    modules = [(name, one) for name, one in sys.modules.copy().items() if one is not main]
    # A task may be sent during imports. Then the innermost one is next.
    importing = [
        name for name, one in modules if getattr(_globals(one).get("__spec__"), "_initializing", False)
    ]
    modules.sort(key=lambda pair: len(importing) - importing.index(pair[0]) if pair[0] in importing else 0)
    spec, file = getattr(main, "__spec__", None), getattr(main, "__file__", "")
    script = spec.name if spec else Path(file).stem if file.endswith(".py") else None
    # Celery names the tasks of a script after the app, and a worker names them after the module.
    if script and script == app.main:
        modules.append((script, main))
    for name, module in modules:
        for variable, value in _globals(module).copy().items():
            if value is app and name.partition(".")[0] != "celery":
                return f"{name}:{variable}"
    raise ValueError(
        "workers have to import the Celery app, but it is no variable of a module: move it into one, or pass "
        'import_name="module:variable" to install. In a script tasks.py, it has to be Celery("tasks")'
    )


def _forked() -> None:
    for link in _links:
        link.reset()


os.register_at_fork(after_in_child=_forked)
