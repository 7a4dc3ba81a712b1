"""A call of a cached function in an executor.

The arguments are hashed here and not in the client, because only an executor has the values of futures.
"""

from __future__ import annotations

import contextlib
import hashlib
import logging
import os
import sys
import threading
import time
import types
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from isthmus_bridge.base.exceptions import IsthmusError
from isthmus_bridge.base.limits import INLINE_BYTES_MAX
from isthmus_bridge.runtime import guests
from isthmus_bridge.runtime.imports import history
from isthmus_bridge.tasks import hooks
from isthmus_bridge.tasks.cached import entries, fingerprints, inputs, libraries, outlines
from isthmus_bridge.tasks.cached.directory import Directory, opened
from isthmus_bridge.tasks.cached.in_cluster import InCluster, turn, turn_async
from isthmus_bridge.tasks.cached.leases import Lease, Unavailable
from isthmus_bridge.tasks.cached.mentions import Use
from isthmus_bridge.tasks.cached.origins import UnknownCode
from isthmus_bridge.tasks.cached.roots import RootHasher, surroundings
from isthmus_bridge.tasks.cached.values import LEAVES, UnhashableError, encoded
from isthmus_bridge.tasks.cached.watching import Watch
from isthmus_bridge.tasks.results import CACHED, COMPUTED_AGAIN, NOT_STORED, Detailed

if TYPE_CHECKING:
    from isthmus_bridge.tasks.cached.at_url import AtUrl
    from isthmus_bridge.tasks.cached_plans import Plan

__all__ = ["Runner", "observed"]

_logger = logging.getLogger("isthmus")

#: The flag of a function with `**kwargs`.
_TAKES_KEYWORDS: Final = 8


class _Call(NamedTuple):
    """What identifies a call, apart from the source of modules."""

    digest: bytes
    """Of the function, the arguments and the headers. Files of version 1 have it as their key."""
    rest: bytes
    uses: frozenset[Use]
    classes: Sequence[type]
    arguments: tuple[Any, ...]
    changed: list[str]
    """Gets the input that has made a stored result a miss."""

    def texts(self) -> list[str]:
        return [value for value in self.arguments if type(value) is str]

    def key(self, code: fingerprints.Fingerprint) -> str:
        return hashlib.sha256(self.digest + code.digest + self.rest).hexdigest()


