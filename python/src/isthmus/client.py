"""The client, a `concurrent.futures.Executor` for a cluster.

This module and those that it imports at its top load only what starting a cluster needs. `Client()` loads
the rest while its cluster starts.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Literal, ParamSpec, TypeVar, cast

from ._base import import_guard as _import_guard
from ._base.current import offer
from ._base.durations import Duration
from ._base.hyperlink import html_table
from ._base.locks import importing as _importing
from ._base.threaded import awaitable, request
from ._client import arguments as _arguments
from ._client import process_events as _process_events  # noqa: F401 - it registers for exits and forks
from ._client.arguments import Durability
from ._client.embedded import Cluster, claiming, during_start
from ._client.hosted import check_host
from ._client.lifetime import ClosableView
from ._client.methods import services as _services
from ._client.view import View
from ._transport.addresses import joined

if TYPE_CHECKING:
    from typing_extensions import Self, Unpack

    from ._client.connection import Connection
    from ._tasks.batches import Batch
    from ._tasks.memory import StoreMemory
    from ._tasks.shipping.files import Module
    from ._tasks.shipping.report import RestartReport
    from .future import Future
    from .options import Options, TaskOptions

P = ParamSpec("P")
T = TypeVar("T")


class TaskView(View):
    """A client with a set of task options, created by `Client.options`. Creating a view is cheap."""

    def __init__(self, client: Client, options: TaskOptions) -> None:
        # It would fail on the engine, and end the session there.
        if options.has_engine and client._connection.shipment.has_working_dir:
            raise ValueError(
                f"working_dir works only on the workers of Isthmus: for backend={options.backend!r}, use a "
                "client without it"
            )
        super().__init__(client._connection, options)
        #: The client that this view belongs to.
        self.client: Client = client

    def options(self, **changes: Unpack[Options]) -> TaskView:
        """A view with additional options. Options of this view stay in effect unless they are given again."""
        return TaskView(self.client, self._changed(changes))


class Client(ClosableView):
    """A `concurrent.futures.Executor` that runs Python callables and Swift functions on a cluster.

    Without an address, the client starts an embedded cluster on this machine, which ends with the client. A
    client with an address also works in a forked child process, where it opens a new session on first use.

    A forked child's session has the same arguments and `name`, and does not affect the parent's. The child
    can read only those futures of the parent whose value arrived before the fork, and cannot pass them as
    arguments. It raises `ForkedClientError` for other futures, and for a client that was shut down or has an
    embedded cluster; connect to that with `Client(client.address)`.

    Without `working_dir`, tasks run in their worker's directory. In an embedded cluster, a task, a job or a
    new actor runs in the directory that the program has when it submits it. Served queues, steps, Swift
    functions, jobs of commands and tasks with `concurrency` cannot follow `os.chdir`, so they raise
    `RuntimeError` after it. The import path is the one that the program had when it created the client.

    If a script catches Ctrl-C inside the `with` block, its tasks continue, except that of an interrupted
    `submit`. Without a `with` block, Ctrl-C cancels the awaited tasks, and the program waits for the others
    before it exits. A signal handler may submit and cancel tasks. It may also wait, but that raises
    `RuntimeError` if the signal interrupted a client operation that must finish first.

    If the `initializer` has ended its executor, or has raised `OSError` or `MemoryError`, the cause may pass.
    So a later task tries it again in a new executor, after at least 10 s.

    With `max_tasks_per_child`, each call of a `map` counts as a task, or each chunk if you give a
    `chunksize`. Actor calls and tasks with `concurrency` are not counted individually. The progress of
    `packages` goes to standard error, or to the logger `isthmus.packages` at level `INFO` if you set a level
    on that logger.

    In an event loop, waiting for futures, messages, locks, counters, events and cache values does not use a
    thread. Other asynchronous requests share a pool of 16 threads. Idle threads exit.

    Each running map, graph, gang or shutdown uses one thread, and `map_async` reads its input in that thread.
    A queue or topic handle also uses one thread while it sends many messages, waits for space, or sends to
    Redis.

    Args:
        address: `ipc:///path/scheduler.ipc` or `tcp://host:port` of a running scheduler. For a cluster with
            standbys, a list of all addresses, or a string with commas between them.
        slots: how many tasks the embedded cluster runs at once; with 0, it starts no worker. Default: the
            CPUs that this process may use, by its affinity and its smallest cgroup quota, rounded up.
        max_workers: the same as `slots`, under the name used by the standard library.
        autoscale: the minimum and maximum number of workers of the embedded cluster, such as `(0, 8)`.
            Workers start and stop with the load. `slots` then applies to each worker, and defaults to 1.
        on: an engine that runs those workers, 0 to 8 by default: "ray://head:10001" or "dask://head:8786".
        keys: for TCP, the file `client.key` created by `isthmus keys`. A task of that cluster needs none.
        python: the interpreter for tasks of the embedded cluster. Default: the one that runs this program.
        preload: the names of modules, such as `["torch"]`, that the embedded cluster imports once for all its
            executors. It does not start if one leaves a thread, a socket or a CUDA context behind.
        swift: an executable whose registered functions the embedded cluster runs.
        backends: the engines that the embedded cluster uses, for example `["dask", "ray://host:10001"]`. The
            cluster chooses a backend for each task, unless `options(backend="dask")` selects one.
        dashboard: whether the embedded cluster serves a dashboard, at `dashboard_url`.
        state: a folder in which the jobs, schedules, queues and batches of the embedded cluster outlive the
            program. It is created if it is missing, and is the same as that of `isthmus up --state`. One
            program at a time can use it. Plain tasks, actors, pools and locks still end with the program.
            With ":memory:", `shutdown` drops unfinished work and unread failures without an error.
        shutdown_grace: the most seconds that closing waits for the work of the embedded cluster, up to a day.
            What is unfinished then stays in `state`, or is dropped with a warning. Default: no limit.
        initializer: a callable or `swift("name")` that each executor of that language calls once, before its
            first task of this client. If it fails on all workers, the tasks fail with `InitializerFailed`.
        initargs: the arguments of the initializer.
        py_modules: modules and packages, or their paths, to send to the workers for this client's tasks.
        working_dir: a folder to send to the workers. Tasks run in the copy, and can import from it.
        packages: requirements or requirements files that workers install with uv for this client's tasks.
        project: a `pyproject.toml` whose dependencies the workers install, at the versions in its `uv.lock`.
        env: environment variables for this client's Python tasks. On a worker that offers GPUs, these fail
            if `CUDA_VISIBLE_DEVICES` or `HIP_VISIBLE_DEVICES` among them selects GPUs.
        max_tasks_per_child: after this many tasks of this client, a Python executor is replaced.
        name: the name of this client in listings. If the session is durable, the scheduler keeps its tasks
            and results as a batch with this name, even after the client has ended; see `attach`.
        durability: the least that tasks must survive: "none", "journal" (a scheduler restart) or "redis" (the
            loss of the scheduler's machine). Default: what the scheduler offers, but "none" for a client
            without a `name` on an embedded cluster. Except with "none", futures keep waiting while the
            scheduler is restarted or replaced.
        forward_output: print each task's output here when the task ends, prefixed with its name; a driver's
            output appears as it runs. Lines that come too fast for the terminal are only in `future.output`.
            Default: on for an embedded cluster, with the names only on a terminal or in a notebook. Only the
            client that has started it also prints what jobs, served queues and nested tasks write.
        reconnect_timeout: how many seconds the client tries to reconnect before unfinished tasks fail with
            `SessionLost`. None means no limit. Default: 60, or 180 for a durable session; for a scheduler on
            another machine, at least its `--outage-max`.
        lease: how many seconds the scheduler keeps the tasks of a silent or disconnected client, such as a
            sleeping laptop. Default: the scheduler's `--client-lease`, 60. On the scheduler's own machine,
            the time starts only when the connection closes, so a suspended process loses nothing.
        renew_session: with an address, open a new session if the old one is lost, as when a scheduler without
            `--state` restarts. Unfinished tasks fail with `SessionLost`, and later calls work.

    Raises:
        ClusterError: no cluster could be started or reached, or the scheduler refused this client.
    """

    if TYPE_CHECKING:
        _connection: Connection

    def __init__(
        self,
        address: str | Sequence[str] | None = None,
        *,
        slots: int | None = None,
        max_workers: int | None = None,
        autoscale: tuple[int, int] | None = None,
        on: str | None = None,
        keys: str | os.PathLike[str] | None = None,
        python: str | os.PathLike[str] | None = None,
        preload: Sequence[str] = (),
        swift: str | os.PathLike[str] | None = None,
        backends: Sequence[str] = (),
        dashboard: bool = False,
        state: str | os.PathLike[str] | None = None,
        shutdown_grace: Duration | None = None,
        initializer: Callable[..., object] | None = None,
        initargs: tuple[Any, ...] = (),
        py_modules: Sequence[Module] = (),
        working_dir: str | os.PathLike[str] | None = None,
        packages: Sequence[str] = (),
        project: str | os.PathLike[str] | None = None,
        env: Mapping[str, str] | None = None,
        max_tasks_per_child: int | None = None,
        name: str = "",
        durability: Durability | None = None,
        forward_output: bool | None = None,
        reconnect_timeout: Duration | Literal["auto"] | None = "auto",
        lease: Duration | None = None,
        renew_session: bool = False,
    ) -> None:
        slots = _arguments.slots_of(slots, max_workers)
        address = None if address is None else joined(address)
        _arguments.check_arguments(address, slots, python, swift, backends, initializer, keys, dashboard)
        _arguments.check_autoscale(autoscale, address, max_workers)
        preload = _arguments.checked_preload(preload, address, has_packages=bool(packages or project))
        check_host(on, address, python, max_workers)
        timeout, lease = _arguments.checked_times(reconnect_timeout, lease)
        _arguments.check_state(state, address)
        grace = _arguments.checked_grace(shutdown_grace, address)
        is_in_memory = state == _arguments.MEMORY
        state = None if is_in_memory else state
        _arguments.check_durability(durability, address, has_state=state is not None)
        _arguments.check_renewal(renew_session, address)
        cluster, folder = None, None
        if address is None:
            _import_guard.check("starts a cluster")
            with claiming(state) as claimed:
                cluster = Cluster(
                    slots, python, swift, backends, autoscale, dashboard, on, claimed, grace, is_in_memory,
                    preload,
                )  # fmt: skip
        with during_start(cluster):
            with _importing:
                from isthmus_bridge.base import oldest

                from ._client.connection import Connection, Settings
                from ._protocol.wire_fields import check_text
                from ._tasks.shipping.nested import tenant_at
                from ._tasks.shipping.shipment import shipment_of

                if keys is not None:
                    from ._transport.keys import read_keys
            oldest.require("cloudpickle")
            check_text("the name of a client", str(name))
            tenant = tenant_at(address)
            shipment = shipment_of(
                py_modules, working_dir, env, max_tasks_per_child, tenant, packages, project
            )
            loaded = read_keys(keys) if keys is not None else None
        if cluster is not None:
            address, folder = cluster.address, cluster.folder
        settings = Settings(
            cast("str", address), loaded, name, lease, durability, timeout, forward_output, initializer,
            initargs, renew_session,
        )  # fmt: skip
        self._use(Connection(settings, shipment, cluster, folder))
        offer(self)

    def _use(self, connection: Connection) -> None:
        from .options import TaskOptions

        View.__init__(self, connection, TaskOptions())
        cluster = connection.cluster
        #: The scheduler's address, or several with commas between them. Other clients can connect to it.
        self.address: str = connection.settings.address
        #: The control socket of an embedded cluster, for `isthmus status --control`; otherwise empty.
        self.control: str = cluster.control if cluster is not None else ""
        #: With `dashboard=True`, the URL of the dashboard, including its token; otherwise empty.
        self.dashboard_url: str = cluster.dashboard_url if cluster is not None else ""
        #: The name of this client in listings, which is also the name of its batch.
        self.name: str = connection.settings.name

    #: Dask reads this attribute of a client that is passed as `scheduler=client`.
    asynchronous = False

    @property
    def client(self) -> Client:
        """The client itself, so that a library can treat a client like a `TaskView`."""
        return self

    def options(self, **options: Unpack[Options]) -> TaskView:
        """Return a view of this client whose tasks have these options. An unknown option raises `TypeError`.

        Tasks with a `concurrency` share a process if they have the same resources, labels, `mode`,
        `concurrency`, `priority` and `idempotent`, and either all or none of them have a time limit. Each
        task's `output` has what it wrote through Python, also in `asyncio.to_thread` and
        `asyncio.create_task`, and is lost if the process crashes. Output of C code, child processes and
        threads that a task starts goes to whichever task ends next.

        Isthmus assumes that it has all slots of a `backend`, so tasks may wait there behind those of the
        engine's other users.

        Args:
            timeout: seconds that one attempt may run before it is stopped and fails with `TaskTimeout`.
            deadline: seconds from `submit`, including waiting and retries, until `DeadlineExceeded`.
            grace: seconds that a stopped task has to clean up before its executor is killed. Default: 1.
            retries: how often to retry if the function raises or the task cannot be loaded. Default: 0.
            retry_on: the exceptions that cause a retry: a class, its name, or a tuple of these. Subclasses
                are included. Default: every exception of the function, so not `TaskTimeout`.
            backoff: seconds before the first retry. The delay doubles for each further retry, with jitter.
            backoff_max: the longest delay between retries, in seconds. Default: 30.
            idempotent: False if the task must never start a second time. It may then fail with `TaskLost`.
            replicas: how many stores, from 1 to 8, hold a result of more than 1 MiB before its task ends.
            name: the name of the task in listings. Default: the name of the function.
            result: how the result is serialized: "pickle", "neutral" (readable by Swift) or "raw" (bytes).
            priority: from -10 to 10; tasks with a larger number run earlier. Default: 0.
            mode: "process" (one task per executor at a time), "thread", or "asyncio" for coroutine functions.
            concurrency: how many "thread" or "asyncio" tasks share one slot, up to 65,536. Default: 1.
            resources: what the task needs, such as `{"cpu": 0.5, "gpu": 1, "memory": "2GiB", "licence": 1}`.
            affinity: labels that the worker must have, for example `{"zone": "a"}`.
            anti_affinity: labels that the worker must not have.
            spread: prefer workers that run few tasks of this function.
            backend: where the task runs: "dask", "ray", "celery", another backend that has joined, or
                "native" for the cluster's own workers. Default: the cluster chooses.
            kind: the kind of work: "cpu", "io", "dataframe", "ml", "background", "latency" or "gpu". It helps
                the cluster to choose a backend until the function has been measured.
            fallback: False refuses the task if its `backend` is unavailable. By default, it runs elsewhere.
            backend_options: options for the engine that `backend` names: `{"runtime_env": {...}}` for Ray,
                `{"queue": "slow"}` for Celery. Such a task never runs elsewhere.
            drives: "ray", "dask" or "celery". The task is a driver: its own calls reach that engine.
            cache: reuse the stored result of an equal call. True uses the cluster's cache, a path uses that
                directory on the worker's machine, and a URL uses that store.
            cache_ttl: with `cache`, the age in seconds after which a result is computed again.
            cache_refresh: with `cache`, compute the result again, and replace the stored one.
        """
        return TaskView(self, self._changed(options))

    def gather(self, futures: Any, timeout: Duration | None = None) -> Any:
        """The values of futures: `gather([a, {"b": b}])` is `[a.result(), {"b": b.result()}]`.

        Futures and jobs are found in lists, tuples, sets and the values of dicts, at any depth; the rest
        stays. An iterator, such as a generator, gives a list. The exception of a task is raised as soon as it
        is known, and `TimeoutError` after `timeout` seconds. The other tasks go on in both cases.
        """
        from ._tasks.completion import gather

        return gather(futures, timeout)

    def restart_executors(self) -> None:
        """Run the Python tasks submitted from now on in new processes, which import edited modules again.

        `py_modules` and `working_dir` are read again, also for the served queues and schedules that this
        client has defined. This does not wait. Running tasks, actors and jobs that are already enqueued go on
        with the code that they have. The client does the same when the program reloads an edited module.
        Raises `LimitExceeded`, `OSError` if a file cannot be read, and `RuntimeError` after `shutdown`.

        The initializer runs again, and tasks that were already waiting may get either version of the code.
        Futures stay valid. One client can restart executors 1,000 times, and send 128 MiB of files in total.
        """
        self._connection.restart_executors()

    def restart_all_executors(self) -> RestartReport:
        """Replace the executors of all workers, as `isthmus restart-executors` does.

        Tasks that start afterwards run the code that is installed now, whoever has submitted them. Running
        tasks finish, and this does not wait for them. Actors keep their processes, and shipped code stays.
        """
        from ._services import executors, operations
        from ._tasks.shipping.shipment import forget_results

        report = operations.run(executors.restart(self))
        forget_results()
        return report

    async def restart_all_executors_async(self) -> RestartReport:
        """Like `restart_all_executors`, without blocking the event loop."""
        from ._services import executors, operations
        from ._tasks.shipping.shipment import forget_results

        report = await operations.run_async(executors.restart(self))
        forget_results()
        return report

    def memory(self) -> list[StoreMemory]:
        """The state of the stores that keep large values: one for each worker, and the scheduler's own.

        Waits for the scheduler's answer. Raises `RuntimeError` after `shutdown`, and `ClusterError` if the
        session is lost.
        """
        from ._tasks import memory

        return memory.ask(self._connection.session())

    @property
    def durability(self) -> Durability:
        """What the accepted tasks of this client survive: "none", "journal" or "redis"."""
        return cast("Durability", self._engine.link.joining.durability)

    def detached(self, name: str | None = None, *, discard_results: bool = False) -> Client:
        """Return a new client whose tasks outlive it, as a batch that `attach(name)` finds later.

        The new client has this client's cluster, settings, code and initializer. If you give no name, read
        the generated one from its `name`. Its `shutdown`, the end of its `with` block and the end of the
        program only wait until its tasks are accepted. Ctrl-C does not cancel them. If the scheduler has
        refused a task, `flush` and `shutdown` raise `TaskRefused`.

        With `discard_results`, the scheduler drops each result or failure as soon as the new client has
        dropped the future or has left. The batch then contains only unfinished tasks.
        """
        from ._tasks import batches

        name = f"batch-{os.urandom(4).hex()}" if name is None else name
        batches.check_name(name)
        if not isinstance(discard_results, bool):
            raise TypeError(f"discard_results is True or False, not {discard_results!r}")
        # It is not offered as the current client: tasks should outlive a program only where that is said.
        client = Client.__new__(Client)
        client._use(self._connection.detached(name, discards=discard_results))
        return client

    def attach(self, name: str, *, skip_missing: bool = False) -> list[Future[Any]]:
        """Return a future for each task of the named batch, in the order of submission.

        The futures can be arguments of other tasks. Their `cancel` cancels the task, but Ctrl-C does not.
        A graph has a future for each node that is still kept, and the last one is its result. The `map` of a
        detached client has one for each element, and that of a named client one for each chunk.
        Raises `UnknownBatch` if there is no such batch, and `ServiceError` with the code "missed" if it has
        dropped results. With `skip_missing`, the list leaves those tasks out instead.

        `shutdown` waits for these futures, so use `batches` if you only want to check progress. If the batch
        is that of a lost client, all its large values are fetched or computed again into the scheduler's
        memory.
        """
        from ._tasks import batches

        return batches.attach(self._connection.session(), name, skip_missing=skip_missing)

    def batches(self) -> list[Batch]:
        """The batches that the scheduler keeps, oldest first."""
        from ._tasks import batches

        return batches.listed(self._connection.session())

    def forget(self, name: str) -> None:
        """Delete a batch with its results and its unfinished tasks.

        Raises `UnknownBatch`, and `ClusterError` while a client with this name is connected.
        """
        from ._tasks import batches

        batches.forget(self._connection.session(), name)

    def __reduce__(self) -> Any:
        """Raise `TypeError`, because a connection cannot be pickled."""
        raise TypeError(
            f"{self!r} cannot be pickled: a task that submits tasks calls `isthmus.get_client()`, which "
            "returns a client of the cluster that runs the task"
        )

    def _repr_html_(self) -> str:
        """The representation in notebooks."""
        facts = {"address": self.address, "control": self.control, "dashboard": self.dashboard_url}
        facts["unfinished tasks"] = str(len(self._engine.table))
        title = f"Client {self._engine.session_id:016x}"
        return html_table(title, {name: fact for name, fact in facts.items() if fact})

    def __repr__(self) -> str:
        return f"<Client {self._engine.session_id:016x} of {self.address}>"

    @classmethod
    async def open_async(cls: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
        """Like `Client(...)`, without blocking the event loop while it starts a cluster or connects."""
        return await request(cls, *args, **kwargs)

    async def gather_async(self, futures: Any, timeout: Duration | None = None) -> Any:
        """Like `gather`, without blocking the event loop. If this is cancelled, the tasks go on."""
        from ._tasks.completion_async import gather_async

        return await gather_async(futures, timeout)

    async def detached_async(self, name: str | None = None, *, discard_results: bool = False) -> Self:
        """Like `detached`, without blocking the event loop."""
        return cast("Self", await request(self.detached, name, discard_results=discard_results))

    memory_async = awaitable(memory)
    attach_async = awaitable(attach)
    batches_async = awaitable(batches)
    forget_async = awaitable(forget)

    queue = _services.queue
    topic = _services.topic
    lock = _services.lock
    semaphore = _services.semaphore
    event = _services.event
    counter = _services.counter
    cache = _services.cache
    schedule = _services.schedule
    schedules = _services.schedules
    get_schedule = _services.get_schedule
    unschedule = _services.unschedule
    nodes = _services.nodes
    nodes_async = _services.nodes_async
    expects_nodes = _services.expects_nodes
    expects_nodes_async = _services.expects_nodes_async
    queue_async = awaitable(queue)
    topic_async = awaitable(topic)
    cache_async = awaitable(cache)
    schedule_async = awaitable(schedule)
    schedules_async = awaitable(schedules)
    unschedule_async = awaitable(unschedule)

    enqueue = _services.enqueue
    enqueue_async = _services.enqueue_async
    job = _services.job
    jobs = _services.jobs
    jobs_async = _services.jobs_async
    find_jobs = _services.find_jobs


AnyClient = Client | TaskView
