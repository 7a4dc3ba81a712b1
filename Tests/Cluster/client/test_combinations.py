"""Each way to start work, in each mode, with each option: it has its effect, or is refused by name.

A way submits `count` equal calls, and returns a function that waits for them and raises what has failed.
"""

from __future__ import annotations

import itertools
import subprocess
import sys
import uuid
from functools import partial

import combination_tasks as tasks
import pytest
from kit.cluster import DEADLINE_SECONDS, eventually, temporary_cluster

import isthmus
from isthmus.options import Options


@pytest.fixture(scope="module")
def shared():
    with temporary_cluster() as cluster:
        cluster.scheduler()
        cluster.worker("--label", "zone=a", "--commands", name="plain")
        cluster.worker("--label", "zone=b", "--resource", "licence=1", name="special")
        cluster.client()
        yield cluster


def function(options):
    return tasks.work_async if options.get("mode") == "asyncio" else tasks.work


def gathering(client, futures):
    return partial(client.gather, list(futures), DEADLINE_SECONDS)


def submit(client, options, orders):
    return gathering(client, (client.options(**options).submit(function(options), one) for one in orders))


def mapped(client, options, orders):
    return partial(list, client.options(**options).map(function(options), orders, timeout=DEADLINE_SECONDS))


def graph(client, options, orders):
    nodes = [isthmus.task(function(options)).delayed(one) for one in orders]
    return gathering(client, client.compute(nodes, **options))


def dict_graph(client, options, orders):
    # Data and lists are nodes too, but no calls of the user.
    calls = {f"call{place}": (function(options), "order") for place in range(len(orders))}
    nodes = {"order": orders[0], **calls, "all": list(calls), "alias": "all"}
    return partial(client.options(**options).get, nodes, "alias")


def serve(client, options, orders):
    queue = client.queue(uuid.uuid4().hex)
    queue.serve(function(options), **options)
    queue.put_many(orders)

    def wait():
        eventually(lambda: not (now := queue.status()).ready + now.held, "the messages are served")
        queue.delete()
        for letter in queue.dead_letters.peek():
            raise RuntimeError(letter.reason)

    return wait


def schedule(client, options, orders):
    overlap = "allow" if orders[0].startswith("meets") else "skip"
    made = client.schedule(uuid.uuid4().hex, 0.02, function(options), orders[0], overlap=overlap, **options)

    def wait():
        try:
            eventually(lambda: (now := made.status()).runs - now.running >= len(orders), "the runs end")
            if error := made.status().last_error:
                raise RuntimeError(error)
        finally:
            made.remove()

    return wait


def actor(client, options, orders):
    # The class says what the mode says elsewhere.
    rest = dict(options)
    kind = tasks.AsyncWorker if rest.pop("mode", None) == "asyncio" else tasks.Worker
    concurrency = rest.pop("concurrency", 1)
    made = client.options(**rest).actor(kind, concurrency=concurrency)

    def wait():
        try:
            return gathering(client, map(made.work, orders))()
        finally:
            made.kill()

    return wait


def stream(client, options, orders):
    items = tasks.items_async if options.get("mode") == "asyncio" else tasks.items
    return partial(list, itertools.chain(*[client.options(**options).stream(items, one) for one in orders]))


WAYS = [submit, mapped, graph, dict_graph, serve, schedule, actor, stream]
MODES = {
    "process": {},
    "coroutine": {"mode": "asyncio"},
    "threads": {"mode": "thread", "concurrency": 20},
    "coroutines": {"mode": "asyncio", "concurrency": 20},
}
RETRIES = {"retries": 1, "backoff": 0.001, "backoff_max": 0.001, "idempotent": True}
#: What each set of options is expected to do. Those that only "run" have no effect that one task shows.
CASES = {
    "concurrency": ("meets", {}),
    "retries": ("retries", RETRIES),
    "retry_on": ("gives up", {**RETRIES, "retry_on": OSError}),
    "timeout": ("stops", {"timeout": 0.02, "grace": 30}),
    "deadline": ("stops", {"deadline": 0.02}),
    "cache": ("runs once", {"cache": True}),
    "directory": ("runs once", {"cache": "results", "cache_ttl": 3600, "cache_refresh": False}),
    "resources": ("is placed", {"resources": {"licence": 1}}),
    "affinity": ("is placed", {"affinity": {"zone": "b"}}),
    "anti_affinity": ("is placed", {"anti_affinity": {"zone": "a"}}),
    "raw": ("runs", {"result": "raw", "idempotent": False, "backend": "native"}),
    "hints": ("runs", {"result": "neutral", "name": "n", "priority": 3, "spread": True, "replicas": 2}),
    "kind": ("runs", {"kind": "io", "fallback": False}),
}
FAILURES = KeyError, RuntimeError, isthmus.TaskTimeout, isthmus.DeadlineExceeded, isthmus.DependencyFailed
REFUSED = {serve: {"cache"}, schedule: {"cache"}, stream: {"cache"}, actor: {"cache", "fallback"}}
COMBINATIONS = [
    pytest.param(way, CASES[case][0], MODES[mode] | CASES[case][1], id=f"{way.__name__}-{mode}-{case}")
    for way, mode, case in itertools.product(WAYS, MODES, CASES)
    if case != "concurrency" or case in MODES[mode]
]


