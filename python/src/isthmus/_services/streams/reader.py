"""The reading end of a stream: the call that brings its items, and the task that yields them."""

from __future__ import annotations

from concurrent.futures import CancelledError
from typing import Any

from ..._protocol import client_records, wire
from ..._protocol import service_records as records
from ..._session.task_table import outcome_lock
from ..._session.threads.subtasks import current_attempt
from ...future import Future
from ..call import Reply, Stream
from ..calls import Calls
from . import limits
from .hanging_up import Neglect
from .protocol import SERVICE


class Reader(Stream):
    """The call `read`. Each of its `items` is a list with the payloads of one write.

    It is a `Feed` of its engine, so that a client that ends does not wait for a task that waits for it.
    """

    task: Future[Any]
    #: See `hanging_up`.
    looper = 0
    #: Whether the program has asked for an item that has not come.
    is_awaited = False

    def __init__(self, calls: Calls, name: str) -> None:
        super().__init__(calls, limits.READ_ITEMS_AHEAD)
        self.calls = calls
        self.body = records.call_body(SERVICE, "read", name)
        self._neglect = Neglect()
        self.parent = current_attempt()
        #: Why this client has stopped the task.
        self.why_stopped: BaseException | None = None

    @property
    def has_ended(self) -> bool:
        """Whether no more items are to be expected."""
        return self.task.done() or self.done() or self.why_stopped is not None

    def follow(self, task: Future[Any]) -> None:
        """The task was submitted."""
        self.task = task
        self.calls.watch(self)
        self.calls.engine.feeds.add(self)
        task.add_done_callback(self._task_ended)

    def parse(self, value: Any, payloads: bytes) -> list[Any]:  # noqa: ARG002
        """See `Stream`."""
        return [records.decode_payloads(payloads)]

    def look(self) -> None:
        """Report what has arrived, because the task cannot end before."""
        if self.received > self.reported:
            self.calls.demand(self, self.limit)
        if not self.has_ended:
            self._neglect.look(self.limit, self.is_awaited)

    def took(self, count: int) -> None:
        """Report the number of all items that were taken."""
        self.calls.demand(self, count + limits.READ_ITEMS_AHEAD)

    def stop(self, why: BaseException) -> None:
        """Stop the task, unless it has ended. Can be called from any thread at any time, under any lock."""
        if self.why_stopped is None and not self.task.done():
            self.why_stopped = why
            self.calls.engine.later(self._cancel)

    def _cancel(self) -> None:
        # Unlike `Future.cancel`, this waits for the outcome, so a shutdown lets the generator clean up.
        engine = self.calls.engine
        # A provisional future may not have a task yet.
        withdraw = getattr(self.task, "withdraw", None)
        if not self.task.done() and not (withdraw is not None and withdraw()):
            with engine.outbox.lock:
                engine.outbox.add(client_records.cancel(self.task.sequence, wire.EVEN_IF_RUNNING))
        self._end_call()

    def _task_ended(self, _: object) -> None:
        self.calls.engine.feeds.discard(self)
        self._end_call()

    def _end_call(self) -> None:
        self.calls.give_up(self)
        self.calls.engine.wake()
        self.calls.engine.lead.waker.wake()
        with outcome_lock:
            self._announce()

    def finish(self) -> None:
        """See `Feed`."""
        self.stop(RuntimeError("the client was shut down before the stream had ended: read it before that"))

    def give_up(self) -> None:
        """See `Feed`."""
        self.stop(CancelledError())


class News(Reply):
    """Waits until a stream has items or has ended."""

    __slots__ = ()

    def done(self) -> bool:
        """See `Awaited`."""
        reader = self.future
        return bool(reader.items or reader.has_ended)
