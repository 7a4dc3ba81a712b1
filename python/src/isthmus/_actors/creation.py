"""Makes actors. An actor is a task, its *host*, whose function is the constructor."""

from __future__ import annotations

import copy
import inspect
import math
import threading
import weakref
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any, Final

from isthmus_bridge.tasks import actors

from .._services.handle import calls_of, check_integer, check_name
from .._session.threads.engine import Engine
from .._tasks.held_calls import has_task
from .._tasks.owner import engine_of
from .._tasks.shipping.shipment import Code, of_engine
from .._tasks.task import TaskFunction
from .._tasks.ties.functions import resolved_class
from .._tasks.ties.hosts import on_hosted_workers
from .._values.outcomes import is_name_taken
from ..errors import ActorExists, TaskRefused
from ..future import Future
from ..options import CONCURRENCY_MAX, ActorRole, SwiftFunction, TaskOptions
from . import held_up, limits
from .about import About, about_constructor
from .digest import digest_of
from .listing import find
from .target import OF_HOST, Target, check_call_options

#: For each session, the client whose batch has its detached actors.
_companions: Final[weakref.WeakKeyDictionary[Engine, Any]] = weakref.WeakKeyDictionary()
_making_companion: Final = threading.Lock()


@dataclass(frozen=True)
class Settings:
    """The keywords of `Client.actor` that are not for the constructor."""

    name: str | None = None
    restarts: float = 0
    concurrency: int | None = None
    detached: bool = False
    repeat_calls: bool = False
    get_if_exists: bool = False
    ordered: bool = True

    def __post_init__(self) -> None:
        if self.name is not None:
            check_name("an actor", self.name)
        if self.restarts != math.inf:
            check_integer("restarts", self.restarts, 0, limits.RESTARTS_UNLIMITED - 1)
        if self.concurrency is not None:
            check_integer("concurrency", self.concurrency, 1, CONCURRENCY_MAX)
        for name in ("detached", "repeat_calls", "get_if_exists", "ordered"):
            if not isinstance(getattr(self, name), bool):
                raise TypeError(f"{name} is True or False, not {getattr(self, name)!r}")
        if self.get_if_exists and self.name is None:
            raise ValueError("get_if_exists looks for an actor by its name: give one")

    def given(self) -> list[str]:
        """The names of those that differ from their defaults."""
        return [name for name, value in vars(self).items() if value != getattr(Settings, name)]


def call_options(options: TaskOptions) -> dict[str, Any]:
    """Those of a view's options that become the options of calls."""
    return {name: value for name, value in vars(options).items() if value is not None and name not in OF_HOST}


