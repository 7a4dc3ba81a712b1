"""Today's product reads the cached results, records of pipelines, gossip keys and settings of releases."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest
from kit.cluster import DEADLINE_SECONDS, eventually
from kit.gossip import Members, run
from stored_kit import PYTHON, STORED, private_copy, scaling_options, temporary_cluster, title

import isthmus


@pytest.mark.parametrize("stored", sorted(STORED.glob(f"*/{PYTHON}/results")), ids=title)
def test_cached_results_are_found_under_their_keys(stored: Path, tmp_path: Path) -> None:
    folder = private_copy(stored, tmp_path / "results")
    with temporary_cluster() as cluster:
        cluster.scheduler()
        cluster.worker()
        command = [sys.executable, STORED.with_name("stored_results.py"), cluster.address]
        printed = subprocess.check_output(command, cwd=folder, text=True, timeout=DEADLINE_SECONDS)
    assert printed == (stored / "printed.txt").read_text()
    runs = isthmus.ml.Pipeline(folder / "pipeline").runs()
    assert [each.computed for each in runs] == [["load", "score"], []]


@pytest.mark.parametrize("stored", sorted(STORED.glob("*/python*/results/pipeline")), ids=title)
def test_the_record_of_a_pipeline_is_read_by_any_python(stored: Path, tmp_path: Path) -> None:
    (first,) = isthmus.ml.Pipeline(private_copy(stored, tmp_path / "pipeline")).runs()
    assert (first.number, first.parameters, first.metrics) == (1, {"size": 4}, {"length": 8})


@pytest.mark.parametrize(
    "stored",
    [key.parent for key in sorted(STORED.glob("*/keys/worker.key")) if "\ngossip " in key.read_text()],
    ids=title,
)
def test_a_worker_joins_with_a_gossip_key(stored: Path) -> None:
    with temporary_cluster() as cluster:
        members = Members(cluster)
        members.keys = private_copy(stored, cluster.directory / "stored-keys")
        members.worker("worker", members.scheduler("scheduler")["gossip"])
        nodes = eventually(members.at("scheduler").nodes, "the worker joins")
        assert [node["name"] for node in nodes] == ["worker"]


def test_a_file_of_alerts_is_accepted() -> None:
    done = run("alerts", "--check", STORED / "alerts-1.toml")
    assert done.returncode == 0, done.stderr


def test_a_file_of_scaling_has_its_pools() -> None:
    with temporary_cluster() as cluster:
        cluster.scheduler(*scaling_options(cluster))
        pools = eventually(lambda: cluster.listing("scaling")["pools"], "the autoscaler reports")
        report = cluster.listing("scaling")
    assert (report["policy"], report["budget_per_hour"], report["dry_run"]) == ("reactive", 5, True)
    assert [(each["name"], each["provider"], each["min"], each["max"], each["price"]) for each in pools] == [
        ("here", "local", 1, 4, 0.5),
        ("batch", "slurm", 0, 20, 0),
        ("rack", "command", 0, 2, 0),
    ]
