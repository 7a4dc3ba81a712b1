"""The option `cache` for Swift functions. `draw` gives another value each time that it runs."""

import base64
import os
import shutil
import subprocess
from pathlib import Path

import pytest
from kit.cluster import RELEASE

import isthmus

FUNCTIONS = RELEASE / "TestFunctions"
AGAIN = "computed again: "
draw = isthmus.swift("draw")


@pytest.fixture(scope="module")
def client():
    with isthmus.Client(slots=2, swift=FUNCTIONS) as client:
        yield client


@pytest.fixture(params=["cluster", "directory"])
def cached(request, client, tmp_path):
    view = client.options(cache=request.param == "cluster" or tmp_path / "results")
    view.clear_cached(draw)
    return view


@pytest.mark.parametrize("count", [1, 150_000])
def test_equal_calls_run_once(cached, client, count):
    futures = [
        cached.submit(draw, {"a": 1, "b": 2}, count),
        cached.submit(draw, count=count, weights={"b": 2, "a": 1}),
        cached.submit(draw, client.submit(dict, a=1, b=2), count),
    ]
    [value] = {tuple(future.result()) for future in futures}
    assert len(value) == count
    assert sorted(future.outcome.detail for future in futures) == ["", "cached", "cached"]
    assert cached.submit(draw, {"a": 2, "b": 1}, count).result()[0] != value[0]
    assert client.submit(draw, {"a": 1, "b": 2}, count).result()[0] != value[0]


def test_map_stores_each_element_and_no_error(cached):
    values = list(cached.map(draw, [{"a": n % 3} for n in range(30)], chunksize=10))
    assert values == [cached.submit(draw, {"a": n}).result() for n in range(3)] * 10
    assert cached.clear_cached(draw) == 3
    odd = cached.map(isthmus.swift("odd"), [1, 3, 4], chunksize=3)
    assert [next(odd), next(odd)] == [1, 3]
    with pytest.raises(Exception, match="4 is even"):
        next(odd)
    assert cached.clear_cached(isthmus.swift("odd")) == 2


@pytest.mark.parametrize("way", ["text", "URL", "folder"])
def test_a_call_runs_again_if_its_file_has_changed_or_gone(cached, tmp_path, way):
    def trained(rate):
        # Reversed, the argument names no folder, so only the result leads to the file.
        future = cached.submit(isthmus.swift("train"), rate, way, str(model.parent)[::-1])
        future.result()
        return future.outcome.detail.partition("/")[0], float(model.read_text())

    model = tmp_path / "out" / "model"
    model.parent.mkdir()
    assert list(map(trained, [0.1, 0.5])) == [("", 0.1), ("", 0.5)]
    assert list(map(trained, [0.1, 0.1])) == [(AGAIN, 0.1), ("cached", 0.1)]
    model.unlink()
    assert trained(0.1) == (AGAIN, 0.1)


def test_calls_that_write_one_file_at_the_same_time_are_not_reused(client, tmp_path):
    def written(rate):
        future = client.options(cache=True).submit(isthmus.swift("writeAndWait"), model, rate)
        assert client.event(rate).wait(60)
        return future

    model = str(tmp_path / "model")
    futures = [written("0.1"), written("0.5")]
    client.event(model).set()
    assert [future.result() for future in futures] == [True, True]
    assert f"has written {model} too" in "".join(future.outcome.detail for future in futures)
    for rate in ("0.1", "0.5"):
        assert (written(rate).result(), Path(model).read_text()) == (True, rate)
    alone = written("0.7")
    assert (alone.result(), alone.outcome.detail) == (True, "")


@pytest.mark.parametrize("file", ["data", "data/file"])
def test_a_file_or_folder_among_the_arguments_is_an_input(cached, tmp_path, file):
    def detail():
        future = cached.submit(draw, {str(tmp_path / "data"): 1})
        future.result()
        return future.outcome.detail

    assert [detail(), detail()] == ["", "cached"]
    for content in "12":
        (tmp_path / file).parent.mkdir(exist_ok=True)
        (tmp_path / file).write_text(content)
        # A file that is not older than the call would count as its output.
        os.utime(tmp_path / file, (0, int(content)))
        assert [detail(), detail()] == [f"{AGAIN}{tmp_path}/data has changed", "cached"]


def test_a_function_that_reads_a_cache_or_calls_an_actor_needs_a_lifetime(client):
    def detail(function, *args, **options):
        future = client.options(cache=True, **options).submit(isthmus.swift(function), *args)
        future.result()
        return future.outcome.detail

    prices = client.cache("prices").name
    assert detail("doubleInCache", prices, "milk", cache_ttl=60) == detail("computeInCache", prices) == ""
    assert detail("doubleInCache", prices, "milk", cache_ttl=60) == "cached"
    assert 'not stored: the call reads the cache "prices"' in detail("doubleInCache", prices, "milk")
    assert detail("askActor", "nobody") == ""
    with client.actor(str, "tea", name="shared"):
        assert "not stored: the call calls the actor" in detail("askActor", "shared")


@pytest.mark.parametrize("refreshes", [False, True])
def test_an_earlier_call_of_another_cluster_does_not_overwrite_a_refresh(client, tmp_path, refreshes):
    def read(client, **options):
        # Reversed, the argument names no file.
        view = client.options(cache=tmp_path / "results", **options)
        return view.submit(isthmus.swift("readAndWait"), str(tmp_path / "data")[::-1])

    old = f"old {refreshes}"
    (tmp_path / "data").write_text(old)
    earlier = read(client, cache_refresh=refreshes)
    assert client.event(f"has read {old}").wait(60)
    (tmp_path / "data").write_text("new")
    with isthmus.Client(slots=1, swift=FUNCTIONS) as other:
        other.event("new").set()
        assert read(other, cache_refresh=True).result() == "new"
    client.event(old).set()
    assert earlier.result() == old
    assert "replaced while the call ran" in earlier.outcome.detail
    assert read(client).result(60) == "new"
    assert client.options(cache=tmp_path / "results").clear_cached(isthmus.swift("readAndWait")) == 1
    assert list((tmp_path / "results").iterdir()) == []


