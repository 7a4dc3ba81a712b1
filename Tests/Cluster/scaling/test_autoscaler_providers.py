"""The suite for the providers of the autoscaler. Ray and Dask have it in the bridge's test_hosted.py."""

from __future__ import annotations

import pytest
from kit.scaling import scaling
from kit.slurm import running_slurm
from provider_suite import *  # noqa: F403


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
            made.prefix = request.getfixturevalue("slurm")
            made.provider = {"provider": "slurm", "sbatch_options": [f"--output={cluster.directory}/%x.log"]}
        yield made
