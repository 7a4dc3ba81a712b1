"""What a monitor such as Flower receives: the events of tasks, and heartbeats of the machines."""

from __future__ import annotations

import contextlib
import logging
import queue
import threading
from collections.abc import Callable, Iterator
from typing import Any

from celery.events import Event
from celery.utils.time import utcoffset
from kombu import exceptions

from .. import Client, __version__
from .._services import limits as service_limits
from . import _inspection
from . import _limits as limits
from ._link import Link


class Feed:
    """The events from now on. Heartbeats are made here, so they cost nothing while nobody watches."""

    def __init__(self, link: Link, client: Client) -> None:
        self._link, self._client = link, client
        self._subscription = client.topic(link.app.conf.event_exchange).subscribe("drop")
        self._ready: queue.Queue[dict[str, Any] | Exception] = queue.Queue(service_limits.PREFETCH_MAX)
        self._closed = threading.Event()
        for source in (self._published, self._heartbeats):
            threading.Thread(target=self._pass_on, args=(source,), name="isthmus-events", daemon=True).start()

    def get(self, timeout: float | None) -> dict[str, Any]:
        """Raises `queue.Empty`, and for a lost session the error after which consumers connect again."""
        event = self._ready.get(timeout=timeout)
        if isinstance(event, Exception):
            raise exceptions.ConnectionError(str(event)) from event
        return event

    def close(self) -> None:
        """End both threads."""
        self._closed.set()
        self._subscription.close()

    def _pass_on(self, source: Callable[[], Iterator[dict[str, Any]]]) -> None:
        try:
            for event in source():
                self._put(event)
        except Exception as error:
            self._put(error)

    def _put(self, event: dict[str, Any] | Exception) -> None:
        while not self._closed.is_set():
            with contextlib.suppress(queue.Full):
                self._ready.put(event, timeout=limits.CELERY_HEARTBEAT_SECONDS)
                return

    def _published(self) -> Iterator[dict[str, Any]]:
        missed = 0
        for event in self._subscription:
            if self._subscription.missed > missed:
                missed = self._subscription.missed
                logging.getLogger("isthmus").warning("this monitor is slow, and has missed %d events", missed)
            yield from event if isinstance(event, list) else [event]

    def _heartbeats(self) -> Iterator[dict[str, Any]]:
        known: set[str] = set()
        while not self._closed.is_set():
            found = _inspection.machines(self._link, self._client)
            _inspection.ask_guards(self._link, self._client, found, "stats", limits.CELERY_ANSWER_SECONDS)
            for host in known - found.keys():
                yield of_machine("worker-offline", host, _inspection.Machine())
            for host, machine in found.items():
                if host not in known:
                    yield of_machine("worker-online", host, machine)
                yield of_machine("worker-heartbeat", host, machine)
            known = set(found)
            self._closed.wait(limits.CELERY_HEARTBEAT_SECONDS)


def of_machine(kind: str, host: str, machine: _inspection.Machine) -> dict[str, Any]:
    """An event of a node."""
    event: dict[str, Any] = Event(
        kind,
        hostname=f"isthmus@{host}",
        utcoffset=utcoffset(),
        freq=limits.CELERY_HEARTBEAT_SECONDS,
        active=len(machine.active(is_safe=True)),
        processed=machine.total().total(),
        sw_ident="isthmus",
        sw_ver=__version__,
        sw_sys="Linux",
    )
    if machine.reports:
        event.update(pid=machine.reports[0]["worker"], loadavg=machine.reports[0]["loadavg"])
    return event
