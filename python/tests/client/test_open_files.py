"""Programs and tasks with more open files than `select` can handle."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

PROGRAM = """
import asyncio, os, pickle, resource, sys
import isthmus

def open_many():
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    return [os.open(os.devnull, os.O_RDONLY) for _ in range(1_100)]

def use(client):
    large = bytearray(b"ab" * 1_000_000)
    assert client.submit(bytes, pickle.PickleBuffer(large)).result(60) == large
    assert list(client.map(abs, range(-50, 0))) == list(range(50, 0, -1))
    async def awaited():
        return await client.submit(pow, 2, 10)
    return asyncio.run(awaited())

def task():
    return max(open_many()) > 1_100, use(isthmus.get_client())

open_many()
with isthmus.Client(sys.argv[1], keys=sys.argv[2]) if sys.argv[1:] else isthmus.Client(slots=1) as client:
    print(use(client), *client.submit(task).result(60))
"""


def run(*arguments: str) -> str:
    done = subprocess.run(
        [sys.executable, "-c", PROGRAM, *arguments], capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_an_embedded_cluster() -> None:
    assert run() == "1024 True 1024\n"


def test_a_cluster_over_tcp(tmp_path: Path) -> None:
    command, keys = [sys.executable, "-m", "isthmus"], tmp_path / "keys"
    subprocess.run([*command, "keys", "--directory", keys], check=True, capture_output=True)
    options = ["--listen", "tcp://127.0.0.1:0", "--keys", keys, "--slots", "1", "--python", sys.executable]
    with subprocess.Popen(
        [*command, "up", "--embedded", "--directory", tmp_path / "up", *options],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    ) as cluster:
        assert cluster.stdout is not None
        addresses = json.loads(cluster.stdout.readline())["addresses"]
        (address,) = (one for one in addresses if one.startswith("tcp:"))
        assert run(address, str(keys / "client.key")) == "1024 True 1024\n"
