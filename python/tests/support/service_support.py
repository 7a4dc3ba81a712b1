"""Helpers for the tests of queues, topics and locks."""

from __future__ import annotations

import itertools

#: Only a failing test waits so long.
PATIENCE = 60

_numbers = itertools.count()


def fresh(prefix="name"):
    """A name that no other test has used, since the tests share a cluster."""
    return f"{prefix}-{next(_numbers)}"


def drained(queue):
    """Take and acknowledge what the queue has now."""
    values = []
    for message in queue.consume(timeout=0):
        values.append(message.value)
        message.ack()
    return values


def counts(queue):
    status = queue.status()
    return status.ready, status.held
