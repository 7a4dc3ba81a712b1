"""Uses URLs of an S3 server of its own. test_urls.py runs it in a network that has only loopback."""

from __future__ import annotations

import gzip
import io
import os
import traceback
import zipfile
from pathlib import Path

import pyarrow as pa
import pyarrow.fs
import pyarrow.parquet as pq
import pytest
from moto.server import ThreadedMotoServer

import isthmus
from isthmus import graph, viz
from isthmus.graph._files import limits
from isthmus_bridge.runtime.files import stores

SECRET = "hush/hush+hush"


def keyed(path):
    return f"s3://someone:{SECRET}@{path}?endpoint_override=127.0.0.1:9000&scheme=http&region=us-east-1"


def ids(found):
    return found.degrees().to_arrow()["id"].to_pylist()


def put_points(number):
    pq.write_table(pa.table({"x": [0, number], "y": [0, 1]}), content := io.BytesIO())
    stores.write("s3://data/p/kind=a b/0.parquet", content.getvalue())


def graphs():
    limits.PIECE_BYTES = 20
    with zipfile.ZipFile("e.zip", "w") as archive:
        archive.writestr("a.csv", "7,8\n")
        archive.writestr("b.csv", "8,9\n")
    stores.write("s3://data/e.zip", Path("e.zip").read_bytes())
    stores.write("s3://data/e/a.csv", b"source,target\n1,2\n2,3\n3,1\n1,3\n3,2\n2,1\n1,1\n")
    stores.write("s3://data/e/deep/b.csv.gz", gzip.compress(b"source,target\n3,4\n"))
    stores.write("s3://data/e/_SUCCESS", b"done")
    for url, expected in {
        "s3://data/e/": [1, 2, 3, 4],
        keyed("data/e/*.csv"): [1, 2, 3],
        "s3://data/**/*.gz": [3, 4],
        keyed("data/e.zip/b.csv"): [8, 9],
        f"zip://a.csv::{Path('e.zip').absolute().as_uri()}": [7, 8],
        Path("e.zip/a.csv").absolute().as_uri(): [7, 8],
    }.items():
        assert ids(graph.read(url)) == expected, url
    graph.from_incidences([(1, 2)]).to_hif(keyed("data/h.json.gz"))
    assert graph.read_hif("s3://data/h.json.gz").to_hif()["incidences"] == [{"edge": 1, "node": 2}]


def pictures():
    put_points(3)
    scene = viz.points(keyed("data/p"), by="kind")
    assert (scene.bounds.x1, scene.categories) == (3, ["a b"])
    scene.save(keyed("data/p.png"), 100)
    assert stores.read("s3://data/p.png").startswith(b"\x89PNG")
    put_points(4)
    with pytest.raises(OSError, match="it has changed"):
        scene.aggregate(1, 1)
    # Only this process has it.
    stores.write("memory://p", stores.read("s3://data/p/kind=a b/0.parquet"))
    assert viz.points("memory://p").bounds.x1 == 4


def results(client):
    cached = client.options(cache=keyed("data/results"))
    assert cached.submit(os.urandom, 8).result() == cached.submit(os.urandom, 8).result()
    assert (cached.clear_cached(os.urandom), stores.below("s3://data/results")) == (1, [])
    runs = []
    for content in b"1", b"1", b"2":
        stores.write("s3://data/in/n", content)
        pipeline = isthmus.ml.Pipeline(keyed("data/pipeline"))
        pipeline.step(stores.read, files=[keyed("data/in")])
        run = pipeline.run(url=keyed("data/in/n"))
        runs.append((run.number, run["read"], run.computed))
    assert runs == [(1, b"1", ["read"]), (2, b"1", []), (3, b"2", ["read"])]
    assert [row["url"] for row in pipeline.table()] == ["s3://data/in/n"] * 3
    for name in stores.below("s3://data/pipeline"):
        assert b"hush" not in name.encode() + stores.read(f"s3://data/pipeline/{name}")


def rival_runs():
    """One run starts and ends after another has looked for a free number, and before it has taken it."""

    def run(size):
        pipeline = isthmus.ml.Pipeline(keyed("data/rivals"), cache=False)
        pipeline.step(abs, inputs=["size"])
        pipeline.run(size=size)
        return pipeline

    def write_late(*args):
        patch.undo()
        run(1)
        stores.write(*args)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(stores, "write", write_late)
        assert [(row["run"], row["size"]) for row in run(2).table()] == [(1, 1), (2, 2)]


def errors():
    for url, words in {
        keyed("data/none"): "no such file",
        keyed("data/*.none"): "no file matches",
        keyed("no-bucket/a"): "s3://no-bucket/a",
        keyed("data/p.png"): "s3://data/p.png",
        keyed("data/e") + "&token=hushed": "token",
        "unknown://a:hush@127.0.0.1/b?sig=hush": "not known",
        Path(keyed("data/e")): "Pass the URL as a text",
    }.items():
        for reader in graph.read, viz.points:
            with pytest.raises((OSError, ValueError), match=words) as raised:
                reader(url)
            assert "hush" not in "".join(traceback.format_exception(raised.value))


def proxies():
    # The S3 server also answers what is asked of a proxy, and nothing listens on the other port.
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("HTTP_PROXY", "127.0.0.1:9000")
        assert stores.read(keyed("data/e/_SUCCESS").replace(":9000", ":9001")) == b"done"
        patch.setenv("AWS_ENDPOINT_URL", "http://127.0.0.1:9001")
        assert stores.read("s3://data/e/_SUCCESS") == b"done"
        patch.setenv("HTTP_PROXY", "127.0.0.1:9001")
        patch.setenv("no_proxy", "127.0.0.1")
        assert stores.read(keyed("data/e/_SUCCESS")) == b"done"


if __name__ == "__main__":
    ThreadedMotoServer("127.0.0.1", 9000, verbose=False).start()
    pyarrow.fs.FileSystem.from_uri("s3://data?region=us-east-1&allow_bucket_creation=1")[0].create_dir("data")
    with isthmus.Client(slots=1) as embedded:
        graphs()
        pictures()
        results(embedded)
        rival_runs()
        errors()
        proxies()
        # For a client that lacks the libraries, the workers read and write.
        with isthmus.Client(embedded.address), pytest.MonkeyPatch.context() as patch:
            patch.setattr(stores, "_opened", lambda _: __import__("not_installed"))
            assert ids(graph.read("s3://data/e")) == [1, 2, 3, 4]
            viz.points("s3://data/p").save("s3://data/far.png", 100)
        assert stores.read("s3://data/far.png").startswith(b"\x89PNG")
