"""Values that an engine already has, as arguments of calls that run on this engine."""

from __future__ import annotations

import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

import pytest
from backend_engines import SECONDS
from kit.cluster import eventually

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
import functools, time, types, warnings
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
        warnings.simplefilter("error", RuntimeWarning)
        five = own(lambda: 5)
        tied = client.submit(lambda box: box.value, types.SimpleNamespace(value=five))
        assert (tied.result({seconds}), tied.outcome.choice) == (5, "requested")
        assert [client.submit(lambda: five).result({seconds}) for _ in range(3)] == [5] * 3
        assert list(client.map(functools.partial(pow, five), [1, 2])) == [5, 25]
        assert list(client.map(str, [1, five, 3])) == ["1", "5", "3"]
        assert client.get(dict(a=(str, five)), "a") == "5"
        assert client.put([five]).result({seconds}) == [5]
        {more}
        with warnings.catch_warnings(record=True) as told:
            warnings.simplefilter("always")
            assert client.enqueue(str, five).result({seconds}) == "5"
        assert any("because the call outlives it" in str(one.message) for one in told)
"""

MORE = {
    "dask": """
variable = distributed.Variable()
variable.set(3)
assert client.submit(lambda: variable.get()).result(60) == 3
""",
    "ray": """
assert client.submit(ray.remote(lambda a, b: a + ray.get(b[0])), five, [five]).result(60) == 10
@ray.remote(num_cpus=0)
class Shelf:
    def twice(self, number):
        return 2 * number
shelf = Shelf.remote()
assert client.submit(shelf.twice, five).result(60) == 10
tied = client.submit(lambda: ray.get(shelf.twice.remote(1)))
assert (tied.result(60), tied.outcome.choice) == (2, "requested")
tied = client.submit(lambda: ray.get(Shelf.remote().twice.remote(2)))
assert (tied.result(60), tied.outcome.choice) == (4, "requested")
""",
}


@pytest.mark.engines("dask", "ray")
def test_values_of_the_engine_are_arguments(client: TaskView, engine: Engine, cluster: Cluster) -> None:
    run_program(BEGIN[engine.name], engine, cluster)


@pytest.mark.engines("ray")
@pytest.mark.long
def test_values_of_rays_client_are_arguments(client: TaskView, engine: Engine, cluster: Cluster) -> None:
    run_program(BEGIN["ray"].replace("127.0.0.1:{own_port}", "{address}"), engine, cluster)


def run_program(begin: str, engine: Engine, cluster: Cluster) -> None:
    begin = begin.format(**vars(engine)).strip().replace("\n", "\n    ")
    more = MORE[engine.name].strip().replace("\n", "\n        ")
    program = PROGRAM.format(
        begin=begin, more=more, address=cluster.address, name=engine.name, seconds=SECONDS
    )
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
def test_values_of_another_engine_are_copied(client: TaskView) -> None:
    import distributed

    with distributed.Client(**SMALL_DASK) as other, pytest.warns(RuntimeWarning, match="copies it"):
        assert client.submit(abs, other.submit(int, -1)).result(SECONDS) == 1


@pytest.mark.engines("futures")
def test_a_long_wait_for_a_value_is_logged(
    client: TaskView, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    import distributed

    monkeypatch.setattr("isthmus._base.limits.ENGINE_VALUE_SECONDS", 0.01)
    with distributed.Client(**SMALL_DASK) as other, ThreadPoolExecutor() as threads:
        stuck = other.submit(abs, -1, resources={"nothing": 1})
        threads.submit(client.submit, abs, stuck)
        try:
            eventually(lambda: "may hold all of its cpus" in caplog.text, "the client warns")
        finally:
            stuck.cancel()
