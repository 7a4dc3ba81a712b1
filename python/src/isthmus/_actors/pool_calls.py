"""Checks the calls of a pool, and hands them to its queue."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from isthmus_bridge.tasks import actors

from .._base.durations import Duration
from .._session.link.option_sets import OptionSet
from .._session.threads.engine import Engine
from .._tasks.owner import client_and_options
from ..future import Future
from ..options import SwiftFunction
from . import limits
from .changes import Membership
from .mapping import Feeder
from .queueing.members import Form
from .serving import ServingWithSettings
from .target import Target, check_call_options
from .version import Version

if TYPE_CHECKING:
    from .._services.streams.stream import Stream


class PoolCalls:
    """Calls with the options of the pool and these `changes`.

    With `has_lists`, a caller of a batched method passes lists, and gets its slice of the results.
    """

    def __init__(
        self, membership: Membership, changes: Mapping[str, Any], *, has_lists: bool = False
    ) -> None:
        self.membership, self._changes, self._has_lists = membership, changes, has_lists
        self._plan: Version | None = None
        self._forms: dict[object, Form] = {}
        self._changed: dict[str, PoolCalls] = {}

    def with_options(self, changes: Mapping[str, Any]) -> PoolCalls:
        """The same with additional options."""
        both = {**self._changes, **changes}
        target = self.membership.members[0].target
        check_call_options({**target.changes, **both}, repeats_calls=target.about.repeats_calls)
        if len(self._changed) >= limits.METHOD_VIEWS_MAX:
            self._changed.clear()
        made = PoolCalls(self.membership, both, has_lists=self._has_lists)
        return self._changed.setdefault(repr(sorted(both.items())), made)

    def _target(self, method: object) -> Target:
        """A member with the options of these calls. Raises the reason if it has no such method."""
        target = self.membership.members[0].target
        about = target.about
        if not isinstance(method, str):
            raise TypeError(f"give the name of a method of {about.type}, as a string, not {method!r}")
        if about.methods is not None and method not in about.methods and not method.startswith("_"):
            raise actors.no_method(about.type, method, about.methods)
        return target.with_options(self._changes) if self._changes else target

    def _form(self, method: str, *, is_batched: bool = True) -> Form:
        membership, key = self.membership, method if is_batched else (method,)
        if self._plan is not membership.plan or len(self._forms) >= limits.METHOD_VIEWS_MAX:
            self._plan, self._forms = membership.plan, {}
        form = self._forms.get(key) if isinstance(method, str) else None
        if form is None:
            target, serving = self._target(method), membership.serving
            size = serving.batching.get(method, 0) if serving and is_batched else 0
            function = None if target.about.is_swift else target.function
            form = self._forms[key] = Form(method, client_and_options(target.view(method))[1], function, size)
            form.pool_repeats = serving is not None and bool(form.options.idempotent)
        return form

    def submit(
        self, method: str, args: tuple[Any, ...], kwargs: dict[str, Any], is_bulk: bool = False
    ) -> Future[Any]:
        """See `ActorPool.submit`."""
        membership = self.membership
        front = membership.front
        if front.ledger.has_failed:
            front = membership.current()
        form = self._forms.get(method) if self._plan is membership.plan and type(method) is str else None
        if form is None:
            form = self._form(method)
        if not form.batch_size:
            return front.submit(form, (method, *args), kwargs, is_bulk)
        names = tuple(sorted(kwargs)) if kwargs else ()
        values = (*args, *map(kwargs.get, names)) if names else args
        if not values:
            raise TypeError(f"{form} takes batches, so each call needs at least one argument")
        if not self._has_lists:
            serving = membership.serving
            settings: tuple[int, ...] = ()
            if isinstance(serving, ServingWithSettings) and method in serving.layouts:
                settings = serving.layouts[method].settings(len(args), names)
            return front.submit_rows(form, [(value,) for value in values], names, is_bulk, False, settings)
        if len(values) > 1 or not isinstance(values[0], (list, tuple)):
            # One of several lists may be a setting, such as the labels to choose from. Futures and arrays are
            # not taken apart here. So the caller's batch is a task of its own.
            return front.submit(self._form(method, is_batched=False), (method, *args), kwargs, is_bulk)
        return front.submit_rows(form, values, names, is_bulk, True)

    def stream(self, method: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Stream[Any]:
        """See `ActorPool.stream`."""
        from .._services.streams.stream import start

        if self._form(method).batch_size:
            raise TypeError(
                f"{method} takes batches, and the items of a stream cannot be batched: use submit"
            )
        front, target = self.membership.current(), self._target(method)

        def submit(function: Any, args: Any, kwargs: Any, options: OptionSet) -> Future[Any]:
            is_swift = isinstance(function, SwiftFunction)
            form = self._forms.setdefault(
                options, Form(method, options.given, None if is_swift else function)
            )
            return front.submit(form, args, kwargs)

        return start(target.view(method), target.function, (method, *args), kwargs, submit)

    def map(
        self,
        method: str,
        iterables: tuple[Iterable[Any], ...],
        timeout: Duration | None,
        buffersize: int | None,
    ) -> Iterator[Any]:
        """See `ActorPool.map`."""
        members, size = self.membership.members, self._form(method).batch_size
        feeder = _PoolFeeder(self, method, members[0].places * max(1, size), len(members))
        return feeder.map(iterables, timeout, buffersize)


class _PoolFeeder(Feeder):
    """Keeps calls waiting in the queue, which decides how many of them the members get in advance."""

    def __init__(self, calls: PoolCalls, method: str, places: int, width: int) -> None:
        super().__init__(places, width)
        self._calls, self._method = calls, method
        self._waiting: deque[Any] = deque()

    def engine(self) -> Engine:
        return self._calls.membership.current().engine

    def submit(self, args: Sequence[Any]) -> Future[Any]:
        future = self._calls.submit(self._method, tuple(args), {}, True)
        self._waiting.append(future)
        return future

    def has_room(self, depth: int) -> bool:
        waiting = self._waiting
        while waiting and (getattr(waiting[0], "flight", True) is not None or waiting[0].done()):
            waiting.popleft()
        return 2 * len(waiting) < depth * self.width