def test_every_option_is_crossed():
    crossed = {name for one in COMBINATIONS for name in one.values[2]}
    # Those need an engine.
    assert crossed | {"backend_options", "drives"} == set(Options.__annotations__)


@pytest.mark.parametrize(("way", "effect", "options"), COMBINATIONS)
def test_a_combination_works_or_is_refused(shared, way, effect, options):
    path = shared.directory / uuid.uuid4().hex
    if options.get("cache") == "results":
        options = options | {"cache": shared.directory / "results"}
    how = {"stops": "hangs", "retries": "fails once", "gives up": "fails once"}.get(effect, effect)
    # Three calls meet on two slots only if they share one.
    count = 1 if how in {"hangs", "fails once"} else 3
    start = partial(way, shared.clients[0], options, [f"{how}:{path}"] * count)
    if refused := REFUSED.get(way, set()) & options.keys():
        with pytest.raises((TypeError, ValueError), match="|".join(refused)):
            start()
        return
    wait = start()
    if effect in {"stops", "gives up"}:
        reason = "the first call" if effect == "gives up" else "(?i)time|deadline"
        with pytest.raises(FAILURES, match=reason):
            wait()
        return
    assert wait() == (None if way in {serve, schedule} else [b"done"] * count)
    calls, expected = tasks.calls(path), {"retries": 2, "runs once": 1}.get(effect, count)
    assert len(calls) >= expected if way is schedule else len(calls) == expected
    if effect == "is placed":
        assert set(calls) == {shared.processes["special"].pid}


def test_cached_coroutines_run_beside_each_other(shared):
    orders = [f"meets:{shared.directory}{'/' * count}cached" for count in (1, 2, 3)]
    assert submit(shared.clients[0], MODES["coroutines"] | {"cache": True}, orders)() == [b"done"] * 3


def test_a_served_queue_fills_the_concurrency_of_its_function(shared):
    client = shared.clients[0]
    arrived, queue = client.counter("arrived"), client.queue("crowd")

    @isthmus.task(mode="asyncio", concurrency=20)
    async def meet(_):
        arrived.add()
        await arrived.wait_async(20)

    queue.serve(meet)
    queue.put_many(range(20))
    assert arrived.wait(20, DEADLINE_SECONDS)


def test_a_served_command_takes_paths(shared, tmp_path):
    queue = shared.clients[0].queue("files")
    queue.serve(isthmus.command("touch"))
    queue.put_many([tmp_path / "a", [tmp_path / "b", tmp_path / "c"], (tmp_path / "d",)])
    eventually(lambda: not (now := queue.status()).ready + now.held, "the messages are served")
    assert [letter.reason for letter in queue.dead_letters.peek()] == []
    assert sorted(path.name for path in tmp_path.iterdir()) == list("abcd")


SCRIPT = """
import dataclasses, enum, sys, typing, isthmus
is_first = sys.argv[2] == "first"
Color = enum.Enum("Color", "RED" if is_first else "RED GREEN")
class Point(typing.NamedTuple):
    x: int
@dataclasses.dataclass
class Order:
    color: Color
    point: Point
@dataclasses.dataclass
class Changed:
    old: int
    if not is_first:
        new: int
def is_own(value):
    return value == Order(Color.RED, Point(1)) and type(value.point) is Point
with isthmus.Client(sys.argv[1]) as client:
    order, verdicts = Order(Color.RED, Point(1)), client.queue("verdicts")
    if is_first:
        client.queue("kept").put((order, Changed(1)))
        client.queue("served later").put(order)
        client.cache("kept").put("order", order)
        client.cache("kept").put("changed", Changed(1))
    else:
        found, changed = client.queue("kept").get(60).value
        assert is_own(found) and is_own(client.cache("kept").get("order"))
        assert not isinstance(changed, Changed) and repr(changed) == "Changed(old=1)"
        assert client.submit(is_own, order).result()
        reading = client.submit(lambda: type(isthmus.current().cache("kept").get("changed")) is Changed)
        assert not reading.result() and "has the class Changed" in reading.outcome.detail
        assert client.submit(lambda: is_own(isthmus.current().cache("kept").get("order"))).result()
        client.queue("served later").serve(lambda value: verdicts.put(is_own(value)))
        assert verdicts.get(60).value is True
        client.queue("served before").put(Point(2))
        assert verdicts.get(60).value is True
    client.queue("served before").serve(lambda value: verdicts.put(type(value) is Point))
"""


def test_classes_of_a_script_are_the_same_in_its_next_run(shared):
    for run in ("first", "second"):
        command = [sys.executable, "-c", SCRIPT, shared.address, run]
        done = subprocess.run(command, stderr=subprocess.PIPE, text=True, check=False, timeout=180)
        assert done.returncode == 0, done.stderr
        assert done.stderr.count("has the class") == done.stderr.count("has the class Changed")
        assert ("has the class" in done.stderr) == (run == "second")
