"""Task options, and references to Swift functions."""

from __future__ import annotations

import os
from collections.abc import Mapping
from dataclasses import dataclass, field, fields, replace
from typing import Any, Final, Literal, NamedTuple, TypedDict, get_args

from ._base import limits
from ._base.durations import Duration, checked_seconds, in_seconds
from ._protocol.wire import FieldValue
from ._protocol.wire_fields import check_text
from ._values import requirements
from .errors import LimitExceeded

#: The protocol represents milliseconds in 32 bits.
_MILLISECONDS_MAX: Final = 2**32 - 1

#: Tasks in one executor, as in the scheduler. So many coroutines take about 300 MB.
CONCURRENCY_MAX: Final = 65_536

ResultCodec = Literal["pickle", "neutral", "raw"]
Mode = Literal["process", "thread", "asyncio"]
Kind = Literal["cpu", "io", "dataframe", "ml", "background", "latency", "gpu"]
_Engine = Literal["ray", "dask", "celery"]


ExceptionName = type[BaseException] | str


class ServeOptions(TypedDict, total=False):
    """The options of `Queue.serve`, which has a parameter `concurrency` of its own."""

    timeout: Duration | None
    deadline: Duration | None
    grace: Duration | None
    retries: int | None
    retry_on: ExceptionName | tuple[ExceptionName, ...] | None
    backoff: Duration | None
    backoff_max: Duration | None
    idempotent: bool | None
    replicas: int | None
    name: str | None
    result: ResultCodec | None
    priority: int | None
    mode: Mode | None
    resources: Mapping[str, float | str] | None
    affinity: Mapping[str, str] | None
    anti_affinity: Mapping[str, str] | None
    spread: bool | None
    backend: str | None
    kind: Kind | None
    fallback: bool | None
    backend_options: Mapping[str, Any] | None
    drives: _Engine | None
    cache: bool | str | os.PathLike[str] | None
    cache_ttl: Duration | None
    cache_refresh: bool | None


class Options(ServeOptions, total=False):
    """The options of `Client.options` and `task`, for type checkers. None means the cluster's default."""

    concurrency: int | None


class ActorRole(NamedTuple):
    """Internal: makes a task the call of an actor, or else the actor itself."""

    #: The id of the actor that is called.
    callee: str | None
    name: str = ""
    about: str = ""
    restarts: int = 0
    concurrency: int = 1
    #: Whether the call is a stream, which never goes straight to the executor.
    is_stream: bool = False
    #: Whether the actor lets calls pass those that wait for their arguments.
    is_unordered: bool = False
    #: The restart of executors whose code the actor keeps, in fresh executors. None for the latest.
    code: int | None = None
    #: Whether the constructor was pickled earlier, so that later changes of classes must not follow it.
    is_frozen: bool = False

    def fields(self) -> dict[str, FieldValue]:
        """The fields for the protocol."""
        if self.callee is not None:
            return {"actor_call": self.callee}
        return {
            "actor": self.name,
            "actor_about": self.about,
            "restarts": self.restarts,
            "concurrency": self.concurrency,
            **({"actor_unordered": True} if self.is_unordered else {}),
            **({} if self.code is None else {"actor_code": self.code}),
        }


