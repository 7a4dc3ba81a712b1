"""Workers that lack a package, or have another version of it."""

from __future__ import annotations

import asyncio
import importlib
import pickle
import sys
import time
import traceback

import cloudpickle
import pytest
from kit.cluster import DEADLINE_SECONDS, eventually, temporary_cluster

import isthmus

OLD = "class Basket: pass\ndef make(): return Basket()\ndef price(x): return x\n"
NEW = """
class Cart:
    def __init__(self, size=0): self.size = size
    def count(self): return self.size
def double(x): return 2 * x
async def twice(x): return 2 * x
def price(x, tax=0): return x + tax
def items(n): yield from range(n)
"""
DOUBLES = list(range(0, 120, 2))


def install(folder, version, source, module="bazaar"):
    about = folder / f"the_{module}-{version}.dist-info"
    about.mkdir(parents=True)
    (about / "RECORD").write_text(f"{module}.py,,\n")
    (folder / f"{module}.py").write_text(source)


def start(cluster, name, folder):
    cluster.environment = {"PYTHONPATH": str(folder)}
    cluster.worker("--label", f"has={name}", name=name)


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    folder = tmp_path_factory.mktemp("site")
    install(folder / "old", "1.0", OLD)
    install(folder / "new", "2.0", NEW)
    cloudpickle.register_pickle_by_value(sys.modules[__name__])
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(folder / "new")
        yield folder
    sys.modules.pop("bazaar", None)


@pytest.fixture(scope="module")
def bazaar(site):
    return importlib.import_module("bazaar")


@pytest.fixture(scope="module")
def mixed(site):
    with temporary_cluster() as cluster:
        cluster.scheduler()
        for name in ("none", "old", "new"):
            start(cluster, name, site / name)
        yield cluster.client()


def inside(x):
    return importlib.import_module("bazaar").double(x)


def values(futures):
    return [future.result(DEADLINE_SECONDS) for future in list(futures)]


def told(error):
    return "".join(traceback.format_exception(error))


def test_tasks_run_on_the_worker_that_can(mixed, bazaar):
    once, threads = mixed.options(idempotent=False), mixed.options(mode="thread", concurrency=4)
    pickled = pickle.dumps(bazaar.double)
    forms = {
        "the function": lambda x: mixed.submit(bazaar.double, x),
        "an argument": lambda x: mixed.submit(lambda cart: 2 * cart.size, bazaar.Cart(x)),
        "a dependency": lambda x: mixed.submit(lambda cart: 2 * cart.size, mixed.submit(bazaar.Cart, x)),
        "a chain": lambda x: mixed.submit(abs, mixed.submit(inside, mixed.submit(abs, x))),
        "the body": lambda x: mixed.submit(inside, x),
        "its own pickle": lambda x: mixed.submit(lambda data: pickle.loads(data)(x), pickled),
        "never called": lambda x: once.submit(bazaar.double, x),
        "threads": lambda x: threads.submit(inside, x),
        "coroutines": lambda x: mixed.options(mode="asyncio", concurrency=4).submit(bazaar.twice, x),
        "half a cpu": lambda x: mixed.options(resources={"cpu": 0.5}).submit(inside, x),
    }
    for name, submit in forms.items():
        assert values(map(submit, range(60))) == DOUBLES, name


def test_maps_and_streams(mixed, bazaar):
    assert list(mixed.map(bazaar.double, range(60))) == DOUBLES
    assert list(mixed.map(inside, range(60), chunksize=7)) == DOUBLES
    # The values before the failure are large enough to stay in a store.
    late = mixed.map(lambda x: bytes(inside(x) if x else 2 << 20), [0, 1] * 4, chunksize=2)
    assert list(map(len, late)) == [2 << 20, 2] * 4
    assert [list(mixed.stream(bazaar.items, 2)) for _ in range(3)] == [[0, 1]] * 3


