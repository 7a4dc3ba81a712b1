"""A user's script that leaves handles, a served queue, a schedule and an actor: `SCRIPT ADDRESS REDIS`.

Its functions wait for a worker with the label `late=yes`. test_stored_services.py knows what they do.
"""

import math
import sys

import isthmus

LATE = {"late": "yes"}


class Account:
    checkpoint_seconds = 0

    def __init__(self, deposits):
        self.deposits, self.balance = deposits, 0

    def deposit(self, amount):
        self.deposits.add()
        self.balance += amount
        return self.balance

    def __checkpoint__(self):
        return self.balance

    def __restore__(self, balance):
        self.balance = balance


def doubling_into(queue):
    return lambda number: queue.put(2 * number).result()


def tick(event):
    event.set()


@isthmus.task(cache=True, backend_options={"queue": "slow"})
def squared(number):
    return number**2


def use(handles):
    with handles["lock"], handles["semaphore"]:
        handles["cache"].put("key", "value")
        handles["metric"].add()
        handles["queue"].put("from a task").result()
        return handles["counter"].add(), handles["method"](1).result()


if __name__ == "__main__":
    with isthmus.Client(sys.argv[1]) as client:
        deposits, ticked = client.counter("deposits"), client.event("ticked")
        account = client.actor(
            Account, deposits, name="account", detached=True, restarts=math.inf, repeat_calls=True
        )
        account.deposit(100).result()
        client.counter("hits").set(7)
        client.queue("served").serve(doubling_into(client.queue("doubled")), concurrency=1, affinity=LATE)
        client.queue("served").put_many([1, 2]).result()
        handles = {
            "queue": client.queue("jobs", max_deliveries=3),
            "topic": client.topic("news"),
            "lock": client.lock("ledger"),
            "semaphore": client.semaphore("doors", 2),
            "counter": client.counter("hits"),
            "event": ticked,
            "schedule": client.schedule("ticks", 1, tick, ticked, overlap="skip", affinity=LATE),
            "cache": client.cache("prices", consistency="sequential"),
            "actor": account,
            "method": account.deposit,
            "metric": isthmus.metrics.counter("stored_total"),
            "command": isthmus.command("echo"),
            "swift": isthmus.swift("add1"),
            "task": squared,
            "redis queue": client.queue("outer-jobs", broker=sys.argv[2]),
            "redis topic": client.topic("outer-news", broker=sys.argv[2]),
        }
        client.queue("handles").put(handles).result()
        with client.detached("with-handles") as batch:
            batch.options(affinity=LATE).submit(use, handles)
            batch.options(affinity=LATE, cache=True).submit(pow, 3, 2)
