"""Warns when a task takes a future although a class of the script has changed since it was sent.

The future's value may have objects of that class, and a value does not update a class in an executor.
"""

from __future__ import annotations

import contextlib
import logging
import time
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final
from weakref import ref

from isthmus_bridge.pickles.by_value import digest_of
from isthmus_bridge.pickles.script_classes import is_of_script

from .captured import Watch

#: Only the latest classes are compared, since a notebook defines them again and again.
_CLASSES_MAX: Final = 32
#: The pause after a comparison, as a multiple of its time. A loop of `submit` thus hardly pays for it.
_PAUSE_FACTOR: Final = 50
#: Pauses are left out until they add up to this, so only such a loop or a large class goes uncompared.
_PAUSES_OWED_SECONDS: Final = 1.0


@dataclass
class _Sent:
    kind: ref[type]
    #: None: the class has no digest, or has been reported.
    digest: bytes | None
    #: It spares the digest. It is made when a call has the class again, or has a future.
    watch: Watch | None = None


class ChangedClasses:
    """The classes that one client has sent by value."""

    def __init__(self) -> None:
        self.sent: list[_Sent] = []
        #: When the pauses of all comparisons so far would have ended.
        self._paused_until = 0.0

    def add(self, kind: type, digest: bytes | None) -> None:
        """The client sends this class for the first time."""
        if is_of_script(kind):
            self.sent = [*self.sent[1 - _CLASSES_MAX :], _Sent(ref(kind), digest)]

    def renew(self, classes: Iterable[object]) -> None:
        """A call has the current state of these classes, and gives it to its executor."""
        for sent in self.sent:
            kind = sent.kind()
            if kind is None or sent.digest is None or kind not in classes:
                continue
            if sent.watch is None or not sent.watch.holds(kind):
                sent.digest = digest_of(kind)
                sent.watch = _watch(kind)

    def check(self) -> None:
        """A task with futures among its arguments is submitted."""
        began = time.perf_counter()
        if began < self._paused_until - _PAUSES_OWED_SECONDS:
            return
        for sent in self.sent:
            kind = sent.kind()
            if kind is None or sent.digest is None:
                continue
            # A blind watch misses changes, such as those inside an array.
            if sent.watch is not None and not sent.watch.is_blind and sent.watch.holds(kind):
                continue
            compared = time.perf_counter()
            _compare(sent, kind)
            if sent.watch is not None and not sent.watch.is_blind:
                # That work does not recur, so it earns no pause.
                began += time.perf_counter() - compared
        ended = time.perf_counter()
        self._paused_until = max(self._paused_until, ended) + _PAUSE_FACTOR * (ended - began)


def _watch(kind: type) -> Watch | None:
    # Without a watch, each check compares the digests.
    with contextlib.suppress(Exception):
        return Watch(kind)
    return None


def _compare(sent: _Sent, kind: type) -> None:
    sent.watch = None
    if digest_of(kind) == sent.digest:
        sent.watch = _watch(kind)
        return
    sent.digest = None
    logging.getLogger("isthmus").warning(
        "the class %s, or a global that its methods use, has changed since it was sent. If a future among "
        "the arguments of a task holds objects of it, the task may see the earlier state. Pass the objects "
        "themselves, or use put_argument",
        kind.__qualname__,
    )
