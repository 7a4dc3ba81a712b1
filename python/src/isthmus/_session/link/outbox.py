"""Everything that a client has to send, in order: gathers records into frames and counts tasks and bytes."""

from __future__ import annotations

from _blake2 import blake2b
from collections import deque
from collections.abc import Callable, Sequence
from typing import NamedTuple

from ..._base import limits
from ..._protocol import client_records, wire
from ..ledger import Ledger
from .option_sets import DEFAULTS, OptionSet


class Frame(NamedTuple):
    """A closed frame, without its header."""

    records: int
    tasks: int
    task_bytes: int
    body: bytes
    attachments: Sequence[wire.Bytes]

    @property
    def size(self) -> int:
        """The size on the wire, without headers."""
        return len(self.body) + sum(map(len, self.attachments))


class Outbox:
    """The queued records of a session, and the numbers of its functions and options.

    `lock` protects changes.
    """

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        self.lock = ledger.outbox_lock
        #: The number and the total size of the tasks in the frames sent so far.
        self.tasks_sent = 0
        self.bytes_sent = 0
        #: The frame being gathered: its records, their size, and how much of this are tasks.
        self.records: list[bytes] = []
        self.size = 0
        self.tasks = 0
        self.task_bytes = 0
        self.attachments: list[wire.Bytes] = []
        #: Records of direct calls, with the same counts. They precede `records`, and go with the next frame,
        #: but are no reason to send one.
        self.deferred: list[bytes] = []
        self.deferred_size = self.deferred_tasks = self.deferred_task_bytes = 0
        self._frames: deque[Frame] = deque()
        self._functions = 0
        #: Numbers of functions that never change, by the function itself.
        self.by_name: dict[object, int] = {}
        #: The numbers that a task may name. Another thread may release one that this one is about to use.
        self.defined = {0}
        self._retired: deque[int] = deque()
        #: How many calls without a task need each function, and which of these to forget after them.
        self._pins: dict[int, int] = {}
        self._forgotten_pins: set[int] = set()
        #: Whether the key for proxies of `multiprocessing` managers has been sent (`authkey.share`).
        self.shares_authkey = False
        #: The numbers of the sets of options that the scheduler knows, by their encoding.
        self.option_numbers = {DEFAULTS.encoded: 0}
        #: These encodings, oldest first and without the defaults, and the number of the last.
        self._option_sets: deque[bytes] = deque()
        self._options = 0
        #: Whether the scheduler lets this session suspend its tasks.
        self.suspends = False
        #: Whether it offers direct calls.
        self.allows_direct = False
        #: Called after tasks were submitted, once for each frame; see `Shipment.note_import`.
        self.after_submit: Callable[[], None] | None = None

    def has_room_for(self, frame: Frame) -> bool:
        """Whether the scheduler has granted credit for the tasks of a frame."""
        ledger = self._ledger
        unfinished = len(ledger.table) + len(ledger.given_up) - (ledger.sequence - self.tasks_sent)
        return ledger.credit.allows_frame(frame.tasks, frame.task_bytes, unfinished, self.bytes_sent)

    def __bool__(self) -> bool:
        return bool(self.records or self._frames)

    def add(self, record: bytes, attachments: Sequence[wire.Bytes] = ()) -> None:
        """Append one record. The caller holds the lock."""
        new, size = (record,), len(record)
        # No calls in these lines; see `interrupts`.
        self.records += new
        self.size += size
        self.attachments += attachments
        # A frame is lost or resent as a whole, so a frame with attachments is closed immediately.
        if self.size >= limits.FRAME_BYTES or attachments:
            self.close_frame()

    def close_frame(self) -> None:
        """Close the frame being gathered. The caller holds the lock."""
        if self.deferred:
            # No calls in these lines; see `interrupts`.
            self.records, self.deferred = self.deferred + self.records, []
            self.size += self.deferred_size
            self.tasks += self.deferred_tasks
            self.task_bytes += self.deferred_task_bytes
            self.deferred_size = self.deferred_tasks = self.deferred_task_bytes = 0
        # `Engine.send_gathered` has looked for the first task.
        if self.tasks > 1 and self.after_submit is not None:
            self.after_submit()
        # Records that a signal handler has deferred must not be overtaken.
        while self.records and not self.deferred:
            records, size = self.records, self.size
            body = b"".join(records)
            closed = (Frame(len(records), self.tasks, self.task_bytes, body, self.attachments),)
            # Otherwise a signal handler has added something in the meantime. No calls in these lines; see
            # `interrupts`.
            if self.records is records and self.size == size:
                self._frames += closed
                self.records, self.size, self.attachments = [], 0, []
                self.tasks = self.task_bytes = 0

    def first(self) -> Frame | None:
        """The next frame to send. It stays in the outbox until `sent` is called."""
        if not self._frames:
            if not self.records and not self.deferred:
                return None
            with self.lock:
                self.close_frame()
        return self._frames[0] if self._frames else None

    def queued(self) -> list[Frame]:
        """All frames that have not been sent. The caller holds the lock."""
        self.close_frame()
        return list(self._frames)

    def is_one_frame(self) -> bool:
        """Whether the gathered records can be sent as one frame: no attachments and no earlier frames."""
        return not self._frames and not self.attachments and not self.deferred

    def record_sent(self, records: list[bytes], size: int, task_bytes: int) -> None:
        """The first of these records, a task, was sent as a frame and stored. The caller holds the lock."""
        # No calls in these lines; see `interrupts`. A signal handler may have added a record or closed a
        # frame that begins with the same record. That task is then sent again, and the scheduler recognises
        # it.
        if self.records is records:
            del records[0]
            self.size -= size
            self.tasks -= 1
            self.task_bytes -= task_bytes
            self.tasks_sent += 1
            self.bytes_sent += task_bytes

    def sent(self) -> None:
        """The first frame was sent."""
        frame = self._frames[0]
        # No calls in these lines; see `interrupts`.
        del self._frames[0]
        self.tasks_sent += frame.tasks
        self.bytes_sent += frame.task_bytes

    def is_held_here(self) -> bool:
        """Whether this thread already holds the lock. A signal handler must not wait for it then."""
        held: bool = self.lock._is_owned()
        return held

    def clear(self) -> None:
        """Drop everything, because the session has ended. The caller holds the lock."""
        self._frames.clear()
        self.deferred = []
        self.records, self.size, self.attachments = [], 0, []

    def define(self, kind: int, codec: int, definition: bytes, buffers: Sequence[bytes] = ()) -> int:
        """Assign a number to a function. The caller holds the lock."""
        digest = blake2b(definition, digest_size=16)
        for buffer in buffers:
            digest.update(buffer)
        data, attachments = wire.payload(codec, definition, buffers)
        kept = self._ledger.kept
        function = kept.function_budget.keep(definition, buffers) if kind == wire.KIND_PYTHON else "foreign"
        while True:
            number = last = self._functions
            while number == last or number in self.defined:
                number = number % limits.DEFINITION_NUMBER_MAX + 1
            new = (client_records.define_function(number, kind, digest.digest(), data, len(attachments)),)
            size = len(new[0])
            # Otherwise a signal handler has defined a function in the meantime. No calls here; see
            # `interrupts`.
            if self._functions == last:
                self._functions = number
                self.defined |= {number}
                kept.functions[number] = function
                self.records += new
                self.size += size
                self.attachments += attachments
                break
        if self.size >= limits.FRAME_BYTES or attachments:
            self.close_frame()
        return number

    def forget(self, function: int) -> None:
        """Tell the scheduler that no later task uses the function. The caller holds the lock."""
        if function in self._pins:
            self._forgotten_pins.add(function)
            return
        self.defined.discard(function)
        self._ledger.kept.functions.pop(function, None)
        self.add(client_records.forget_function(function))

    def pin(self, function: int) -> None:
        """Keep the function defined until `unpin`. The caller holds the lock."""
        self._pins[function] = self._pins.get(function, 0) + 1

    def unpin(self, function: int) -> None:
        """Undo one `pin`. The caller holds the lock."""
        self._pins[function] -= 1
        if self._pins[function]:
            return
        del self._pins[function]
        if function in self._forgotten_pins:
            self._forgotten_pins.remove(function)
            self.forget(function)

    def retire(self, key: object) -> None:
        """Remove a function from `by_name`, and forget it later. The caller holds the lock."""
        self._retired.append(self.by_name.pop(key))
        if len(self._retired) > limits.RETIRED_FUNCTIONS_MAX:
            self.forget(self._retired.popleft())

    def define_once(self, key: object, kind: int, codec: int, definition: bytes) -> int:
        """The number of the function with this key. It is defined first if it is new."""
        with self.lock:
            number = self.by_name.get(key)
            if number is None:
                if len(self.by_name) >= limits.FUNCTIONS_KEPT_MAX:
                    self.retire(next(iter(self.by_name)))
                number = self.by_name[key] = self.define(kind, codec, definition)
        return number

    def define_options(self, options: OptionSet) -> int:
        """The number of a set of options, which is defined first if it has none.

        The caller holds the lock until it has added its task, because other definitions end the number.
        """
        encoded, numbers, kept = options.encoded, self.option_numbers, self._option_sets
        while (number := numbers.get(encoded)) is None:
            if options.given.may_fall_back or options.given.drives is not None:
                self._ledger.labels_tasks = True
            last = self._options
            is_full = len(kept) >= limits.OPTION_SETS_KEPT_MAX
            number = last % limits.DEFINITION_NUMBER_MAX + 1
            new = [client_records.forget_options(numbers[kept[0]])] if is_full else []
            new.append(client_records.define_options(number, encoded))
            size = sum(map(len, new))
            # A signal handler may have defined a set in the meantime, as in `define`.
            if self._options == last and encoded not in numbers:
                if is_full:
                    del numbers[kept[0]], kept[0]
                self._options = numbers[encoded] = number
                kept += (encoded,)
                self.records += new
                self.size += size
        # Many large sets would otherwise make a frame that the scheduler does not accept.
        if self.size >= limits.FRAME_BYTES:
            self.close_frame()
        return number