class Runner:
    """Makes the calls of one function."""

    #: Whether clients were told that this process, which may have other code, serves the cluster's cache.
    _is_announced = False

    def __init__(self, function: Callable[..., Any], plan: Plan) -> None:
        self._function = function
        self._plan = plan
        self._prefix, self._imports = b"", -1
        self._uses = frozenset(self._hashed().uses if plan.uses is None else plan.uses)
        self._is_whole_task = plan.is_whole_task
        self._needs_coroutine = plan.needs_coroutine
        store, notice = plan.store, ""
        if isinstance(store, str):
            store, notice = opened(store, plan.group)
        elif isinstance(store, bytes):
            store = InCluster(store, plan.group)
        self._store: Directory | InCluster | AtUrl = store
        #: That of each computed result, since any of them may be the only one that the client reads.
        self._detail = notice and guests.WARNING + notice
        # With a time to live, the user has accepted results that are out of date. To cache a function that
        # downloads or runs a program is the purpose of the option, whereas a pipeline caches by default.
        trusted = (inputs.NETWORK, inputs.PROGRAM) if plan.trusted is None else plan.trusted
        self._trusted: tuple[str, ...] = trusted if plan.ttl is None else inputs.UNSEEN

    def detailed(self, value: Any) -> Any:
        """The value of a chunk, with a notice about the place of its results."""
        return Detailed(self._detail, value) if self._detail else value

    def _hashed(self) -> RootHasher:
        hasher = RootHasher()
        hasher.add([("", self._function)])
        return hasher

    def run(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        """The result of the call, as the executor or a chunk of `map` expects it."""
        if self._needs_coroutine and (guests.running() is not None or not self._is_whole_task):
            return self._run_beside_others(args, kwargs)
        call = self._identify(args, kwargs)
        result = self._stored(call)
        if result is None:
            with turn(call.digest.hex()), self._store.locked(call.digest.hex()):
                result = self._stored(call) or self._computed(call, args, kwargs)
        value = result if self._is_whole_task and result.detail else result.value
        return _returning(value) if self._needs_coroutine else value

    async def _run_beside_others(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        """The same in an event loop that other calls share, one of which may be computing this result."""
        from asyncio import to_thread

        call = self._identify(args, kwargs)
        result = await to_thread(self._stored, call)
        if result is None:
            async with turn_async(call.digest.hex()), self._store.locked_async(call.digest.hex()):
                result = await to_thread(self._stored, call) or await self._computed_async(call, args, kwargs)
        return result if self._is_whole_task and result.detail else result.value

    def _identify(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> _Call:
        plan = self._plan
        if self._imports != history.count:
            # A new module may have patched others.
            self._prefix = encoded((sys.version_info[:2], plan.digest, outlines.differences(plan.outlines)))
            self._imports = history.count
        if kwargs:
            args, kwargs = _normalised(self._function, args, kwargs)
        if not kwargs and LEAVES.issuperset(map(type, args)):
            digest = hashlib.sha256(self._prefix + encoded(args)).digest()
            call = _Call(digest, plan.remarks, self._uses, plan.classes, args, [])
        else:
            hasher = RootHasher()
            hasher.write(self._prefix, len(args), list(kwargs))
            parts = [(f"argument {place}", value) for place, value in enumerate(args, 1)]
            hasher.add([*parts, *((f"the argument {name!r}", value) for name, value in kwargs.items())])
            classes = [*plan.classes, *hasher.classes]
            call = _Call(
                hasher.digest(),
                plan.remarks + hasher.remarks(),
                self._uses | hasher.uses,
                classes,
                (*args, *kwargs.values()),
                [],
            )
        if headers := hooks.arrived_key():
            call = call._replace(digest=hashlib.sha256(call.digest + encoded(headers)).digest())
        if not plan.searching:
            return call
        hasher = RootHasher()
        try:
            hasher.add(surroundings(plan.searching, call.classes, call.texts()))
        except UnhashableError as error:
            # The function may not use that value at all.
            _logger.warning("%s", error)
            hasher.write(os.urandom(16))
        return call._replace(rest=call.rest + hasher.digest(), uses=call.uses | hasher.uses)

    def _stored(self, call: _Call) -> Detailed | None:
        if not Runner._is_announced and isinstance(self._store, InCluster):
            with contextlib.suppress(IsthmusError):
                self._store.revoke_answers()
                Runner._is_announced = True
        try:
            code = fingerprints.of(call.uses)
            entry = None if self._plan.refreshes else self._store.get(call.key(code))
            return self._loaded(entry, call) if entry and code.matches(entry.fingerprint) else None
        except UnknownCode:
            return None

    def _lease(self, call: _Call) -> Lease:
        try:
            return self._store.lease(call.key(fingerprints.of(call.uses)), refreshes=self._plan.refreshes)
        except Exception as error:
            return Unavailable(error)

    def _adopted(self, call: _Call, lease: Lease) -> Detailed | None:
        """A result that was stored without a fingerprint. It gets that of the present code.

        Its key has the code of a script, but could miss an edit of a module of the user.
        """
        store = self._store
        if not isinstance(store, Directory) or self._plan.refreshes:
            return None
        if any(module != "__main__" and libraries.version(module) is None for module, _ in call.uses):
            return None
        entry = store.get_older(call.digest.hex())
        if entry is None or (result := self._loaded(entry, call)) is None:
            return None
        try:
            code = fingerprints.of(call.uses)
            entry = entry._replace(fingerprint=code.to_store([*self._plan.texts, *call.texts()]))
        except UnknownCode:
            return None
        # The directory may be read-only.
        with contextlib.suppress(OSError, UnknownCode):
            lease.fill(call.key(code), entry)
            store.drop_older(call.digest.hex())
        return result

    def _loaded(self, stored: entries.Entry, call: _Call) -> Detailed | None:
        if self._plan.ttl is not None and abs(time.time() - stored.stored_at) > self._plan.ttl:
            return None
        try:
            if isinstance(entry := inputs.checked(stored, self._trusted), str):
                call.changed.append(entry)
                return None
            # Also if the pickle is passed on, because one that cannot be loaded any more must be a miss.
            value = entries.load(entry, call.classes)
        except Exception:
            return None
        is_small = entry.is_plain and not entry.buffers and len(entry.data) < INLINE_BYTES_MAX
        hit = Detailed(CACHED, value, entry.data if is_small else None)
        hit.has_inputs = inputs.may_change(stored)
        return hit

    def _computed(self, call: _Call, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Detailed:
        with contextlib.closing(self._lease(call)) as lease:
            if adopted := self._adopted(call, lease):
                return adopted
            began = time.monotonic()
            with Watch(self._function, call.arguments) as watch:
                value = self._completed(args, kwargs)
            with contextlib.closing(watch):
                return self._kept(call, value, watch, began, lease)

    async def _computed_async(self, call: _Call, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Detailed:
        from asyncio import to_thread

        lease = await to_thread(self._lease, call)
        try:
            if adopted := await to_thread(self._adopted, call, lease):
                return adopted
            began = time.monotonic()
            with Watch(self._function, call.arguments) as watch:
                value = await self._call(args, kwargs)
            with contextlib.closing(watch):
                return await to_thread(self._kept, call, value, watch, began, lease)
        finally:
            await to_thread(lease.close)

    def _completed(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        value = self._call(args, kwargs)
        if isinstance(value, types.CoroutineType):
            import asyncio

            from isthmus_bridge.runtime import coroutines

            # The executor's loop belongs to its main thread.
            is_main = threading.current_thread() is threading.main_thread()
            value = coroutines.run(value) if is_main else asyncio.run(value)
        return value

    def _call(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        value = self._function(*args, **kwargs)
        if self._needs_coroutine and not isinstance(value, types.CoroutineType):
            raise TypeError(
                f"{self._function!r} was submitted with mode asyncio, but is not a coroutine function"
            )
        return value

    def _kept(self, call: _Call, value: Any, watch: Watch, began: float, lease: Lease) -> Detailed:
        if guests.debugged_at >= began:
            return Detailed(f"{NOT_STORED}a debugger may have changed it", value)
        try:
            code = fingerprints.of(call.uses)
            used = watch.inputs(value)
            if doubt := watch.doubt(self._trusted):
                return Detailed(_not_reused(doubt, is_step=self._plan.trusted is not None), value)
            entry = inputs.attached(entries.dump(value, call.classes), used)
            is_stored = lease.fill(
                call.key(code),
                entry._replace(
                    stored_at=time.time(), fingerprint=code.to_store([*self._plan.texts, *call.texts()])
                ),
            )
            if isinstance(self._store, Directory):
                self._store.drop_older(call.digest.hex())
            elif isinstance(self._store, InCluster) and (self._plan.refreshes or self._plan.ttl):
                self._store.revoke_answers()
        except Exception as error:
            detail = f"{NOT_STORED}{type(error).__name__}: {error}"
            _logger.warning("%s", detail)
            return Detailed(detail, value)
        if not is_stored:
            return Detailed(f"{NOT_STORED}it was cleared or replaced while the call ran", value)
        reason = f"{COMPUTED_AGAIN}{call.changed[-1]} has changed" if call.changed else ""
        return Detailed(self._detail or reason, value)


def observed(trusted: tuple[str, ...], function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
    """Call a step whose value another task stores. The detail of the outcome says if it must not."""
    with Watch(function, [*args, *kwargs.values()]) as watch:
        value = function(*args, **kwargs)
    watch.close()
    doubt = watch.doubt(trusted)
    if not doubt or isinstance(value, types.CoroutineType):
        return value
    return Detailed(_not_reused(doubt, is_step=True), value)


def _not_reused(doubt: str, *, is_step: bool) -> str:
    remedy = "Give the step a version" if is_step else "Pass the data or its version as an argument"
    return f"{NOT_STORED}the call {doubt}, where a change would not be noticed. {remedy}, or set cache_ttl"


async def _returning(value: Any) -> Any:
    return value


def _normalised(
    function: Any, args: tuple[Any, ...], kwargs: dict[str, Any]
) -> tuple[tuple[Any, ...], dict[str, Any]]:
    """The same call with as few keywords as possible, so that `f(1, b=2)` has the key of `f(1, 2)`."""
    if hasattr(type(function), "reduce_by_value"):
        function = function.__wrapped__
    if not kwargs or type(function) is not types.FunctionType:
        return args, kwargs
    code, rest = function.__code__, dict(kwargs)
    while code.co_posonlyargcount <= len(args) < code.co_argcount and code.co_varnames[len(args)] in rest:
        args = (*args, rest.pop(code.co_varnames[len(args)]))
    # Only with `**kwargs` can the function see their order.
    return args, rest if code.co_flags & _TAKES_KEYWORDS else {name: rest[name] for name in sorted(rest)}
