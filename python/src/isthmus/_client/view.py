"""What a client and its views have in common: they submit calls and graphs with a set of options."""

from __future__ import annotations

import threading
import time
from collections.abc import AsyncIterator, Callable, Coroutine, Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any, TypeVar, overload

from isthmus_bridge.base.client_features import observers

from .._base import limits
from .._base.durations import Duration, in_seconds
from .._base.locks import importing
from .._base.results import AsyncResults
from .._base.threaded import awaitable
from .._engines.dask import methods
from .._tasks.signatures.calls import Calls
from ..errors import ClusterError
from .hosted import on_host
from .methods import actors as _actors
from .methods import gangs

if TYPE_CHECKING:
    import asyncio

    from typing_extensions import Unpack

    from .._services.streams.stream import Stream
    from .._session.threads.engine import Engine
    from .._tasks.signatures.argument_types import DaskCollection
    from .._tasks.signatures.calls import Reading
    from .._tasks.task import Node
    from ..future import Future
    from ..options import Options, SwiftFunction, TaskOptions
    from .connection import Connection

T = TypeVar("T")


class _Turn(threading.local):
    """Measures how long submits have blocked this thread's event loop."""

    since = 0.0
    _loop: asyncio.AbstractEventLoop | None = None
    _places: asyncio.Semaphore

    async def pause(self) -> None:
        """If the event loop was blocked for too long, let other coroutines run first."""
        if time.monotonic() - self.since <= limits.LOOP_SECONDS:
            return
        import asyncio

        if self._loop is not asyncio.get_running_loop():
            self._loop = asyncio.get_running_loop()
            self._places = asyncio.Semaphore(limits.LOOP_SUBMITS_MAX)
        # If all that wait were woken in each turn, `asyncio.gather` would take quadratic time.
        async with self._places:
            await asyncio.sleep(0)
        self.since = time.monotonic()


_turn = _Turn()


