"""Submits calls with the option `cache`: each function is hashed, wrapped and defined once."""

from __future__ import annotations

import pickle
import time
import types
from collections.abc import Callable
from contextvars import ContextVar
from functools import partial
from typing import Any, Final

from isthmus_bridge.base.client_features import hooks
from isthmus_bridge.pickles import by_value, mapped
from isthmus_bridge.pickles.captured import Watch
from isthmus_bridge.runtime.files.names import is_url
from isthmus_bridge.tasks import graphs
from isthmus_bridge.tasks.cached import at_url, directory, libraries, outlines
from isthmus_bridge.tasks.cached.in_cluster import NAME, TOKEN
from isthmus_bridge.tasks.cached.roots import RootHasher
from isthmus_bridge.tasks.cached.values import LEAVES, UnhashableError, encoded
from isthmus_bridge.tasks.cached_calls import CachedFunction, Plan, cached

from ..._base import current
from ..._base import limits as client_limits
from ..._base.interrupts import raise_if_from_handler
from ..._protocol import wire
from ..._services.cache.cache import Leases
from ..._services.places import workers
from ..._session.future_internals import keep
from ..._session.link.option_sets import DEFAULTS, OptionSet
from ..._tasks.definitions import named
from ..._tasks.owner import Owner, engine_of
from ..._tasks.submitter import Submitter
from ..._values.command import Command
from ..._values.outcomes import OnHit
from ..._values.pickling.packing import definition_by_name, pack, registered
from ...errors import ClusterError
from ...future import Future
from ...options import SwiftFunction, TaskOptions
from ..methods import services
from . import limits
from .answers import Answered, Answers, Lease
from .groups import group_of

#: `Plan.trusted`, which a pipeline sets while it submits a step. It must not change the key.
trusted: Final[ContextVar[tuple[str, ...] | None]] = ContextVar("isthmus_trusted", default=None)

_Key = tuple[int, OptionSet, "tuple[str, ...] | None"]


class _Session:
    """Reaches the services of one session without keeping its client alive."""

    def __init__(self, submitter: Submitter) -> None:
        self._submitter = submitter

    @property
    def _connection(self) -> _Session:
        return self

    def session(self) -> Submitter:
        """A forked child gets another submitter, and with it another object of this class."""
        return self._submitter


class _Known:
    """A wrapped function with a set of options."""

    __slots__ = ("function", "lease", "make_task", "number", "options", "watch", "wrapped")

    def __init__(self, wrapped: CachedFunction, options: OptionSet) -> None:
        self.function = wrapped.function
        self.wrapped = wrapped
        self.options = options
        #: That of its definition. 0: each call contains the function, and hashes it again.
        self.number = 0
        #: None for an importable function, whose changes in this process do not reach the executors.
        self.watch: Watch | None = None
        #: Set if calls may be answered here.
        self.make_task: Callable[[bytes], Future[Any]] | None = None
        #: Set if they depend on modules of the user.
        self.lease: Lease | None = None


