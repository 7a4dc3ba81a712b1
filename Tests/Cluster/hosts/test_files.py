"""Files that only a laptop without kernels has, or only some workers, or all with different contents."""

from __future__ import annotations

import json
import os

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from kit.cluster import BINARY
from kit.lab import connect, open_lab, pause

import isthmus

#: The machines that have each folder, with the number that is in its files.
FOLDERS = {
    "mine": {"laptop": 3},
    "one": {"w2": 4},
    "copies": {"w1": 5, "w2": 5},
    "both": {"laptop": 6, "w1": 7, "w2": 7},
    "split": {"w1": 8, "w2": 9},
}


def fill(folder, number):
    folder.mkdir(exist_ok=True)
    (folder / "n.txt").write_text(str(number))
    (folder / "e.csv").write_text("source,target\n" + f"1,{number}\n" * 9)
    (folder / "nodes.tsv").write_text(f"id\tage\n1\t{number}\n")
    (folder / "h.json").write_text(json.dumps({"incidences": [{"edge": 1, "node": number}]}))
    (folder / "p/kind=bus").mkdir(parents=True, exist_ok=True)
    pq.write_table(pa.table({"x": [0, number], "y": [0, 1]}), folder / "p/kind=bus/0.parquet")
    # As in an image, neither size nor time tells them apart.
    for path in folder.rglob("*"):
        os.utime(path, (0, 0))


@pytest.fixture(scope="module")
def machines():
    with open_lab() as lab:
        lab.cluster("w1", "w2")
        for name, numbers in FOLDERS.items():
            for host, number in numbers.items():
                fill(lab[host].disk / name, number)
                fill(lab[host].home / name, number)
        yield lab


def on_laptop(machines, program, *arguments):
    return machines["laptop"].call(program, *arguments, env={"ISTHMUS_KERNELS": "/tmp/none.so"})


@pytest.mark.long
def test_graphs_and_pictures_read_one_version(machines):
    def program(folders):
        from isthmus import graph, viz
        from isthmus._services.places import finding
        from isthmus.graph._files import limits

        limits.PIECE_BYTES, finding.BRIEF_SECONDS, finding.PATIENCE_SECONDS = 30, 60, 60

        def ids(found):
            return found.degrees().to_arrow()["id"].to_pylist()

        def drawn(path):
            scene = viz.points(path, by="kind")
            assert (scene.aggregate(2, 2).sum(), scene.categories) == (2, ["bus"])
            return scene.bounds.x1

        def outcome(reader, path):
            try:
                return reader(path)
            except OSError as error:
                return str(error)

        readers = {
            "*.csv": lambda path: ids(graph.read(path))[1],
            "e.csv": lambda path: ids(graph.scan(path))[1],
            "h.json": lambda path: graph.read_hif(path).to_hif()["incidences"][0]["node"],
            "p": drawn,
        }
        with connect():
            mixed = graph.read(["mine/e.csv", "~/one/e.csv"], nodes="/tmp/copies/nodes.tsv")
            assert (ids(mixed), mixed.node_attributes()[1]) == ([1, 3, 4], {"age": 5})
            assert ids(graph.read("mine/e.csv", nodes="one/n.txt")) == [1, 3, 4]
            return [[outcome(read, f"{at}/{name}") for name, read in readers.items()] for at in folders]

    expected = {"mine": 3, "one": 4, "/tmp/one": 4, "~/copies": 5, "/tmp/both": 6}
    *found, split, missing = on_laptop(machines, program, [*expected, "/tmp/split", "none"]).result()
    assert found == [[number] * 4 for number in expected.values()]
    assert all("is not the same on w1 as on w2" in text for text in split), split
    assert all("here or on a worker (w1, w2)" in text for text in missing), missing


def test_workers_do_what_needs_kernels(machines):
    def program():
        from isthmus import graph, viz

        with connect():
            edges = graph.read("mine/e.csv")
            edges.summary(), edges.pagerank(), graph.scan("one/e.csv").components()
            scene = viz.graph(edges, size=edges.degrees()) + viz.points({"x": [0, 1], "y": [0, 1]})
            scene.save("~/picture.png", 200)
            return scene.aggregate(1, 1).tolist(), viz.points("one/p").export("map", levels=1).exists()

    assert on_laptop(machines, program).result() == ([[2]], True)


