"""URLs as inputs, outputs and places for results."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest
from kit.needs import VENV

from isthmus_bridge.runtime.files.names import scrubbed, shown

#: Without these, clients of S3 ask a metadata address.
SETTINGS = {
    "AWS_ACCESS_KEY_ID": "testing",
    "AWS_SECRET_ACCESS_KEY": "testing",
    "AWS_DEFAULT_REGION": "us-east-1",
    "AWS_EC2_METADATA_DISABLED": "true",
    "AWS_ENDPOINT_URL": "http://127.0.0.1:9000",
}


def run_alone(program, folder, settings):
    alone = ["unshare", "-rn", "sh", "-ec", 'ip link set lo up; exec "$@"', "sh"]
    own = {
        name: one for name, one in os.environ.items() if "AWS_" not in name and "proxy" not in name.lower()
    }
    command = [*alone, sys.executable, Path(__file__).with_name(program)]
    done = subprocess.run(
        command, cwd=folder, env=own | settings, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr[-5000:]


@pytest.mark.needs("namespaces", "iproute2")
@pytest.mark.long
def test_graphs_pictures_results_and_pipelines_in_a_bucket(tmp_path):
    run_alone("url_program.py", tmp_path, SETTINGS)


@pytest.mark.needs("namespaces", "iproute2")
def test_a_bucket_in_another_region_and_a_role_that_may_not_list(tmp_path):
    run_alone("region_program.py", tmp_path, SETTINGS)


@pytest.mark.needs("namespaces", "iproute2", "jupyter")
def test_web_servers_and_proxies(tmp_path):
    # Only this folder has aiohttp.
    run_alone("web_program.py", tmp_path, {"PYTHONPATH": str(VENV / "jupyter")})


@pytest.mark.parametrize(
    ("url", "expected"),
    [
        ("s3://key:hush/hush@bucket/a", "s3://bucket/a"),
        ("s3://key:hush@bucket/a@2x.png", "s3://bucket/a@2x.png"),
        ("s3://key:12/hush@bucket/a", "s3://bucket/a"),
        ("ftp://me@mail:hush@hush@host/a", "ftp://host/a"),
        ("https://hush@host:8000/a@b?signature=hush", "https://host:8000/a@b"),
        ("https://host:8000/a@b?hush", "https://host:8000/a@b"),
        ("zip://a.csv::sftp://me:hush@host/b.zip", "zip://a.csv::sftp://host/b.zip"),
    ],
)
def test_secrets_are_left_out(url, expected):
    assert shown(url) == expected
    assert "hush" not in scrubbed(f"cannot open '{url}' with hush", url)
