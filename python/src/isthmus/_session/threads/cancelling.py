"""Cancels tasks: on request, and after an interrupt (`interrupts`).

A request reaches every task. An interrupt spares the tasks of a detached client and those of `attach`: who
stops looking at a batch does not mean to end it.

Cancelling many futures. When a Python client cancels one future after another, it *suspends* its existing
tasks. The scheduler stops placing them and reports which have not started, so the client can answer further
`cancel` calls without a round trip. The tasks resume 0.1 s after the last `cancel`.

If the client is lost during a suspension, the scheduler cannot know which tasks the client has reported as
cancelled. It cancels all suspended tasks and logs this. For that reason, clients of named batches and clients
inside tasks never suspend their tasks.

`cancel` takes one round trip for each call inside a task, and for jobs and the futures of a named batch.
`cancel_all` takes a single round trip. Without `running`, it ends a task that awaits another attempt as lost.

After a failover, only the workers know which idempotent tasks the previous scheduler had started. If a worker
does not reconnect, all these tasks count as "may have run". This is always the case with an engine's backend,
and with the worker inside `isthmus up`.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any

from ..._base import limits
from ..._base.interrupts import is_interactive
from ..._protocol import wire
from ...future import Future
from ..future_owner import run_callbacks
from ..link.link import Link
from ..task_table import Callbacks
from .hosts import Hosts
from .lead import Lead
from .unbegun import UnbegunTasks


class Cancelling:
    """Cancels the tasks of one session. `push` and `later` are its engine's; `wake` wakes all who wait."""

    def __init__(
        self,
        link: Link,
        lead: Lead,
        hosts: Hosts,
        push: Callable[[], None],
        wake: Callable[[], None],
        later: Callable[[Callable[[], object]], None],
    ) -> None:
        self._link, self._ledger, self._table, self._hosts = link, link.ledger, link.ledger.table, hosts
        self._lead, self._push, self._wake, self._later = lead, push, wake, later
        self._unbegun = UnbegunTasks(link, lead, push)
        self._wakes_at = 0.0
        #: The tasks that a script was waiting for when it was interrupted.
        self._interrupted: set[int] = set()

    def cancel_interrupted(self, sequences: Iterable[int]) -> None:
        """A wait for these tasks was interrupted.

        Cancel them if the interrupt has this meaning; see `interrupts`.
        """
        waited = set(sequences)
        if not is_interactive():
            self._interrupted |= waited
            return
        cells = {cell for cell in map(self._ledger.cells.of, waited) if len(cell) > 1}
        of_pools = {one for pool in self._lead.tended.copy() for one in pool.interrupted(waited)}
        unfinished = self._hosts.without([one for one in list(self._table) if one not in of_pools])
        self.cancel_own([one for one in unfinished if one in waited or any(one in cell for cell in cells)])

    def stop_interrupted(self) -> None:
        """The program ends: cancel the tasks that it was waiting for when it was interrupted."""
        self.cancel_own(self._interrupted)
        if self._interrupted:
            self._link.unfetched.wanted = "none"
            self.let_go()

    def submit_interrupted(self, future: Future[Any] | None, error: BaseException) -> None:
        """`submit` was interrupted by `error`.

        The caller did not receive the future, if it already existed.
        """
        if future is not None and future.sequence not in self._ledger.attached:
            self.cancel(future, True)
        if isinstance(error, KeyboardInterrupt):
            self.cancel_interrupted([self._ledger.sequence])

    def _is_inside_update(self) -> bool:
        """Whether this is a signal handler that must not wait for the link.

        It has interrupted this thread while it held a lock for which the thread that uses the link may be
        waiting.
        """
        return self._ledger.is_changing_here() and not self._ledger.link_lock._is_owned()

    def cancel(self, future: Future[Any], running: bool) -> bool:
        """See `Future.cancel`."""
        if future.done() or (future.running() and not running):
            return future.cancelled()
        if self._is_inside_update() or (not running and self._ledger.link_lock._is_owned()):
            self._later(partial(self.cancel, future, running))
            return False
        with self._ledger.link_lock:
            if future.sequence not in self._table:
                return future.cancelled()
            is_certain = running or self._unbegun.known(future)
            callbacks = self._link.give_up(future, True) if is_certain else []
        if running:
            self._announce([(callbacks, future)])
        elif is_certain:
            # A suspended task cannot start, so its request may share a frame with the next ones. The last
            # requests are sent when the suspension ends, which also wakes whoever drives the link.
            if time.monotonic() >= self._wakes_at:
                self._wakes_at = time.monotonic() + limits.CANCEL_SERIES_SECONDS
                self._wake()
            run_callbacks(callbacks, future)
        elif is_certain is None:
            self._unbegun.cancel(future)
        return future.cancelled()

    def cancel_unbegun(self, sequences: Iterable[int]) -> None:
        """Cancel those of these tasks that have not begun, and wait until it is known which ones."""
        if self._ledger.is_changing_here() or self._ledger.link_lock._is_owned():
            self._later(partial(self.cancel_unbegun, sequences))
            return
        futures = [one for one in map(self._table.get, sequences) if one is not None and not one.running()]
        self._unbegun.ask(futures, wire.UNLESS_RUNNING)

    def _announce(self, cancelled: list[tuple[Callbacks, Future[Any]]]) -> None:
        """Send the requests to cancel these futures, and notify those who wait for them."""
        try:
            # A task may start until its request arrives, so that must not wait for the background thread.
            if cancelled:
                self._push()
        finally:
            for callbacks, future in cancelled:
                run_callbacks(callbacks, future)
            self._wake()

    def cancel_all(self, sequences: Iterable[int], running: bool = True) -> None:
        """Cancel the futures of unfinished tasks among these, without waiting.

        If `running` is false, a task that has begun goes on although its future may be cancelled. That only
        suits futures that no user sees.
        """
        if self._is_inside_update():
            self._later(partial(self.cancel_all, sequences, running))
            return
        cancelled = []
        with self._ledger.link_lock:
            for sequence in sequences:
                future = self._table.get(sequence)
                if future is None or (future.running() and not running):
                    continue
                cancelled.append((self._link.give_up(future, running), future))
        self._announce(cancelled)

    def cancel_own(self, sequences: Iterable[int]) -> None:
        """Cancel these tasks, even running ones, unless they are meant to outlive this client."""
        if not self._ledger.detached:
            self.cancel_all([sequence for sequence in sequences if sequence not in self._ledger.attached])

    def let_go(self) -> None:
        """Cancel the futures of `attach` in this process only. Their tasks go on."""
        if self._is_inside_update():
            self._later(self.let_go)
            return
        ledger = self._ledger
        with ledger.link_lock:
            futures = [future for future in self._table.copy().values() if future.sequence in ledger.attached]
            cancelled = [(ledger.give_up(future), future) for future in futures]
        for callbacks, future in cancelled:
            run_callbacks(callbacks, future)
