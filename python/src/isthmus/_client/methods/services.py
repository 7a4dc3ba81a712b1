"""Methods of `Client` that call services, or name their objects. Those exist from their first use.

Their modules are imported on first use, so that a program without services does not pay for them.
"""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Mapping
from typing import TYPE_CHECKING, Any, Literal, TypeVar, cast, overload

from ..._tasks.owner import Owner

if TYPE_CHECKING:
    from datetime import datetime, timedelta, tzinfo

    from typing_extensions import TypeVarTuple, Unpack

    from ..._services.cache.cache import Cache, Consistency
    from ..._services.codec import Codec
    from ..._services.counters import Counter, Event
    from ..._services.enqueued import Job, JobStatus, State
    from ..._services.enqueuing import Limit, Rate
    from ..._services.job_selection import JobSelection
    from ..._services.locks import Lock
    from ..._services.nodes import NodeInfo
    from ..._services.queues import Queue
    from ..._services.schedules import Schedule, ScheduleStatus
    from ..._services.topics import Topic
    from ...options import Options

    T = TypeVar("T")
    Ts = TypeVarTuple("Ts")

    class JobOptions(Options, total=False):
        """The keywords of `enqueue`, except `kwargs`."""

        delay: float | timedelta | None
        at: datetime | None
        key: str | None
        keep_key: float | timedelta | None
        replace: bool
        rate: Rate | None
        limit: Limit | None
        keep: float | timedelta | None


def queue(
    self: Owner,
    name: str,
    *,
    broker: str | None = None,
    codec: Codec | Literal["json"] = None,
    max_deliveries: int | None = None,
    max_messages: int | None = None,
    max_bytes: int | str | None = None,
) -> Queue[Any]:
    """Return a handle of the message queue with this name.

    The three limits apply to all users of the queue. None leaves a limit unchanged.

    Args:
        broker: `redis://host:port` keeps the queue in Redis Streams. Default: the scheduler keeps it.
        codec: how messages are serialized: "neutral", which Swift reads too, or "pickle". The default is
            neutral if that preserves the value's types, and otherwise a pickle, which Swift can read if it is
            small. A queue on Redis also accepts "json", and pickles values only if you pass "pickle".
        max_deliveries: after this many deliveries without an `ack`, a message becomes a dead letter.
            Initially 5.
        max_messages: the number of messages at which `put` waits or fails. Initially 10,000,000.
        max_bytes: the size at which `put` waits or fails, in bytes or as a string like "1MiB". Initially 256
            MiB.
    """
    if isinstance(max_bytes, str):
        from ..._values.requirements import parse_size

        max_bytes = parse_size("max_bytes", max_bytes)
    settings = {"max_deliveries": max_deliveries, "max_messages": max_messages, "max_bytes": max_bytes}
    if broker is not None:
        from ..._services.redis_broker.queues import RedisQueue

        return RedisQueue[Any](self, broker, name, codec).open(**settings)
    from ..._services.queues import configured

    return configured(self, name, cast("Codec", codec), **settings)


def topic(
    self: Owner, name: str, *, broker: str | None = None, codec: Codec | Literal["json"] = None
) -> Topic[Any]:
    """Return a handle of the publish/subscribe topic with this name. See `queue` for the arguments."""
    if broker is not None:
        from ..._services.redis_broker.topics import RedisTopic

        return RedisTopic[Any](self, broker, name, codec).open()
    from ..._services.topics import Topic

    return Topic(self, name, cast("Codec", codec))


def lock(self: Owner, name: str, timeout: float | timedelta | None = None) -> Lock:
    """Return the cluster-wide lock with this name. `with` raises `TimeoutError` after `timeout` seconds."""
    return semaphore(self, name, 1, timeout)


def semaphore(self: Owner, name: str, limit: int, timeout: float | timedelta | None = None) -> Lock:
    """Like `lock`, for up to `limit` holders at once. All its users must give the same limit."""
    from ..._services.locks import Lock

    return Lock(self, name, limit, timeout)


def event(self: Owner, name: str) -> Event:
    """Return a handle of the cluster-wide event with this name."""
    from ..._services.counters import Event

    return Event(self, name)


def counter(self: Owner, name: str) -> Counter:
    """Return a handle of the cluster-wide counter with this name."""
    from ..._services.counters import Counter

    return Counter(self, name)


