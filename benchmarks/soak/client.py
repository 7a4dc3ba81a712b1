"""The client programs of a soak. Their only argument is a `Plan` as JSON. They log, and judge nothing."""

from __future__ import annotations

import json
import logging
import random
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import isthmus

from .records import Log, Record
from .tasks import Planned, execute

#: Tasks without an outcome. A cluster that is too slow for the rate gets fewer, so that the soak ends.
OPEN_TASKS_MAX = 5_000
#: The pause of the loops that submit and flush. It is the precision of the measured gaps.
TICK_SECONDS = 0.01
#: How often a client submits a long task. Nearly every fault then hits one, and most slots stay free.
LONG_EVERY_SECONDS = 2.0
LONG_SECONDS_MAX = 4.0
#: The sizes of a long task's argument. They make commits of several parts, and a snapshot every 20 s or so.
BALLAST_BYTES = [1_000, 300_000, 2_000_000]
#: The clients stop when this file exists.
STOP = "stop"


@dataclass
class Plan:
    """What one client process does."""

    folder: str
    addresses: str
    #: Its name. Without one, it submits nothing and logs what it reads as `stored`.
    name: str = ""
    #: The names whose tasks it reads.
    reads: list[str] = field(default_factory=list)
    seed: int = 0
    #: It submits `rate` tasks for each second since `begun`, less those that its predecessors have `done`.
    rate: float = 0
    begun: float = 0
    done: int = 0

    def connect(self, name: str = "") -> isthmus.Client:
        """A new client. While no scheduler leads, this may fail, and is tried until the soak gives up."""
        keys = Path(self.folder, "keys", "client.key")
        while True:
            try:
                return isthmus.Client(self.addresses, keys=keys, name=name, durability="redis")
            except isthmus.ClusterError as error:
                logging.warning("not connected: %s", error)
                time.sleep(0.1)


def outcome_of(future: isthmus.Future[str]) -> Record:
    """Wait for a task, and describe its end."""
    error = future.exception()
    if error is None:
        return {"token": future.result()}
    if isinstance(error, Planned):
        return {"token": error.args[0]}
    attempt = future.outcome.attempt if future.outcome else 0
    return {"error": type(error).__name__, "attempt": attempt, "message": str(error)}


class Submitter:
    """Submits a mixture of tasks at a steady rate."""

    def __init__(self, plan: Plan, log: Log) -> None:
        self.plan, self.log = plan, log
        self.chance = random.Random(f"{plan.seed} {plan.name}")
        self.client = plan.connect(plan.name)
        self.once = self.client.options(idempotent=False)
        self.room = threading.Semaphore(OPEN_TASKS_MAX)
        self.count = 0
        self.long_due = 0.0
        self.has_stopped = threading.Event()

    def submit(
        self,
        *inputs: tuple[str, Any],
        seconds: float = 0,
        once: bool = False,
        raises: bool = False,
        ballast: int = 0,
    ) -> tuple[str, Any]:
        """Submit one task, and return its key and its future."""
        self.room.acquire()
        key, since = f"{self.plan.name}/{self.count}", time.monotonic()
        self.log.write("submitted", key=key, at=since, once=once, inputs=[key for key, _ in inputs])
        view: Any = self.once if once else self.client
        values = [each for _, each in inputs]
        future = view.submit(execute, self.plan.folder, key, seconds, raises, bytes(ballast), *values)
        self.count += 1

        def told(done: isthmus.Future[str]) -> None:
            self.log.write("told", key=key, at=time.monotonic(), since=since, **outcome_of(done))
            self.room.release()

        future.add_done_callback(told)
        return key, future

    def submit_some(self) -> None:
        draw = self.chance.random()
        if time.monotonic() > self.long_due:
            self.long_due = time.monotonic() + LONG_EVERY_SECONDS
            seconds, ballast = self.chance.uniform(0.5, LONG_SECONDS_MAX), self.chance.choice(BALLAST_BYTES)
            self.submit(self.submit(seconds=seconds, once=draw < 0.3, ballast=ballast))
        elif draw < 0.1:
            top = self.submit(once=draw < 0.02)
            self.submit(self.submit(top), self.submit(top, seconds=0.002), once=draw > 0.08)
        else:
            self.submit(once=draw < 0.2, raises=draw > 0.98)

    def log_acceptance(self) -> None:
        accepted = 0
        while not self.has_stopped.wait(TICK_SECONDS):
            count = self.count
            self.client.flush()
            if count > accepted:
                self.log.write("accepted", keys=[f"{self.plan.name}/{n}" for n in range(accepted, count)])
            accepted = count

    def run(self) -> None:
        plan = self.plan
        with ThreadPoolExecutor(1) as thread:
            flushing = thread.submit(self.log_acceptance)
            try:
                while not Path(plan.folder, STOP).exists():
                    if plan.done + self.count < plan.rate * (time.monotonic() - plan.begun):
                        self.submit_some()
                    else:
                        time.sleep(TICK_SECONDS)
            finally:
                self.has_stopped.set()
            flushing.result()
        for _ in range(OPEN_TASKS_MAX):
            self.room.acquire()
        self.client.shutdown()
        self.log.write("closed", client=plan.name)


def read_batches(plan: Plan, log: Log) -> None:
    """Log the outcomes of other clients' tasks. Nothing expires in a soak, so positions give the keys."""
    if not plan.reads:
        return
    with plan.connect() as client:
        for name in plan.reads:
            try:
                futures = client.attach(name)
            except isthmus.UnknownBatch:
                # The checker knows whether this client had any accepted tasks.
                continue
            for position, future in enumerate(futures):
                log.write("found" if plan.name else "stored", key=f"{name}/{position}", **outcome_of(future))


def main() -> None:
    logging.basicConfig(format="%(asctime)s %(message)s")
    plan = Plan(**json.loads(sys.argv[1]))
    log = Log(Path(plan.folder), plan.name or "reader")
    with ThreadPoolExecutor(1) as thread:
        reading = thread.submit(read_batches, plan, log)
        if plan.name:
            Submitter(plan, log).run()
        reading.result()


if __name__ == "__main__":
    main()
