"""Gives a task that takes futures the classes of the script that have changed since they were first sent.

A future's value may have objects of such a class. A value does not update a class that its executor already
has, because the value may be the older of the two. The arguments of a call do.
"""

from __future__ import annotations

import contextlib
import pickle
import time
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final
from weakref import WeakKeyDictionary, WeakSet, ref

from isthmus_bridge.pickles.by_value import digest_of
from isthmus_bridge.pickles.captured import Watch
from isthmus_bridge.pickles.later import Later
from isthmus_bridge.pickles.script_classes import is_of_script

from ..._protocol import wire
from .packing import PickleOwner, pack

#: Only the latest classes are compared, since a notebook defines them again and again.
_CLASSES_MAX: Final = 32
#: The pause after comparing a class that no watch covers, as a multiple of the time that this took.
_PAUSE_FACTOR: Final = 50
#: Pauses are left out until they add up to this, so only such a loop or a large class goes uncompared.
_PAUSES_OWED_SECONDS: Final = 1.0


@dataclass
class _Sent:
    kind: ref[type]
    is_of_script: bool
    #: It spares the digest. It is made when a call has the class again, or has a future.
    watch: Watch | None = None
    was_compared: bool = False


class ChangedClasses:
    """The classes that one client has sent by value."""

    def __init__(self) -> None:
        self.sent: list[_Sent] = []
        self._first_digests: WeakKeyDictionary[type, bytes | None] = WeakKeyDictionary()
        self._changed: WeakSet[type] = WeakSet()
        #: When the pauses of all comparisons so far would have ended.
        self._paused_until = 0.0

    def note(self, classes: Iterable[type]) -> None:
        """The client sends these classes."""
        for kind in classes:
            sent = next((sent for sent in self.sent if sent.kind() is kind), None)
            if sent is None:
                sent = _Sent(ref(kind), is_of_script(kind))
                # A function may define any number of classes, which must not displace those of the script.
                earlier = sorted(self.sent, key=lambda one: one.is_of_script)
                self.sent = [*earlier[1 - _CLASSES_MAX :], sent]
            if kind not in self._first_digests:
                self._first_digests[kind] = digest_of(kind)
            elif kind not in self._changed and (sent.watch is None or not sent.watch.holds(kind)):
                self._compare(sent, kind)

    def has_changed(self) -> bool:
        """Whether executors may have a class in another state than the present one."""
        for sent in self.sent:
            kind = sent.kind()
            # A blind watch misses changes, such as those inside an array.
            watch = None if sent.watch is None or sent.watch.is_blind else sent.watch
            if kind is None or (watch is not None and watch.holds(kind)):
                continue
            if kind in self._changed or self._first_digests.get(kind) is None:
                continue
            began = time.perf_counter()
            if watch is None and sent.was_compared and began < self._paused_until - _PAUSES_OWED_SECONDS:
                continue
            self._compare(sent, kind)
            # With a watch that work does not recur, so it earns no pause.
            if sent.watch is None or sent.watch.is_blind:
                ended = time.perf_counter()
                self._paused_until = max(self._paused_until, ended) + _PAUSE_FACTOR * (ended - began)
        return bool(self._changed)

    def with_changed(self, client: PickleOwner, arguments: wire.Payload) -> wire.Payload:
        """The same arguments, whose loading first updates the classes that have changed."""
        if arguments.codec != wire.PICKLE or not self.has_changed():
            return arguments
        try:
            packed = pack(client, list(self._changed), None)
        except Exception:
            # One of them has got something that cannot be sent since. The task need not use that class.
            self._changed = WeakSet(kind for kind in self._changed if digest_of(kind) is not None)
            packed = pack(client, list(self._changed), None)
        from isthmus_bridge.runtime.moved_folder import loaded_before

        classes = Later(pickle.loads, packed.data)
        return wire.Payload(wire.PICKLE, loaded_before(classes, arguments.data), arguments.buffers)

    def _compare(self, sent: _Sent, kind: type) -> None:
        sent.watch = None
        sent.was_compared = True
        digest = digest_of(kind)
        # Without a digest, the class has got something that cannot be sent, and executors keep their state.
        if digest is not None and digest != self._first_digests[kind]:
            self._changed.add(kind)
            return
        # Without a watch, each check compares the digests.
        with contextlib.suppress(Exception):
            sent.watch = Watch(kind)