class View(Calls):
    """A connection with a set of options. Larger features are functions of a view, in `_client/methods`."""

    def __init__(self, connection: Connection, options: TaskOptions) -> None:
        self._connection, self._task_options = connection, options
        # What `submit` needs of the options, ready to be used.
        self._option_set = connection.option_set(options)
        self._is_plain = options.is_plain
        self._plain_types = connection.ORDINARY if options.is_plain else frozenset()

    if TYPE_CHECKING:

        @property
        def client(self) -> Any:
            """The client of a view, or the client itself."""

    @property
    def _engine(self) -> Engine:
        return self._connection.submitter.engine

    @property
    def _slots(self) -> int | None:
        """The number of slots of an embedded cluster; None if it is not known."""
        cluster = self._connection.cluster
        return None if cluster is None else cluster.slots

    def _changed(self, changes: Mapping[str, Any]) -> TaskOptions:
        """The options for a view of this one."""
        cluster = self._connection.cluster
        return self._task_options.changed(on_host(changes, None if cluster is None else cluster.only_host))

    if not TYPE_CHECKING:  # `Calls` has the signatures

        def submit(self, fn: Callable[..., T] | SwiftFunction, /, *args: Any, **kwargs: Any) -> Future[T]:
            """Call `fn(*args, **kwargs)` on the cluster. Returns a future immediately.

            `fn` can be anything that pickle or cloudpickle supports, including lambdas and closures, or
            `swift(name)`. A future of this client among the arguments, at any depth, represents its value:
            the task waits for this value, which does not pass through this process. An argument may also be
            a Dask future or a Ray object reference, and `fn` may be a Celery task or canvas, or a Ray remote
            function. Each of these pins the call to its engine.

            Blocks while the scheduler accepts no more work; use `submit_async` in an event loop. If an
            argument cannot be pickled, the future gets the exception. Raises `LimitExceeded` if the arguments
            exceed a limit, `RuntimeError` after `shutdown`, and `ClusterError` if the cluster has ended. If
            `submit` is interrupted, the task is cancelled, because the caller did not receive its future.
            """
            if observers:
                observers[0]("isthmus.submit", (fn, args, kwargs))
            submitter, options = self._connection.submitter, self._option_set
            if type(fn) in self._plain_types:
                # Unlike a check, this costs the other calls nothing.
                try:
                    return submitter.submit(fn, args, kwargs, options)
                except ClusterError:
                    if not submitter.engine.needs_successor:
                        raise
            return self._connection.submit(fn, args, kwargs, options)

        async def submit_async(
            self, fn: Callable[..., T] | SwiftFunction, /, *args: Any, **kwargs: Any
        ) -> Future[T]:
            """Like `submit`, but for event loops. Returns the future when the scheduler accepts the task.

            Where `submit` would block, this waits without blocking the event loop. During many consecutive
            calls, it lets other coroutines run from time to time. Use `future = await client.submit_async(fn,
            x)`, then `await future`.
            """
            await _turn.pause()
            engine = self._connection.submitter.engine
            ledger, size = engine.ledger, limits.COUNTED_PAYLOAD_BYTES_MAX
            if not engine.is_inherited and ledger.credit.allows(size, ledger.sequence):
                return self.submit(fn, *args, **kwargs)
            import asyncio

            return await asyncio.to_thread(self.submit, fn, *args, **kwargs)

        def map(
            self,
            fn: Callable[..., T] | SwiftFunction,
            *iterables: Iterable[Any],
            timeout: Duration | None = None,
            chunksize: int | None = None,
            buffersize: int | None = None,
            progress: bool | str = False,
        ) -> Iterator[T]:
            """Like the built-in `map`, but many calls run on the cluster at once.

            Results are returned in order. The iterables may be endless: they are read a limited way ahead of
            the results that were taken, partly during this call and partly while results are taken. Elements
            are sent in chunks. The size of the chunks depends on the run time of the elements, or is
            `chunksize`. Each call gets its own copy of its arguments; with `chunksize`, each chunk does.
            If a result is not available `timeout` seconds after the call of `map`, the iterator
            raises `TimeoutError`; to limit each call, use the option `timeout`. If `buffersize` is given, at
            most this many elements are read ahead. `progress` shows a progress bar for the results taken
            (`pip install 'isthmus[progress]'`); a string is used as its title.

            If the iterator is dropped before its end, calls that have not started are cancelled. If no result
            was ever requested, all calls are made, with bounded memory. `shutdown`, and therefore the end of
            a `with` block, also makes the remaining calls, and their results can be taken afterwards. There
            are two exceptions: iterables without a length from which results were taken, since they may be
            endless, and maps with `buffersize`. In these cases the iterator raises `RuntimeError` after the
            elements that were read ahead.

            A detached client submits all calls at once, each as a task of its own, and cancels none.

            A chunk is sized to run for 5 to 45 ms. Without `chunksize`, calls are not chunked if their
            arguments contain a future or a NumPy array above 1 MiB. They are never chunked with
            `idempotent=False` or a `concurrency`. If a chunk crashes its executor or its results do not fit
            into an object store, it is split and its calls run again; after `shutdown`, its error is raised
            instead.

            The function is sent once. The objects that belong to it are copied like arguments: those of a
            `partial`, the `self` of a method, and the defaults and closure of a function that is sent by
            value. If they are large, pass a `chunksize` or make them globals, which the calls in an executor
            share. Read-only NumPy arrays are not copied.
            """
            submitter = self._connection.session()
            timeout = in_seconds(timeout)
            if chunksize is None and self._connection.shipment.max_tasks:
                # Executors count tasks, so each call is one, as in a process pool.
                chunksize = 1
            if submitter.engine.ledger.detached:
                from .._tasks.batches import map_calls

                results = map_calls(partial(self.submit, fn), iterables, timeout, buffersize)
            else:
                with importing:
                    from .._tasks.maps.feed import map_chunks

                how = timeout, chunksize, buffersize
                results = map_chunks(self, submitter, self._task_options, self._slots, fn, iterables, *how)
            if not progress:
                return results
            from .._tasks.progress import shown

            return shown(results, iterables, progress, fn)

    def map_async(
        self, fn: Callable[..., Coroutine[Any, Any, T] | T], *iterables: Iterable[Any], **how: Unpack[Reading]
    ) -> AsyncResults[T]:
        """Like `map`, for `async for`. The calls and the `timeout` begin with the iteration."""
        start: Callable[..., Iterator[T]] = self.map
        return AsyncResults(partial(start, fn, *iterables, **how))

    def put(self, value: T, /) -> Future[T]:
        """Send a value to the cluster once, and return a future to pass to any number of tasks.

        The value is freed when the future is dropped and those tasks have ended. Storing it needs no slot,
        unless it contains futures or the option `result` asks for another codec: then a task builds the
        value. The option `replicas` sets how many copies of a large value are kept. Blocks and fails like
        `submit`.

        On one machine, NumPy arrays, pandas objects (including Arrow-backed ones), Arrow tables, Polars
        frames and PyTorch CPU tensors arrive without a copy, with these restrictions:

        - A tensor in shared memory cannot grow with `resize_`.
        - Arrays of Python objects are copied. So are array subclasses that do not come from NumPy itself.
        - A slice of an Arrow `dictionary` column includes the whole dictionary.
        - Polars frames are shared through `pyarrow`. If the sender has `pyarrow`, the receiver needs it too.
          If the sender does not have it, frames are copied. Columns of a type that Arrow lacks are always
          copied.
        - If a result has more than four arrays between 64 KiB and 1 MiB, they are copied into blocks of up to
          64 MiB. Keeping one such array keeps its whole block in memory.

        A slice transfers only its own data. A view that repeats its data, such as the result of
        `np.broadcast_to`, arrives as such a view, and a read-only view stays read-only. An array from or to
        Swift is copied in a chunk of `map`, a queue or a stream, and on an engine.
        """
        from .._tasks.requests.put import put

        return put(self._connection.session(), value, self._option_set)

    def put_argument(self, value: object, /) -> Any:
        """Like `put`, for a function or an object that uses classes defined in a script or notebook.

        With `put`, each task that takes a future carries the classes that have changed since they were first
        sent. `put_argument` uploads the classes, and the globals of their methods, with the value. The
        returned object can only be used as an argument of Python tasks.
        """
        from .._tasks.requests.put import put_argument

        return put_argument(self._connection.session().engine, self.put, value)

    def get(self, graph: Mapping[Any, Any] | Any, keys: Any, *, callbacks: Any = None, **how: Any) -> Any:
        """Compute a graph on the cluster, with each node as a task, and return the values of `keys`.

        `graph` is a dict in Dask's format, with plain values or with Dask's objects; Dask need not be
        installed. In the plain form, a tuple whose first item is callable is a call. A key among its
        arguments represents the value of that node, and everything else is data. `keys` is a key, or a list
        of keys and lists, for which a tuple is returned. The options apply to each task of the graph.

        Only the values of `keys` are sent to this process. If a node raises an exception, it is raised here,
        and unfinished tasks are cancelled. The same happens on Ctrl-C. If a key is not in the graph,
        `KeyError` is raised.

        This is a scheduler function for Dask: `dask.compute(x, scheduler=client.get)`. It is also available
        as `dask_get`. It calls Dask's callbacks, either the given ones or the active ones. Of the arguments
        that Dask passes on from `compute`, those that are annotations, such as `retries`, apply to each node.
        """
        with importing:
            from .._engines.dask.run import compute

        return compute(self._connection.session(), self._task_options, graph, keys, callbacks, how)

    @overload
    def compute(self, nodes: Node[T], **options: Unpack[Options]) -> Future[T]: ...

    @overload
    def compute(self, nodes: DaskCollection, **options: Unpack[Options]) -> Future[Any]: ...

    @overload
    def compute(
        self, nodes: Sequence[Node[Any]] | Sequence[DaskCollection], **options: Unpack[Options]
    ) -> list[Future[Any]]: ...

    def compute(self, nodes: Any, **options: Any) -> Any:
        """Submit a graph built with `delayed`, or a Dask collection. Returns the future of its value.

        For a list of nodes or collections, a list of futures is returned, and shared nodes run only once.
        Values of inner nodes are not sent to this process. `options` are those of `Client.options`, for
        example `backend="dask"`. They apply to each task and have precedence over those of its function.
        """
        with importing:
            from .._engines.dask.run import start

        asked = self._task_options.changed(options, "compute")
        return start(self._connection.session(), asked, nodes)

    @overload
    def stream(self, fn: SwiftFunction, /, *args: Any, **kwargs: Any) -> Stream[Any]: ...

    @overload
    def stream(
        self, fn: Callable[..., Iterator[T] | AsyncIterator[T]], /, *args: Any, **kwargs: Any
    ) -> Stream[T]: ...

    def stream(self, fn: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Stream[Any]:
        """Run the generator `fn(*args, **kwargs)` on the cluster, and read its items as they come.

        `fn` may also be an asynchronous generator, or `swift(name)`. Arguments are as for `submit`. Read the
        stream with `for` or `async for`. If the task fails, its exception is raised after the earlier items.

        The generator waits while the reader is far behind. It is stopped when the stream is closed or
        dropped, and when the client is shut down. If its process is lost, the stream ends with an error. With
        the option `idempotent=True` it runs again instead, and the items that were delivered are left out.
        """
        from .._services.streams.stream import start

        return start(self, fn, args, kwargs)

    def clear_cached(self, fn: Callable[..., Any], /) -> int:
        """Remove the stored results of a function, for all arguments and versions. Returns their number.

        They are removed where `submit` would store them, so name a directory as for a call:
        `client.options(cache="results/").clear_cached(fn)`. Without the option `cache`, here or on the
        function, it is the cache of the cluster. A directory is cleared by a task on each worker.
        A call that is running meanwhile returns its result, but does not store it.

        The function is identified by its module and name. A warning names the workers that had no free slot
        for that task within 10 s. At a URL, a result that is cleared during its upload can be read until the
        worker has removed it again, right after the upload.
        """
        from .._tasks.task import TaskFunction

        asked = self._task_options
        options = fn.merged_options(asked) if isinstance(fn, TaskFunction) else asked
        count: int = self._connection.session().cached().clear(fn, options)
        return count

    actor = _actors.actor
    actor_pool = _actors.actor_pool
    get_actor = _actors.get_actor
    actors = _actors.actors
    gang = gangs.gang
    as_dask_default = methods.as_dask_default
    persist = methods.persist
    dask_get = get

    put_async = awaitable(put)
    put_argument_async = awaitable(put_argument)
    get_async = awaitable(get, waits_for_tasks=True)  # type: ignore[arg-type]
    clear_cached_async = awaitable(clear_cached)
    actor_async = _actors.actor_async
    get_actor_async = awaitable(get_actor)
    actors_async = awaitable(actors)
    gang_async = awaitable(gang, waits_for_tasks=True)
