"""The suite for the providers of the autoscaler. Ray and Dask have it in test_hosted.py."""

from __future__ import annotations

import subprocess

import pytest
from kit.cluster import eventually
from kit.scaling import scaling
from kit.slurm import running_slurm
from provider_suite import *  # noqa: F403

from isthmus import command

#: What a user's shell may have. None of it has an effect.
PROFILE = (
    *("SQUEUE_PARTITION=other", "SQUEUE_STATES=PENDING", "SQUEUE_NAMES=other", "SCANCEL_PARTITION=other"),
    *("SCANCEL_INTERACTIVE=1", "SBATCH_WAIT=1", "SBATCH_ARRAY_INX=0-2", "SBATCH_JOB_NAME=other"),
    "SBATCH_MEM_PER_CPU=300",
)


@pytest.fixture(scope="module")
def slurm(tmp_path_factory):
    with running_slurm(tmp_path_factory.mktemp("slurm")) as prefix:
        yield prefix


@pytest.fixture(params=["local", "command", "slurm"])
def scaled(request, cluster):
    with scaling(cluster) as made:
        if request.param == "command":
            made.provider = made.commands()
        if request.param == "slurm":
            made.prefix = (*request.getfixturevalue("slurm"), *PROFILE)
            made.provider = {"provider": "slurm", "sbatch_options": [f"--output={cluster.directory}/%x.log"]}
        yield made


@pytest.mark.parametrize("scaled", ["slurm"], indirect=True)
def test_a_command_whose_job_is_cancelled_runs_again(scaled, cluster, slurm):
    scaled.start({"max": 1})
    mark = cluster.directory / "began"
    script = 'trap "exit 0" TERM; echo a; [ -e "$0" ] || { sleep 0.3; touch "$0"; sleep 600; exit; }; echo b'
    future = cluster.client().submit(command("sh", "-c", script, mark))
    eventually(mark.exists, "the command runs")
    subprocess.run([*slurm, "scancel", "--me"], check=True, timeout=60)
    assert future.result(90).stdout == b"a\nb\n"


@pytest.mark.parametrize("scaled", ["slurm"], indirect=True)
def test_a_pool_gets_a_part_of_a_gpu(scaled, cluster, slurm):
    both = [*slurm, "sbatch", "--test-only", "--gres=gpu:1,shard:2", "--wrap=true"]
    assert b"Invalid generic resource" in subprocess.run(both, capture_output=True, check=False).stderr
    options = [*scaled.provider["sbatch_options"], "--gres=shard:2"]
    scaled.start({"max": 1, "resources": {"gpu": 1}, "sbatch_options": options})
    view = cluster.client().options(resources={"gpu": 1})
    assert view.submit(command("printenv", "CUDA_VISIBLE_DEVICES")).result(90).stdout == b"0\n"
