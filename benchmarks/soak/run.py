"""One soak: start the cluster, play rounds of faults, and read all results after a restart from the disk.

After each round, every client has to be served again before the next one begins. Otherwise the cluster hangs.
"""

from __future__ import annotations

import contextlib
import dataclasses
import itertools
import json
import os
import random
import sched
import signal
import sys
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from . import checker, faults, records
from .client import STOP, Plan
from .cluster import PATIENCE_SECONDS, SCHEDULERS, Processes, wait_for
from .faults import Fault

WORKERS = ["worker-1", "worker-2", "worker-3", "worker-4"]
CLIENTS = ["client-1", "client-2"]
HOSTS = ["redis", *SCHEDULERS, *WORKERS, *CLIENTS, "reader"]
#: The last reader hangs if it gets fewer results in a second.
READ_RATE_MIN = 500
#: The end of a client's log that is searched for a recent outcome.
RECENT_BYTES = 256 << 10


class Soak:
    """The processes of a run, and what has been done to them."""

    def __init__(self, processes: Processes, seed: int, seconds: float, tasks: int) -> None:
        self.processes, self.folder = processes, processes.folder
        self.seed, self.seconds, self.tasks = seed, seconds, tasks
        self.log = records.Log(self.folder, "soak")
        #: The plan of each client's latest process, and the names of all that there were.
        self.plans: dict[str, Plan] = {}
        self.names: list[str] = []
        #: The processes that have a fault now.
        self.faulty: set[str] = set()
        self.tables = itertools.count()

    def run(self, fault_seconds_max: float) -> None:
        """Write the logs for the checker. A crash or a hang is logged too."""
        addresses = self.processes.start_cluster(WORKERS, checker.LEASE_SECONDS)
        try:
            self.play_rounds(addresses, fault_seconds_max)
            (self.folder / STOP).touch()
            for client in CLIENTS:
                self.wait_for_end(client, PATIENCE_SECONDS)
        except TimeoutError as error:
            self.log.write("trouble", what=str(error))
        self.note_crashes()
        try:
            self.read_store(addresses)
        except TimeoutError as error:
            self.log.write("trouble", what=str(error))
        self.note_crashes()

    def play_rounds(self, addresses: str, fault_seconds_max: float) -> None:
        begun, chance = time.monotonic(), random.Random(self.seed)
        rate = self.tasks / self.seconds / len(CLIENTS)
        for client in CLIENTS:
            self.start_client(client, Plan(str(self.folder), addresses, "", [], self.seed, rate, begun))
        try:
            self.wait_for_service()
            for played, planned in enumerate(faults.rounds(self.seed, fault_seconds_max)):
                # A kill may come at any time between two renewals of the lease.
                time.sleep(chance.uniform(0.1, 0.6))
                # On a busy machine, the start may take all the time of a short run.
                if played and time.monotonic() > begun + self.seconds:
                    return
                self.play(planned)
                self.wait_for_service()
        finally:
            self.log.write("ended", at=time.monotonic())

    def read_store(self, addresses: str) -> None:
        """Let a new client read all results, after everything that had them in memory was killed."""
        for name in self.processes.running.keys() & {"redis", *SCHEDULERS, *CLIENTS}:
            self.processes.kill(name)
        for name in ("redis", SCHEDULERS[0]):
            self.processes.start(name)
            self.processes.wait_until_ready(name)
        self.start_program("reader", Plan(str(self.folder), addresses, reads=self.names))
        self.wait_for_end("reader", PATIENCE_SECONDS + self.tasks / READ_RATE_MIN)

    def start_program(self, name: str, plan: Plan) -> None:
        argument = json.dumps(dataclasses.asdict(plan))
        self.processes.start(name, sys.executable, "-m", f"{__package__}.client", argument)

    def start_client(self, client: str, plan: Plan) -> None:
        plan.name = f"{client}.{len(self.names)}"
        self.plans[client] = plan
        self.names.append(plan.name)
        self.start_program(client, plan)

    def restart(self, name: str) -> None:
        if name not in CLIENTS:
            self.processes.start(name)
            return
        last = self.plans[name]
        done = sum(each["event"] == "submitted" for each in records.read(self.folder / f"{last.name}.jsonl"))
        self.start_client(name, dataclasses.replace(last, reads=[last.name], done=last.done + done))

    def note_crashes(self) -> list[str]:
        """Log the processes that have ended by themselves, and return their names."""
        ended = {name: each.poll() for name, each in self.processes.running.items()}
        crashed = [name for name, status in ended.items() if status is not None]
        for name in crashed:
            del self.processes.running[name]
            last = self.processes.log(name).strip().rpartition("\n")[2]
            self.log.write("trouble", what=f"{name} ended with {ended[name]}: {last}", at=time.monotonic())
        return crashed

    def wait_for_end(self, name: str, seconds: float) -> None:
        process = self.processes.running[name]
        wait_for(lambda: process.poll() is not None, f"{name} gets all outcomes and ends", seconds)
        if process.returncode == 0:
            del self.processes.running[name]

    def wait_for_service(self) -> None:
        """Wait until all processes are ready, and each client has the outcome of a new task."""
        now = time.monotonic()

        def is_served(client: str) -> bool:
            for name in self.note_crashes():
                self.restart(name)
            recent = records.read(self.folder / f"{self.plans[client].name}.jsonl", RECENT_BYTES)
            return any(each.get("since", 0) > now and "token" in each for each in recent)

        for client in CLIENTS:
            wait_for(partial(is_served, client), f"{client} is served after {now:.1f}")
        self.processes.wait_until_ready(*SCHEDULERS, *WORKERS)

    def play(self, planned: list[Fault]) -> None:
        """Begin and end the faults of a round at their times."""
        agenda = sched.scheduler()

        def begin(fault: Fault) -> None:
            name = self.target(fault)
            if name is None or (undo := self.inflict(fault, name)) is None:
                return
            kind = checker.LEADER_KILL if planned is faults.LEADER_KILL else f"{fault.action}: {fault.role}"
            clock = time.strftime("%T", time.gmtime())
            self.log.write("fault", kind=kind, at=time.monotonic(), utc=clock, name=name, lasts=fault.seconds)
            self.faulty.add(name)
            agenda.enter(fault.seconds, 0, undo)
            agenda.enter(fault.seconds, 1, self.faulty.remove, (name,))

        for fault in planned:
            agenda.enter(fault.begins, 0, begin, (fault,))
        agenda.run()

    def target(self, fault: Fault) -> str | None:
        """A process with the role and without a fault. During a failover, any scheduler may be the leader."""
        leader = self.processes.leader()
        standbys = [name for name in SCHEDULERS if name != leader]
        names = {
            "leader": [leader] if leader and leader not in self.faulty else standbys,
            "standby": standbys,
            "worker": WORKERS,
            "executor": WORKERS,
            "client": CLIENTS,
            "redis": ["redis"],
        }[fault.role]
        names = [name for name in names if name not in self.faulty]
        names = [name for name in names if self.processes.running[name].poll() is None]
        return names[fault.choice % len(names)] if names else None

    def inflict(self, fault: Fault, name: str) -> Callable[[], object] | None:
        """Begin a fault. Returns what ends it, or None if there was nothing to harm."""
        process, host = self.processes.running[name], self.processes.host(name)
        if fault.role == "executor":
            with contextlib.suppress(OSError):
                threads = Path(f"/proc/{process.pid}/task").iterdir()
                if children := [pid for each in threads for pid in (each / "children").read_text().split()]:
                    os.kill(int(children[fault.choice % len(children)]), signal.SIGKILL)
                    return lambda: None
            return None
        if fault.action == "pause":
            process.send_signal(signal.SIGSTOP)
            return partial(process.send_signal, signal.SIGCONT)
        if fault.action == "kill":
            self.processes.kill(name)
            return partial(self.restart, name)
        if fault.action == "stop":
            process.terminate()

            def start_again() -> None:
                wait_for(lambda: process.poll() is not None, f"{name} ends after SIGTERM")
                self.restart(name)

            return start_again
        if not host.namespace:
            return None
        table, redis = f"fault{next(self.tables)}", self.processes.host("redis").address
        host.add_filter(table, faults.FILTERS[fault.action].format(redis=redis))
        return partial(host.remove_filter, table)
