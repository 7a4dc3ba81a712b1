"""What a client and its views share: a session with a cluster, and the sessions that follow it.

The first client imports this while its cluster starts.
"""

from __future__ import annotations

import logging
import os
import sys
import weakref
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import cloudpickle

from isthmus_bridge.pickles import arrays

from .._base import current, limits
from .._engines.dask import asks_for_native_workers
from .._session.future_internals import set_limits
from .._session.future_owner import debugging
from .._session.link.option_sets import OptionSet, option_set
from .._session.link.outage import Timeout
from .._session.link.output import Forwarder, can_debug, is_watched
from .._session.threads.closing import Closing
from .._session.threads.engine import Engine
from .._tasks.owner import engine_of
from .._tasks.shipping.shipment import Shipment
from .._tasks.shipping.stale import StaleWatch
from .._tasks.submitter import Submitter, makes_cached_calls
from .._tasks.task import TaskFunction, TaskMethod
from .._tasks.ties.functions import ORDINARY, find, resolved
from .._transport.addresses import check_address, is_own_cluster, needs_keys, search_at
from .._values.outcomes import surveyors
from ..future import Future
from ..options import TaskOptions
from . import metric_outlet, process_events
from .arguments import Durability
from .embedded import Cluster
from .hello import introduction
from .initializer import of_running_task, set_up

if TYPE_CHECKING:
    from .._transport.keys import Keys


class Settings(NamedTuple):
    """What all sessions of a client have in common; see `Client` and `Client.detached`."""

    address: str
    keys: Keys | None
    name: str
    lease: float | None
    durability: Durability | None
    reconnect_timeout: Timeout
    forward_output: bool | None
    initializer: Callable[..., object] | None
    initargs: tuple[Any, ...]
    renews: bool
    is_detached: bool = False
    discards: bool = False
    #: The session of the client that has detached this one.
    origin: str = ""
    #: Whether the initializer is that of the running task.
    inherits: bool = False


