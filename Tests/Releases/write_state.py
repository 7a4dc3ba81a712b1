"""`python Tests/Releases/write_state.py COMMIT [RECORD...]`: let a release store the work of users' scripts.

It writes journals, dumps of Redis and cached results for this Python, and the records that hold for any
Python. README.md has the whole command, which hides the name and the paths of this machine.
"""

from __future__ import annotations

import contextlib
import json
import os
import platform
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from unittest import mock

from kit.cluster import BINARY, Cluster, eventually
from kit.servers import Server, machine, runtime_folder
from stored_kit import (
    BATCHES,
    FINISHED,
    PYTHON,
    STORED,
    SWIFT_FUNCTIONS,
    drawn_in_swift,
    open_shop,
    printed_by,
    redis_server,
    temporary_cluster,
)
from stored_project import offer_inputs, offer_packages, write_project

import isthmus
from isthmus._base import limits

CHECKOUT = Path(isthmus.__file__).parents[3]
#: The script runs under a name without a folder.
RUN_ANONYMOUSLY = "import sys; exec(compile(sys.stdin.read(), {name!r}, 'exec'))"

Work = Callable[[Cluster, isthmus.Client], None]


def run_script(name: str, *arguments: str) -> None:
    command = [sys.executable, "-c", RUN_ANONYMOUSLY.format(name=name), *arguments]
    program = Path(__file__).with_name(name).read_text()
    subprocess.run(command, input=program, text=True, check=True, cwd=sys.base_prefix)


def start(cluster: Cluster, *options: str) -> isthmus.Client:
    # The executors must import the release too, whatever is installed in this environment.
    cluster.environment["PYTHONPATH"] = f"{os.environ['PYTHONPATH']}:{cluster.directory}"
    offer_packages(cluster)
    cluster.scheduler(*options, "--unservable-grace", "never")
    cluster.worker()
    client = cluster.client(durability="none")
    for package in ("isthmus", "isthmus_bridge"):
        assert Path(client.submit(eval, f"__import__('{package}').__file__").result()).is_relative_to(
            CHECKOUT
        )
    return client


def fill_tasks(cluster: Cluster, client: isthmus.Client) -> None:
    for batch in BATCHES:
        run_script("stored_program.py", cluster.address, batch)
        eventually(
            lambda: all(each.finished == FINISHED and not each.connected for each in client.batches()),
            "the tasks have ended",
        )
        if batch == "in-the-snapshot":
            force_a_snapshot(cluster)


def fill_services(cluster: Cluster, client: isthmus.Client) -> None:
    with redis_server(cluster.directory) as broker:
        run_script("stored_services.py", cluster.address, broker)
    # A run that has begun does not depend on the clock of the machine that opens the state.
    eventually(lambda: client.schedules()[0].running, "the schedule has a task")


def fill_code(cluster: Cluster, client: isthmus.Client) -> None:
    def is_settled() -> bool:
        schedules = client.schedules()
        have_ended = all(len(client.jobs(state)) == len(schedules) for state in ("succeeded", "failed"))
        return have_ended and all(each.running for each in schedules)

    project = write_project(cluster.directory / "project")
    for edition in BATCHES:
        run_script("stored_code.py", cluster.address, str(project), edition)
        eventually(is_settled, "two jobs have ended, and the schedule has a task")
        if edition == "in-the-snapshot":
            force_a_snapshot(cluster)


@contextlib.contextmanager
def doomed_worker(cluster: Cluster, label: str, *options: str) -> Iterator[None]:
    """A worker whose running tasks are lost at the end of the block."""
    worker = cluster.worker(
        "--label", f"{label}=yes", "--drain-timeout", "1ms", *options, name="doomed", slots=2
    )
    yield
    worker.terminate()
    cluster.wait_until_gone("doomed")