def test_a_folder_that_is_too_large_to_compare_is_a_miss(client, tmp_path):
    (tmp_path / "first").touch()
    for number in range(10_000):
        (tmp_path / str(number)).hardlink_to(tmp_path / "first")
    future = client.options(cache=True).submit(draw, {str(tmp_path): 1})
    future.result()
    assert f"not stored: the call names {tmp_path}, which has more than" in future.outcome.detail


def library_of_executor(name):
    words = subprocess.run(["ldd", FUNCTIONS], capture_output=True, text=True, check=True).stdout.split()
    return next(path for path in words if f"/{name}" in path)


def detail_of(client, folder, function, *args):
    future = client.options(cache=folder / "results").submit(isthmus.swift(function), *args)
    future.result()
    return future.outcome.detail


def test_results_belong_to_the_variables_and_libraries_of_the_executor(tmp_path, monkeypatch):
    def detail(**variables):
        for name, value in variables.items():
            monkeypatch.setenv(name, str(value))
        with isthmus.Client(slots=1, swift=FUNCTIONS) as client:
            return detail_of(client, tmp_path, "settings")

    recipe = tmp_path / "recipe"
    recipe.write_text("tea")
    (tmp_path / "lib").mkdir()
    copy = Path(shutil.copy(library_of_executor("libm.so"), tmp_path / "lib"))
    assert detail(BLEND_STRENGTH=1, BLEND_RECIPE_FILE_PATH=recipe) == ""
    assert detail(SSH_TTY=2, HOSTNAME="other", LD_LIBRARY_PATH=copy.parent) == "cached"
    assert detail(NAMED_NOWHERE_IN_THE_EXECUTABLE=2) == ""
    recipe.write_text("coffee")
    assert detail() == f"{AGAIN}{recipe} has changed"
    with copy.open("ab") as file:
        file.write(b"another build")
    assert detail() == ""


def test_a_library_that_a_call_loads_is_an_input(tmp_path):
    plugin = shutil.copy(library_of_executor("libm.so"), tmp_path / "plugin.so")
    with isthmus.Client(slots=1, swift=FUNCTIONS) as client:
        # Reversed, the argument names no file.
        details = [detail_of(client, tmp_path, "load", str(plugin)[::-1]) for _ in range(2)]
        assert details == ["", "cached"]
        shutil.copy(plugin, tmp_path / "next").replace(plugin)
        assert "library has been replaced" in detail_of(client, tmp_path, "load", str(plugin)[::-1])


def test_a_result_of_version_2_is_read(client, tmp_path):
    stored = base64.b64decode(
        "lQLZIDczMzRhNzc0NTFiNDYxODZkMTJkMzY2MTE4OTkyZDAwzxj3og6yN5rLzw7jj1Pm/y0LxC6Skc9DDrpru2Qn5ZGCpGtpbmSo"
        "cHJlc2VuY2WkcGF0aK0vbm8vc3VjaC9maWxl"
    )
    cached = client.options(cache=tmp_path)
    cached.submit(draw, {}).result()
    [file] = tmp_path.iterdir()
    # A key covers the executable, so the file gets that of this build.
    file.write_bytes(stored.replace(b"7334a77451b46186d12d366118992d00", file.name.split(".")[1].encode()))
    assert cached.submit(draw, {}).result() == [4832004422083291109]


def test_expiry_and_refresh(cached):
    def drawn(**options):
        return cached.options(**options).submit(draw, {}).result()

    first = drawn()
    assert drawn(cache_ttl=3600) == drawn(mode="asyncio", concurrency=2) == first
    assert first != (second := drawn(cache_ttl=1e-9)) == drawn()
    assert second != drawn(cache_refresh=True) == drawn()


def test_a_damaged_file_is_a_miss_and_an_open_directory_is_refused(client, tmp_path):
    cached = client.options(cache=tmp_path)
    cached.submit(draw, {}).result()
    [file] = tmp_path.iterdir()
    assert file.stat().st_mode & 0o777 == 0o600
    data = file.read_bytes()
    for damaged in (b"", data[:-1], data[:-1] + bytes([data[-1] ^ 1])):
        file.write_bytes(damaged)
        again = cached.submit(draw, {})
        assert (len(again.result()), again.outcome.detail) == (1, "")
    tmp_path.chmod(0o777)
    with pytest.raises(Exception, match="written by other users"):
        cached.submit(draw, {}).result()


def test_results_belong_to_the_build_that_runs_and_to_the_initializer(client, tmp_path):
    def drawn(client):
        return client.options(cache=tmp_path / "results").submit(draw, {}).result()

    first, program = drawn(client), shutil.copy(FUNCTIONS, tmp_path)
    with isthmus.Client(slots=1, swift=program) as other:
        other.submit(draw, {}).result()
        with shutil.copy(FUNCTIONS, tmp_path / "next").open("ab") as build:
            build.write(b"another build")
        (tmp_path / "next").replace(program)
        assert drawn(other) == first
    with isthmus.Client(slots=1, swift=program) as other:
        assert first != drawn(other) == drawn(other)
    with isthmus.Client(client.address, initializer=isthmus.swift("prepare"), initargs=("a",)) as other:
        assert first != drawn(other) == drawn(other)