class Connection:
    """Owns the session and an embedded cluster. Both end when no reference to this is left.

    `submitter` may be that of the parent process, or of a lost session. That is enough to look at tasks and
    to end them. New work asks `session`.
    """

    # Views find these here, because their module is imported before a cluster starts.
    ORDINARY: Final = ORDINARY
    option_set = staticmethod(option_set)

    def __init__(
        self, settings: Settings, shipment: Shipment, cluster: Cluster | None, folder: str | None
    ) -> None:
        """Connect, or raise `ClusterError`. Tasks resolve relative paths in `folder`, if that is known."""
        if settings.initializer is None and (inherited := of_running_task(settings.address)):
            settings = settings._replace(initializer=inherited[0], initargs=inherited[1], inherits=True)
        self.settings, self.cluster, self._folder = settings, cluster, folder
        #: The sessions of the clients that were detached from this one, also indirectly.
        self._detached: weakref.WeakSet[Engine] = weakref.WeakSet()
        self._unread: dict[str, tuple[int, str]] = {}
        _send_main_by_value()
        try:
            submitter = self._new_session(shipment)
        except BaseException:
            if cluster is not None:
                cluster.stop()
            raise
        if cluster is not None:
            engine = submitter.engine
            engine.watch_process(cluster.descriptor, cluster.say_why_it_ended)
            engine.link.quote_log = cluster.quoted_log
            engine.closing.await_cluster = partial(_await_work, cluster, engine.closing, self._detached)
            engine.when_closed(partial(_stop, cluster, engine.closing, self._detached))
            engine.shares_files = cluster.shares_files
        self._start(submitter, shipment)
        # A task fails with its own puts, and nobody reads the exit status of its executor.
        if submitter.engine.blocked is None:
            process_events.unread[id(self._unread)] = self._unread

    def take_loss(self) -> str:
        """After the end of the session, say once what is lost; empty if nothing is."""
        of_cluster = "" if self.cluster is None else self.cluster.take_loss()
        return ". Also, ".join(filter(None, (of_cluster, process_events.take_unread(self._unread))))

    def session(self) -> Submitter:
        """The session for new work. One that is lost, or is the parent's, is replaced if that is possible."""
        if self.submitter.engine.needs_successor:
            with process_events.leaving:
                if self.submitter.engine.needs_successor and self.is_open:
                    self._renew(self.submitter.engine)
        return self.submitter

    def submit(
        self, function: Any, args: tuple[Any, ...], kwargs: dict[str, Any], options: OptionSet
    ) -> Future[Any]:
        """Submit a call whose function or options need more than `Submitter.submit`."""
        submitter = self.submitter
        if submitter.engine.ledger.has_failed:
            submitter = self.session()
        if type(function) not in ORDINARY and find(function):
            function, given = resolved(submitter.engine, function, options.given)
            options = option_set(given)
        if type(function) is TaskFunction or type(function) is TaskMethod:
            return submitter.submit_task(function, args, kwargs, options)
        options.given.check_retries()
        if options.given.uses_cache():
            submitter = submitter.cached()
        future: Future[Any] = submitter.submit(function, args, kwargs, options)
        if (time_limits := options.given.time_limits) is not None:
            set_limits(future, time_limits)
        return future

    @property
    def is_open(self) -> bool:
        """Whether it accepts tasks."""
        engine = self.submitter.engine
        if engine.needs_successor:
            # An embedded cluster would end under a forked child whenever its parent is done.
            return not engine.is_shut and self.cluster is None
        return not engine.is_shut and not engine.ledger.has_failed

    def detached(self, name: str, *, discards: bool) -> Connection:
        """See `Client.detached`."""
        origin = f"{self.submitter.engine.ledger.session:016x}"
        settings = self.settings._replace(name=name, is_detached=True, discards=discards, origin=origin)
        connection = Connection(settings, self.shipment.for_new_session(is_detached=True), None, self._folder)
        connection._detached = self._detached
        self._detached.add(connection.submitter.engine)
        return connection

    def ship_edits(self) -> Callable[[], None]:
        """Restart the executors if files were edited. Returns a function that undoes this."""
        self.session()
        before, now = self.shipment.files, self.shipment.read_again()
        if now == before and not self.shipment.has_edited_modules():
            return lambda: None
        self.restart_executors(now)
        return partial(self.restart_executors, before)

    def restart_executors(self, files: Any = None) -> None:
        """See `Client.restart_executors`."""
        submitter = self.session()
        engine = submitter.engine
        if engine.ledger.refusal is not None:
            raise submitter.refusal()
        self.shipment.restart(engine, files)

    def cancel_all(self, *, running: bool) -> None:
        """Cancel all tasks and stop reading the iterables of maps. Actors go on."""
        engine = self.submitter.engine
        for feed in list(engine.feeds):
            feed.give_up()
        cancel = engine.cancelling.cancel_all if running else engine.cancelling.cancel_unbegun
        cancel(engine.hosts.without(list(engine.table)))

    def _new_session(self, shipment: Shipment) -> Submitter:
        """A session that is not connected yet."""
        given = self.settings
        address, keys = given.address, given.keys
        hello: dict[str, Any] = {}
        if keys is None and needs_keys(address):
            from .._transport.task_keys import access_of_task

            keys, hello = access_of_task()
        check_address(address, keys, is_awaited=is_own_cluster(address))
        hello |= introduction(address, given.name, given.lease, given.durability, given.is_detached)
        if given.discards:
            hello["discard"] = True
        if given.origin:
            hello["origin"] = given.origin
        if not given.is_detached and can_debug():
            hello["debugging"] = True
        prints = self.cluster is not None if given.forward_output is None else given.forward_output
        if prints:
            hello["output"] = "own" if self.cluster is None else "all"
        number = int.from_bytes(os.urandom(8), "little") | 1
        engine = Engine(search_at(address, keys), number, hello, given.reconnect_timeout)
        engine.ledger.unread = self._unread
        engine.link.receiver.when_told = lambda record: engine.later(partial(_take_message, engine, record))
        if given.renews:
            engine.link.ending.renews = True
            engine.link.search.expect_restarts()
        submitter = Submitter(engine)
        if prints:
            labels = engine.ledger.labels_tasks = given.forward_output or is_watched()
            forwarder = Forwarder(engine.outbox, partial(_output, engine), labels=labels)
            engine.link.receiver.forwarder = forwarder
            engine.when_closed(forwarder.close)
        shipment.begin(engine)
        engine.ledger.ships_code = shipment.has_code
        if given.initializer is not None:
            from .._tasks.ties.values import Tie

            engine.link.has_initializer = True
            with Tie(engine, TaskOptions(), "an initializer runs everywhere").pickling(warns=False):
                set_up(submitter, given.initializer, given.initargs, is_inherited=given.inherits)
        if shipment.env:
            # Like the initializer, the variables may change results, so they count in the keys of the cache.
            submitter.initializer += (sorted(shipment.env.items()),)
        if shipment.packages:
            from .._tasks.shipping.packages import digest

            _with_packages.add(engine)
            submitter.initializer += (digest(shipment.packages),)
        return submitter

    def _renew(self, old: Engine) -> None:
        shipment = self.shipment.for_new_session()
        submitter = self._new_session(shipment)
        self._folder = None
        if not old.is_inherited:
            _take_over(submitter.engine, old)
            self._abandon()
        self._start(submitter, shipment)

    def _start(self, submitter: Submitter, shipment: Shipment) -> None:
        self.shipment, engine = shipment, submitter.engine
        if self._folder and not shipment.has_working_dir:
            engine.start_folder = self._folder
        self._watch = StaleWatch(engine, shipment)
        process_events.live.add(engine)
        self._abandon = weakref.finalize(self, engine.closing.abandon)
        self._abandon.atexit = False
        engine.start()
        metric_outlet.attach(engine)
        if shipment.shows_progress:
            from .._services import packages

            packages.follow(engine)
        # This comes last, because other threads look at it without the lock.
        self.submitter = submitter