def fill_failures(cluster: Cluster, client: isthmus.Client) -> None:
    def unfinished() -> dict[str, isthmus.JobStatus]:
        return {each.key.partition("/")[2]: each for each in client.jobs() if not each.ended}

    def only_two_linger() -> bool:
        return {way: each.done for way, each in unfinished().items()} == {"stopped": 1, "lost": 1}

    for edition in BATCHES:
        with doomed_worker(cluster, "doomed", *SWIFT_FUNCTIONS):
            run_script("stored_failures.py", cluster.address, edition)
            eventually(only_two_linger, "the other jobs have ended")
            client.job(unfinished()["stopped"].id).cancel()
            eventually(lambda: "stopped" not in unfinished(), "the job is stopped")
        eventually(lambda: not unfinished(), "the last job is lost")
        if edition == "in-the-snapshot":
            force_a_snapshot(cluster)
    # Ids and times differ between the stores, so each keeps what the release has said about its jobs.
    client.queue("statuses").put([vars(each) for each in client.jobs()]).result()


def fill_outage(cluster: Cluster, client: isthmus.Client) -> None:
    """A journal also gets a backup beside it, while the last worker is busy."""
    journal = cluster.directory.with_name("state")
    for edition in BATCHES:
        with doomed_worker(cluster, edition):
            run_script("stored_outage.py", cluster.address, edition)
            statuses = [each for each in client.jobs() if each.key.startswith(edition)]
            reports = [(vars(each), vars(client.job(each.id).details())) for each in statuses]
            client.queue(f"{edition}-reports").put(reports).result()
            if edition == "in-the-log" and cluster.directory.name == "journal":
                backup = [BINARY, "backup", "--state", journal, "--to", journal.with_name("backup")]
                subprocess.run(backup, check=True, stdout=subprocess.DEVNULL)
        if edition == "in-the-snapshot":
            force_a_snapshot(cluster)


def finish_steps(client: isthmus.Client) -> None:
    """No worker is left. Ending its sleep is the way to leave a Swift job between two steps."""
    eventually(lambda: not client.jobs("running"), "the running jobs are interrupted")
    jobs = [client.job(status.id) for status in client.jobs()]
    for job in jobs:
        if job.status().key.endswith(".swift.between"):
            assert job.run_now()
    reports = [(vars(job.status()), list(map(vars, job.details().steps))) for job in jobs]
    for status, _ in reports:
        assert ".over" not in status["key"] or status["state"] == "scheduled", "the recording is too slow"
    client.queue("reports").put(reports).result()


def fill_steps(cluster: Cluster, client: isthmus.Client) -> None:
    """The worker is drained while jobs run, and the scheduler is stopped after it, as for an upgrade."""
    shop = open_shop(cluster.directory)
    (shop / "outage").touch()
    cluster.processes["worker"].terminate()
    cluster.wait_until_gone("worker")
    cluster.prefix = "env", "-C", str(shop)
    cluster.environment["PYTHONPATH"] += f":{shop}"
    worker = cluster.worker(*SWIFT_FUNCTIONS, "--drain-timeout", "1ms", slots=12)
    for edition in BATCHES:
        subprocess.run([sys.executable, "program.py", cluster.address, edition], cwd=shop, check=True)
        if edition == "in-the-snapshot":
            force_a_snapshot(cluster)
    worker.terminate()
    cluster.wait_until_gone("worker")
    finish_steps(client)


def write_steps(target: Path) -> None:
    write(target, fill_steps)
    with tempfile.TemporaryDirectory() as folder:
        shop = open_shop(Path(folder))
        (shop / "outage").touch()
        subprocess.run([sys.executable, "program.py", "state"], cwd=shop, check=True)
        with isthmus.Client(state=shop / "state", slots=0, shutdown_grace=0) as client:
            finish_steps(client)
        shutil.copytree(shop / "state", target / "folder")


