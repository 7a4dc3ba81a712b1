"""Runs that start together at one URL each keep their record. url_program.py has S3 through Arrow."""

import socket
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

import isthmus
from isthmus.ml._pipelines import mirror
from isthmus_bridge.runtime.files import stores


@pytest.fixture(params=["memory", "local"])
def url(request, tmp_path):
    return f"{request.param}://{tmp_path}"


def run(client, url, size):
    pipeline = isthmus.ml.Pipeline(url, cache=False)
    pipeline.step(lambda size: size, name="load")
    return pipeline.run(size=size, client=client).number


def recorded(url):
    return {one.number: one.parameters["size"] for one in isthmus.ml.Pipeline(url).runs()}


@pytest.mark.parametrize("writes_before", [0, 1])
def test_a_run_that_starts_between_the_requests_of_another(cluster, url, monkeypatch, writes_before):
    write, seen, numbers = stores.write, [], {}

    def write_after_another_run(*args):
        seen.append(args)
        if len(seen) == writes_before + 1:
            numbers[run(cluster, url, 2)] = 2
        write(*args)

    monkeypatch.setattr(stores, "write", write_after_another_run)
    monkeypatch.setattr(mirror, "CLAIM_PAUSE_SECONDS", 0)
    numbers[run(cluster, url, 1)] = 1
    assert sorted(numbers.values()) == [1, 2]
    assert recorded(url) == numbers


def test_threads_share_a_pipeline(cluster, url):
    pipeline, together = isthmus.ml.Pipeline(url, cache=False), threading.Barrier(4)
    pipeline.step(lambda size: size, name="load")

    def start(size):
        together.wait(60)
        return pipeline.run(size=size, client=cluster).number, size

    with ThreadPoolExecutor(4) as pool:
        assert dict(pool.map(start, range(4))) == recorded(url)
    assert sorted(recorded(url)) == [1, 2, 3, 4]


def test_a_record_that_was_read_in_part_is_read_again(cluster, url):
    run(cluster, url, 1)
    whole, reader = stores.read(f"{url}/runs/1/run.json"), isthmus.ml.Pipeline(url)
    for content, count in [(whole[:9], 0), (whole, 1)]:
        stores.write(f"{url}/runs/1/run.json", content)
        assert len(reader.runs()) == count


def test_a_step_that_reads_a_url_or_runs_a_program_needs_a_version_or_a_lifetime(cluster, tmp_path, caplog):
    def connects(port):
        socket.create_connection(("127.0.0.1", port)).close()

    def runs(path):
        return subprocess.check_output(["echo", path.name])

    steps = {
        "takes": lambda source: len(source),
        "names": lambda: len("s3://shop/prices"),
        "connects": connects,
        "runs": runs,
        "decorated": isthmus.task(retries=1)(runs),
    }
    pipeline = isthmus.ml.Pipeline(tmp_path / "pipeline")
    pipeline.step(lambda: subprocess.check_output(["uname"]), name="examines")
    for name, function in steps.items():
        pipeline.step(function, name=f"{name} version", version=1)
        pipeline.step(function, name=f"{name} lifetime", cache_ttl=3600)
        pipeline.step(function, name=name)
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        for _ in range(2):
            run = pipeline.run(
                source="memory://someone:hush@a", port=port, path=tmp_path / "a", client=cluster
            )
    assert sorted(run.computed) == sorted(steps)
    assert "runs a program, where a change would not be noticed. Give the step a version" in caplog.text
    assert "hush" not in caplog.text