def test_actors_and_initializers(mixed, bazaar):
    carts = [mixed.actor(bazaar.Cart, size) for size in range(3)]
    assert values(cart.count() for cart in carts) == [0, 1, 2]

    class Till:
        def __init__(self):
            self.total = inside(0)

        def add(self):
            self.total += 2
            return self.total

    tills = [mixed.actor(Till, restarts=1) for _ in range(2)]
    assert values(till.add() for till in tills for _ in range(59)) == DOUBLES[1:] * 2
    with isthmus.Client(mixed.address, initializer=bazaar.double, initargs=(1,)) as prepared:
        assert values(prepared.submit(abs, x) for x in DOUBLES) == DOUBLES


@pytest.mark.long
def test_nested_tasks(mixed):
    def outer(x):
        return isthmus.get_client().submit(inside, x).result()

    view = mixed.options(affinity={"has": "none"})
    assert values(view.submit(outer, x) for x in range(8)) == DOUBLES[:8]


def test_what_must_not_run_again_does_not(mixed):
    unable = mixed.options(anti_affinity={"has": "new"})
    for future in (unable.options(idempotent=False).submit(inside, 1), mixed.submit(getattr, None, "x")):
        assert future.exception(DEADLINE_SECONDS)
        assert future.outcome.attempt == 1


def test_a_module_that_nobody_has_fails_until_somebody_has_it(mixed, site):
    def late():
        importlib.invalidate_caches()
        return importlib.import_module("latecomer").VALUE

    first = mixed.submit(late)
    assert "Client(packages=" in told(first.exception(DEADLINE_SECONDS))
    assert first.outcome.attempt == 3
    futures = [mixed.submit(late) for _ in range(60)]
    assert {type(future.exception(DEADLINE_SECONDS)) for future in futures} == {ModuleNotFoundError}
    install(site / "old", "1", "VALUE = 5", "latecomer")
    assert values(mixed.submit(late) for _ in range(20)) == [5] * 20


def test_errors_name_the_host_and_the_versions(mixed, bazaar):
    host, cure = mixed.nodes()[0].host, 'Client(packages=["the-bazaar==2.0"])'
    old, none = (mixed.options(affinity={"has": name}) for name in ("old", "none"))
    differs = f"the-bazaar is 1.0 on {host} and 2.0 here"
    with pytest.raises(isthmus.TaskModuleNotFound, match=f"the-bazaar is missing on {host} and 2.0 here"):
        none.submit(bazaar.double, 1).result()
    with pytest.raises(isthmus.TaskNotLoadable, match=differs):
        old.submit(id, bazaar.Cart()).result()

    async def awaited():
        return await old.submit(lambda: bazaar.make())

    for kind, call in [
        (AttributeError, old.submit(inside, 1).result),
        (AttributeError, mixed.submit(abs, old.submit(inside, 1)).result),
        (AttributeError, lambda: list(old.map(inside, range(9), chunksize=3))),
        (TypeError, old.submit(lambda: bazaar.price(1, tax=2)).result),
        (isthmus.ResultNotLoadable, lambda: asyncio.run(awaited())),
        (isthmus.ResultNotLoadable, old.submit(lambda: [bazaar.make(), bytes(2 << 20)]).result),
    ]:
        with pytest.raises(kind) as caught:
            call()
        assert differs in told(caught.value)
        assert cure in told(caught.value)
    same = mixed.options(affinity={"has": "new"}).submit(lambda: bazaar.misspelt)
    assert "differ" not in told(same.exception())


@pytest.mark.long
def test_a_task_waits_for_a_busy_worker_and_fails_if_that_leaves(cluster, site, bazaar):
    cluster.scheduler()
    start(cluster, "new", site / "new")
    client = cluster.client()
    busy = client.options(idempotent=False).submit(time.sleep, 600)
    eventually(busy.running, "the worker is busy")
    start(cluster, "none", site / "none")
    views = [client, client.options(idempotent=False), client.options(mode="thread", concurrency=2)]
    futures = [view.submit(bazaar.double, 1) for view in views]
    eventually(lambda: "missing on 1" in cluster.verb("explain", futures[1].task_id).stdout, "it waits")
    assert client.submit(abs, -1).result(DEADLINE_SECONDS) == 1
    assert not any(future.done() for future in futures)
    cluster.kill("new")
    assert {type(future.exception(DEADLINE_SECONDS)) for future in futures} == {isthmus.TaskModuleNotFound}
