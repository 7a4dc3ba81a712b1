"""A hit does not stand for files that its call has written, and that have since changed or gone."""

import dataclasses
import os
import pickle
import runpy
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

import isthmus
from isthmus_bridge.tasks.cached import inputs
from isthmus_bridge.tasks.cached.entries import Entry


@pytest.fixture(scope="module")
def working(tmp_path_factory):
    """A client whose executors have a working folder of their own, and that folder."""
    folder = tmp_path_factory.mktemp("working")
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        with isthmus.Client(slots=1) as client:
            yield client, folder


@pytest.fixture
def client(working):
    for path in working[1].iterdir():
        shutil.rmtree(path) if path.is_dir() else path.unlink()
    return working[0]


def detail(view, function, *args):
    future = view.submit(function, *args)
    future.result()
    return future.outcome.detail.partition("computed again: ")[0]


def writers():
    """Each writes `out/model.txt`. Local functions spare the executors the analysis of this module."""

    @dataclasses.dataclass(slots=True)
    class Model:
        path: object

    def compiled(path, rate):
        """Writes without an audit event."""
        import ctypes

        libc = ctypes.CDLL(None)
        descriptor = libc.creat(os.fsencode(path), 0o600)
        libc.write(descriptor, str(rate).encode(), len(str(rate)))
        libc.close(descriptor)

    def unnamed():
        return "OUT/MODEL.TXT".lower()

    def renamed(rate):
        Path(draft := unnamed() + "~").write_text(str(rate))
        os.replace(draft, unnamed())

    def beside_python(rate):
        Path("out", "settings").write_text("the same")
        compiled(unnamed(), rate)

    ending = "TXT"
    return {
        "a text": lambda rate: compiled(unnamed(), rate) or unnamed(),
        "a path in an object": lambda rate: compiled(unnamed(), rate) or {"a": [Model(Path(unnamed()))]},
        "a file URL": lambda rate: compiled(unnamed(), rate) or Path(unnamed()).absolute().as_uri(),
        "a folder": lambda rate: compiled(unnamed(), rate) or Path(unnamed()).parent,
        "not returned": lambda rate: Path(unnamed()).write_text(str(rate)),
        "renamed": renamed,
        "in a named folder": beside_python,
        "the start of a name": lambda rate: compiled(f"out/model.{ending.lower()}", rate),
        "a command": lambda rate: subprocess.call(f"printf {rate} >{unnamed()}", shell=True),
    }


@pytest.mark.parametrize("way", writers())
def test_a_call_runs_again_if_its_file_has_changed_or_gone(client, way):
    train, model, view = writers()[way], Path("out/model.txt"), client.options(cache=True)
    model.parent.mkdir()
    for rate, expected in [(0.1, ""), (0.5, ""), (0.1, ""), *[(0.1, "cached")] * 4]:
        assert (detail(view, train, rate), model.read_text()) == (expected, str(rate))
    model.unlink()
    assert (detail(view, train, 0.1), model.read_text()) == ("", "0.1")


def test_calls_that_share_a_folder_and_a_log_stay_hits(client, tmp_path):
    def save(folder, name):
        with open("log", "a") as log:
            log.write(name)
        Path(folder, name).write_text(name)
        return {"folder": folder}

    def details():
        return [detail(client.options(cache=tmp_path), save, "out", name) for name in "ab"]

    Path("out").mkdir()
    Path("out/older.py").touch()
    assert details() + details() == ["", "", "cached", "cached"]
    Path("out/b").unlink()
    assert details() == ["cached", ""]
    Path("log").write_text("rewritten")
    assert details() == ["", ""]


def test_a_log_that_is_still_open_is_no_output(client):
    def work(folder):
        subprocess.check_call(["true"], cwd=folder)
        os.utime(os.path.join(folder, "LOG".lower()))

    Path("out").mkdir()
    with open("out/log", "wb", 0) as log:
        for expected in ("", "cached"):
            log.write(b"a line")
            assert detail(client.options(cache=True), lambda: work("OUT".lower())) == expected