def cache(
    self: Owner,
    name: str,
    *,
    consistency: Consistency | None = None,
    replicas: int | Literal["all"] | None = None,
    max_bytes: int | str | None = None,
    max_staleness: float | timedelta | None = None,
    timeout: float | timedelta = 30,
    codec: Codec = None,
) -> Cache[Any]:
    """Return a handle of the named key-value cache, which the workers keep for all clients and tasks.

    The first four settings apply to all users of the cache. None leaves a setting unchanged.

    Values that you read are your own to modify. Arrays of 1 MiB or more are in shared memory, and repeated
    reads of a small value are served from a copy in this process, as far as the consistency level allows: for
    up to 0.25 s in a sequential or eventual cache. A program that is not on a worker's machine, or runs as
    another user or as `nobody` in a user namespace, goes through the scheduler. That is slower, and keeps no
    copies of a strong cache. Tasks on Ray, Dask and Celery workers cannot use a cache handle.

    Each worker gets a share of `max_bytes`, and may use what others leave free. It learns of that up to a
    second late, so a burst of writes can exceed `max_bytes` for that long. Eviction is by last use across all
    workers, except that each worker of an eventual cache keeps to its share. A worker can exceed
    `--cache-memory` by the shards that it is receiving and by evicted values that tasks still use. That
    memory does not count towards `--object-memory`. The autoscaler starts a worker if a cache needs one, and
    keeps the last worker until the entries have been unused for 10 minutes.

    A time to live starts when a replica accepts the write. An expiry or eviction is ordered like a `delete`.
    In a sequential cache, all handles of a process share one position in the order of writes, and a pickled
    handle carries it, so a task sees all that its submitter had seen. An eventual cache answers while one
    replica of the key is reachable. A program leaves an unresponsive worker after 1 s if its machine has
    another, and after 8 s otherwise.

    `compare_and_set` uses `==`, so it never matches NaN or an object without `__eq__`. It raises
    `CacheUnavailable`, as `increment` does, if all replicas of the key die meanwhile. `get_or_compute` does
    not store its value if the key's primary replica dies. It raises `ServiceError` for the key that it is
    computing, and computations that wait for each other's keys deadlock. `put_many` may have written some
    entries when it finds that one is too large. `destroy` waits at most 2 s for a silent worker.

    Args:
        consistency: how fresh a read must be: "strong" (the default), "sequential", "weak" or "eventual". It
            cannot be changed once the cache exists.
        replicas: how many workers keep each entry, or "all". Initially 2, or all for an eventual cache.
        max_bytes: the size beyond which the least recently used entries are evicted, in bytes or as a string
            like "1GB". Initially 1 GiB.
        max_staleness: how many seconds old a read of a weak cache may be. Initially 1.
        timeout: after this many seconds, at most 300, an operation raises `CacheUnavailable`.
        codec: how values are serialized: "neutral" or "pickle", with the same default as in `queue`.
    """
    from ..._services.cache.cache import opened

    if isinstance(max_bytes, str):
        from ..._values.requirements import parse_size

        max_bytes = parse_size("max_bytes", max_bytes)
    return opened(self, name, consistency, (replicas, max_bytes, max_staleness), timeout, codec)


def schedule(
    self: Owner,
    name: str,
    when: str | float | timedelta,
    fn: Callable[..., object],
    /,
    *args: Any,
    timezone: str | tzinfo = "UTC",
    missed: Literal["once", "skip", "all"] = "once",
    overlap: Literal["allow", "skip", "wait"] = "allow",
    kwargs: Mapping[str, Any] | None = None,
    **task_options: Unpack[Options],
) -> Schedule:
    """Run `fn(*args, **kwargs)` on the cluster periodically, even after this client has ended.

    Raises `ServiceError` for an invalid cron expression or time zone.

    Args:
        name: the name of the schedule. An existing schedule with this name is replaced.
        when: a cron expression, or an interval in seconds or as a `timedelta`. In an expression, both 0 and 7
            are Sunday, and `5/20` means 5, 25 and 45.
        fn: a Python callable, or `swift(name)`. Its return values are discarded.
        timezone: the zone of the cron expression, for example "Europe/Berlin", or a `ZoneInfo`. Ambiguous
            abbreviations such as "PST" are refused.
        missed: what to do about runs that are more than 60 seconds late, as after an outage: "once" starts
            one task for all of them, "skip" starts none, and "all" starts one for each of the last 1,000.
        overlap: what to do if a run is due before the previous task has ended: "allow" starts another task,
            "skip" omits the run, and "wait" delays it, so that it may count as missed.
        kwargs: the keyword arguments of `fn`.
        task_options: see `Client.options`.
    """
    from ..._services.schedules import define

    rules: dict[str, object] = {"timezone": timezone, "missed": missed, "overlap": overlap}
    return define(self, name, when, fn, (args, dict(kwargs or {})), rules, {**task_options})


