"""Today's product reads the cached results, records of pipelines, gossip keys and settings of releases."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from kit.cluster import DEADLINE_SECONDS, eventually
from kit.gossip import Members, run
from stored_kit import (
    PYTHON,
    STORED,
    SWIFT_FUNCTIONS,
    drawn_in_swift,
    printed_by,
    private_copy,
    scaling_options,
    temporary_cluster,
    title,
)
from stored_project import offer_inputs, offer_packages, write_project

import isthmus


@pytest.mark.parametrize("stored", sorted(STORED.glob(f"*/{PYTHON}/results")), ids=title)
def test_cached_results_are_found_under_their_keys(stored: Path, tmp_path: Path) -> None:
    folder = private_copy(stored, tmp_path / "results")
    with temporary_cluster() as cluster:
        cluster.scheduler()
        cluster.worker()
        printed = printed_by("stored_results.py", folder, cluster.address)
    assert printed == (stored / "printed.txt").read_text()
    runs = isthmus.ml.Pipeline(folder / "pipeline").runs()
    assert [each.computed for each in runs] == [["load", "score"], []]


@pytest.mark.parametrize("stored", sorted(STORED.glob(f"*/{PYTHON}/fingerprints")), ids=title)
def test_a_stored_fingerprint_matches_until_its_code_is_edited(stored: Path, tmp_path: Path) -> None:
    folder, project = private_copy(stored, tmp_path / "results"), write_project(tmp_path / "project")
    with temporary_cluster() as cluster:
        offer_packages(cluster)
        cluster.scheduler()
        cluster.worker()
        printed = printed_by("stored_fingerprints.py", folder, cluster.address, project)
        assert printed == (stored / "printed.txt").read_text().replace(" miss\n", " hit\n")
        # No key covers this module. Only the list in one stored fingerprint names it.
        (project / "config/plugin.py").write_text("NAME = 'second'\n")
        printed = printed_by("stored_fingerprints.py", folder, cluster.address, project)
    assert [line.split()[0] for line in printed.splitlines() if line.endswith(" miss")] == ["by_name"]


@pytest.mark.parametrize("stored", sorted(STORED.glob(f"*/{PYTHON}/inputs")), ids=title)
def test_a_stored_result_is_a_hit_until_its_input_changes(stored: Path, tmp_path: Path) -> None:
    folder = private_copy(stored, tmp_path / "results")
    with temporary_cluster() as cluster:
        inputs = offer_inputs(cluster)
        cluster.scheduler()
        worker = cluster.worker()
        printed = printed_by("stored_inputs.py", folder, cluster.address)
        assert printed == (stored / "printed.txt").read_text().replace(" miss\n", " hit\n")
        # Each call has one input, so all can change at once. The variable needs a new worker.
        changed = ("prices.txt", "override.txt", "inbox/second", "parts/first.csv", "empty.db")
        write_project(inputs, dict.fromkeys(changed, "13"))
        cluster.environment["SHOP_REGION"] = "south"
        worker.terminate()
        worker.wait(DEADLINE_SECONDS)
        cluster.worker()
        printed = printed_by("stored_inputs.py", folder, cluster.address)
    assert [line.split()[0] for line in printed.splitlines() if line.endswith(" hit")] == ["unchanged"]


@pytest.mark.parametrize("stored", sorted(STORED.glob(f"*/{PYTHON}/outputs")), ids=title)
def test_a_stored_result_is_a_hit_until_its_output_changes(stored: Path, tmp_path: Path) -> None:
    folder = private_copy(stored, tmp_path / "results")
    with temporary_cluster() as cluster:
        cluster.prefix = "env", "-C", str(folder)
        cluster.scheduler()
        cluster.worker()
        printed = printed_by("stored_outputs.py", folder, cluster.address)
        assert printed == (stored / "printed.txt").read_text().replace(" miss\n", " hit\n")
        changes = {"report.txt": "13", "grown.log": "a line\nmore\n", "shortened.log": "", "done.flag": ""}
        write_project(folder, changes)
        printed = printed_by("stored_outputs.py", folder, cluster.address)
    assert [line.split()[0] for line in printed.splitlines() if line.endswith(" hit")] == [
        "unchanged",
        "grown",
    ]


@pytest.mark.parametrize("stored", sorted(STORED.glob("*/swift")), ids=title)
def test_the_cached_result_of_a_swift_function_is_read_and_cleared(stored: Path, tmp_path: Path) -> None:
    (released,) = stored.glob("cached/*.result")
    with temporary_cluster() as cluster:
        cluster.scheduler()
        cluster.worker(*SWIFT_FUNCTIONS)
        client, folder = cluster.client(), tmp_path / "cached"
        # A key covers the executable, so the file gets that of this build. Its checksum leaves out the key.
        drawn_in_swift(client, folder).result(DEADLINE_SECONDS)
        (today,) = folder.glob("*.result")
        old_key, new_key = (path.name.split(".")[1].encode() for path in (released, today))
        today.write_bytes(released.read_bytes().replace(old_key, new_key))
        hit = drawn_in_swift(client, folder)
        assert hit.result(DEADLINE_SECONDS) == json.loads((stored / "value.json").read_text())
        assert hit.outcome.detail == "cached"

        untouched = private_copy(stored / "cached", tmp_path / "untouched")
        assert client.options(cache=untouched).clear_cached(isthmus.swift("draw")) == 1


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