def test_steps_run_where_their_files_and_values_are(machines):
    def program():
        from pathlib import Path

        from isthmus._services.places import finding

        finding.BRIEF_SECONDS = finding.PATIENCE_SECONDS = 60
        pipeline, runs = isthmus.ml.Pipeline("pipeline"), []
        pipeline.step(lambda own: (own["in"][0] / "n.txt").read_text(), name="sent")
        pipeline.step(
            lambda: Path("~/edited/n.txt").expanduser().read_text(), name="far", files="~/edited/*.txt"
        )
        pipeline.step(lambda clash: clash.read_text(), name="clashing")

        @pipeline.step(affinity={"host": "w2"})
        def written(sent, far):
            Path("/tmp/model").write_text(sent + far)
            return Path("/tmp/model")

        for name in "abc":
            pipeline.step(lambda written: written.read_text(), name=name, version=name)
        with connect():
            for turn in range(4):
                if turn == 2:
                    pause("edit")
                if turn == 3:
                    pipeline.clear()
                run = pipeline.run(own={"in": [Path("own")]}, clash=Path("/tmp/both/n.txt"))
                runs.append((len(run.computed), {run[name] for name in "abc"}, run["clashing"]))
            pipeline.step(lambda written: written.read_text(), name="apart", affinity={"host": "w1"})
            for target, words in [
                ("clashing", "not the same on all machines"),
                ("apart", "without /tmp/model"),
            ]:
                try:
                    pipeline.run(own={"in": [Path("own")]}, clash=Path("/tmp/split/n.txt"), targets=target)
                except isthmus.ClusterError as error:
                    runs.append(words in str(error))
            pipeline.step(lambda own: (own / "out").touch(), name="sent")
            try:
                pipeline.run(own=Path("own"), targets="sent")
            except PermissionError as error:
                return runs, "written to a copy of own" in str(error)

    fill(machines["laptop"].home / "own", 1)
    fill(machines["w2"].home / "edited", 2)
    (machines["w1"].disk / "model").write_text("of an earlier run")
    process = on_laptop(machines, program)
    with process.paused("edit"):
        fill(machines["laptop"].home / "own", 3)
        fill(machines["w2"].home / "edited", 4)
    runs = [(7, {"12"}, "6"), (0, {"12"}, "6"), (6, {"34"}, "6"), (7, {"34"}, "6"), True, True]
    assert process.result() == (runs, True)


@pytest.mark.long
def test_a_busy_worker_that_may_differ_is_named_and_a_new_one_does_no_harm(machines):
    def program():
        with connect() as client:
            scene, refusal = isthmus.viz.points("/tmp/one/p"), ""
            actor = client.options(affinity={"host": "w1"}, resources={"cpu": 1}).actor(list)
            actor.copy().result()
            try:
                isthmus.viz.points("/tmp/split/p")
            except OSError as error:
                refusal = str(error).partition(" to say")[0]
            pause("join")
            return scene.bounds.x1, {int(scene.aggregate(1, 1).sum()) for _ in range(6)}, refusal

    process = on_laptop(machines, program)
    with process.paused("join"):
        (worker := machines["w3"].worker()).ready()
    found = process.result()
    worker.signal(15)
    worker.wait()
    assert found == (4, {2}, "/tmp/split/p is on w2, but w1 had no free slot")


