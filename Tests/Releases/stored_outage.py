"""A user's script whose jobs fail, wait for a retry or are paused: `SCRIPT ADDRESS EDITION`.

Its jobs run on a worker with the label `EDITION=yes`, and need the variable `DATABASE`, which only the worker
of test_stored_outage.py has.
"""

import dataclasses
import functools
import logging
import os
import sys
import time
from datetime import timedelta

import numpy as np

import isthmus

AGES = timedelta(days=90 * 365)
#: No backoff ends while the state is written.
HOUR = 3600


@dataclasses.dataclass
class Order:
    number: int


def connect():
    if "DATABASE" not in os.environ:
        raise ConnectionError("the database is down")


def invoice(order, prices, *, currency):
    print(f"billing order {order.number}")
    print("connecting", file=sys.stderr)
    logging.getLogger("shop").warning("the database is slow")
    connect()
    return f"order {order.number}: {prices.sum()} {currency}"


def attempt():
    connect()
    return isthmus.get_task().attempt


def never():
    raise ConnectionError("the database is gone")


def linger():
    if "DATABASE" not in os.environ:
        isthmus.report_progress(1, 2, "lingering")
        time.sleep(HOUR)
    return "done"


def post(queue, value):
    queue.put(value).result()


def named(name, function):
    """A pause concerns all functions of one name, so each edition needs its own."""

    def call():
        return function()

    call.__name__ = call.__qualname__ = name
    return call


def after_errors(job, count):
    while len(job.details().errors) < count:
        time.sleep(0.01)
    return job


def leave_failed(enqueue):
    call = invoice, Order(7), np.arange(1_000)
    after_errors(enqueue("failed", *call, kwargs={"currency": "EUR"}, retries=1, backoff=0.01), 2)
    after_errors(enqueue("not idempotent", attempt, idempotent=False), 1)
    command = isthmus.command("sh", "-c", 'test -n "$DATABASE" && echo "sent $0"')
    after_errors(enqueue("command", command, "order 8"), 1)
    twice = after_errors(enqueue("failed twice", attempt), 1)
    twice.retry()
    after_errors(twice, 2)
    after_errors(enqueue("updated", never), 1).update(lambda: "mended")
    enqueue("cancelled", pow, 2, 10, delay=AGES).cancel()


def leave_in_backoff(enqueue):
    slowly = {"backoff": HOUR, "backoff_max": HOUR}
    after_errors(enqueue("backoff", attempt, retries=3, **slowly), 1)
    after_errors(enqueue("last retry", never, retries=1, **slowly), 1)


def leave_paused(client, enqueue, edition):
    ship = named(f"ship_{edition}", attempt)
    after_errors(enqueue("paused in backoff", ship, retries=1, backoff=HOUR, backoff_max=HOUR), 1)
    client.find_jobs(function=ship).pause()
    enqueue("paused", ship)

    affinity = {edition: "yes"}
    orders = client.queue(f"{edition}-orders")
    orders.serve(functools.partial(post, client.queue(f"{edition}-served")), affinity=affinity)
    orders.pause()
    orders.put("order 9").result()
    client.schedule(edition, AGES, post, client.queue(f"{edition}-ticks"), "tick", affinity=affinity).pause()


if __name__ == "__main__":
    address, edition = sys.argv[1:]
    with isthmus.Client(address) as client:

        def enqueue(way, *call, **options):
            return client.enqueue(
                *call, key=f"{edition}/{way}", keep=AGES, affinity={edition: "yes"}, **options
            )

        leave_failed(enqueue)
        leave_in_backoff(enqueue)
        leave_paused(client, enqueue, edition)
        running = enqueue("running", linger)
        while running.status().done is None:
            time.sleep(0.01)
        with client.detached(edition) as batch:
            batch.options(affinity={"late": "yes"}).submit(len, bytes(70_000))