class Recipe:
    """A checked request for one or more equal actors."""

    def __init__(
        self, client: Any, options: TaskOptions, constructor: Callable[..., Any], settings: Settings
    ) -> None:
        constructor, options, own = resolved_class(constructor, options)
        settings = Settings(**own | {name: getattr(settings, name) for name in settings.given()})
        if isinstance(constructor, TaskFunction):
            options = constructor.merged_options(options)
            constructor = constructor.__wrapped__  # type: ignore[attr-defined]
        if not callable(constructor) or getattr(constructor, "never_chunked", False):
            raise TypeError(f"an actor is made from a class or from swift(name), not from {constructor!r}")
        self._client, self._constructor, self._settings = client, constructor, settings
        self._about = about_constructor(
            constructor, repeats_calls=settings.repeat_calls, is_unordered=not settings.ordered
        )
        options = on_hosted_workers(engine_of(client), options)
        self._changes = call_options(options)
        check_call_options(self._changes, repeats_calls=settings.repeat_calls)
        kind = actors.class_of(constructor)
        is_asynchronous = kind is not None and actors.is_asynchronous(kind)
        self.concurrency = settings.concurrency or (
            limits.ASYNC_CONCURRENCY_DEFAULT if is_asynchronous else 1
        )
        ends_slowly = kind is None or actors.checkpoint_period(kind) is not None or hasattr(kind, "__stop__")
        grace = limits.ENDING_GRACE_SECONDS if ends_slowly and options.grace is None else options.grace
        restarts = int(min(settings.restarts, limits.RESTARTS_UNLIMITED))
        role = ActorRole(None, settings.name or "", self._about.text, restarts, self.concurrency)
        role = role._replace(is_unordered=not settings.ordered)
        self._of_host = {name: getattr(options, name) for name in (*OF_HOST, "priority")}
        self._of_host |= {"name": self._about.type, "grace": grace, "role": role}
        if options.kind:
            # It may lead to hosted workers, but to no backend.
            self._of_host["backend"] = "native"

    @property
    def about(self) -> About:
        """What its actors are."""
        return self._about

    @property
    def restarts(self) -> bool:
        """Whether its actors start again after a crash."""
        return bool(self._settings.restarts)

    @property
    def constructor(self) -> Callable[..., Any]:
        """The class or the function that makes its actors."""
        return self._constructor

    def with_constructor(self, constructor: Callable[..., Any]) -> Recipe:
        """The same request with the constructor as it was pickled, unless that has failed."""
        other = copy.copy(self)
        role = self._of_host["role"]._replace(is_frozen=constructor is not self._constructor)
        other._of_host = self._of_host | {"role": role}
        other._constructor = constructor
        return other

    def shared(self, name: str, version: str) -> Recipe:
        """The request for a member that outlives this process, unless another process has made it."""
        other = copy.copy(self)
        other._settings = replace(self._settings, name=name, detached=True, get_if_exists=True)
        other._about = replace(self._about, methods=None)
        return other._with_version(version)

    def _with_version(self, version: str) -> Recipe:
        other = copy.copy(self)
        other._about = replace(self._about, version=version).fitting()
        role = self._of_host["role"]._replace(name=self._settings.name, about=other._about.text)
        other._of_host = self._of_host | {"role": role}
        return other

    def takes_keyword(self, name: str) -> bool:
        """Whether the constructor may take this keyword."""
        if isinstance(self._constructor, SwiftFunction):
            return True
        try:
            inspect.signature(self._constructor).bind_partial(**{name: None})
        except TypeError:
            return False
        except ValueError:
            # It has no signature.
            return True
        return True

    def check_keywords(self, keywords: list[str], args: tuple[Any, ...]) -> None:
        """Raise `TypeError` if one of these settings may have been meant for the constructor."""
        if not keywords or isinstance(self._constructor, SwiftFunction):
            return
        try:
            signature = inspect.signature(self._constructor)
            bound = signature.bind_partial(*args).arguments
        except (TypeError, ValueError):
            return
        bound |= getattr(self._constructor, "keywords", {})
        for name in keywords:
            found = signature.parameters.get(name)
            if found is not None and name not in bound and found.kind is not found.VAR_KEYWORD:
                raise TypeError(
                    f"{name} is a setting of the actor, but {self._about.type} has such a parameter too: "
                    "give the constructor its own by position, or as "
                    f"functools.partial({self._about.type}, {name}=...)"
                )

    def make(self, args: tuple[Any, ...], kwargs: dict[str, Any], code: Code | None = None) -> Target:
        """Make an actor, or find the one with its name. With `code`, it always starts afresh from that."""
        client, name = self._client, self._settings.name
        calls_of(client)
        if name is not None and not self._about.version:
            return self._with_version(digest_of(self._constructor, args, kwargs)).make(args, kwargs, code)
        while True:
            found = None if name is None else find(client, name, {})
            if found is None:
                host = self._submit(args, kwargs, code)
                if name is None or not self._has_lost_name(host, name):
                    return Target(host.task_id, self._about, client, self._changes, host)
            elif not self._settings.get_if_exists:
                raise ActorExists(
                    f"an actor named {name!r} exists already ({found.about.type} {found.id}): get it with "
                    "get_actor or get_if_exists=True, kill it, or choose another name"
                )
            elif found.about.type != self._about.type or found.about.version not in ("", self._about.version):
                raise ActorExists(
                    f"the actor {name!r} ({found.about.type} {found.id}) has another class, other arguments "
                    "or other code, or a Swift client has made it: get it as it is with get_actor, kill it, "
                    "or put your release into the name. If an argument holds a cache, leave that out in its "
                    "__getstate__, or load the object in the constructor"
                )
            else:
                return found.with_options(self._changes)

    def _submit(self, args: tuple[Any, ...], kwargs: dict[str, Any], code: Code | None) -> Future[Any]:
        owner = self._client
        if self._settings.detached and not engine_of(owner).ledger.detached:
            owner = _companion(owner)
        engine, options = engine_of(owner), self._of_host
        if code is not None:
            number = of_engine[engine].restart_with(code, engine)
            options = options | {"role": options["role"]._replace(code=number)}
        host: Future[Any] = owner.options(**options).submit(self._constructor, *args, **kwargs)
        # Its handle needs the id of its task.
        if not has_task(host):
            host.result()
        engine.hosts.add(host.sequence)
        # Gangs and batch inference wait for room on purpose, and say so themselves.
        if not getattr(actors.class_of(self._constructor), "__module__", "").startswith("isthmus.ml."):
            held_up.watch(self._client, host)
        if owner is not self._client or self._settings.name is not None:
            # Calls of another session must not arrive before it.
            owner.flush()
        return host

    def _has_lost_name(self, host: Future[Any], name: str) -> bool:
        """Whether another client was faster. Raises the reason if the host was refused for something else."""
        found = find(self._client, name, {})
        if found is not None and found.id == host.task_id:
            return False
        error = None if host.cancelled() else host.exception()
        if isinstance(error, TaskRefused) and not is_name_taken(error):
            raise error
        return isinstance(error, TaskRefused)


def _companion(client: Any) -> Any:
    """A detached client that stays open as long as `client`. Its batch goes away with its last actor."""
    engine = engine_of(client)
    with _making_companion:
        companion = _companions.get(engine)
        if companion is None or not companion.is_open:
            name = f"actors-{engine.session_id:016x}"
            companion = _companions[engine] = client.detached(name, discard_results=True)
            own = engine_of(companion)
            engine.closing.last_calls.append(lambda: own.close(wait=not own.ledger.has_failed))
    return companion
