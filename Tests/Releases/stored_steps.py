"""A user's program whose jobs have steps: `SCRIPT ADDRESS EDITION`, or `SCRIPT STATE_FOLDER`.

It enqueues its own functions, those of the same text as an installed module, and Swift functions. Each job
and its steps note their runs in a file that has the job's key as its name. Nothing gets past the depot while
the file `outage` exists. The names of the steps, their arguments and the code of the lambda are part of the
stored state, and never change.
"""

import dataclasses
import datetime as dt
import decimal
import enum
import functools
import importlib
import os
import pathlib
import sys
import time

import numpy as np

import isthmus

AGES = dt.timedelta(days=90 * 365)
#: It is longer than the recording, and is over for every later reader.
MOMENT = dt.timedelta(minutes=4)


class Speed(enum.Enum):
    POST = 1
    EXPRESS = 2


@dataclasses.dataclass
class Cart:
    prices: list[int]
    speed: Speed = Speed.EXPRESS


@dataclasses.dataclass(frozen=True)
class Receipt:
    total: int
    payment: str


class DepotClosed(ConnectionError):
    pass


def note(key, line):
    with open(key, "a") as file:
        file.write(f"{line}\n")


def has_outage():
    return os.path.exists("outage")


def wait_for_the_depot():
    while has_outage():
        time.sleep(1)


def charge(key, cart):
    note(key, "charge")
    return Receipt(sum(cart.prices), isthmus.step_id())


def ship(key, cart, receipt, parcels, trouble):
    note(key, "ship")
    if trouble == "in a step":
        wait_for_the_depot()
    elif trouble == "snoozed step" and has_outage():
        raise isthmus.Snooze(AGES)
    elif trouble == "failed" and has_outage():
        raise DepotClosed("the depot is closed")
    parcels.add()
    return f"{receipt.total} by {cart.speed.name}, paid with {receipt.payment}"


def order(key, cart, parcels, trouble):
    receipt = isthmus.step("charge", charge, key, cart).result()
    if trouble == "between" and has_outage():
        isthmus.report_progress(1, 2, "charged")
        wait_for_the_depot()
    elif trouble in {"asleep", "overslept"}:
        isthmus.sleep("cool off", AGES if trouble == "asleep" else MOMENT)
    elif trouble in {"snoozed", "oversnoozed"} and has_outage():
        raise isthmus.Snooze(AGES if trouble == "snoozed" else MOMENT)
    return isthmus.step("ship", ship, key, cart, receipt, parcels, trouble).result()


async def order_async(key, cart, parcels):
    receipt = await isthmus.step("charge", charge, key, cart)
    await isthmus.sleep_async("cool off", AGES)
    return await isthmus.step("ship", ship, key, cart, receipt, parcels, None)


def count(key, *items, **named):
    note(key, "count")
    return len(items) + len(named)


@isthmus.task(retries=2)
def count_again(key, *items):
    return count(key, *items)


def inventory(key, cart, handles):
    """Has a step for each kind of function and argument that a fingerprint treats in its own way."""

    def local():
        return count(key, cart)

    values = decimal.Decimal("0.1"), dt.date(2020, 2, 29), pathlib.Path("a/b"), np.arange(6)
    own = isthmus.command("echo"), isthmus.swift("add1"), isthmus.Limit("one"), isthmus.Rate("few", 1, per=1)
    first = isthmus.step("scalars", count, key, 1, 2.5, "three", b"four", None)
    steps = [
        first,
        isthmus.step("containers", count, key, [1, (2,)], {"b": 1, "a": 2}, {"x", "y"}, kwargs={"z": 1}),
        isthmus.step("values", count, key, *values),
        isthmus.step("classes", count, key, cart, Cart, Speed.POST, DepotClosed("why"), count),
        isthmus.step("handles", count, key, *handles),
        isthmus.step("own objects", count, key, *own, isthmus.TaskTimeout, count_again),
        isthmus.step("step", count, key, {"first": [first]}),
        isthmus.step("decorated", count_again, key, cart),
        isthmus.step("partial", functools.partial(count, key, cart), 1),
        isthmus.step("closure", local),
        isthmus.step("lambda", lambda: count(key, cart.speed)),
        isthmus.step("method", "{} items".format, 2),
        isthmus.step("own method", isthmus.get_client().cache("prices").get, "tea"),
        isthmus.step("own function", isthmus.get_devices),
        isthmus.step("builtin", sum, cart.prices),
        isthmus.step("cached", abs, -3, cache=True),
        isthmus.step("swift", isthmus.swift("noteStep"), key, "swift"),
    ]
    echo = isthmus.step("command", isthmus.command("echo"), "-n", "sent")
    results = [step.result() for step in steps] + [echo.result().stdout]
    isthmus.sleep("cool off", AGES)
    return results