@dataclass(frozen=True)
class TaskOptions:
    """The options accepted by `Client.options`. None means the cluster's default."""

    timeout: float | None = None
    grace: float | None = None
    retries: int | None = None
    idempotent: bool | None = None
    name: str | None = None
    result: ResultCodec | None = None
    priority: int | None = None
    mode: Mode | None = None
    deadline: float | None = None
    backoff: float | None = None
    backoff_max: float | None = None
    retry_on: Any = None
    resources: Any = None
    affinity: Any = None
    anti_affinity: Any = None
    spread: bool | None = None
    backend: str | None = None
    kind: Kind | None = None
    fallback: bool | None = None
    backend_options: Any = None
    replicas: int | None = None
    #: Internal: the value is only used by other tasks and is not sent to the client.
    quiet: bool | None = None
    #: True, False, a URL or the absolute path of a directory. It changes the function, and is not sent.
    cache: Any = field(default=None, repr=False)
    concurrency: int | None = None
    role: ActorRole | None = None
    cache_ttl: float | None = None
    cache_refresh: bool | None = None
    drives: _Engine | None = None

    def __post_init__(self) -> None:
        """Refuse invalid values here, and not only at a worker."""
        for name in ("timeout", "grace", "deadline", "backoff", "backoff_max"):
            object.__setattr__(self, name, in_seconds(getattr(self, name)))
            _check_seconds(name, getattr(self, name))
        _check_integer("retries", self.retries, 0, 2**31)
        _check_integer("priority", self.priority, -limits.PRIORITY_MAX, limits.PRIORITY_MAX + 1)
        _check_integer("replicas", self.replicas, 1, limits.REPLICAS_MAX + 1)
        _check_choice("result", self.result, ("pickle", "neutral", "raw"))
        _check_choice("mode", self.mode, get_args(Mode))
        _check_choice("kind", self.kind, get_args(Kind))
        for name in ("idempotent", "spread", "fallback", "cache_refresh"):
            flag = getattr(self, name)
            if flag is not None and not isinstance(flag, bool):
                raise TypeError(f"{name} is True or False, not {flag!r}")
        for name in ("name", "backend"):
            text = getattr(self, name)
            if text is not None and not isinstance(text, str):
                raise TypeError(f"{name} is a string, not {text!r}")
        if self.backend == "":
            raise ValueError("backend is the name of one, as 'ray', or 'native'; not ''")
        # Convert them to hashable values, so that equal options are sent only once.
        set_once = object.__setattr__
        set_once(self, "retry_on", requirements.exception_names(self.retry_on))
        set_once(self, "resources", requirements.resources(self.resources))
        set_once(self, "backend_options", requirements.backend_options(self.backend_options))
        for name in ("affinity", "anti_affinity"):
            set_once(self, name, requirements.labels(name, getattr(self, name)))
        if self.cache is not None:
            set_once(self, "cache", _checked_cache(self.cache, self.backend))
        set_once(self, "cache_ttl", _checked_ttl(in_seconds(self.cache_ttl)))
        if self.concurrency is not None:
            self._check_concurrency()
        if self.drives is not None:
            self._check_driver()

    def _check_driver(self) -> None:
        _check_choice("drives", self.drives, get_args(_Engine))
        if self.has_engine:
            raise ValueError("a driver runs beside its engine, and not in it: leave out the option backend")
        if self.is_concurrent:
            raise ValueError(
                "each driver has a process of its own: leave out the option concurrency, or use an actor"
            )
        if self.cache:
            raise ValueError(
                "the result of a driver cannot be cached, because Isthmus does not see what its engine "
                "reads: say cache=False"
            )

    def _check_concurrency(self) -> None:
        _check_integer("concurrency", self.concurrency, 1, CONCURRENCY_MAX + 1)
        if self.is_concurrent and self.mode not in {"thread", "asyncio"}:
            raise ValueError(
                f'concurrency={self.concurrency} needs mode="thread" for ordinary functions, or '
                'mode="asyncio" for coroutine functions and Swift. For an actor, say '
                "client.actor(..., concurrency=N)"
            )
        if self.is_concurrent and self.has_engine:
            raise ValueError(
                f"the option concurrency works only on the cluster's own workers, not with "
                f"backend={self.backend!r}: leave out one of them"
            )

    @property
    def is_concurrent(self) -> bool:
        """Whether many of these tasks share an executor."""
        return self.concurrency is not None and self.concurrency > 1

    def changed(self, changes: dict[str, Any], asked: str = "options") -> TaskOptions:
        """A copy with some options replaced. An unknown option raises `TypeError`, which names `asked`."""
        for name, value in changes.items():
            if name not in _NAMES and not isinstance(value, ActorRole):
                message = f"{asked}() has no option {name!r}{_instead_of(name)}"
                # These look like `submit`, which passes every keyword to the function.
                if asked in ("enqueue", "schedule", "step"):
                    message += f" (to pass it to the function, write kwargs={{{name!r}: ...}})"
                raise TypeError(message)
        return replace(self, **changes)

    def over(self, base: TaskOptions) -> TaskOptions:
        """These options, completed by those of `base`."""
        said = {name: value for name, value in vars(self).items() if value is not None}
        return replace(base, **said) if said else base

    @property
    def time_limits(self) -> tuple[float | None, float | None] | None:
        """The options `timeout` and `deadline`, or None if neither is set."""
        return None if self.timeout is None and self.deadline is None else (self.timeout, self.deadline)

    @property
    def has_engine(self) -> bool:
        """Whether the task runs on another engine, which may already have values of its arguments."""
        return self.backend not in {None, "native"}

    @property
    def is_plain(self) -> bool:
        """Whether `submit` has nothing to do for these options but to send their number."""
        has_cache_option = self.cache or self.cache_ttl or self.cache_refresh
        return self.time_limits is None and not has_cache_option and not self._lacks_retries

    @property
    def _lacks_retries(self) -> bool:
        return bool(self.retry_on) and self.retries is None

    def check_retries(self) -> None:
        """For final options. Other task queues retry by default, so their users give only the exceptions."""
        if self._lacks_retries:
            raise ValueError(
                "the options have retry_on but no retries, so nothing is retried: pass retries too"
            )

    def uses_cache(self) -> bool:
        """Whether a call with these options, which are final, is cached."""
        if self.cache is None and (self.cache_ttl or self.cache_refresh):
            name = "cache_ttl" if self.cache_ttl else "cache_refresh"
            raise ValueError(f"the option {name} has no effect without cache: add cache=True")
        return bool(self.cache)

    @property
    def may_fall_back(self) -> bool:
        """Whether the task may run elsewhere if the backend that it requests is unavailable."""
        return self.backend is not None and self.fallback is not False

    def fields(self) -> dict[str, FieldValue]:
        """The fields for the protocol. Empty if all options have their defaults.

        Raises `LimitExceeded` if the protocol cannot hold them.
        """
        values = {
            "result": self.result,
            "retries": self.retries,
            "idempotent": self.idempotent,
            "replicas": self.replicas,
            "mode": self.mode,
            "concurrency": self.concurrency if self.is_concurrent else None,
            "name": self.name,
            "priority": self.priority,
            "spread": self.spread or None,
            # Other cached tasks move away from an engine, but this one could not start again.
            "backend": self.backend or ("native" if self.cache and self.idempotent is False else None),
            "kind": self.kind,
            "fallback": self.fallback,
            "backend_options": self.backend_options,
            "drives": self.drives,
            "quiet": self.quiet or None,
        }
        fields: dict[str, FieldValue] = {n: value for n, value in values.items() if value is not None}
        # In the protocol, 0 means no limit, so round up to 1.
        for name, seconds, least in (
            ("timeout_ms", self.timeout, 1),
            ("grace_ms", self.grace, 0),
            ("deadline_ms", self.deadline, 1),
            ("backoff_ms", self.backoff, 0),
            ("backoff_max_ms", self.backoff_max, 0),
        ):
            if seconds is not None:
                fields[name] = max(least, round(seconds * 1000))
        fields |= requirements.fields(self.resources, self.affinity, self.anti_affinity, self.retry_on)
        if self.role is not None:
            fields |= self.role.fields()
        _check_fields(fields)
        return fields


