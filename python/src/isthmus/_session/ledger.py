"""The state of one session: its table of tasks, its open requests, and the locks that protect them.

Locks are acquired in this order: `lead_lock`, `link_lock`, `functions_lock`, `outbox_lock`, `outcome_lock`.
No user code runs while any of them except the first is held.
"""

from __future__ import annotations

import itertools
import time
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING, Any, Protocol, TypeAlias

from .._base import limits
from .._base.interrupts import TasksByCell
from .._base.locks import plain_lock, reentrant_lock
from .._protocol import wire
from .._protocol.flow import Uploads
from .._values.pickling.kept import KeptCalls
from ..errors import ClusterError
from .task_table import Callbacks, TaskTable, outcome_lock

if TYPE_CHECKING:
    from .._protocol.direct import DirectAnswers, Unanswered

#: A record of a frame: the frame, the position of the record in it, and its attachments.
Received: TypeAlias = tuple[bytes, wire.Record, Sequence[wire.Bytes]]


class OpenCalls(Protocol):
    """The calls of services that have not ended; see `_services.calls`."""

    def take_replies(self, frame: bytes, offset: int, count: int) -> tuple[int, int]:
        """Process replies up to the first record of another kind, like `Ledger.take_values`."""

    def repetition(self) -> Iterator[bytes]:
        """The records that repeat the open calls on a new link, except those that are still in the outbox."""

    def end(self, error: BaseException) -> None:
        """The session has ended."""

    def forked(self) -> None:
        """Called in a forked child, before `end`."""

    def look(self) -> float:
        """Called by the background thread. Returns the number of seconds until the next look."""

    def may_close(self, patience: float, waits_for_room: bool) -> bool:
        """End the streams. True if all changes are confirmed, or none was for `patience` seconds.

        With `waits_for_room`, it is false as long as a put or a publish is unconfirmed.
        """


