"""State shared by the general code for frames (`link`) and the fast path (`single`)."""

from __future__ import annotations

from .._ledger import Ledger
from .._protocol.session import Session
from .._transport.channel import Channel
from .outbox import Frame, Outbox


class LinkState:
    """One session over one channel. The caller holds `Ledger.link_lock`."""

    def __init__(self, channel: Channel, session: Session, ledger: Ledger) -> None:
        self.channel = channel
        self.session = session
        self.ledger = ledger
        self.outbox = Outbox(ledger)
        #: Frames that the scheduler has not acknowledged, by number.
        self.kept: dict[int, Frame] = {}
        #: The number of the last frame whose records were processed.
        self.absorbed = 0
        #: The number of messages received.
        self.messages = 0
        #: The time of the last send.
        self.pushed_at = 0.0