#: The names that users can set.
_NAMES: Final = tuple(one.name for one in fields(TaskOptions) if one.name not in {"quiet", "role"})


def _instead_of(name: str) -> str:
    """Suggest a similar option, or list all of them."""
    import difflib

    # By its letters, `retry` is nearer to `retry_on`.
    near = ["retries"] if name == "retry" else difflib.get_close_matches(name, _NAMES, 1)
    return f"; did you mean {near[0]!r}?" if near else f"; there are {', '.join(_NAMES)}"


def _check_fields(fields: Mapping[str, FieldValue]) -> None:
    if len(fields) > limits.FIELDS_MAX:
        raise LimitExceeded(
            f"{len(fields)} options and resources for one task, more than fields_max ({limits.FIELDS_MAX}). "
            "Nothing was sent. Ask for fewer kinds of resources"
        )
    for name, value in fields.items():
        if isinstance(value, str):
            check_text(f"the option {name}", value)
        elif isinstance(value, int) and value >= 2**64:
            raise LimitExceeded(
                f"the option {name} is {value}, more than resource_amount_max ({limits.RESOURCE_AMOUNT_MAX})"
            )


def _checked_cache(cache: object, backend: str | None) -> bool | str:
    if cache and backend not in {None, "native"}:
        raise ValueError(
            f"the option cache works only on the cluster's own workers, not with backend={backend!r}: "
            "leave out one of them, or say cache=False"
        )
    if isinstance(cache, bool):
        return cache
    path = os.fspath(cache) if isinstance(cache, (str, os.PathLike)) else None
    if not isinstance(path, str):
        raise TypeError(f"cache is True, False or the path of a directory, not {cache!r}")
    from isthmus_bridge.runtime.files.names import is_url, text_of

    if is_url(path := text_of(path)):
        if path.lower().startswith(("http:", "https:", "redis:", "rediss:", "tcp:")):
            raise ValueError(f"cache needs a store for files, such as s3://, not {path.partition(':')[0]}://")
        return path
    if not path or "\0" in path or "://" in path:
        raise ValueError(f"cache is True, False or the path of a directory, not {cache!r}")
    return os.path.abspath(os.path.expanduser(path))