def write_server(target: Path) -> None:
    """The state folder of a Swift program, whose requests are Python expressions."""
    names = "(lambda isthmus, os, time: {})(*map(__import__, ['isthmus', 'os', 'time']))"
    charge = "isthmus.step('charge', os.system, 'echo >> charged').result()"
    depot = "os.path.exists('outage') and (os.mkdir({!r}), time.sleep(3600))"
    requests = {
        "swift": "swift-job " + names.format(depot.format("swift")),
        "asleep": "python-job " + names.format(f"[{charge}, isthmus.sleep('cool off', 90 * 365 * 86400)]"),
    }
    with tempfile.TemporaryDirectory() as name, runtime_folder() as runtime:
        folder = Path(name)
        (folder / "outage").touch()
        variables = machine(folder, sys.executable) | runtime
        variables |= {
            "STATE": "state",
            "GRACE": "0",
            "LOGNAME": "user",
            "PYTHONPATH": os.environ["PYTHONPATH"],
        }
        with Server(BINARY.with_name("EmbeddedService"), folder, variables) as server:
            ids = {way: server.ask(request).removeprefix("ok ") for way, request in requests.items()}
            state = "python " + names.format(f"isthmus.get_client().job({ids['asleep']!r}).status().state")
            eventually(lambda: server.ask(state) == "ok scheduled", "the Python job sleeps")
            eventually((folder / "swift").exists, "the Swift job runs")
            server.process.terminate()
            assert server.status() == 0
        shutil.copytree(folder / "state", target / "folder")
    (target / "jobs.json").write_text(json.dumps(ids) + "\n")


def leave_a_suspended_task(cluster: Cluster, name: str) -> None:
    """Its client stays in the middle of a series of cancellations, for which there is no public call."""
    # It outlives its scheduler, and would keep this program waiting for another one.
    client = cluster.client(reconnect_timeout=1)
    client.options(name=name, affinity={name: "yes"}).submit(isthmus.command("true"))
    client.flush()
    engine = client._engine
    with engine.ledger.link_lock:
        engine.link.suspension.ask()
    engine.push()
    eventually(lambda: engine.link.suspension.is_unbegun(engine.ledger.sequence, 0), "the task is suspended")


def fill_cancelling(cluster: Cluster, _: isthmus.Client) -> None:
    """Leaves the entries 130 to 132. The tasks are commands, so that a worker with any Python runs them."""
    cluster.environment["PAUSE"] = "3600"
    echo = isthmus.command("sh", "-c", "sleep ${PAUSE:-0}; echo ran")
    for edition in BATCHES:
        with cluster.client() as client, client.detached(edition) as batch:
            tasks = batch.options(affinity={edition: "yes"})
            with doomed_worker(cluster, edition):
                eventually(tasks.submit(echo).running, "the first task has begun")
            tasks.submit(echo)
        leave_a_suspended_task(cluster, edition)
        if edition == "in-the-snapshot":
            force_a_snapshot(cluster)


def fill(cluster: Cluster, state: str, work: Work) -> None:
    client = start(cluster, "--state", state)
    work(cluster, client)
    client.shutdown()
    # A reader of the state would wait for this worker's return.
    for name in ("worker", "scheduler"):
        cluster.processes[name].terminate()
        assert cluster.processes[name].wait() == 0


def force_a_snapshot(cluster: Cluster) -> None:
    with cluster.client() as client:
        while "snapshot taken" not in cluster.log("scheduler"):
            client.submit(len, bytes(10_000)).result()


def write_stores(target: Path, folder: Path, work: Work) -> None:
    for store in ("journal", "redis"):
        cluster = Cluster(folder / store)
        cluster.directory.mkdir(mode=0o700)
        try:
            if store == "journal":
                fill(cluster, str(folder / "state"), work)
                shutil.copytree(folder / "state", target / "journal", ignore=shutil.ignore_patterns("pid"))
                if (folder / "backup").exists():
                    shutil.copytree(folder / "backup", target / "backup")
            else:
                with redis_server(folder) as address:
                    fill(cluster, address, work)
                    subprocess.run(["redis-cli", "-u", address, "save"], check=True, capture_output=True)
                shutil.copy(folder / "dump.rdb", target)
        finally:
            cluster.stop_everything()


def write(target: Path, work: Work) -> None:
    with tempfile.TemporaryDirectory() as folder:
        write_stores(target, Path(folder), work)


def write_results(target: Path, script: str, *arguments: Path) -> None:
    target.mkdir()
    with temporary_cluster() as cluster:
        start(cluster)
        (target / "printed.txt").write_text(printed_by(script, target, cluster.address, *arguments))