@pytest.mark.parametrize("how", ["parameter", pytest.param("files", marks=pytest.mark.long), "written"])
def test_a_step_waits_for_the_busy_worker_with_its_files(machines, how):
    def program(how):
        import logging
        import threading
        from pathlib import Path

        from isthmus._services.places import finding

        def read(folder):
            return [path.read_text() for path in Path(folder).glob("*.txt")]

        finding.BRIEF_SECONDS = finding.PATIENCE_SECONDS = 0.2
        pipeline, folder = isthmus.ml.Pipeline(how, cache=False), Path("/tmp/one")
        with connect() as client:
            actor = client.options(affinity={"host": "w2"}, resources={"cpu": 1}).actor(list)
            actor.copy().result()
            free = threading.Thread(target=actor.kill)
            logging.getLogger("isthmus").addFilter(lambda _: free.ident or free.start() or True)
            if how == "written":
                # w1 will do for `last` at first, but only w2 has what `made` returns.
                pipeline.step(lambda: Path("/tmp/one"), name="made", affinity={"host": "w2"})
                pipeline.step(lambda made, folder: read(folder) and read(made), name="last")
                pipeline.step(lambda last: last, name="later", files="/tmp/one")
                folder = Path("/tmp/copies")
            else:
                pipeline.step(read, name="last", files=[folder] * (how == "files"))
            return pipeline.run(folder=str(folder) if how == "files" else folder)["last"]

    process = on_laptop(machines, program, how)
    assert process.result() == ["4"]
    assert "waits for a free slot on w2, to look for /tmp/one" in process.log


def test_results_of_a_directory_that_workers_may_not_create(machines):
    def program(clears):
        import os
        from pathlib import Path

        from isthmus._services.places import finding

        async def doubled(number):
            return 2 * number

        finding.BRIEF_SECONDS = 60
        os.chdir("/tmp/Users")
        pipeline = isthmus.ml.Pipeline("churn")
        pipeline.step(lambda path: path.read_text(), name="load")
        pipeline.step(lambda load: load * 2, name="train")
        with connect() as client:
            run = pipeline.run(path=Path("/tmp/mine/n.txt"))
            one, many, awaited = (client.options(cache=f"{at}/", affinity={"host": "w1"}) for at in "abc")
            values = [one.submit(os.urandom, size).result() for size in (8, 9)]
            values += many.map(os.urandom, [8, 9, 10], chunksize=2)
            assert list(awaited.map(doubled, [1, 2], chunksize=2)) == [2, 4]
            return values, run["train"], run.computed, clears and many.clear_cached(os.urandom)

    for name in ("laptop", "w1", "w2"):
        (machines[name].disk / "Users").mkdir()
    for name in ("w1", "w2"):
        assert machines[name].start("mount", "-nrt", "tmpfs", "none", "/tmp/Users").wait() == 0
    values, *rest = (first := on_laptop(machines, program, False)).result()
    assert rest == ["33", ["load", "train"], False]
    for name in "abc":
        assert first.log.count(f"/tmp/home-w1/.cache/isthmus/results/tmp/Users/{name}\n") == 1, first.log
    assert first.log.count("cannot create /tmp/Users/churn/results") in {1, 2}
    assert (machines["w1"].home / ".cache/isthmus/results").stat().st_mode & 0o777 == 0o700
    assert on_laptop(machines, program, True).result() == (values, "33", [], 3)


@pytest.mark.long
def test_a_swift_step_uses_the_substitute_and_a_lost_worker_is_no_answer(machines):
    def program():
        from pathlib import Path

        from isthmus._services.places import finding

        finding.PATIENCE_SECONDS = 0.2
        pipeline = isthmus.ml.Pipeline("/tmp/locked/p")
        pipeline.step(isthmus.swift("add1"), inputs=["n"], cache_ttl=3600)
        with connect() as client:
            runs = [pipeline.run(n=1), pipeline.run(n=1), pipeline.clear() or pipeline.run(n=1)]
            found = [(run["add1"], len(run.computed)) for run in runs]
            actor = client.options(affinity={"host": "w3"}, resources={"cpu": 1}).actor(list)
            actor.copy().result()
            pipeline.step(lambda path: path.exists(), name="look")
            try:
                pipeline.run(path=Path("/tmp/of-w3"), targets="look")
            except OSError as error:
                return found, "w3 could not be asked" in str(error)

    lock = "touch /tmp/of-w3; mkdir /tmp/locked; mount -nrt tmpfs none /tmp/locked"
    assert machines["w3"].start("sh", "-ec", lock).wait() == 0
    (worker := machines["w3"].worker("--swift", BINARY.with_name("TestFunctions"))).ready()
    process = on_laptop(machines, program)
    process.says("waits for a free slot on w3")
    worker.signal(9)
    assert process.result(120) == ([(2, 1), (2, 0), (2, 1)], True)