def _checked_ttl(value: float | None) -> float | None:
    if value is not None and not checked_seconds("cache_ttl", value) > 0:
        raise ValueError(f"cache_ttl is above 0, not {value!r}; cache_refresh=True always computes again")
    return value


def _check_seconds(name: str, value: float | None) -> None:
    if value is not None and not 0 <= checked_seconds(name, value) * 1000 <= _MILLISECONDS_MAX:
        raise ValueError(f"{name} is between 0 and {_MILLISECONDS_MAX // 1000} seconds, not {value!r}")


def _check_integer(name: str, value: int | None, lowest: int, highest: int) -> None:
    if value is None:
        return
    if isinstance(value, bool) or not isinstance(value, int):
        raise TypeError(f"{name} is an integer, not {value!r}")
    if not lowest <= value < highest:
        raise ValueError(f"{name} is between {lowest} and {highest - 1}, not {value}")


def _check_choice(name: str, value: str | None, choices: tuple[str, ...]) -> None:
    if value is not None and value not in choices:
        raise ValueError(f"{name} is one of {', '.join(choices)}, not {value!r}")


@dataclass(frozen=True)
class SwiftFunction:
    """A reference to a function that a Swift executable has registered under this name."""

    name: str

    def __call__(self, *_: Any, **__: Any) -> Any:
        """Raise `TypeError`, because only a Swift executor can call the function."""
        raise TypeError(
            f"swift({self.name!r}) runs in a Swift executor only: client.submit(swift({self.name!r}), ...)"
        )


def swift(name: str) -> SwiftFunction:
    """Refer to a registered Swift function. Pass the result to `submit` or `map` in place of a callable.

    Arguments may be plain values, dataclasses, enums, times, arrays and data frames. The manual lists
    every type in `docs/reference/values.md`.
    """
    if not isinstance(name, str) or not name:
        raise TypeError(f"swift() takes the name of a registered function, not {name!r}")
    return SwiftFunction(name)