def schedules(self: Owner) -> list[ScheduleStatus]:
    """All schedules of the cluster, by name."""
    from ..._services.schedules import listed

    return listed(self)


def get_schedule(self: Owner, name: str) -> Schedule:
    """Return a handle of the schedule with this name, from any client. This does not check that it exists."""
    from ..._services.schedules import Schedule

    return Schedule(self, name)


def unschedule(self: Owner, name: str) -> bool:
    """Remove a schedule. Returns whether it existed."""
    from ..._services.schedules import Schedule

    return Schedule(self, name).remove()


def nodes(self: Owner) -> list[NodeInfo]:
    """The workers that are in the cluster now."""
    from ..._services import nodes, operations

    return operations.run(nodes.listing(self)).nodes


async def nodes_async(self: Owner) -> list[NodeInfo]:
    """Like `nodes`, without blocking the event loop."""
    from ..._services import nodes, operations

    return (await operations.run_async(nodes.listing(self))).nodes


def expects_nodes(self: Owner) -> bool:
    """Whether the scheduler has an autoscaler that may add workers, or was started with `--expect`."""
    from ..._services import nodes, operations

    return operations.run(nodes.listing(self)).expects_more


async def expects_nodes_async(self: Owner) -> bool:
    """Like `expects_nodes`, without blocking the event loop."""
    from ..._services import nodes, operations

    return (await operations.run_async(nodes.listing(self))).expects_more


if TYPE_CHECKING:

    @overload
    def enqueue(
        self: Owner,
        fn: Callable[[Unpack[Ts]], Coroutine[Any, Any, T]],
        /,
        *args: Unpack[Ts],
        **options: Unpack[JobOptions],
    ) -> Job[T]: ...

    @overload
    def enqueue(
        self: Owner, fn: Callable[[Unpack[Ts]], T], /, *args: Unpack[Ts], **options: Unpack[JobOptions]
    ) -> Job[T]: ...

    @overload
    def enqueue(
        self: Owner,
        fn: Callable[..., Coroutine[Any, Any, T]],
        /,
        *args: Any,
        kwargs: Mapping[str, Any] | None,
        **options: Unpack[JobOptions],
    ) -> Job[T]: ...

    @overload
    def enqueue(
        self: Owner,
        fn: Callable[..., T],
        /,
        *args: Any,
        kwargs: Mapping[str, Any] | None,
        **options: Unpack[JobOptions],
    ) -> Job[T]: ...


def enqueue(  # type: ignore[misc]  # mypy cannot match `Ts` with `*args: Any`
    self: Owner,
    fn: Callable[..., object],
    /,
    *args: Any,
    delay: float | timedelta | None = None,
    at: datetime | None = None,
    key: str | None = None,
    keep_key: float | timedelta | None = None,
    replace: bool = False,
    rate: Rate | None = None,
    limit: Limit | None = None,
    keep: float | timedelta | None = None,
    kwargs: Mapping[str, Any] | None = None,
    **task_options: Unpack[Options],
) -> Job[Any]:
    """Enqueue `fn(*args, **kwargs)` as a job, which runs even after this client has ended.

    Returns when the cluster has accepted the job.

    Args:
        fn: a Python callable, `swift(name)` or a command. Its arguments cannot be futures.
        delay: the minimum number of seconds before the job starts.
        at: the earliest time at which the job starts, by the scheduler's clock. It must have a time zone. A
            time in the past means now.
        key: prevents duplicates. If an unfinished job has this key, that job is returned instead. All
            functions and clients share one set of keys.
        keep_key: how many seconds the key still prevents duplicates after the job has succeeded or failed.
            Cancelling or deleting the job frees the key at once.
        replace: whether an unfinished job with the same key takes this call's function, arguments and task
            options. It keeps its due time. If it is running, it runs once more afterwards. This excludes
            `keep_key`.
        rate: a rate limit, shared by all jobs whose `Rate` has the same name.
        limit: how many of the jobs whose `Limit` has the same name run at once.
        keep: how many seconds the status and result are kept after the job ends. Default: an hour, or two
            weeks if it fails.
        kwargs: the keyword arguments of `fn`.
        task_options: any of `Client.options`, except `cache` and `deadline`.
    """
    from ..._services import enqueuing, operations

    call = args, dict(kwargs or {})
    rules = enqueuing.rules_of(delay, at, rate, limit, keep) | enqueuing.key_rules(key, keep_key, replace)
    return operations.run(enqueuing.enqueue(self, fn, call, rules, {**task_options}))


