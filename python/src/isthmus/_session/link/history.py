"""What the client of a durable session repeats when it returns to another scheduler.

See "Returning clients" in docs/internals/wire-protocol.md. `submit` does nothing for this. The frames that
the scheduler has acknowledged are kept until their tasks are accepted, which means recorded. Only what the
store may still lack then remains of them: definitions, cancellations, and the last releases.

The caller holds the lock of the link. After an interrupt, a step is made again without harm.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from struct import Struct
from typing import Final, TypeAlias

from ..._base import limits
from ..._protocol import client_records, wire
from ..ledger import Ledger
from .outbox import Frame

#: An encoded record with its attachments.
_Record: TypeAlias = tuple[bytes, Sequence[wire.Bytes]]

_unpack_head: Final = Struct("<BxHI").unpack_from
_unpack_sequence: Final = Struct("<8xQ").unpack_from
_unpack_number: Final = Struct("<8xI").unpack_from
_DEFINITIONS: Final = (wire.DEFINE_FUNCTION, wire.DEFINE_OPTIONS, wire.SETUP)
_FORGETTINGS: Final = (wire.FORGET_FUNCTION, wire.FORGET_OPTIONS)
_CLEANUPS: Final = (wire.RELEASE, *_FORGETTINGS)


class History:
    """The records of a durable session that its store may lack."""

    def __init__(self, ledger: Ledger, incarnation: int) -> None:
        self._ledger = ledger
        #: Identifies the session in all schedulers that have restored it.
        self.incarnation = incarnation
        #: The highest number that any of them has accepted.
        self.accepted = 0
        #: Acknowledged frames, each with the number of a task that is not before any of its own.
        self.frames: deque[tuple[int, Frame]] = deque()
        #: Releases and forgotten definitions, with such a number. They are recorded once a later task is.
        self.cleanups: deque[tuple[int, bytes]] = deque()
        #: Refused tasks after the last recorded one. The store knows nothing of them.
        self.refused: set[int] = set()
        #: The definitions that were in use before `frames`, by type and number.
        self._definitions: dict[tuple[int, int], _Record] = {}
        self._cancellations: dict[int, bytes] = {}
        self._cancellations_max = limits.CANCELLATIONS_KEPT_MIN

    def add(self, frame: Frame, tasks_sent: int) -> None:
        """The scheduler has acknowledged a frame."""
        if not self.frames or self.frames[-1][1] is not frame:
            self.frames.append((tasks_sent, frame))

    def trim(self) -> None:
        """Drop what is recorded."""
        # A new scheduler may know fewer: refusals are not stored, and it ends tasks that its store has lost.
        accepted = self._ledger.accepted = max(self._ledger.accepted, self.accepted)
        frames, cleanups = self.frames, self.cleanups
        while frames and frames[0][0] <= accepted:
            last, frame = frames[0]
            if frame.records != frame.tasks:
                self._keep_rest(frame, last)
            frames.popleft()
        if accepted == self.accepted:
            return
        self.accepted = accepted
        if accepted not in self.refused:
            while cleanups and cleanups[0][0] < accepted:
                cleanups.popleft()
            if self.refused:
                self.refused = {sequence for sequence in self.refused if sequence > accepted}

    def _keep_rest(self, frame: Frame, last: int) -> None:
        """Keep what is still needed of a frame whose tasks are accepted."""
        definitions = self._definitions
        for kind, (record, attachments) in _records(frame, without=wire.SUBMIT):
            if kind in _DEFINITIONS:
                definitions[kind, _unpack_number(record)[0]] = record, attachments
            elif kind == wire.CANCEL:
                self._keep_cancellation(record)
            elif kind in _CLEANUPS:
                self.cleanups.append((last, record))
            if kind == wire.FORGET_FUNCTION:
                (function,) = _unpack_number(record)
                if (wire.SETUP, function) not in definitions:
                    definitions.pop((wire.DEFINE_FUNCTION, function), None)
            elif kind == wire.FORGET_OPTIONS:
                definitions.pop((wire.DEFINE_OPTIONS, _unpack_number(record)[0]), None)

    def _keep_cancellation(self, record: bytes) -> None:
        (sequence,) = _unpack_sequence(record)
        earlier = self._cancellations.get(sequence, record)
        self._cancellations[sequence] = max(record, earlier, key=lambda one: wire.CANCEL_SCOPES.index(one[1]))
        if len(self._cancellations) > self._cancellations_max:
            self._cancellations = self._open_cancellations()
            self._cancellations_max = limits.CANCELLATIONS_KEPT_MIN + 2 * len(self._cancellations)

    def _open_cancellations(self) -> dict[int, bytes]:
        table, given_up = self._ledger.table, self._ledger.given_up
        return {
            sequence: record
            for sequence, record in self._cancellations.items()
            if sequence in table or sequence in given_up
        }

    def repetition(self, unacknowledged: Iterable[Frame], requests: Iterable[bytes]) -> list[Frame]:
        """The first frames of a new link. They replace `frames` and `cleanups`.

        `requests` are the records that ask for what the client still waits for.
        """
        records = list(self._definitions.values())
        records += [(client_records.skip(one), ()) for one in sorted(self.refused) if one <= self.accepted]
        cleanups = [record for _, record in self.cleanups]
        defined, last = set(self._definitions), self.accepted
        for frame in (*(frame for _, frame in self.frames), *unacknowledged):
            for kind, found in _records(frame):
                record = found[0]
                if kind in (wire.SUBMIT, wire.SKIP):
                    (sequence,) = _unpack_sequence(record)
                    if sequence > last:
                        last = sequence
                        records.append(
                            (client_records.skip(last), ()) if last in self.refused else _repeated(found)
                        )
                elif kind in _DEFINITIONS and (key := (kind, _unpack_number(record)[0])) not in defined:
                    defined.add(key)
                    records.append(found)
                elif kind in _FORGETTINGS:
                    # In its place, because the number of definitions at once is limited.
                    records.append(found)
                elif kind == wire.RELEASE:
                    cleanups.append(record)
                elif kind == wire.CANCEL:
                    self._keep_cancellation(record)
        records += [(record, ()) for record in (*requests, *self._open_cancellations().values(), *cleanups)]
        return list(_framed(records))


def _repeated(found: _Record) -> _Record:
    record, attachments = found
    if record[0] != wire.SUBMIT:
        return found
    return bytes((wire.SUBMIT, record[1] | wire.IS_REPEATED)) + record[2:], attachments


def _records(frame: Frame, without: int = 0) -> Iterator[tuple[int, _Record]]:
    """The records of a frame with their types, except those of the type `without`."""
    body, offset, used = frame.body, 0, 0
    for _ in range(frame.records):
        kind, attached, length = _unpack_head(body, offset)
        end = offset + wire.RECORD_HEADER_BYTES + length
        if kind != without:
            yield kind, (body[offset:end], frame.attachments[used : used + attached])
        offset, used = end, used + attached


def _framed(records: Iterable[_Record]) -> Iterator[Frame]:
    """Gather records as the outbox does. The frames need no credit, since their tasks had it before."""
    gathered: list[bytes] = []
    size = 0
    for record, attachments in records:
        gathered.append(record)
        size += len(record)
        if attachments or size >= limits.FRAME_BYTES:
            yield Frame(len(gathered), 0, 0, b"".join(gathered), attachments)
            gathered, size = [], 0
    if gathered:
        yield Frame(len(gathered), 0, 0, b"".join(gathered), ())
