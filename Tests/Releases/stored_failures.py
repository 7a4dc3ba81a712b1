"""A user's script whose jobs end badly, each in another way: `SCRIPT ADDRESS EDITION`.

write_state.py takes away the worker with the label `doomed=yes`. test_stored_jobs.py knows the errors.
"""

import os
import sys
import time
from datetime import timedelta

import isthmus

DOOMED = {"doomed": "yes"}
#: A job is dropped this long after its end, by the clock of the machine that opens the state.
AGES = timedelta(days=90 * 365)


class Declined(ValueError):
    def __init__(self, order, *, code):
        super().__init__(f"{order} is declined")
        self.code = code


def charge(order, *, amount):
    attempt = isthmus.get_task().attempt
    isthmus.report_progress(attempt, 3, f"charging {amount}")
    raise Declined(order, code=attempt)


def linger():
    isthmus.report_progress(1, 2, "lingering")
    time.sleep(3600)


if __name__ == "__main__":
    address, edition = sys.argv[1:]
    with isthmus.Client(address) as client:

        def enqueue(way, *call, **options):
            return client.enqueue(*call, key=f"{edition}/{way}", keep=AGES, **options)

        # Retries count too.
        rate = isthmus.Rate(edition, 100, AGES)
        enqueue("retried", charge, "order 7", kwargs={"amount": 12}, retries=2, backoff=0.01, rate=rate)
        enqueue("exited", sys.exit, 3)
        enqueue("timed out", time.sleep, 3600, timeout=0.1)
        enqueue("crashed", os._exit, 9, idempotent=False)
        enqueue("command", isthmus.command("sh", "-c"), "echo no stock >&2; exit 4", retries=1)
        enqueue("swift", isthmus.swift("throws"), "no stock", retries=1)
        enqueue("cancelled", charge, "order 8", kwargs={"amount": 1}, delay=AGES).cancel()
        enqueue("stopped", linger)
        enqueue("lost", linger, idempotent=False, affinity=DOOMED)
