"""`isthmus up --state DIR` on a disk that loses power, is full, is read-only or has damaged a file."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

import cluster_tasks as tasks
import pytest
from kit.cluster import DEADLINE_SECONDS, Cluster, eventually
from kit.needs import require
from kit.power import Power

import isthmus


@pytest.fixture
def state(tmp_path: Path) -> Path:
    path = tmp_path / "state"
    path.mkdir(mode=0o700)
    return path


def start(
    cluster: Cluster, name: str, state: Path, *options: str, mount: str | None = None
) -> subprocess.Popen[bytes]:
    """Start `isthmus up`, with `mount` in a mount namespace of its own."""
    if mount:
        require("namespaces")
    prefix = ("unshare", "-rm", "sh", "-c", f'mount {mount} {state} && exec "$@"', "sh") if mount else ()
    arguments = ("--directory", str(cluster.directory), "--python", sys.executable, "--slots", "1")
    return cluster.start(name, "up", *arguments, "--state", str(state), *options, prefix=prefix)


def lead(cluster: Cluster, name: str, state: Path, *options: str, mount: str | None = None) -> None:
    process = start(cluster, name, state, *options, mount=mount)

    def leads() -> bool:
        assert process.poll() is None, cluster.log(name)
        return "scheduler leads" in cluster.log(name) and cluster.control_answers()

    eventually(leads, f"{name} leads")


def refusal(cluster: Cluster, name: str, state: Path, mount: str | None = None) -> str:
    cluster.expected_dead.add(name)
    assert start(cluster, name, state, mount=mount).wait(DEADLINE_SECONDS) == 1
    return cluster.log(name)


def results(cluster: Cluster, batch: str) -> list[object]:
    with cluster.client() as client:
        return [future.result(DEADLINE_SECONDS) for future in client.attach(batch)]


def test_a_loss_of_power_loses_no_accepted_task_and_no_outcome(
    cluster: Cluster, state: Path, tmp_path: Path
) -> None:
    power, gate = Power(state, tmp_path / "power"), tmp_path / "gate"
    cluster.environment |= power.environment
    lead(cluster, "first", state)
    with cluster.client() as client:
        finished, waiting = client.detached("finished"), client.detached("waiting")
    cluster.clients += [finished, waiting]
    # A second run of these tasks would have other values.
    told = [future.result(DEADLINE_SECONDS) for future in [finished.submit(os.urandom, 8) for _ in range(50)]]
    cluster.kill("first")
    power.lose()

    lead(cluster, "second", state)
    for number in range(50):
        waiting.submit(tasks.wait_for_file, str(gate), number)
    waiting.flush(DEADLINE_SECONDS)
    cluster.kill("second")
    power.lose()

    gate.touch()
    lead(cluster, "third", state)
    assert results(cluster, "finished") == told
    assert results(cluster, "waiting") == list(range(50))


def test_the_loss_of_power_drops_what_was_not_synced(state: Path, tmp_path: Path) -> None:
    power = Power(state, tmp_path / "power")
    script = (
        "echo old > kept && echo lost > empty && sync kept . && echo new >> kept "
        "&& echo lost > unnamed && sync unnamed && mv kept renamed"
    )
    subprocess.run(["sh", "-c", script], cwd=state, env=os.environ | power.environment, check=True)
    power.lose()
    assert {path.name: path.read_text() for path in state.iterdir()} == {"kept": "old\n", "empty": ""}


def test_nothing_is_accepted_while_the_disk_is_full(cluster: Cluster, state: Path) -> None:
    lead(cluster, "up", state, mount="-t tmpfs -o size=4m,mode=700 none")
    ballast = Path(f"/proc/{cluster.processes['up'].pid}/root{state}/ballast")
    with pytest.raises(OSError, match="No space left"):
        ballast.write_bytes(bytes(4 << 20))
    client = cluster.client()
    futures = [client.submit(len, os.urandom(100_000)) for _ in range(10)]
    message = rf"cannot write {state}/segment-1 at offset \d+: No space left"
    eventually(lambda: re.search(message, cluster.log("up")), "the log names the file")
    assert re.search(message, cluster.verb("status").stdout)
    with pytest.raises(isthmus.ClusterError, match=f"may still run.*{message}"):
        client.flush(DEADLINE_SECONDS)
    with pytest.raises(isthmus.ServiceError, match=f"had no effect.*{message}"):
        client.enqueue(abs, -1)
    assert not futures[-1].done()
    ballast.unlink()
    assert [future.result(DEADLINE_SECONDS) for future in futures] == [100_000] * 10
    eventually(lambda: not cluster.listing("status")["state_trouble"], "the status shows no trouble")


def test_a_read_only_directory_is_refused(cluster: Cluster, state: Path) -> None:
    log = refusal(cluster, "up", state, mount="-t tmpfs -o ro,mode=700 none")
    assert f"cannot write to {state}: Read-only file system" in log


def test_a_disk_that_is_full_at_the_start_is_refused(cluster: Cluster, state: Path) -> None:
    log = refusal(cluster, "up", state, mount="-t tmpfs -o size=4k,mode=700 none")
    assert re.search(rf"the journal in {state} cannot start: .*No space left", log)


def test_a_damaged_segment_is_refused_until_it_is_repaired(cluster: Cluster, state: Path) -> None:
    lead(cluster, "first", state)
    with cluster.client() as client:
        for name in ("intact", "damaged"):
            with client.detached(name) as batch:
                batch.submit(len, f"the argument of {name}").result(DEADLINE_SECONDS)
    cluster.kill("first")
    segment = state / "segment-1"
    content = bytearray(segment.read_bytes())
    place = content.index(b"the argument of damaged")
    content[place] ^= 1
    segment.write_bytes(content)

    log = refusal(cluster, "refused", state)
    named = re.search(rf"{segment} is damaged at offset (\d+).*--state-repair", log)
    assert named, log
    assert content.index(b"the argument of intact") < int(named[1]) <= place

    cluster.expected_dead.add("alone")
    alone = cluster.start("alone", "scheduler", "--directory", str(cluster.directory), "--state", str(state))
    assert (alone.wait(DEADLINE_SECONDS), '"address"' in cluster.log("alone")) == (1, False)

    lead(cluster, "repaired", state, "--state-repair")
    assert "the store of the state works" not in cluster.log("repaired")
    assert results(cluster, "intact") == [len("the argument of intact")]
    assert [path.read_bytes() for path in state.glob("damaged-*")] == [content]
