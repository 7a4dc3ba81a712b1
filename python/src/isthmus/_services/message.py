"""A message of a queue, whatever its transport is."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from datetime import timedelta
from functools import partial
from typing import Any, Generic, Protocol, TypeVar

from ..errors import NotHeld
from .confirmation import Confirmation, refused

T = TypeVar("T")


class Settler(Protocol):
    """What a transport does for the messages that it has handed out."""

    def ack(self, message_id: Any) -> Confirmation[None]:
        """Acknowledge a message."""

    def nack(self, message_id: Any, delay: float | timedelta, reason: str, dead: bool) -> Confirmation[None]:
        """Give a message back."""

    def abandon(self, message_id: Any) -> None:
        """Give back a message that the program has dropped.

        The garbage collector calls this in any thread, under any lock, so it must only note and signal.
        """


class Message(Generic[T]):
    """A message that a consumer holds until it calls `ack` or `nack`.

    Without either, it is delivered again when this object is garbage collected, or when its client, task
    or actor ends.

    A message that cannot be decoded becomes a dead letter, whose value is its raw bytes.

    An instance of a class from `__main__` is sent with its class. Another run of the script reads it as its
    own class of that name if both have the same bases, fields and names in `__init__`, and an enum has all
    the sender's members. Otherwise the instance keeps the sender's class and compares unequal to the reader's
    instances, and the reader logs a warning. Cache entries work the same way.
    """

    __slots__ = ("_context", "deliveries", "id", "priority", "reason", "settler", "time", "value")
    _context: Callable[[], AbstractContextManager[None]]

    def __init__(
        self,
        value: T,
        id: int | str,  # noqa: A002 - the name of the attribute
        deliveries: int,
        priority: int,
        time: float,
        reason: str | None,
        settler: Settler | None,
    ) -> None:
        #: The value that was put into the queue.
        self.value = value
        #: Identifies the message within its queue.
        self.id = id
        #: The number of this delivery, starting at 1.
        self.deliveries = deliveries
        #: The priority that was passed to `Queue.put`.
        self.priority = priority
        #: When the message was put, in seconds since 1970.
        self.time = time
        #: Why it is a dead letter; None for other messages.
        self.reason = reason
        #: Internal. None once it is settled, and for a message that was only peeked at.
        self.settler = settler

    def ack(self) -> Confirmation[None]:
        """Remove the message from its queue. Returns at once, with a future of the confirmation.

        The future fails with `NotHeld` if the message is no longer held by this consumer.
        """
        settler = self.settler
        if settler is None:
            return refused(self._not_held())
        confirmation = settler.ack(self.id)
        self.settler = None
        return confirmation

    def nack(self, delay: float | timedelta = 0, reason: str = "", dead: bool = False) -> Confirmation[None]:
        """Give the message back, to be delivered again after `delay` seconds. Returns like `ack`.

        After its last delivery, or at once with `dead`, it becomes a dead letter with this `reason`.
        """
        settler = self.settler
        if settler is None:
            return refused(self._not_held())
        confirmation = settler.nack(self.id, delay, reason, dead)
        self.settler = None
        return confirmation

    def context(self) -> AbstractContextManager[None]:
        """A context manager that restores the sender's context, such as its trace; see `isthmus.hooks`."""
        return self._context() if hasattr(self, "_context") else nullcontext()

    def _not_held(self) -> NotHeld:
        return NotHeld(f"message {self.id} is not held: it has had its ack or nack, or comes from peek")

    def __reduce__(self) -> Any:
        """Raise `TypeError`, because only its consumer can acknowledge a message."""
        raise TypeError(f"{self!r} cannot be pickled, because it stays with its consumer: pass its value")

    def __repr__(self) -> str:
        reason = "" if self.reason is None else f", dead letter: {self.reason!r}"
        return f"<Message {self.id}, delivery {self.deliveries}{reason}>"

    def __del__(self) -> None:
        try:
            settler = self.settler
        except AttributeError:
            # The object is incomplete, because its creation was interrupted.
            return
        if settler is not None:
            settler.abandon(self.id)


def keep_context(message: Message[Any], queue: str, codec: int, data: bytes) -> None:
    """Give a message the context that its payload has."""
    from isthmus_bridge.tasks import hooks
    from isthmus_bridge.values import envelopes

    if (fields := envelopes.read(codec, data)) is not None:
        message._context = partial(hooks.around, fields, queue, None, message.deliveries)
