"""Carries out one round: starts its cluster and callers, and pauses them all until the callers have ended."""

from __future__ import annotations

import json
import subprocess
import sys
import time
from pathlib import Path

import isthmus

from ..cluster import COMMAND, PATIENCE_SECONDS, Processes, free_ports, wait_for
from ..records import Log
from . import plan, tasks
from .pausing import Pauser
from .plan import Plan

#: A caller gives up a call that hangs well before this. It is for one that hangs itself, as in `submit`.
ROUND_SECONDS_MAX = 6 * PATIENCE_SECONDS


def start_cluster(processes: Processes, drawn: Plan) -> tuple[dict[str, str], list[str]]:
    """Returns the addresses by their schemes, and the names of the processes that have a worker."""
    folder = processes.folder
    addresses = {"ipc": f"ipc://{folder}/sockets/scheduler.ipc"}
    # No pause may look like the loss of a worker, even on a machine that is far too busy.
    scheduler = ["--directory", str(folder / "sockets"), "--worker-lease", str(plan.AMPLE_SECONDS)]
    worker = ["--slots", "2", "--python", sys.executable, "--memory-pause", "never"]
    store = ["--spill", str(folder), *(["--object-memory", "16MiB"] if drawn.has_small_stores else [])]
    scheduler += ["--state", str(folder / "state")] if drawn.has_state else ["--no-state"]
    if any(caller.link == "tcp" for caller in drawn.callers):
        subprocess.run([COMMAND, "keys", "--directory", folder / "keys"], check=True, capture_output=True)
        addresses["tcp"] = f"tcp://127.0.0.1:{free_ports(1)[0]}"
        scheduler += ["--listen", addresses["tcp"], "--keys", str(folder / "keys"), "--gossip-listen", "none"]
    workers = [f"worker-{number}" for number in range(drawn.workers)]
    processes.start(
        "scheduler", COMMAND, *(["scheduler"] if workers else ["up", *worker]), *scheduler, *store
    )
    processes.wait_until_ready("scheduler")
    for name in workers:
        processes.start(
            name, COMMAND, "worker", "--connect", addresses["ipc"], "--name", name, *worker, *store
        )
    processes.wait_until_ready(*workers)
    return addresses, workers or ["scheduler"]


def make_actors(address: str) -> dict[str, int]:
    """Returns the pids of their executors. The actors outlive this client."""
    with isthmus.Client(address, durability="none") as client:
        pids = {}
        for name, concurrency in plan.ACTORS.items():
            kind = tasks.Asynchronous if name == "async actor" else tasks.Plain
            pids[name] = client.actor(kind, name=name, concurrency=concurrency, detached=True).pid()
        return {name: pid.result(PATIENCE_SECONDS) for name, pid in pids.items()}


def play(drawn: Plan, folder: Path) -> None:
    """Leaves the history and the output of each process in the folder."""
    processes, log = Processes(folder), Log(folder, "round")
    callers = [caller.name for caller in drawn.callers]
    with processes:
        try:
            addresses, workers = start_cluster(processes, drawn)
            running = processes.running
            pids = {"scheduler": [running["scheduler"].pid], "worker": [running[one].pid for one in workers]}
            cluster = {**addresses, "pids": pids, "executors": make_actors(addresses["ipc"])}
            (folder / "cluster.json").write_text(json.dumps(cluster))
            for name in callers:
                module = f"{__package__}.caller"
                processes.start(name, sys.executable, "-m", module, str(folder), str(drawn.seed), name)
            wait_for(lambda: all((folder / f"{one}.ready").exists() for one in callers), "the callers start")
            (folder / "begin").touch()
            disturb(drawn.seed, folder, log, pids, [running[name] for name in callers])
        except TimeoutError as error:
            log.write("trouble", what=str(error))
        for name, process in processes.running.items():
            if (status := process.poll()) is not None and (status or name not in callers):
                log.write("trouble", what=f"{name} ended with {status}:\n{processes.log(name)[-2000:]}")


def disturb(
    seed: int, folder: Path, log: Log, pids: dict[str, list[int]], callers: list[subprocess.Popen[bytes]]
) -> None:
    """Pause one process after another while any caller runs."""
    deadline = time.monotonic() + ROUND_SECONDS_MAX
    for gap, pause in plan.pauses(seed):
        time.sleep(gap)
        living = [caller.pid for caller in callers if caller.poll() is None]
        if not living:
            return
        if time.monotonic() > deadline:
            raise TimeoutError(f"the callers have not ended within {ROUND_SECONDS_MAX:.0f} s")
        pauser = Pauser(folder, log, {**pids, "caller": living})
        pauser.begin(pause)
        pauser.wait()
