"""Batches: names under which the scheduler keeps tasks and their results without a client."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime, timezone
from functools import partial
from typing import TYPE_CHECKING, Any, TypeVar

from .._base import limits
from .._protocol import client_records, wire
from .._protocol.wire_fields import check_text
from .._session.link.option_sets import DEFAULTS
from ..errors import ClusterError, ServiceError, UnknownBatch
from ..future import Future
from .requests import questions

if TYPE_CHECKING:
    from .submitter import Submitter

T = TypeVar("T")


@dataclass(frozen=True)
class Batch:
    """A named group of detached tasks, as listed by `Client.batches`. Counts cover all its sessions."""

    #: The name to pass to `Client.attach`.
    name: str
    #: The user who opened the first session.
    user: str
    #: The machine from which the first session was opened.
    host: str
    #: When the first session was opened.
    opened: datetime
    #: The number of clients that have had this name.
    sessions: int
    #: Whether a client with this name is connected now.
    connected: bool
    #: The number of tasks that have not ended.
    unfinished: int
    #: The number of tasks that have ended.
    finished: int
    #: The number of results that nobody has fetched.
    unfetched: int
    #: The size of the kept outcomes.
    bytes: int


def check_name(name: object) -> None:
    """Raise `TypeError` or `ValueError` if this cannot name a batch."""
    if not isinstance(name, str):
        raise TypeError(f"the name of a batch is a string, not {name!r}")
    if not name:
        raise ValueError("the name of a batch cannot be empty")
    check_text("the name of a batch", name)


def listed(submitter: Submitter) -> list[Batch]:
    """See `Client.batches`."""
    by_name: dict[str, list[dict[str, Any]]] = {}
    for session in _ask(submitter, wire.LIST_BATCHES, "")["sessions"]:
        by_name.setdefault(session["name"], []).append(session)
    return [_summed(sessions) for sessions in by_name.values()]


def _summed(sessions: list[dict[str, Any]]) -> Batch:
    first = sessions[0]
    return Batch(
        name=first["name"],
        user=first["user"],
        host=first["host"],
        opened=datetime.fromtimestamp(first["opened"] / 1e6, timezone.utc),
        sessions=len(sessions),
        connected=any(session["connected"] for session in sessions),
        **{
            key: sum(session[key] for session in sessions)
            for key in ("unfinished", "finished", "unfetched", "bytes")
        },
    )


def attach(submitter: Submitter, name: str, *, skip_missing: bool) -> list[Future[Any]]:
    """See `Client.attach`."""
    ledger, futures = submitter.engine.ledger, []
    answer = _describe(submitter, name)
    if answer.get("missing") and not skip_missing:
        raise ServiceError(
            f"the batch {name!r} no longer keeps {answer['missing']} of its tasks. To get the others, pass "
            "skip_missing=True. To keep results longer, raise --results-retention, --results-expiry, "
            "--results-max or --results-sessions",
            "missed",
        )
    ledger.leaves_tasks = True
    for session in answer["sessions"]:
        for first, count in session["tasks"]:
            for sequence in range(first, first + count):
                payload = wire.Payload(wire.RAW, client_records.task_id(session["session"], sequence), ())
                futures.append(
                    submitter.add(0, DEFAULTS, wire.KIND_PYTHON, payload, [], flags=wire.IS_ATTACHED)
                )
    return futures


def forget(submitter: Submitter, name: str) -> None:
    """See `Client.forget`."""
    # The answer to the request itself may be empty because it was repeated after a restart.
    _describe(submitter, name)
    _ask(submitter, wire.FORGET_BATCH, name)


def _describe(submitter: Submitter, name: str) -> dict[str, Any]:
    check_name(name)
    answer = _ask(submitter, wire.DESCRIBE_BATCH, name)
    if answer["sessions"]:
        return answer
    raise UnknownBatch(
        f"the scheduler keeps no batch {name!r}. It may have been forgotten, or dropped after "
        "--results-retention or --results-expiry, or because its program has left more sessions than "
        f"--results-sessions allows. Known batches: {_known(submitter, answer)}"
    )


def _known(submitter: Submitter, answer: dict[str, Any]) -> str:
    if answer.get("batches", 0) > limits.BATCHES_SEARCHED_MAX:
        return f"{answer['batches']} (`client.batches()`)"
    names = [repr(batch.name) for batch in reversed(listed(submitter))]
    known = ", ".join(names[: limits.BATCH_NAMES_SHOWN_MAX]) or "none"
    if len(names) > limits.BATCH_NAMES_SHOWN_MAX:
        known += f" and {len(names) - limits.BATCH_NAMES_SHOWN_MAX} more (`client.batches()`)"
    return known


def _ask(submitter: Submitter, verb: int, name: str) -> dict[str, Any]:
    answer: dict[str, Any] = questions.ask(
        submitter, partial(client_records.batches, verb=verb, name=name), None
    )
    if answer.get("error"):
        raise ClusterError(answer["error"])
    return answer


def map_calls(
    submit: Callable[..., Future[T]],
    iterables: tuple[Iterable[Any], ...],
    timeout: float | None,
    buffersize: int | None,
) -> Iterator[T]:
    """`map` of a detached client. Each call is a task, so that `attach` has a future for each element."""
    if buffersize is not None:
        raise ValueError("a detached client submits all calls of map at once: leave out buffersize")
    deadline = None if timeout is None else time.monotonic() + timeout
    futures = [submit(*args) for args in zip(*iterables, strict=False)]
    futures.reverse()

    def results() -> Iterator[T]:
        while futures:
            yield futures.pop().result(None if deadline is None else max(0.0, deadline - time.monotonic()))

    return results()
