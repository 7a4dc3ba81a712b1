"""A connection to the executor of an actor. It carries one call at a time."""

from __future__ import annotations

import select
import socket
from typing import Any, Final

from isthmus_bridge.base.peers import connect_to_own

from ...future import Future
from . import limits, records

_NO_SIGNAL: Final = int(getattr(socket, "MSG_NOSIGNAL", 0))

#: What an offer holds for: the numbers of function and options, and `Outbox.shares_authkey`, because that key
#: reaches an executor only with a call through the scheduler.
Shape = tuple[int, int, bool]


class Callee:
    """What a client knows about its calls of one actor. The next may be direct if `started` equals `last`."""

    __slots__ = ("last", "line", "offer", "queued", "shape", "started")

    def __init__(self) -> None:
        #: The sequence number of the last call; -1 if no offer can follow it.
        self.last = -1
        #: All calls up to this one have started.
        self.started = 0
        #: The last call that was made before the previous one had ended. The next does not ask for an offer,
        #: because it probably begins another series.
        self.queued = 0
        #: That of the last call that an offer can follow.
        self.shape: Shape = (0, 0, False)
        #: It waits for the next call, so that a single call opens no connection.
        self.offer: records.Offer | None = None
        self.line: Line | None = None


class Line:
    """Raises `OSError` if the executor cannot be reached. Except for `watch`, hold the outbox's lock."""

    __slots__ = (
        "_epoll", "_socket", "buffer", "call", "callee", "descriptor", "has_reader", "is_broken", "offer",
        "passed_on", "poll", "polls", "rests", "sent_at", "watched",
    )  # fmt: skip

    def __init__(self, callee: Callee, offer: records.Offer, epoll: Any) -> None:
        self.callee, self.offer, self._epoll = callee, offer, epoll
        #: `Offer.rest` of each offer.
        self.rests: dict[Shape, bytes] = {}
        #: The unanswered call. This reference keeps its release behind its answer.
        self.call: Future[Any] | None = None
        self.sent_at = 0.0
        #: Holds the answer until all is done with it, so no interrupt loses it. Otherwise it begins with 0.
        self.buffer = memoryview(bytearray(limits.MESSAGE_BYTES_MAX))
        #: The last call whose answer is in the outbox, and the last for which `watch` was called.
        self.passed_on = self.watched = 0
        #: Whether a thread waits in `poll`. It would sleep on if another one took the answer.
        self.has_reader = False
        self.is_broken = False
        #: How often the future of the call was asked whether it is done.
        self.polls = 0
        poller = select.poll()
        self.poll = poller.poll
        self._socket = connect_to_own(offer.address(), socket.SOCK_SEQPACKET)
        try:
            self.descriptor = self._socket.fileno()
            self._socket.send(offer.hello(), _NO_SIGNAL)
            poller.register(self.descriptor, select.POLLIN)
            # The end of a connection is reported without being asked for.
            epoll.register(self.descriptor, 0)
        except BaseException:
            self._socket.close()
            raise

    def send(self, message: bytes) -> bool:
        """Returns false if the message was certainly not sent."""
        try:
            self._socket.send(message, _NO_SIGNAL)
        except OSError as error:
            _raise_unless_of_system(error)
            return False
        return True

    def await_input(self, seconds: float) -> None:
        """Wait for less than the millisecond to which `poll` rounds. It needs no lock."""
        try:
            select.select((self._socket,), (), (), seconds)
        except (OSError, ValueError) as error:
            # Another thread has closed the line, or its descriptor is too high for `select`.
            _raise_unless_of_system(error)

    def receive(self, sequence: int) -> bool:
        """Read the answer to this call into the empty buffer. Returns false if it may still come."""
        try:
            if self._socket.recv_into(self.buffer):
                return True
        except OSError as error:
            _raise_unless_of_system(error)
            if isinstance(error, BlockingIOError):
                return False
        self.break_off(sequence, may_have_begun=True)
        return True

    def break_off(self, sequence: int, *, may_have_begun: bool) -> None:
        """Let the executor answer no more, and fill the empty buffer: with its answer, if there is one."""
        self.is_broken = True
        # A reset is reported once, ahead of the messages that came before it.
        for _ in range(2):
            try:
                self._socket.shutdown(socket.SHUT_RD)
                if self._socket.recv_into(self.buffer):
                    return
            except OSError as error:
                _raise_unless_of_system(error)
        end = self.offer.end(sequence, may_have_begun=may_have_begun)
        self.buffer[: len(end)] = end

    def note_poll(self) -> None:
        """See `Unanswered`."""
        self.polls += 1
        if self.polls > limits.POLLS_OF_A_WAIT_MAX:
            self.watch()

    def watch(self) -> None:
        """See `Unanswered`."""
        call = self.call
        if call is not None and self.watched != call.sequence and not self.has_reader:
            self.watched = call.sequence
            self.report(select.POLLIN)

    def report(self, events: int) -> None:
        """Choose the events that wake the thread that drives the link."""
        try:
            self._epoll.modify(self._socket, events)
        except (OSError, ValueError) as error:
            # Another thread has closed the line, after it has taken the answer.
            _raise_unless_of_system(error)

    def report_to(self, epoll: Any, events: int) -> bool:
        """Let another `epoll` report these events too. Returns false if the line is closed."""
        try:
            epoll.register(self._socket, events)
        except (OSError, ValueError) as error:
            _raise_unless_of_system(error)
            return False
        return True

    def close(self) -> None:
        """Close the descriptor. In a forked child, this leaves the connection of the parent as it is."""
        if self.callee.line is self:
            self.callee.line = None
        try:
            self._epoll.unregister(self._socket)
        except (OSError, ValueError) as error:
            # This is a forked child, or the second try after an interrupt.
            _raise_unless_of_system(error)
        self._socket.close()


def _raise_unless_of_system(error: Exception) -> None:
    """A signal handler may raise `TimeoutError` after a system call has succeeded. It adds a frame."""
    if error.__traceback__ is not None and error.__traceback__.tb_next is not None:
        raise error