def write_swift_result(target: Path) -> None:
    target.mkdir()
    with temporary_cluster() as cluster:
        cluster.scheduler()
        cluster.worker(*SWIFT_FUNCTIONS)
        value = drawn_in_swift(cluster.client(), target / "cached").result()
    (target / "value.json").write_text(json.dumps(value) + "\n")


def write_inputs(target: Path) -> None:
    target.mkdir()
    with temporary_cluster() as cluster:
        offer_inputs(cluster)
        start(cluster)
        (target / "printed.txt").write_text(printed_by("stored_inputs.py", target, cluster.address))


def write_outputs(target: Path) -> None:
    with temporary_cluster() as cluster:
        folder = cluster.directory / "outputs"
        folder.mkdir()
        cluster.prefix = "env", "-C", str(folder)
        start(cluster)
        printed = printed_by("stored_outputs.py", folder, cluster.address)
        shutil.copytree(folder, target)
    (target / "printed.txt").write_text(printed)


def write_fingerprints(target: Path) -> None:
    with tempfile.TemporaryDirectory() as folder:
        write_results(target, "stored_fingerprints.py", write_project(Path(folder)))


def write_cancelling(target: Path) -> None:
    with mock.patch.object(limits, "SUSPENSION_IDLE_SECONDS", 3600):
        write(target, fill_cancelling)


def write_keys(target: Path) -> None:
    for change in ([], ["--add", "client-2"]):
        subprocess.run([BINARY, "keys", "--directory", target, *change], check=True, capture_output=True)


def check_anonymous(folder: Path) -> None:
    words = [Path.home(), Path(__file__).parents[2]]
    for path in filter(Path.is_file, folder.rglob("*")):
        for word in words:
            assert os.fsencode(word) not in path.read_bytes(), f"{path} contains {word}"


#: Each record, with its folder and its writer. Those outside the folder of a Python hold for any Python.
RECORDS: dict[str, tuple[str, Callable[[Path], None]]] = {
    "tasks": (PYTHON, partial(write, work=fill_tasks)),
    "services": (f"{PYTHON}/services", partial(write, work=fill_services)),
    "code": (f"{PYTHON}/code", partial(write, work=fill_code)),
    "failures": (f"{PYTHON}/failures", partial(write, work=fill_failures)),
    "outage": (f"{PYTHON}/outage", partial(write, work=fill_outage)),
    "steps": (f"{PYTHON}/steps", write_steps),
    "results": (f"{PYTHON}/results", partial(write_results, script="stored_results.py")),
    "fingerprints": (f"{PYTHON}/fingerprints", write_fingerprints),
    "inputs": (f"{PYTHON}/inputs", write_inputs),
    "outputs": (f"{PYTHON}/outputs", write_outputs),
    "cancelling": ("cancelling", write_cancelling),
    "server": ("server", write_server),
    "swift": ("swift", write_swift_result),
    "keys": ("keys", write_keys),
}


def main(commit: str, *records: str) -> None:
    head = subprocess.run(
        ["git", "-C", CHECKOUT, "rev-parse", "HEAD"], check=True, capture_output=True, text=True
    )
    if not head.stdout.startswith(commit) or not BINARY.is_relative_to(CHECKOUT):
        sys.exit(f"Set PYTHONPATH and ISTHMUS_BINARY to the package and the executable of {commit}.")
    # Pickles and tracebacks have the paths of the release, of Python and of temporary files.
    places = {Path(path).parts[1] for path in (CHECKOUT, sys.prefix, sys.base_prefix, tempfile.gettempdir())}
    if (platform.node(), os.environ.get("LOGNAME"), places) != ("host", "user", {"srv"}):
        sys.exit("The records would name this machine. Use the command in Tests/Releases/README.md.")
    for record in records or RECORDS:
        folder, writer = RECORDS[record]
        target = STORED / commit / folder
        # The folder of the tasks has the other records of its Python too.
        if not (target / "journal" if record == "tasks" else target).exists():
            target.parent.mkdir(parents=True, exist_ok=True)
            writer(target)
    check_anonymous(STORED / commit)


if __name__ == "__main__":
    main(*sys.argv[1:])
