"""Methods of `Client` that call services, or name their objects. Those exist from their first use.

Their modules are imported on first use, so that a program without services does not pay for them.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, Literal, cast

from .._owner import Owner
from .._requirements import parse_size

if TYPE_CHECKING:
    from datetime import datetime, timedelta, tzinfo

    from typing_extensions import Unpack

    from .._cache.cache import Cache, Consistency
    from .._services.codec import Codec
    from .._services.counters import Counter, Event
    from .._services.enqueued import Job, JobStatus, State
    from .._services.enqueuing import Rate
    from .._services.locks import Lock
    from .._services.nodes import NodeInfo
    from .._services.queues import Queue
    from .._services.schedules import Schedule, ScheduleStatus
    from .._services.topics import Topic
    from ..options import Options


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
    """The queue with this name.

    Args:
        broker: `redis://host:port` keeps it in Redis Streams. Default: the scheduler keeps it.
        codec: "neutral", which Swift reads too, or "pickle". Default: neutral if that keeps the types;
            otherwise a pickle, which Swift reads if it is small. Redis also has "json",
            and refuses a value that needs pickle unless this says "pickle".
        max_deliveries: after so many deliveries without an `ack`, a message becomes a dead letter.
        max_messages, max_bytes: the bound at which `put` waits or fails. Bytes may be a text like "1MiB".

    A setting applies to all users of the queue, and None leaves it as it is. At first they are 5
    deliveries, 10,000,000 messages and 256 MiB.
    """
    if isinstance(max_bytes, str):
        max_bytes = parse_size("max_bytes", max_bytes)
    settings = {"max_deliveries": max_deliveries, "max_messages": max_messages, "max_bytes": max_bytes}
    if broker is not None:
        from .._redis_broker.queues import RedisQueue

        return RedisQueue[Any](self, broker, name, codec).open(**settings)
    from .._services.queues import configured

    return configured(self, name, cast("Codec", codec), **settings)


def topic(
    self: Owner, name: str, *, broker: str | None = None, codec: Codec | Literal["json"] = None
) -> Topic[Any]:
    """The topic with this name. `broker` and `codec` are those of `queue`."""
    if broker is not None:
        from .._redis_broker.topics import RedisTopic

        return RedisTopic[Any](self, broker, name, codec).open()
    from .._services.topics import Topic

    return Topic(self, name, cast("Codec", codec))


def lock(self: Owner, name: str, timeout: float | timedelta | None = None) -> Lock:
    """The lock with this name. `with` raises `TimeoutError` if it is taken for `timeout` seconds."""
    return semaphore(self, name, 1, timeout)


def semaphore(self: Owner, name: str, limit: int, timeout: float | timedelta | None = None) -> Lock:
    """Like `lock`, for up to `limit` holders at once. All its users must give the same limit."""
    from .._services.locks import Lock

    return Lock(self, name, limit, timeout)


def event(self: Owner, name: str) -> Event:
    """The event with this name."""
    from .._services.counters import Event

    return Event(self, name)


def counter(self: Owner, name: str) -> Counter:
    """The counter with this name."""
    from .._services.counters import Counter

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
    """The cache with this name: values by key, which the workers keep for all clients and tasks.

    Args:
        consistency: how fresh a read must be: "strong", "sequential", "weak" or "eventual". It cannot be
            changed.
        replicas: how many workers keep each entry, or "all".
        max_bytes: beyond this size, the least recently used entries are evicted. A text like "1GB" works.
        max_staleness: how many seconds old a read of a weak cache may be.
        timeout: after so many seconds, at most 300, an operation raises `CacheUnavailable`.
        codec: "neutral", which Swift reads too, or "pickle". Default: neutral if that keeps the types;
            otherwise a pickle, which Swift reads if it is small.

    The first four apply to all users of the cache, and None leaves one as it is. At first, a cache is
    strong, and has 2 replicas (all if it is eventual), 1 GiB and 1 second.
    """
    from .._cache.cache import opened

    if isinstance(max_bytes, str):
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
    """Let the cluster run `fn(*args, **kwargs)` at each tick, also after this client has ended.

    It replaces a schedule with the same name. `fn` may be `swift(name)`, and the options are those of
    `options`. Raises `ServiceError` for a wrong expression or time zone.

    Args:
        when: a cron expression, or an interval in seconds or as a `timedelta`.
        timezone: the zone of the cron expression, for example "Europe/Berlin", or a `ZoneInfo`.
        missed: what ticks get that have passed while no scheduler ran: one task for all of them, none, or
            one each.
        overlap: what a tick does while the last task has not ended: start another, nothing, or wait.
    """
    from .._services.schedules import define

    rules: dict[str, object] = {"timezone": timezone, "missed": missed, "overlap": overlap}
    return define(self, name, when, fn, (args, dict(kwargs or {})), rules, {**task_options})


def schedules(self: Owner) -> list[ScheduleStatus]:
    """All schedules of the cluster, by name."""
    from .._services.schedules import listed

    return listed(self)


def unschedule(self: Owner, name: str) -> bool:
    """Remove a schedule. Returns whether it existed."""
    from .._services.schedules import Schedule

    return Schedule(self, name).remove()


def nodes(self: Owner) -> list[NodeInfo]:
    """The workers that are in the cluster now. Raises `ServiceError` if the scheduler is too old."""
    from .._services import nodes, steps

    return steps.run(nodes.listing(self)).nodes


async def nodes_async(self: Owner) -> list[NodeInfo]:
    """Like `nodes`, without blocking the event loop."""
    from .._services import nodes, steps

    return (await steps.run_async(nodes.listing(self))).nodes


def expects_nodes(self: Owner) -> bool:
    """Whether the scheduler has an autoscaler that may add workers, or was started with `--expect`."""
    from .._services import nodes, steps

    return steps.run(nodes.listing(self)).expects_more


async def expects_nodes_async(self: Owner) -> bool:
    """Like `expects_nodes`, without blocking the event loop."""
    from .._services import nodes, steps

    return (await steps.run_async(nodes.listing(self))).expects_more


def enqueue(
    self: Owner,
    fn: Callable[..., object],
    /,
    *args: Any,
    delay: float | timedelta | None = None,
    at: datetime | None = None,
    key: str | None = None,
    rate: Rate | None = None,
    keep: float | timedelta | None = None,
    kwargs: Mapping[str, Any] | None = None,
    **task_options: Unpack[Options],
) -> Job[Any]:
    """Let the cluster run `fn(*args, **kwargs)`, also after this client has ended.

    Returns when the cluster has the job. `fn` may be `swift(name)` or a command. The options are those of
    `options`, except `cache` and `deadline`.

    Args:
        delay: it starts no earlier than after so many seconds.
        at: it starts no earlier than at this time, which must have a time zone.
        key: while a job with this key is unfinished, that one is returned, and nothing is enqueued.
        rate: limits the starts of all jobs that name this rate.
        keep: for how many seconds its status and result stay after its end. Default: an hour.
    """
    from .._services import enqueuing, steps

    call, rules = (args, dict(kwargs or {})), enqueuing.rules_of(delay, at, key, rate, keep)
    return steps.run(enqueuing.enqueue(self, fn, call, rules, {**task_options}))


async def enqueue_async(
    self: Owner,
    fn: Callable[..., object],
    /,
    *args: Any,
    delay: float | timedelta | None = None,
    at: datetime | None = None,
    key: str | None = None,
    rate: Rate | None = None,
    keep: float | timedelta | None = None,
    kwargs: Mapping[str, Any] | None = None,
    **task_options: Unpack[Options],
) -> Job[Any]:
    """Like `enqueue`, without blocking the event loop. If this is cancelled, the job may exist."""
    from .._services import enqueuing, steps

    call, rules = (args, dict(kwargs or {})), enqueuing.rules_of(delay, at, key, rate, keep)
    return await steps.run_async(enqueuing.enqueue(self, fn, call, rules, {**task_options}))


def job(self: Owner, job_id: str, /) -> Job[Any]:
    """The job with this id, which any client may have enqueued. This does not ask the scheduler."""
    from .._services.enqueued import Job

    return Job(self, job_id)


def jobs(self: Owner, state: State | None = None, limit: int = 100) -> list[JobStatus]:
    """The jobs that were enqueued last, the latest first. `limit` is at most 1,000."""
    from .._services import enqueued, steps

    return steps.run(enqueued.listed(self, state, limit))


async def jobs_async(self: Owner, state: State | None = None, limit: int = 100) -> list[JobStatus]:
    """Like `jobs`, without blocking the event loop."""
    from .._services import enqueued, steps

    return await steps.run_async(enqueued.listed(self, state, limit))