class Ledger(TaskTable):
    """The tasks of one session. Unless stated otherwise, `link_lock` must be held to change it."""

    # CPython reads the attributes of an object more slowly if it has over 30 of them and no slots.
    __slots__ = (
        "_released_at", "accepted", "attached", "backends", "call_back", "calls", "cells", "detached",
        "direct", "engines", "failures", "functions_lock", "has_failed", "has_unfetched", "hosts", "inner",
        "kept", "labels_tasks", "lacking_task", "last_call", "lead_lock", "leaves_tasks", "link_lock",
        "outbox_lock", "questions", "refusal", "released", "releases_large", "reports", "requests", "returns",
        "sequence", "session", "ships_code", "stall", "unanswered", "unread", "uploads",
    )  # fmt: skip

    def __init__(self, call_back: Callable[[Any, Callbacks], None], session: int = 0) -> None:
        super().__init__()
        #: The id of the session.
        self.session = session
        #: Called with a future and its pending callbacks. It must return immediately.
        self.call_back = call_back
        #: Held by the thread that drives the link while it waits. These locks are reentrant, so a signal
        #: handler can detect that it interrupted the owner of one.
        self.lead_lock: Any = reentrant_lock()
        #: Held while the link is changed.
        self.link_lock: Any = reentrant_lock()
        #: Held while the table of functions that are sent by value is changed.
        self.functions_lock: Any = plain_lock()
        #: Held while something is added to the outbox, and therefore by `submit`.
        self.outbox_lock: Any = reentrant_lock()
        #: The sequence number of the last task. Protected by `outbox_lock`.
        self.sequence = 0
        #: The scheduler has accepted all tasks up to this number.
        self.accepted = 0
        #: The number of outcomes that were not values. A thread that waits for many tasks checks them when it
        #: grows.
        self.failures = 0
        #: Whether a value has ever stayed in the cluster. From then on, waiting threads request values at
        #: once.
        self.has_unfetched = False
        #: Whether each task needs a label, because output is forwarded, or for fallbacks or drivers.
        self.labels_tasks = False
        #: The names of the backends by their numbers in outcomes.
        self.backends: dict[int, str] = {0: "native"}
        #: The engines in the welcome of the scheduler, and whether tasks need files of the client.
        self.engines: Sequence[str] = ()
        self.ships_code = False
        #: The engines that host pools of workers.
        self.hosts: Sequence[str] = ()
        #: Why no more tasks can be submitted, and whether the session has ended for this reason.
        self.refusal: BaseException | None = None
        self.has_failed = False
        #: Which cell submitted which tasks, in interactive sessions.
        self.cells = TasksByCell()
        #: Tasks that are to run inside the running one, each with the definition of its function.
        self.inner: deque[tuple[Received | None, Received]] = deque()
        #: Numbers the requests for reports, such as that of `Client.memory`.
        self.requests = itertools.count(1)
        #: The record of each, and its answer; None until it arrives. A call adds and removes its own entries.
        self.questions: dict[int, bytes] = {}
        self.reports: dict[int, bytes | None] = {}
        #: The calls of services once there are any, and the number of the last call.
        self.calls: OpenCalls | None = None
        self.last_call = 0
        #: How many changes of each kind have failed without being read, and the latest error. The client
        #: shares it between its sessions. Protected by `outcome_lock`.
        self.unread: dict[str, tuple[int, str]] = {}
        #: Exists once an actor was called.
        self.direct: DirectAnswers | None = None
        #: The direct calls without an answer, by sequence number. Protected by `outbox_lock`.
        self.unanswered: dict[int, Unanswered] = {}
        #: How often the client has returned to a scheduler that has restored its session.
        self.returns = 0
        #: The name of the batch if the client is detached.
        self.detached = ""
        #: Why the first task since the last `flush` was refused, if the client is detached.
        self.lacking_task = ""
        #: Why the scheduler cannot accept tasks. Each time that it says so makes a new error.
        self.stall: ClusterError | None = None
        #: The tasks that stand for tasks of a batch. `submit` adds them.
        self.attached: set[int] = set()
        #: Whether tasks go on after the goodbye, so that it must not overtake their cancellations.
        self.leaves_tasks = False
        self.uploads = Uploads()
        self.kept = KeptCalls()
        #: Sequence numbers of futures that no longer exist. `Future.__del__` adds them, in any thread.
        self.released: deque[int] = deque()
        #: Whether one of them has a large value.
        self.releases_large = False
        self._released_at = 0.0

    def forked(self) -> None:
        """Reset the state in a forked child, where no other thread exists."""
        # If a signal handler forked while it waited, a frame of this thread may hold these locks and will
        # release them. Create new locks instead of resetting them.
        self.lead_lock, self.link_lock = reentrant_lock(), reentrant_lock()
        # Other objects keep references to these two, so reset them.
        self.functions_lock._at_fork_reinit()
        self.outbox_lock._at_fork_reinit()
        super().forked()
        if self.calls is not None:
            self.calls.forked()
        if self.direct is not None:
            self.direct.forked()
        self.refusal = None
        self.credit.grant()

    def is_changing_here(self) -> bool:
        """Whether this thread is in the middle of changing the outbox or a future.

        Only a signal handler can observe this. The change continues only after the handler has returned.
        """
        changes: bool = self.outbox_lock._is_owned() or outcome_lock._is_owned()
        return changes

    def has_accepted(self, last: int) -> bool:
        """Whether the scheduler has all tasks up to this one, with their arguments. For any thread."""
        return self.uploads.complete(self.accepted) >= last

    def release_is_due(self, seconds: float = limits.RELEASE_SECONDS_MAX) -> bool:
        """Whether outcomes should be released now: there are many or large ones, or some have waited long."""
        count = len(self.released)
        return count > 0 and (
            self.releases_large
            or count >= limits.RELEASES_GATHERED_MAX
            or time.monotonic() >= self._released_at + seconds
        )

    def take_released(self) -> list[int]:
        """Take the numbers of the tasks whose futures no longer exist."""
        released = self.released
        self.releases_large = False
        self._released_at = time.monotonic()
        return [released.popleft() for _ in range(len(released))]
