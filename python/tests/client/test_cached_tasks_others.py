"""Cached calls whose results depend on other calls, tasks, processes, actors, caches and libraries."""

import subprocess
import sys
from pathlib import Path

import pytest

import isthmus


@pytest.fixture(scope="module")
def temporary(tmp_path_factory):
    """The temporary folder of the executors, which also has their libraries."""
    return tmp_path_factory.mktemp("temporary")


@pytest.fixture(scope="module")
def client(temporary):
    libraries = temporary / "site-packages"
    libraries.mkdir()
    variables = {"TMPDIR": str(temporary), "PYTHONPATH": str(libraries), "PYTHONDONTWRITEBYTECODE": "1"}
    with isthmus.Client(slots=2, env=variables) as client:
        yield client


def call(client, function, *args, **options):
    future = client.options(cache=True, **options).submit(function, *args)
    return future.result(), future.outcome.detail.partition("computed again: ")[0]


@pytest.mark.parametrize("way", ["python", "child", "same"])
def test_calls_that_write_one_file_at_the_same_time(client, temporary, tmp_path, way):
    def meet(name):
        """Events leave no trace among the inputs of a call."""
        assert isthmus.current().event(f"{way} {name}").wait(60)

    def train(path, rate):
        meet(f"start {rate}")
        if way == "child":
            subprocess.run(["sh", "-c", f"echo {rate} > {path}"], check=True)
        else:
            Path(path).write_text("1" if way == "same" else str(rate))
        isthmus.current().event(f"{way} written {rate}").set()
        meet("end")

    path = str(tmp_path / "model.json")
    futures = [client.options(cache=True).submit(train, path, rate) for rate in (1, 2)]
    for rate in (1, 2):
        client.event(f"{way} start {rate}").set()
        assert client.event(f"{way} written {rate}").wait(60)
    client.event(f"{way} end").set()
    assert [future.result() for future in futures] == [None, None]
    for future in futures:
        assert (f"has written {path} at the same time" in future.outcome.detail) == (way != "same")
    assert call(client, train, path, 1)[1] == ("cached" if way == "same" else "")
    assert Path(path).read_text().strip() == "1"
    assert call(client, train, path, 1)[1] == "cached"
    assert list(temporary.glob(".isthmus-writers-*")) == []


@pytest.mark.parametrize("way", ["submit", "closure", "map"])
def test_a_file_that_is_passed_to_a_nested_task_is_an_input(client, tmp_path, way):
    def outer(reversed_path):
        path, nested = Path(reversed_path[::-1]), isthmus.current()
        if way == "map":
            return next(nested.map(Path.read_text, iter([path])))
        arguments = (Path.read_text, path) if way == "submit" else (lambda: path.read_text(),)
        return nested.submit(*arguments).result()

    path = tmp_path / "data.txt"
    for text in ("one", "three"):
        path.write_text(text)
        assert [call(client, outer, str(path)[::-1]) for _ in range(2)] == [(text, ""), (text, "cached")]


@pytest.mark.parametrize("command", [["main.py"], ["-m", "main"], ["-c", "import main"]])
def test_the_modules_of_a_child_process_are_inputs(client, tmp_path, command):
    def child(reversed_folder):
        return int(subprocess.check_output([sys.executable, *command], cwd=reversed_folder[::-1]))

    (tmp_path / "shop").mkdir()
    (tmp_path / "main.py").write_text("import json\nfrom shop import prices\nprint(prices.RATE)")
    (tmp_path / "shop/prices.py").write_text("from .rates import RATE")
    for rate in (1, 20):
        (tmp_path / "shop/rates.py").write_text(f"RATE = {rate}")
        assert call(client, child, str(tmp_path)[::-1]) == (rate, "")
        (tmp_path / "shop/unused.py").write_text(f"RATE = {rate}")
        assert call(client, child, str(tmp_path)[::-1]) == (rate, "cached")


def test_a_library_that_a_library_requires_counts(client, temporary):
    def install(name, version, source, requires=""):
        folder = temporary / "site-packages"
        about = folder / f"{name}-{version}.dist-info"
        next(folder.glob(f"{name}-*"), about).rename(about) if version > 1 else about.mkdir()
        (about / "RECORD").write_text(f"{name}.py,,\n")
        (about / "METADATA").write_text(f"Name: {name}\n{requires}\n")
        (folder / f"{name}.py").write_text(source)
        client.restart_executors()

    def rate():
        import shop_front

        return shop_front.RATE

    install("shop_front", 1, "from shop_rates import RATE", "Requires-Dist: Shop-Rates>=1")
    for version in (1, 2):
        install("shop_rates", version, f"RATE = {version}")
        assert call(client, rate) == (version, "")
        install("shop_other", version, "")
        assert call(client, rate) == (version, "cached")


def test_a_read_of_a_cache_or_an_actor_is_reused_only_with_a_lifetime(client):
    cache = client.cache("rates")
    with client.actor(dict) as actor:
        for read in (lambda: cache.get("rate"), lambda: actor.get("rate").result()):
            for rate in (1, 2):
                cache.put("rate", rate)
                actor.update(rate=rate).result()
                value, detail = call(client, read)
                assert (value, "or set cache_ttl" in detail) == (rate, True)
                assert call(client, read, cache_ttl=3600) == (1, "" if rate == 1 else "cached")
    computed = [call(client, lambda: cache.get_or_compute("other", int)) for _ in range(2)]
    assert computed == [(0, ""), (0, "cached")]
