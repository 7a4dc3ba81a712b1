"""What limits the flow of tasks to a scheduler: its credit, and its reading of large arguments."""

from __future__ import annotations

from collections.abc import Sequence, Sized

from .._base import limits
from . import wire


class Credit:
    """How many unfinished tasks, and bytes of them, a scheduler allows. `table` and `given_up` use it up."""

    __slots__ = (
        "_given_up", "_table", "bytes_finished", "bytes_submitted", "granted_bytes", "granted_tasks", "most",
    )  # fmt: skip

    def __init__(self, table: Sized, given_up: Sized) -> None:
        self._table, self._given_up = table, given_up
        #: The total sizes of tasks. `outbox_lock` protects the first, and `link_lock` the second.
        self.bytes_submitted = self.bytes_finished = 0
        self.grant()

    def grant(
        self, tasks: int = limits.CREDIT_TASKS_DEFAULT, size: int = limits.CREDIT_BYTES_DEFAULT
    ) -> None:
        """Start again with what a scheduler grants: at each welcome, and in a forked child."""
        self.most = tasks, size
        #: Up to this sequence number and total size, there is credit without a further check.
        self.granted_tasks = self.granted_bytes = 0

    def allows(self, size: int, last: int) -> bool:
        """Whether a task of this size may follow the one with the number `last`. For any thread."""
        tasks_max, bytes_max = self.most
        tasks = len(self._table) + len(self._given_up)
        waiting = self.bytes_submitted - self.bytes_finished
        # Tasks that end from now on can only increase the credit.
        self.granted_tasks = last + tasks_max - tasks
        self.granted_bytes = self.bytes_finished + bytes_max
        return tasks < tasks_max and (tasks == 0 or waiting + size <= bytes_max)

    def allows_frame(self, tasks: int, size: int, unfinished: int, bytes_sent: int) -> bool:
        """Whether so many tasks and bytes may be sent, while `unfinished` sent tasks have not ended."""
        if not tasks or unfinished <= 0:
            return True
        tasks_max, bytes_max = self.most
        return unfinished + tasks <= tasks_max and bytes_sent - self.bytes_finished + size <= bytes_max


class Uploads(dict[int, Sequence[wire.Bytes]]):
    """The parts of large arguments by sequence number, from `submit` until the scheduler has read them."""

    #: Larger payloads are uploaded. Only a scheduler over TCP lowers this, in its welcome.
    above = limits.PAYLOAD_BYTES_MAX

    def complete(self, accepted: int) -> int:
        """Up to which task the scheduler also has all arguments. For any thread."""
        return min(accepted, min(self.copy(), default=accepted + 1) - 1)
