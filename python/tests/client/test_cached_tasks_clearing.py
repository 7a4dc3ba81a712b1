"""A call that runs while the results of its function are cleared must not store its own afterwards."""

import os
import sys
import uuid

import pytest
from kit.cluster import eventually

import isthmus
from isthmus._services.cache import units
from isthmus._services.cache.cache import Cache
from isthmus_bridge.runtime.files import stores
from isthmus_bridge.tasks.cached import at_url, entries
from isthmus_bridge.tasks.cached.in_cluster import NAME, TOKEN


def draw(name):
    client = isthmus.current()
    client.event(f"{name} began").set()
    client.event(f"{name} may end").wait(60)
    return os.urandom(8)


async def draw_later(name):
    return draw(name)


def draw_after_import(name):
    """The module is found only through the path that the call adds, which changes the call's key."""
    sys.path.insert(0, name)
    try:
        import found_late
    finally:
        value = draw(name)
    return value, found_late.__name__


@pytest.fixture(params=["cluster", "directory", "url"])
def cached(request, cluster, tmp_path):
    places = {"cluster": True, "directory": tmp_path / "results", "url": f"local://{tmp_path}/results"}
    return cluster.options(cache=places[request.param])


def check(cluster, cached, function, clear, name=None):
    name = name or uuid.uuid4().hex
    running = cached.submit(function, name)
    assert cluster.event(f"{name} began").wait(60)
    waiting = cached.submit(function, name)
    clear()
    cluster.event(f"{name} may end").set()
    assert running.result() != waiting.result()
    assert "cleared" in running.outcome.detail
    assert {cached.submit(function, name).result() for _ in range(4)} == {waiting.result()}


@pytest.mark.parametrize("function", [draw, draw_later])
def test_a_running_call_does_not_undo_clear_cached(cluster, cached, function, tmp_path):
    check(cluster, cached, function, lambda: cached.clear_cached(function))
    assert cached.clear_cached(function) == 1
    assert list(tmp_path.glob("results/*")) == []


def test_nor_does_it_undo_clearing_the_whole_store(cluster, cached, tmp_path):
    def clear():
        cluster.cache("isthmus.tasks").clear()
        for file in tmp_path.glob("results/*.draft"):
            file.unlink()

    check(cluster, cached, draw, clear)


def test_a_result_from_a_shard_that_is_cleared_late_does_not_stay_in_the_client(cluster, monkeypatch):
    cached, cache, write = cluster.options(cache=True), cluster.cache(NAME), Cache._write

    def is_answered():
        future = cached.submit(os.urandom, 11)
        return future.result() and not future.sequence

    def write_with_late_shards(self, verb, *arguments):
        if verb != units.CLEAR:
            return (yield from write(self, verb, *arguments))
        cache.delete(TOKEN)
        eventually(is_answered, "the client answers again")
        return cache.delete_many(set(cache.keys()) - {TOKEN})

    first = cached.submit(os.urandom, 11).result()
    monkeypatch.setattr(Cache, "_write", write_with_late_shards)
    cache.clear()
    assert cached.submit(os.urandom, 11).result() != first


def test_clearing_another_function_costs_it_nothing(cluster, cached):
    name = uuid.uuid4().hex
    running = cached.submit(draw, name)
    assert cluster.event(f"{name} began").wait(60)
    cached.clear_cached(draw_later)
    cluster.event(f"{name} may end").set()
    assert running.result() == cached.submit(draw, name).result()


def test_a_call_whose_imports_change_its_key(tmp_path):
    (tmp_path / "found_late.py").write_text("")
    with isthmus.Client(slots=1) as client:
        cached = client.options(cache=True)
        check(
            client, cached, draw_after_import, lambda: cached.clear_cached(draw_after_import), str(tmp_path)
        )


def test_a_result_that_is_cleared_during_its_upload_is_removed(tmp_path, monkeypatch):
    url, key, write = f"local://{tmp_path}", "ab" * 32, stores.write
    store = at_url.AtUrl(url, "group")
    lease = store.lease(key, refreshes=False)
    monkeypatch.setattr(stores, "write", lambda *arguments: (at_url.clear(url, "group"), write(*arguments)))
    assert not lease.fill(key, entries.dump(10, ()))
    assert store.get(key) is None


def test_an_earlier_call_of_another_cluster_does_not_overwrite_a_refresh(tmp_path):
    store, key = at_url.AtUrl(f"local://{tmp_path}", "group"), "ab" * 32
    earlier = [store.lease(key, refreshes=refreshes) for refreshes in (False, True)]
    other = store.lease("cd" * 32, refreshes=False)
    assert store.lease(key, refreshes=True).fill(key, entries.Entry(b"new"))
    assert [lease.fill(key, entries.Entry(b"old")) for lease in earlier] == [False, False]
    assert store.get(key).data == b"new"
    assert other.fill("cd" * 32, entries.Entry(b"other"))
    assert store.lease(key, refreshes=False).fill(key, entries.Entry(b"later"))
    assert at_url.clear(f"local://{tmp_path}", "group") == 2
    assert list(tmp_path.iterdir()) == []
