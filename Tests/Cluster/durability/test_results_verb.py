"""`isthmus results` and `isthmus tasks --mine`."""

from __future__ import annotations

import getpass
import operator
import time
from fractions import Fraction
from pathlib import Path

import pytest
from kit.cluster import Cluster, eventually


def test_results_show_what_has_ended_and_wait_only_on_request(cluster: Cluster, tmp_path: Path) -> None:
    def gated(path: Path) -> str:
        while not path.exists():
            time.sleep(0.01)
        return "opened"

    cluster.scheduler("--state", str(cluster.directory / "state"))
    # A worker takes a list of addresses.
    cluster.worker(slots=2, address=f"ipc://{cluster.directory}/nobody.ipc,{cluster.address}")
    with cluster.client().detached("night") as detached:
        detached.submit(dict, camelCase=[1, float("inf")])
        detached.submit(Fraction, 1, 3)
        detached.submit(operator.truediv, 1, 0)
        detached.submit(gated, tmp_path / "gate")
    eventually(lambda: cluster.listing("results")["batches"][0]["finished"] == 3, "three tasks end")
    (batch,) = cluster.listing("results")["batches"]
    assert (batch["name"], batch["user"], batch["unfetched"]) == ("night", getpass.getuser(), 3)
    assert "night" in cluster.verb("results").stdout

    converted, shown, failed, running = cluster.listing("results", "night")["tasks"]
    assert converted["value"] == {"camelCase": [1, "Infinity"]}
    assert (shown["status"], shown["value"], shown["repr"]) == ("value", None, "Fraction(1, 3)")
    assert failed["status"] == "exception"
    assert "ZeroDivisionError" in failed["error"]
    assert running["status"] == "unfinished"
    assert cluster.listing("results")["batches"][0]["unfetched"] == 0

    (tmp_path / "gate").touch()
    done = cluster.verb("results", "night", "--wait")
    assert done.stdout.splitlines()[4].split() == [running["task"], "value", '"opened"']
    assert "--results-retention" in done.stderr

    cluster.kill("worker")
    cluster.wait_until_gone("worker")
    assert "a pickle of" in cluster.verb("results", "night").stdout

    assert cluster.listing("results", "night", "--forget")["forgotten"]["finished"] == 4
    assert cluster.listing("results") == {"batches": []}
    unknown = cluster.verb("results", "night")
    assert unknown.returncode == 1
    assert "keeps no batch" in unknown.stderr


def test_mine_leaves_out_the_batches_of_other_users(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster.scheduler()
    cluster.worker()
    client = cluster.client()
    connected = client.submit(abs, -1)
    assert connected.result() == 1
    with client.detached("own") as detached:
        own = detached.submit(abs, -2)
    with monkeypatch.context() as patch:
        patch.setenv("LOGNAME", "somebody-else")
        with client.detached("other") as detached:
            other = detached.submit(abs, -3)

    def listed(*arguments: str) -> set[str]:
        return {task["task"] for task in cluster.listing("tasks", *arguments)["tasks"]}

    assert listed() == {connected.task_id, own.task_id, other.task_id}
    assert listed("--mine") == {connected.task_id, own.task_id}


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        (["--forget"], "needs the name of a batch"),
        (["night", "--wait", "--forget"], "exclude each other"),
        (["--scheduler", "tcp://head:7077"], "needs --keys"),
    ],
)
def test_a_wrong_command_line_is_explained(cluster: Cluster, arguments: list[str], words: str) -> None:
    done = cluster.verb("results", *arguments)
    assert done.returncode == 2
    assert words in done.stderr
