"""A user's script that leaves work with shipped code and packages: `SCRIPT ADDRESS PROJECT EDITION`.

What is pending waits for a worker with the label `late=yes`. test_stored_code.py knows the results.
"""

import functools
import importlib
import os
import sys
from datetime import timedelta

import isthmus

LATE = {"late": "yes"}
AGES = timedelta(days=90 * 365)


def reject(item):
    raise ValueError(f"{item} is rejected")


if __name__ == "__main__":
    address, folder, edition = sys.argv[1:]
    sys.path += [folder, f"{folder}/config"]
    orders = importlib.import_module("shop.orders")
    code = {
        "py_modules": [f"{folder}/shop", f"{folder}/rates.py"],
        "working_dir": f"{folder}/config",
        "env": {"EDITION": edition},
    }
    # The path of a project is stored, and this one says nothing about the machine.
    project = f"/proc/self/fd/{os.open(folder, os.O_RDONLY)}"
    with isthmus.Client(address, **code) as client:
        plain = client.enqueue(orders.plain_label, 1, keep=AGES, affinity=LATE)
    with isthmus.Client(address, **code, packages=["small==1"], project=project) as client:
        enqueue = functools.partial(client.enqueue, keep=AGES)
        rate = isthmus.Rate(edition, 1, AGES)
        jobs = {
            "without packages": client.job(plain.id),
            "pending": enqueue(orders.label, kwargs={"amount": 2}, affinity=LATE),
            "succeeded": enqueue(orders.report, 3, rate=rate),
            "limited": enqueue(orders.report, 0, rate=rate),
            "scheduled": enqueue(orders.report, 0, delay=AGES, key=edition),
            "cancelled": enqueue(orders.report, 0, delay=AGES),
            "failed": enqueue(reject, "plum"),
        }
        jobs["cancelled"].cancel()
        client.queue(f"{edition}-jobs").put(jobs).result()

        served = client.queue(f"{edition}-served")
        post = functools.partial(orders.post, client.queue(f"{edition}-labels"))
        served.serve(post, concurrency=1, affinity=LATE)
        served.put(4).result()
        ticks = client.queue(f"{edition}-ticks")
        client.schedule(edition, 1, orders.post, ticks, 6, overlap="skip", affinity=LATE)
        with client.detached(edition) as batch:
            batch.options(affinity=LATE).submit(orders.label, 7)