def test_a_path_in_the_working_folder_of_an_earlier_run_is_a_miss(tmp_path):
    def written():
        Path("model").write_text("1")
        return os.path.abspath("model")

    (tmp_path / "sent").mkdir()
    (tmp_path / "sent" / "data").write_text("1")
    for _ in range(2):
        with isthmus.Client(slots=1, working_dir=tmp_path / "sent") as client:
            view = client.options(cache=tmp_path / "results")
            for function in (written, lambda: Path("data").absolute()):
                assert Path(view.submit(function).result()).read_text() == "1"
                assert detail(view, function) == "cached"


def test_a_file_that_a_library_has_looked_for_in_vain(client, tmp_path):
    (library := tmp_path / "site-packages").mkdir()
    (library / "looking.py").write_text("import os\nfound = os.path.isfile('.lookingrc')")
    view = client.options(cache=True)

    def ask():
        return runpy.run_path(str(library / "looking.py"))["found"]

    assert [detail(view, ask), detail(view, ask)] == ["", "cached"]
    Path(".lookingrc").touch()
    assert view.submit(ask).result() is True


def test_stat_keeps_its_manners_in_such_an_executor(client):
    def uses_stat():
        holder = type("Holder", (), {"stat": os.stat})()
        return holder.stat(".") == pickle.loads(pickle.dumps(os.stat))("."), os.stat in os.supports_dir_fd

    assert client.options(cache=True).submit(uses_stat).result() == (True, True)


def test_the_script_of_a_child_process_is_an_input(client):
    for number in (1, 2):
        Path("child.py").write_text(f"print({number})")
        future = client.options(cache=True).submit(lambda: subprocess.getoutput(f"{sys.executable} child.py"))
        assert future.result() == str(number)


def test_a_folder_that_is_too_large_to_compare_is_a_miss_unless_a_step_declares_it(client, tmp_path):
    def limit(count):
        from isthmus_bridge.tasks.cached import inputs

        before, inputs.INPUT_FOLDER_ENTRIES_MAX = inputs.INPUT_FOLDER_ENTRIES_MAX, count
        return before

    Path("many/one").mkdir(parents=True)
    before = client.submit(limit, 0).result()
    try:
        future = client.options(cache=True).submit(len, "many")
        assert future.result() == 4
        pipeline = isthmus.ml.Pipeline(tmp_path)
        pipeline.step(lambda folder: folder.name, name="named")
        assert [pipeline.run(folder=Path("many"), client=client).computed for _ in "12"] == [["named"], []]
    finally:
        client.submit(limit, before).result()
    assert "not stored: the call names many, which has more than" in future.outcome.detail


def test_a_step_that_is_cached_by_other_tasks_checks_its_files_too(client, tmp_path):
    pipeline = isthmus.ml.Pipeline(tmp_path)
    write = isthmus.command("sh", "-c", 'printf "$0" >"$1"')
    pipeline.step(write, name="write", inputs=["rate", "out"], version=1)
    for rate, computed in [("1", ["write"]), ("2", ["write"]), ("1", ["write"]), ("1", [])]:
        run = pipeline.run(rate=rate, out=os.path.abspath("model"), client=client)
        assert (run.computed, Path("model").read_text()) == (computed, rate)


def test_the_stored_kinds_of_outputs_are_read(client):
    stored = Entry(
        b'\0inputs 1 [["presence", "out", "folder"], ["appended 2", "log", '
        b'"117392b54d47ebccad7d513a409d2a16c6fe712948994fcee8156e77b0a93a14"]]\nN.'
    )
    Path("out").mkdir()
    Path("log").write_text("abc")
    assert inputs.checked(stored) == Entry(b"N.")
    Path("log").write_text("a")
    assert isinstance(inputs.checked(stored), str)
