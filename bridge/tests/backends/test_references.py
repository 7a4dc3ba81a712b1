"""Values that an engine already has, as arguments of calls that run on this engine."""

from __future__ import annotations

import os
import subprocess
import sys
from typing import TYPE_CHECKING

import pytest
from backend_engines import SECONDS

if TYPE_CHECKING:
    from backend_engines import Engine
    from kit.cluster import Cluster

    from isthmus.client import TaskView

# Without TCP, Dask would look for its route to a public address.
SMALL_DASK = {"processes": False, "n_workers": 1, "protocol": "tcp", "dashboard_address": "127.0.0.1:0"}

BEGIN = {
    "dask": """
import distributed
own = distributed.Client("tcp://127.0.0.1:{port}").submit
""",
    "ray": """
import ray
ray.init(address="127.0.0.1:{own_port}", log_to_driver=False)
own = lambda function, *args: ray.remote(function).remote(*args)
""",
}

PROGRAM = """
import time
import isthmus

def later(value):
    time.sleep(0.5)
    return value

def fail():
    raise ValueError("no luck")

@isthmus.task(backend="{name}")
def add(one, other):
    return one + other

if __name__ == "__main__":
    {begin}
    with isthmus.Client("{address}") as client:
        there = client.options(backend="{name}")
        # Nothing else in this program refers to the engine's values.
        print(there.submit(divmod, own(later, 7), 2).result({seconds}))
        print(there.submit(sum, [own(later, 3), own(later, 4)]).result({seconds}))
        print(repr(there.submit(abs, own(fail)).exception({seconds})))
        print(client.submit(add, own(later, 5), 6).result({seconds}))
        print(list(there.map(add, [own(later, 1), own(later, 2)], [3, own(later, 4)])))
"""


@pytest.mark.engines("dask", "ray")
def test_values_of_the_engine_are_arguments(client: TaskView, engine: Engine, cluster: Cluster) -> None:
    begin = BEGIN[engine.name].format(**vars(engine)).strip().replace("\n", "\n    ")
    program = PROGRAM.format(begin=begin, address=cluster.address, name=engine.name, seconds=SECONDS)
    path = engine.folder / "program.py"
    path.write_text(program)
    told = subprocess.run(
        [sys.executable, path], env=os.environ, capture_output=True, text=True, check=False, timeout=200
    )
    assert told.returncode == 0, told.stderr
    assert told.stdout.splitlines() == ["(3, 1)", "7", "ValueError('no luck')", "11", "[4, 6]"]


@pytest.mark.engines("dask")
def test_values_of_another_cluster_are_refused(client: TaskView) -> None:
    import distributed

    with distributed.Client(**SMALL_DASK) as other:
        error = client.submit(abs, other.submit(abs, -1)).exception(SECONDS)
    assert isinstance(error, LookupError)
    assert "another Dask cluster" in str(error)


@pytest.mark.engines("futures")
def test_values_of_another_engine_are_refused(client: TaskView) -> None:
    import distributed

    with distributed.Client(**SMALL_DASK) as other:
        error = client.submit(abs, other.submit(abs, -1)).exception(SECONDS)
    assert "only tasks with the option backend='dask' can use" in str(error)