class CachedCalls:
    """The cached calls of one session."""

    def __init__(self, submitter: Submitter) -> None:
        self._engine = submitter.engine
        self._submitter = submitter
        self._known: dict[_Key, _Known] = {}
        self._registered = frozenset(registered)
        self._handle = b""
        self._answers: Answers | None = None

    def submit(
        self, function: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any], options: OptionSet
    ) -> Future[Any]:
        """Like `Submitter.submit`."""
        if type(function) is SwiftFunction:
            return self._submitter.submit(function, args, kwargs, options)
        if self._registered != registered:
            self._registered = frozenset(registered)
            for key in list(self._known):
                self._drop(key)
        # The functions that one `lambda` makes in a loop share an entry.
        key = (
            id(function.__code__ if type(function) is types.FunctionType else function),
            options,
            trusted.get(),
        )
        known = self._known.get(key)
        if known is None or not (
            known.watch.holds(function) if known.watch else known.number and known.function is function
        ):
            try:
                known = self._learn(key, function)
            except UnhashableError as error:
                raise_if_from_handler(error.__cause__ or error)
                return self._submitter.failed(error)
        answers = self._answers
        if known.make_task is None or answers is None or not LEAVES.issuperset(map(type, args)):
            return self._submitter.submit(known.wrapped, args, kwargs, known.options)
        if kwargs and not LEAVES.issuperset(map(type, kwargs.values())):
            return self._submitter.submit(known.wrapped, args, kwargs, known.options)
        call = known.number, encoded([args, kwargs, _headers()] if hooks else [args, kwargs])
        results = answers.current() if answers.is_in_use and self._engine.ledger.refusal is None else None
        pickled = None if results is None else results.get(call)
        if pickled is not None and (known.lease is None or known.lease.holds()):
            return Answered(self._engine, pickled, known.make_task)
        future = self._submitter.submit(known.wrapped, args, kwargs, known.options)
        if len(call[1]) < client_limits.INLINE_BYTES_MAX:
            note = partial(answers.note, results, call, known.lease, time.monotonic())
            keep(future, OnHit(note))
        return future

    def submit_listing(
        self, function: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any], options: OptionSet
    ) -> Future[Any]:
        """Like `Submitter.submit_listing`."""
        if function is graphs.identity or type(function) is SwiftFunction:
            return self._submitter.submit_listing(function, args, kwargs, options)
        _refuse_command(function)
        return self.submit(self._submitter.definitions.listing(function), args, kwargs, options)

    def wrapped(self, function: Any, options: TaskOptions, *, is_whole_task: bool = True) -> CachedFunction:
        """The function with its digest. Raises `TypeError` if it cannot be hashed."""
        _refuse_command(function)
        hasher = RootHasher()
        # It may set the globals that the function reads.
        hasher.add([("", function), ("the initializer of the client", self._submitter.initializer)])
        names = {name for name in hasher.names - hasher.assigned if _is_imported(name[0])}
        plan = Plan(
            hasher.digest(),
            outlines.of_names(names, hasher.libraries),
            tuple(kind for kind in hasher.classes if not by_value.is_importable(kind)),
            self._store(options, group_of(function)),
            is_whole_task,
            options.mode == "asyncio",
            group_of(function),
            options.cache_ttl,
            bool(options.cache_refresh),
            tuple(sorted(hasher.uses)),
            hasher.remarks(),
            tuple(one for one in hasher.searching() if not _is_imported(one.__globals__.get("__name__"))),
            hasher.texts(),
            trusted.get(),
        )
        return CachedFunction(function, plan)

    def clear(self, function: Any, options: TaskOptions) -> int:
        """See `Client.clear_cached`."""
        if not callable(function):
            raise TypeError(f"clear_cached takes the function whose results are removed, not {function!r}")
        group = group_of(function)
        if isinstance(options.cache, str):
            return self._clear_files(options, group)
        cache = services.cache(self._client(), NAME)
        # A running call may take the lease of another key before it learns that its first one is revoked.
        count = sum(Leases(cache).delete_all(f"{group}/") for _ in range(2))
        cache.delete(TOKEN)
        return count

    def _clear_files(self, options: TaskOptions, group: str) -> int:
        """Each worker may have a directory of its own."""
        able, submitter = (
            workers.Workers(self._client(), options.affinity, options.anti_affinity),
            self._submitter,
        )
        clear, sessions = (
            (at_url.clear, [workers.ANY]) if is_url(options.cache) else (directory.clear, able.hosts)
        )
        asked = {}
        for session in sessions:
            where = submitter.options(TaskOptions(backend="native", **able.at(session)))
            asked[session] = submitter.submit(clear, (options.cache, group), {}, where)
        done = workers.answers(asked)
        if busy := able.named(asked.keys() - done.keys()):
            raise ClusterError(
                f"{options.cache} was not cleared on {busy}, which had no free slot. Try again later, or "
                "leave workers out with the option affinity or anti_affinity"
            )
        return sum(future.result() for future in done.values())

    def _store(self, options: TaskOptions, group: str) -> str | bytes | at_url.AtUrl:
        if not isinstance(options.cache, str):
            return self._handle or self._open()
        if is_url(options.cache):
            return at_url.AtUrl(options.cache, group)
        return options.cache

    def _client(self) -> Owner:
        own = (client for client in current.task_clients if engine_of(client) is self._engine)
        return next(own, None) or _Session(self._submitter)

    def _open(self) -> bytes:
        client = self._client()
        self._answers = Answers(services.cache(client, NAME, timeout=limits.ANSWER_CHECK_SECONDS))
        self._handle = pickle.dumps(services.cache(client, NAME))
        return self._handle

    def _learn(self, key: _Key, function: Callable[..., Any]) -> _Known:
        submitter, options = self._submitter, key[1].given
        if self._engine.ledger.refusal is not None:
            raise submitter.refusal()
        known = _Known(self.wrapped(function, options), named(function, key[1]))
        before = self._drop(key)
        is_importable = definition_by_name(function) is not None
        # Most functions that are sent by value are called once, or capture other values each time.
        if is_importable or (before is not None and before.wrapped.plan.digest == known.wrapped.plan.digest):
            self._define(known, is_importable)
        plan = known.wrapped.plan
        needs_tasks = self._engine.ledger.detached or plan.ttl or plan.refreshes or plan.searching
        if known.number and options.cache is True and options.result in {None, "pickle"} and not needs_tasks:
            known.make_task = self._ended_task
            if any(name != "__main__" and libraries.version(name) is None for name, _ in plan.uses or ()):
                known.lease = Lease()
        while len(self._known) >= client_limits.VALUES_KEPT_MAX:
            self._drop(next(iter(self._known.copy())))
        self._known[key] = known
        return known

    def _define(self, known: _Known, is_importable: bool) -> None:
        try:
            watch = None if is_importable else Watch(known.function)
            if watch is not None and watch.is_blind:
                # The digest covers the content of mapped files, so the comparison has to see it too.
                packed = mapped.copied()(pack)(self._engine, known.function)
                watch.compare = mapped.copied()(partial(packed.is_same, self._engine))
            number = self._submitter.definitions.define_value(known.wrapped)
        except Exception as error:
            # If it cannot be pickled at all, the call reports that.
            raise_if_from_handler(error)
            return
        with self._engine.outbox.lock:
            self._engine.outbox.by_name[known.wrapped] = number
        known.number, known.watch = number, watch

    def _drop(self, key: _Key) -> _Known | None:
        known, outbox = self._known.pop(key, None), self._engine.outbox
        if known is not None and known.number:
            with outbox.lock:
                if outbox.by_name.pop(known.wrapped, None) is not None:
                    outbox.forget(known.number)
        return known

    def _ended_task(self, pickled: bytes) -> Future[Any]:
        """A task that the scheduler ends at once with this value, as for `put`."""
        number = self._submitter.definitions.importable_number(cached)
        payload = wire.Payload(wire.PICKLE, pickled, ())
        future = self._submitter.add(number, DEFAULTS, wire.KIND_PYTHON, payload, [], True, wire.IS_VALUE)
        self._engine.push()
        return future


def _headers() -> list[tuple[str, str]]:
    from isthmus_bridge.tasks.hooks import sent_key

    return sent_key()


def _refuse_command(function: object) -> None:
    if isinstance(function, Command):
        raise TypeError(f"{function!r} cannot have the option cache, because a program cannot be hashed")


def _is_imported(module: object) -> bool:
    """Whether this is a module of the user that executors import."""
    if not isinstance(module, str) or module == "__main__" or libraries.version(module) is not None:
        return False
    return not any(f"{module}.".startswith(f"{name}.") for name in registered)
