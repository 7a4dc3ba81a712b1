"""A client without a `with` block, as in a notebook: the current client, `gather` and `close`."""

import collections
import concurrent.futures
import subprocess
import sys
from typing import NamedTuple

import pytest
from client_tasks import nap, wait_for_file

from isthmus import Client

# In a process of its own, because the other tests keep clients open.
CURRENT = """
import sys
import pytest
import isthmus

@isthmus.task
def shout(text):
    return text.upper()

with pytest.raises(isthmus.ClusterError, match="no client is current: do this"):
    shout.submit("a")
client = isthmus.Client(sys.argv[1])
detached = client.detached()
assert shout.submit("a").result(60) == "A"
assert isthmus.dask_get({"a": (abs, -3)}, "a") == 3

other = isthmus.Client(sys.argv[1])
with pytest.raises(isthmus.ClusterError, match="because 2 are open"):
    shout.submit("a")
with other:
    assert isthmus.get_client() is other
assert isthmus.get_client() is client

client.close()
with pytest.raises(isthmus.ClusterError, match="no client is current: do this"):
    isthmus.get_client()
detached.close()

# A cell that runs again replaces its client.
for _ in range(2):
    client = isthmus.Client(sys.argv[1])
    assert shout.submit("b").result(60) == "B"
"""


def test_the_only_open_client_is_current(cluster):
    done = subprocess.run(
        [sys.executable, "-c", CURRENT, cluster.address],
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    assert done.returncode == 0, done.stderr


def test_gather_keeps_the_shape(cluster):
    class Point(NamedTuple):
        x: object
        y: object

    one, two = cluster.submit(abs, -1), cluster.submit(abs, -2)
    lists = collections.defaultdict(list, first=[one, "text"])
    found = cluster.gather([one, (two, {one}), Point(two, 3), lists, None])
    assert found == [1, (2, {1}), (2, 3), {"first": [1, "text"]}, None]
    assert found[2].x == 2
    assert found[3]["other"] == []
    assert lists == {"first": [one, "text"]}
    assert cluster.gather(two) == 2
    assert cluster.gather(cluster.submit(abs, -n) for n in range(3)) == [0, 1, 2]
    assert cluster.gather({"a": one}.values()) == [1]
    assert cluster.gather([]) == []


def test_gather_fetches_large_values(cluster):
    assert cluster.gather([cluster.submit(bytes, 3 << 20)], timeout=60) == [bytes(3 << 20)]


def test_gather_raises_a_failure_while_other_tasks_go_on(cluster, tmp_path):
    waiting = cluster.submit(wait_for_file, str(tmp_path / "go"), 7)
    with pytest.raises(ValueError, match="seven"):
        cluster.gather([waiting, cluster.submit(int, "seven")])
    with pytest.raises(concurrent.futures.TimeoutError, match="1 of 1 tasks"):
        cluster.gather([waiting], timeout=0.01)
    (tmp_path / "go").touch()
    assert cluster.gather([waiting]) == [7]


def test_gather_in_a_task_lends_its_slot():
    def inner():
        import isthmus

        client = isthmus.get_client()
        return client.gather([client.submit(abs, -n) for n in range(3)])

    with Client(slots=1) as client:
        assert client.submit(inner).result(60) == [0, 1, 2]


def test_close_cancels_tasks_and_keeps_values():
    client = Client(slots=1)
    ended = client.submit(abs, -1)
    assert ended.exception(60) is None
    unfinished = [client.submit(nap, 600) for _ in range(3)]
    client.close()
    client.close()
    assert all(future.cancelled() for future in unfinished)
    assert ended.result() == 1
    assert not client.is_open
    with pytest.raises(RuntimeError, match="after close"):
        client.submit(abs, 1)


def test_close_leaves_the_tasks_of_a_detached_client(cluster, tmp_path):
    detached = cluster.detached()
    detached.submit(wait_for_file, str(tmp_path / "go"), 7)
    detached.close()
    (tmp_path / "go").touch()
    assert cluster.gather(cluster.attach(detached.name), timeout=60) == [7]
    cluster.forget(detached.name)
