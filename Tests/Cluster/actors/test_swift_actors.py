"""Swift actors and concurrent Swift functions as Python calls them, and how operators see actors."""

import math
from concurrent.futures import CancelledError

import pytest
from kit.cluster import RELEASE, eventually, temporary_cluster
from kit.dashboard import Dashboard

import isthmus
from isthmus import swift

SWIFT = ("--swift", str(RELEASE / "TestFunctions"))


@pytest.fixture(scope="module")
def served():
    with temporary_cluster() as cluster:
        dashboard = Dashboard.start(cluster)
        eventually(cluster.control_answers, "the scheduler answers")
        cluster.worker(*SWIFT)
        yield cluster, dashboard


@pytest.fixture(scope="module")
def client(served):
    return served[0].client()


def test_operators_see_the_actors(served, client):
    cluster, dashboard = served
    with (
        client.actor(swift("Counter"), 0, name="a\x1b[2J", restarts=2) as named,
        client.actor(list, restarts=math.inf) as other,
    ):
        assert (named.add(1).result(60), other.copy().result(60)) == (1, [])
        # Before anything has called a service.
        eventually(lambda: len(dashboard.view("actors")["actors"]) == 2, "the view has both")
        rows = {row["id"]: row for row in cluster.listing("actors")["actors"]}
        assert rows == {row["id"]: row for row in dashboard.view("actors")["actors"]}
        assert rows[named.actor_id] == {
            "id": named.actor_id,
            "name": "a\x1b[2J",
            "type": "Counter",
            "language": "swift",
            "state": "running",
            "worker": "worker",
            "concurrency": 1,
            "restarts": 0,
            "restarts_left": 2,
            "running_calls": 0,
            "waiting_calls": 0,
            "ended_calls": 1,
        }
        assert (rows[other.actor_id]["name"], rows[other.actor_id]["restarts_left"]) == (None, None)
        _, line = cluster.verb("actors", named.actor_id).stdout.splitlines()
        assert " ".join(line.split()[1:]) == r"a\u{1B}[2J Counter swift running worker 0 0 1 0 of 2"
    eventually(lambda: "there is no actor" in cluster.verb("actors").stdout, "both have ended")


def test_calls_run_in_order_and_take_futures(client):
    with client.actor(swift("Counter"), client.submit(int, "10")) as counter:
        totals = [counter.add(client.submit(abs, -1) if n % 10 == 0 else 1) for n in range(100)]
        assert [total.result(60) for total in totals] == list(range(11, 111))
        assert client.submit(swift("addTo"), counter, 5).result(60) == 115
        assert counter.zeros(4 << 20).result(60) == bytes(4 << 20)


@pytest.mark.parametrize("concurrency", [1, 4])
def test_an_actor_survives_bad_calls(client, concurrency, tmp_path):
    with client.actor(swift("Counter"), 7, concurrency=concurrency) as counter:
        assert 'no method "subtract"; it has: add, addEach, crash' in str(counter.subtract(1).exception(60))
        assert "Counter.add takes 1 arguments, 0 were given" in str(counter.add().exception(60))
        assert "argument 1 of Counter.add is not a Int" in str(counter.add("x").exception(60))
        assert "oh no" in str(counter.fail("oh no").exception(60))
        late = counter.options(timeout=0.05).sleep(600, str(tmp_path / "marker"))
        assert isinstance(late.exception(60), TimeoutError)
        assert counter.get().result(60) == 7


def test_what_cannot_be_constructed_says_why(client):
    assert "starts at 0" in str(client.actor(swift("Counter"), -1).get().exception(60))
    assert "add is a function, not an actor" in str(client.actor(swift("add"), 1, 2).get().exception(60))
    assert "Counter is an actor, not a function" in str(client.submit(swift("Counter"), 1).exception(60))


@pytest.mark.parametrize(("name", "arguments", "total"), [("Counter", [1], 1), ("SavedCounter", [], 20)])
def test_a_restart_begins_with_the_constructor_or_the_checkpoint(client, name, arguments, total, tmp_path):
    with client.actor(swift(name), *arguments, restarts=1, concurrency=8) as counter:
        assert all(future.result(60) for future in [counter.add(1) for _ in range(20)])
        assert isinstance(counter.crash(str(tmp_path / "first")).exception(60), isthmus.TaskLost)
        assert counter.get().result(60) == total
        counter.crash(str(tmp_path / "second")).exception(60)
        assert isinstance(counter.get().exception(60), isthmus.ActorEnded)


def test_a_drain_moves_an_actor_with_its_state(cluster):
    cluster.scheduler()
    first = cluster.worker(*SWIFT, name="first")
    counter = cluster.client().actor(swift("RarelySavedCounter"), restarts=1)
    assert counter.add(3).result(60) == 3
    (node,) = cluster.nodes()
    cluster.worker(*SWIFT, name="second")
    cluster.expected_dead.add("first")
    assert cluster.verb("drain", node["id"]).returncode == 0
    assert first.wait(60) == 0
    assert counter.get().result(60) == 3


def test_functions_share_one_executor_and_keep_their_own_context(client):
    seen = list(client.options(mode="asyncio", concurrency=300).map(swift("meet"), [300] * 300, timeout=60))
    assert (len({pid for pid, _ in seen}), len({task for _, task in seen})) == (1, 300)


def test_each_concurrent_function_has_its_own_outcome(client, tmp_path):
    shared = client.options(mode="asyncio", concurrency=8)
    neighbour, stopped = (shared.submit(swift("sleeps"), 600, str(tmp_path / name)) for name in "ab")
    eventually(lambda: len(list(tmp_path.iterdir())) == 2, "both run")
    stopped.cancel(running=True)
    with pytest.raises(CancelledError):
        stopped.result(60)
    assert not neighbour.done()
    neighbour.cancel(running=True)
    assert "oh no" in str(shared.submit(swift("throws"), "oh no").exception(60))
    assert shared.submit(swift("bytes"), 2 << 20).result(60) == b"\7" * (2 << 20)


def test_concurrent_functions_wait_for_tasks_on_one_slot(client):
    futures = [client.options(mode="asyncio", concurrency=4).submit(swift("fib"), 4) for _ in range(4)]
    assert [future.result(60) for future in futures] == [3] * 4


def test_each_concurrent_function_waits_for_its_own_puts(client):
    shared = client.options(mode="asyncio", concurrency=50)
    puts = shared.map(swift("put"), ["shared"] * 200, range(200), timeout=60)
    assert list(puts) == list(range(200))
    messages = [client.queue("shared").get(timeout=60) for _ in range(200)]
    assert sorted(message.value for message in messages) == list(range(200))