def census(key, users, mailer):
    """The view of a dict cannot be hashed, so the step's fingerprint is that of its pickle.

    Only the function of a module has the same pickle in each run.
    """
    number = isthmus.step("count", count, key, users.keys(), mailer).result()
    isthmus.sleep("cool off", AGES)
    return number


def post(queue, value):
    queue.put(value).result()


def wait_until(condition):
    while not condition():
        time.sleep(0.1)


def has_settled(job):
    status, steps = job.status(), job.details().steps
    trouble = status.key.rpartition(".")[2]
    if trouble == "failed":
        return status.state == "failed"
    assert status.ended is None, (status, job.details())
    if status.done:
        return True
    if status.task is not None:
        return False
    if trouble == "in a step":
        return bool(steps) and steps[-1].state == "running" and steps[-1].name in {"ship", "gate"}
    return status.state == "scheduled" or any(step.state == "scheduled" for step in steps)


def enqueue(client, key, function, *arguments):
    return client.enqueue(function, *arguments, key=key, keep=AGES)


def enqueue_python(client, prefix, module):
    cart, parcels = module.Cart([3, 4]), client.counter("parcels")
    troubles = "between", "in a step", "asleep", "overslept", "snoozed", "oversnoozed", "snoozed step"
    for trouble in (*troubles, "failed"):
        key = f"{prefix}.{trouble}"
        earlier = enqueue(client, key, module.order, key, cart, parcels, trouble)
    handles = [client.queue("orders"), client.topic("news"), client.lock("ledger"), client.event("open")]
    handles += [client.semaphore("doors", 2), client.cache("prices"), client.get_schedule("yearly")]
    handles += [parcels, earlier, isthmus.metrics.counter("stored_total")]
    for name, function, *arguments in (
        ("coroutine", module.order_async, cart, parcels),
        ("inventory", module.inventory, cart, handles),
    ):
        enqueue(client, f"{prefix}.{name}", function, f"{prefix}.{name}", *arguments)


def enqueue_swift(client, prefix):
    """The stories are in Tests/Support/TestFunctions/Steps.swift."""
    pathlib.Path(f"{prefix}.failed.second.fails").touch()
    stories = {"between": "order", "in a step": "slow", "asleep": "order", "failed": "retry"}
    for trouble, story in (stories | {"unordered": "unordered"}).items():
        enqueue(client, f"{prefix}.{trouble}", isthmus.swift("stepJob"), story, f"{prefix}.{trouble}")
    enqueue(client, f"{prefix}.snoozed", isthmus.swift("snoozeThenFail"), f"{prefix}.snoozed", 1, 0)


def leave_work(client, edition):
    client.schedule("yearly", "0 3 1 1 *", post, client.queue("ticks"), "tick", timezone="Europe/Berlin")
    for number in range(2):
        client.queue("orders").put(f"{edition} {number}").result()
    enqueue_python(client, f"{edition}.script", sys.modules[__name__])
    module = importlib.import_module("stored_steps")
    enqueue_python(client, f"{edition}.module", module)
    key = f"{edition}.module.census"
    enqueue(client, key, module.census, key, {"ada": 1, "max": 2}, isthmus.command("echo"))
    enqueue_swift(client, f"{edition}.swift")
    for status in client.jobs():
        wait_until(functools.partial(has_settled, client.job(status.id)))


if __name__ == "__main__":
    if len(sys.argv) == 2:
        with isthmus.Client(state=sys.argv[1], slots=8, swift="./TestFunctions", shutdown_grace=0) as client:
            leave_work(client, "folder")
    else:
        with isthmus.Client(sys.argv[1]) as client:
            leave_work(client, sys.argv[2])