if TYPE_CHECKING:

    @overload
    async def enqueue_async(
        self: Owner,
        fn: Callable[[Unpack[Ts]], Coroutine[Any, Any, T]],
        /,
        *args: Unpack[Ts],
        **options: Unpack[JobOptions],
    ) -> Job[T]: ...

    @overload
    async def enqueue_async(
        self: Owner, fn: Callable[[Unpack[Ts]], T], /, *args: Unpack[Ts], **options: Unpack[JobOptions]
    ) -> Job[T]: ...

    @overload
    async def enqueue_async(
        self: Owner,
        fn: Callable[..., Coroutine[Any, Any, T]],
        /,
        *args: Any,
        kwargs: Mapping[str, Any] | None,
        **options: Unpack[JobOptions],
    ) -> Job[T]: ...

    @overload
    async def enqueue_async(
        self: Owner,
        fn: Callable[..., T],
        /,
        *args: Any,
        kwargs: Mapping[str, Any] | None,
        **options: Unpack[JobOptions],
    ) -> Job[T]: ...


async def enqueue_async(  # type: ignore[misc]  # mypy cannot match `Ts` with `*args: Any`
    self: Owner,
    fn: Callable[..., object],
    /,
    *args: Any,
    delay: float | timedelta | None = None,
    at: datetime | None = None,
    key: str | None = None,
    keep_key: float | timedelta | None = None,
    replace: bool = False,
    rate: Rate | None = None,
    limit: Limit | None = None,
    keep: float | timedelta | None = None,
    kwargs: Mapping[str, Any] | None = None,
    **task_options: Unpack[Options],
) -> Job[Any]:
    """Like `enqueue`, without blocking the event loop. If this is cancelled, the job may exist."""
    from ..._services import enqueuing, operations

    call = args, dict(kwargs or {})
    rules = enqueuing.rules_of(delay, at, rate, limit, keep) | enqueuing.key_rules(key, keep_key, replace)
    return await operations.run_async(enqueuing.enqueue(self, fn, call, rules, {**task_options}))


def job(self: Owner, job_id: str, /) -> Job[Any]:
    """Return a handle of the job with this id, from any client. This does not check that the job exists."""
    from ..._services.enqueued import Job

    return Job(self, job_id)


def jobs(self: Owner, state: State | None = None, limit: int = 100) -> list[JobStatus]:
    """List the most recent jobs, newest first, optionally only in one `state`. `limit` is at most 1,000."""
    from ..._services import enqueued, operations

    return operations.run(enqueued.listed(self, state, limit))


async def jobs_async(self: Owner, state: State | None = None, limit: int = 100) -> list[JobStatus]:
    """Like `jobs`, without blocking the event loop."""
    from ..._services import enqueued, operations

    return await operations.run_async(enqueued.listed(self, state, limit))


def find_jobs(
    self: Owner,
    state: State | None = None,
    *,
    function: Callable[..., object] | str | None = None,
    since: float | timedelta | datetime | None = None,
    error: str | None = None,
    key: str | None = None,
) -> JobSelection:
    """Select jobs, to list, retry, cancel or delete them. This does not ask the scheduler.

    Args:
        function: a function, or its name with or without its module, such as "shop:invoice". Commands
            have the module "command", and Swift functions "swift".
        since: a time, or a duration before now. A finished job counts by its end, and any other by the time
            at which it was enqueued.
        error: a text that their error contains.
        key: the key with which they were enqueued.
    """
    from ..._services.job_selection import JobSelection

    return JobSelection(self, state, function, since, error, key)