def _await_work(cluster: Cluster, closing: Closing, detached: weakref.WeakSet[Engine]) -> bool:
    """Wait a moment for the work of an embedded cluster. Returns whether the wait is over."""
    work = closing.awaited_work()
    if work == "all":
        # The cluster has to know of their tasks.
        for engine in list(detached):
            engine.closing.wait_for_tasks(list(engine.feeds))
    return cluster.await_work(work)


def _stop(cluster: Cluster, closing: Closing, detached: weakref.WeakSet[Engine]) -> None:
    try:
        # The end of the session may have confirmed further messages, or freed what jobs wait for.
        while not _await_work(cluster, closing, detached):
            pass
    finally:
        # Only an interrupt shortens the engine's patience.
        cluster.stop(is_patient=lambda: closing.patience == limits.CLOSE_CALLS_SECONDS)


def _take_over(engine: Engine, lost: Engine) -> None:
    """Let a session follow a lost one. It takes work before its welcome, so no call waits for the cluster."""
    engine.link.joining.is_renewal = True
    lost.link.ending.successor = weakref.ref(engine)
    ledger, old = engine.ledger, lost.ledger
    ledger.credit.grant(*old.credit.most)
    ledger.labels_tasks = old.labels_tasks
    ledger.engines = [*old.engines, *old.backends.values()]
    # The next `flush` must not report that all tasks were accepted.
    ledger.lacking_task = old.lacking_task
    if old.detached and not old.has_accepted(old.sequence):
        ledger.lacking_task = f"the batch {old.detached!r} may lack tasks: {old.refusal}"
    engine.later(partial(logging.getLogger("isthmus").warning, "%s", str(old.refusal)))


#: Their tasks do not run with the packages that a worker tells of.
_with_packages: weakref.WeakSet[Engine] = weakref.WeakSet()


def _survey(engine: Engine, worker: int) -> Any:
    from .._services import checks

    found = checks.survey_of(engine, worker)
    return found | {"packages": {}} if found and engine in _with_packages else found


def _cached_calls(submitter: Submitter) -> Any:
    from .cached_tasks.calls import CachedCalls

    return CachedCalls(submitter)


surveyors.append(_survey)


def _has_native_workers(engine: Engine) -> bool:
    from .._services import handle, nodes, operations

    is_of_task = any(one.is_open and engine_of(one) is engine for one in current.task_clients)
    listing = operations.run(nodes.listing_by(handle.calls_in(engine, is_of_task=is_of_task)))
    return any(one.backend == "native" and one.python and one.slots for one in listing.nodes)


makes_cached_calls.append(_cached_calls)
asks_for_native_workers.append(_has_native_workers)


def _netcdf_reducers() -> dict[Any, Callable[[Any], Any]]:
    if "xarray" not in sys.modules:
        return {}
    from .._engines.dask.netcdf import reducers

    return reducers()


arrays.more_reducers.append(_netcdf_reducers)


def _replay(engine: Engine, future: Any) -> Any:
    from .._tasks.replay import replay

    return replay(engine, future)


def _stack(engine: Engine, task_id: str, *, is_async: bool) -> Any:
    from .._services.stacks import stack

    return stack(engine, task_id, is_async)


debugging.update(replay=_replay, stack=_stack)


def _send_main_by_value() -> None:
    """Send functions of the script by value, if this is a child process spawned by multiprocessing.

    The script is then a module that executors cannot import.
    """
    main = sys.modules.get("__mp_main__")
    # In the parent process, this is only another name for `__main__`.
    if main is not None and main.__name__ == "__mp_main__":
        cloudpickle.register_pickle_by_value(main)


def _take_message(engine: Engine, record: bytes) -> None:
    """A service message begins with the length and the name of its service."""
    service, body = record[1 : 1 + record[0]], record[1 + record[0] :]
    if service == b"warnings":
        logging.getLogger("isthmus").warning("%s", str(body, "utf-8", "replace"))
        return
    if service in {b"stdout", b"stderr"} and engine.link.receiver.forwarder is not None:
        engine.link.receiver.forwarder.told(body, is_error=service == b"stderr")
        return
    from . import debug_console

    debug_console.take(engine, record)


def _output(engine: Engine, **arguments: object) -> Any:
    from .._actors.service import running_output

    return running_output(engine, arguments)
