"""Cancels tasks: on request, and after an interrupt (`interrupts`).

A request reaches every task. An interrupt spares the tasks of a detached client and those of `attach`: who
stops looking at a batch does not mean to end it.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any

from .._base.interrupts import is_interactive
from .._ledger import Callbacks, Ledger
from .._link.link import Link
from ..future import Future, run_callbacks
from .hosts import Hosts
from .lead import Lead
from .subtasks import Feed


class Cancelling(ABC):
    """The part of the engine that cancels tasks."""

    ledger: Ledger
    link: Link
    lead: Lead
    hosts: Hosts
    table: dict[int, Any]
    feeds: set[Feed]
    #: The tasks that a script was waiting for when it was interrupted.
    _interrupted: set[int]

    @abstractmethod
    def wake(self) -> None:
        """Wake the background thread."""

    @abstractmethod
    def push(self) -> None:
        """Send the outbox."""

    @abstractmethod
    def later(self, action: Callable[[], object]) -> None:
        """Run `action` in the background thread."""

    def cancel_interrupted(self, sequences: Iterable[int]) -> None:
        """A wait for these tasks was interrupted.

        Cancel them if the interrupt has this meaning; see `interrupts`.
        """
        waited = set(sequences)
        if not is_interactive():
            self._interrupted |= waited
            return
        cells = {cell for cell in map(self.ledger.cells.of, waited) if len(cell) > 1}
        unfinished = self.hosts.without(list(self.table))
        self.cancel_own([one for one in unfinished if one in waited or any(one in cell for cell in cells)])

    def stop_interrupted(self) -> None:
        """The program ends: cancel the tasks that it was waiting for when it was interrupted."""
        self.cancel_own(self._interrupted)
        if self._interrupted:
            self.link.unfetched.wanted = "none"
            self.let_go()

    def submit_interrupted(self, future: Future[Any] | None, error: BaseException) -> None:
        """`submit` was interrupted by `error`.

        The caller did not receive the future, if it already existed.
        """
        if future is not None and future.sequence not in self.ledger.attached:
            self.cancel(future, True)
        if isinstance(error, KeyboardInterrupt):
            self.cancel_interrupted([self.ledger.sequence])

    def _is_inside_update(self) -> bool:
        """Whether this is a signal handler that must not wait for the link.

        It has interrupted this thread while it held a lock for which the thread that uses the link may be
        waiting.
        """
        return self.ledger.is_changing_here() and not self.ledger.link_lock._is_owned()

    def cancel(self, future: Future[Any], running: bool) -> bool:
        """See `Future.cancel`."""
        if future.done() or (future.running() and not running):
            return future.cancelled()
        if self._is_inside_update():
            self.later(partial(self.cancel, future, running))
            return False
        with self.ledger.link_lock:
            if future.running() and not running:
                return False
            if future.sequence not in self.table:
                return future.cancelled()
            callbacks = self.link.give_up(future, running)
        self._announce([(callbacks, future)])
        return True

    def _announce(self, cancelled: list[tuple[Callbacks, Future[Any]]]) -> None:
        """Send the requests to cancel these futures, and notify those who wait for them."""
        try:
            # A task may start until its request arrives, so that must not wait for the background thread.
            if cancelled:
                self.push()
        finally:
            for callbacks, future in cancelled:
                run_callbacks(callbacks, future)
            self.lead.waker.wake()
            self.wake()

    def cancel_all(self, sequences: Iterable[int], running: bool = True) -> None:
        """Cancel unfinished tasks among these; if `running` is false, only those that are not running."""
        if self._is_inside_update():
            self.later(partial(self.cancel_all, sequences, running))
            return
        cancelled = []
        with self.ledger.link_lock:
            for sequence in sequences:
                future = self.table.get(sequence)
                if future is None or (future.running() and not running):
                    continue
                cancelled.append((self.link.give_up(future, running), future))
        self._announce(cancelled)

    def cancel_everything(self, running: bool) -> None:
        """Cancel all tasks and stop reading the iterables of maps. Actors go on."""
        for feed in list(self.feeds):
            feed.give_up()
        self.cancel_all(self.hosts.without(list(self.table)), running)

    def cancel_own(self, sequences: Iterable[int]) -> None:
        """Cancel these tasks, even running ones, unless they are meant to outlive this client."""
        if not self.ledger.detached:
            self.cancel_all([sequence for sequence in sequences if sequence not in self.ledger.attached])

    def let_go(self) -> None:
        """Cancel the futures of `attach` in this process only. Their tasks go on."""
        if self._is_inside_update():
            self.later(self.let_go)
            return
        ledger = self.ledger
        with ledger.link_lock:
            futures = [future for future in self.table.copy().values() if future.sequence in ledger.attached]
            cancelled = [(ledger.give_up(future), future) for future in futures]
        for callbacks, future in cancelled:
            run_callbacks(callbacks, future)
