"""A transport of kombu that receives only events. Celery builds, routes and serializes as always."""

from __future__ import annotations

import contextlib
import re
import threading
import time
from functools import cached_property, partial
from queue import Empty
from typing import Any

import kombu
from celery.utils.time import maybe_iso8601, maybe_make_aware
from kombu.common import Broadcast
from kombu.transport import virtual
from kombu.utils import json

from . import _checks
from ._events import Feed
from ._letters import PRIORITY_MAX, Letter
from ._link import Link
from ._settings import NotSupported


def replace_broker(link: Link) -> None:
    """Give the app connections to the cluster. Its settings stay unread, since Django's are not ready yet."""
    app, local = link.app, threading.local()
    transport = type("Transport", (_Transport,), {"link": link})
    elsewhere = getattr(app, "_connection")  # noqa: B009 - every connection of an app comes from here

    def connect(url: str | None = None, *arguments: Any, **options: Any) -> Any:
        if url not in (None, app.conf.broker_read_url, app.conf.broker_write_url):
            return elsewhere(url, *arguments, **options)
        return kombu.Connection("isthmus", transport=transport)

    def producer_or_acquire(producer: Any = None) -> Any:
        # These connections have no socket, so a pool would only take time.
        if producer is None and not hasattr(local, "producer"):
            _checks.check_settings(app)
            local.producer = _Producer(connect(), auto_declare=False)
        return contextlib.nullcontext(producer or local.producer)

    vars(app).update(_connection=connect, producer_or_acquire=producer_or_acquire, _pool=None)
    if "amqp" in vars(app):
        app.amqp._producer_pool = None


def seconds_until(app: Any, eta: str | None) -> float:
    """The delay for the header `eta`."""
    if not eta:
        return 0
    due: float = maybe_make_aware(maybe_iso8601(eta), app.timezone).timestamp()
    return max(0, due - time.time())


class _Producer(kombu.Producer):  # type: ignore[misc]
    def publish(self, body: Any, *arguments: Any, **options: Any) -> Any:
        # The link retries, and only exchanges need declarations.
        options["retry"] = False
        if not options.get("exchange"):
            options["declare"] = None
        return super().publish(body, *arguments, **options)


class _Channel(virtual.Channel):  # type: ignore[misc]
    def __init__(self, connection: _Transport, **options: Any) -> None:
        super().__init__(connection, **options)
        self.link = connection.link

    @cached_property
    def _direction(self) -> int:
        """Priorities keep the meaning that they had on the app's broker."""
        return -1 if re.match(r"\W*(redis|valkey|sentinel)", str(self.link.app.conf.broker_write_url)) else 1

    def basic_publish(self, message: dict[str, Any], exchange: str, routing_key: str, **_: Any) -> None:
        link, headers, properties = self.link, message["headers"], message["properties"]
        body, kind, encoding = message["body"], message["content-type"], message["content-encoding"]
        if "task" not in headers or "id" not in headers:
            value = kombu.Message(
                body, content_type=kind, content_encoding=encoding, headers=headers, accept=[kind]
            ).payload
            if not isinstance(value, dict) or not value.keys() >= {"task", "id", "args"}:
                return self._publish_event(exchange, value)
            # With `task_protocol = 1`, these are in the body.
            headers = {**headers, **{name: value.get(name) for name in ("task", "id", "eta")}}
        head = {
            "headers": headers,
            "properties": properties,
            "content_type": kind,
            "content_encoding": encoding,
            "delivery_info": {"exchange": exchange, "routing_key": routing_key},
        }
        priority = self._direction * int(properties["priority"])
        if abs(priority) > PRIORITY_MAX:
            raise ValueError(f"priority is at most {PRIORITY_MAX}, not {properties['priority']!r}")
        letter = Letter(json.dumps(head).encode(), body.encode() if isinstance(body, str) else body, priority)
        for queue in self._bound(exchange, routing_key) if exchange else [routing_key]:
            link.put(queue, letter, seconds_until(link.app, headers.get("eta")))
        return None

    def _publish_event(self, exchange: str, event: Any) -> None:
        if exchange != self.link.app.conf.event_exchange:
            raise NotSupported(
                "the app's connections carry only tasks and events: send other messages through a "
                "kombu.Connection of their own, or a queue of Isthmus"
            )
        self.link.ask(lambda client: client.topic(exchange).publish(event))

    def _bound(self, exchange: str, routing_key: str) -> list[str]:
        """The queues for a key. No worker of Celery declares the app's queues, so this does."""
        for queue in list(self.link.app.amqp.queues.values()):
            if isinstance(queue, Broadcast) and queue.exchange.name == exchange:
                raise NotSupported(f"the Broadcast queue {exchange!r} needs Celery's workers: use a topic")
            kombu.common.maybe_declare(queue, self)
        if found := self._lookup(exchange, routing_key):
            return sorted(found)
        raise ValueError(f"none of task_queues is bound to the exchange {exchange!r} with {routing_key!r}")

    def queues_of_event(self, exchange: str, routing_key: str) -> list[str]:
        return list(self._lookup(exchange, routing_key))

    def typeof(self, exchange: str, default: str = "direct") -> Any:
        try:
            return super().typeof(exchange, default)
        except KeyError as kind:
            raise NotSupported(
                f"the exchange {exchange!r} has the type {kind}: use direct or topic"
            ) from None

    def _size(self, queue: str) -> int:
        return self.link.ask(lambda client: self.link.queue(client, queue).status().ready)

    def _purge(self, queue: str) -> int:
        return self.link.ask(lambda client: self.link.queue(client, queue).purge())

    def basic_consume(self, queue: str, *arguments: Any, **options: Any) -> None:
        if {one.exchange for one in self.state.queue_bindings(queue)} != {self.link.app.conf.event_exchange}:
            self.basic_get()
        self.connection.feed = self.connection.feed or self.link.ask(partial(Feed, self.link))
        super().basic_consume(queue, *arguments, **options)

    def basic_get(self, *_: Any, **__: Any) -> None:
        raise NotSupported(
            "celery worker and other consumers of tasks cannot read from Isthmus: "
            "`isthmus worker` runs this app's tasks, and the dashboard shows them"
        )


class _Transport(virtual.Transport):  # type: ignore[misc]
    Channel = _Channel
    driver_type = driver_name = "isthmus"
    link: Link
    feed: Feed | None = None

    def drain_events(self, _connection: Any, timeout: float | None = None) -> None:
        if self.feed is None:
            raise NotSupported("this connection has no consumer of events, and nothing else arrives on it")
        deadline, queues = time.monotonic() + (timeout or 0), set[str]()
        while not queues:
            try:
                event = self.feed.get(timeout and max(0, deadline - time.monotonic()))
            except Empty:
                raise TimeoutError from None
            exchange, key = self.link.app.conf.event_exchange, event["type"].replace("-", ".")
            queues = self._callbacks.keys() & self.channels[0].queues_of_event(exchange, key)
        route = {"exchange": exchange, "routing_key": key}
        message = {"body": json.dumps(event), "content-type": "application/json", "content-encoding": "utf-8"}
        for queue in queues:
            self._deliver(
                {**message, "properties": {"delivery_tag": kombu.uuid(), "delivery_info": route}}, queue
            )

    def close_connection(self, connection: Any) -> None:
        feed, self.feed = self.feed, None
        if feed is not None:
            feed.close()
        super().close_connection(connection)
