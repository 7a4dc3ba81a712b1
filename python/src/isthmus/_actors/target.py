"""Turns the calls of an actor into tasks."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Final

from isthmus_bridge.base.client_features import observers
from isthmus_bridge.tasks import actors

from .._base import current
from .._services.streams.reader import Reader
from .._session.task_table import label_of
from .._tasks.held_calls import has_task
from .._tasks.owner import engine_of, session_of
from ..errors import ForkedClientError, RemoteError
from ..future import Future
from ..options import ActorRole, SwiftFunction, TaskOptions
from . import limits
from .about import About
from .service import request

#: The options that say where an actor runs. All others concern its calls.
OF_HOST: Final = frozenset({"resources", "affinity", "anti_affinity", "spread", "kind", "drives"})
#: The options that mean nothing for either.
_FOREIGN: Final = frozenset(
    {"mode", "concurrency", "backend", "fallback", "backend_options", "cache", "role"}
)


def check_call_options(changes: Mapping[str, Any], *, repeats_calls: bool) -> None:
    """Raise `TypeError` or `ValueError` unless the calls of an actor can have these options."""
    options = TaskOptions().changed({**changes})
    for name, value in changes.items():
        if value is None or (name, value) in (("cache", False), ("backend", "native")):
            continue
        if name in OF_HOST:
            raise ValueError(f"a call runs where its actor is: say client.options({name}=...).actor(...)")
        if name in _FOREIGN:
            raise ValueError(
                f"the option {name} does not apply to actors: they run on the cluster's own workers, and "
                "client.actor(..., concurrency=N) says how many calls run at once"
            )
    if options.retries and not (repeats_calls if options.idempotent is None else options.idempotent):
        raise ValueError("a retry repeats a call of the actor: allow that with idempotent=True")


class Target:
    """An actor, with the client and the options of its calls."""

    def __init__(
        self, actor_id: str, about: About, client: Any, changes: Mapping[str, Any], host: Future[Any] | None
    ) -> None:
        self.id = actor_id
        self.about = about
        self.changes = changes
        self.function: Callable[..., Any] = SwiftFunction(about.type) if about.is_swift else actors.call
        #: None for an unpickled handle, which uses the current client.
        self._client = client
        #: The actor's own task. While its future exists, calls get the exception of a failed constructor.
        self._host = host
        self._views: dict[str, Any] = {}
        self._viewed: Any = None

    def with_options(self, changes: Mapping[str, Any]) -> Target:
        """The same actor with additional options."""
        both = {**self.changes, **changes}
        check_call_options(both, repeats_calls=self.about.repeats_calls)
        return Target(self.id, self.about, self._client, both, self._host)

    def client(self) -> Any:
        """The client that makes the calls."""
        if self._client is not None:
            return self._client
        return self._viewed if self._viewed is not None and self._viewed.is_open else current.current()

    def view(self, method: str) -> Any:
        """The view that submits the calls of a method."""
        # An actor that this process has made usually lasts only as long as the cached call that uses it.
        if observers and self._host is None:
            observers[0]("isthmus.read", (f"calls the actor {self.about.type}",))
        view = self._views.get(method)
        if view is not None and (self._client is not None or self._viewed.is_open):
            return view
        client, about = self.client(), self.about
        given = {name: value for name, value in self.changes.items() if value is not None}
        defaults = {"idempotent": about.repeats_calls, "name": f"{about.type}.{method}"}
        role = ActorRole(callee=self.id, is_unordered=about.is_unordered)
        view = client.options(**defaults | given, role=role)
        # `wait_for_calls` finds the calls by their labels.
        engine_of(client).ledger.labels_tasks = True
        is_current = client is self._viewed and len(self._views) < limits.METHOD_VIEWS_MAX
        self._viewed, self._views = client, {**(self._views if is_current else {}), method: view}
        return view

    def wait_for_calls(self) -> None:
        """Wait until the calls that this client has made so far have ended, through whichever handle.

        Streams are stopped, because they end only if they are read.
        """
        engine = engine_of(self.client())

        def is_call(future: Future[Any]) -> bool:
            role = label_of(future)[1].role
            return role is not None and role.callee == self.id

        for feed in list(engine.feeds):
            if isinstance(feed, Reader) and is_call(feed.task):
                feed.stop(RuntimeError("the actor was closed before the stream had ended: read it before"))
        for future in filter(is_call, session_of(self.client()).held.unsent()):
            has_task(future)
        for future in filter(is_call, reversed(list(engine.table.values()))):
            # A pool's probe holds up nothing.
            if engine.hosts.without([future.sequence]):
                engine.wait_for(future, None)

    @property
    def has_ended(self) -> bool:
        """Whether the actor is known to be gone for good. Only its creator learns that."""
        host = self._host
        if host is None or not host.done():
            return False
        # In a forked child, that future has failed although the actor lives.
        return host.cancelled() or not isinstance(host.exception(), ForkedClientError)

    @property
    def cause_of_end(self) -> BaseException | None:
        """The error with which the actor has ended, if its creator has learnt of one."""
        host = self._host
        return host.exception() if host is not None and host.done() and not host.cancelled() else None

    def close(self) -> None:
        """End the actor after this client's calls. Its creator learns once if `__stop__` has failed."""
        self.wait_for_calls()
        had_ended = self.has_ended
        self._end()
        if self._host is not None and self.has_ended and not had_ended:
            before, found, line = self._host.output.stderr.rpartition(actors.STOP_FAILED)
            if found:
                kind, _, message = line.strip().partition(": ")
                raise RemoteError(kind, f"{message} (while the actor {self.about.type} was stopping)", before)

    def kill(self) -> None:
        """End the actor, and give its process little time for threads and exit handlers."""
        request(self.client(), "hurry", self.id)
        self._end()

    def _end(self) -> None:
        """End the actor. Its creator also waits until it has cleaned up."""
        client = self.client()
        request(client, "kill", self.id).result()
        engine, host = engine_of(client), self._host
        if host is not None and host.task_id == f"{engine.session_id:016x}-{host.sequence}":
            engine.wait_for(host, None)
