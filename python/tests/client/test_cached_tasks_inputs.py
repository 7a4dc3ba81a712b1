"""A cached call gives what the plain call gives, also after a change of the files that it reads."""

from __future__ import annotations

import contextlib
import functools
import os
import sqlite3
import subprocess
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from isthmus import Client
from isthmus_bridge.tasks.cached import inputs
from isthmus_bridge.tasks.cached.entries import Entry
from isthmus_bridge.tasks.cached.watching import Watch


def readers() -> dict[str, Callable[[Path], tuple[Any, ...]]]:
    """Local functions spare the executors the analysis of this module."""

    def unseen(name: object) -> bytes:
        """Read without Python's knowledge, as a compiled library does."""
        return subprocess.check_output(f"cat {name}", shell=True)

    def in_thread(folder: str) -> str:
        with ThreadPoolExecutor() as pool:
            return pool.submit(Path(folder, "a.txt").read_text).result()

    def optional(stem: str) -> str:
        with contextlib.suppress(FileNotFoundError):
            return Path(f"{stem}.txt").read_text()
        return ""

    return {
        "a path": lambda file: (Path.read_text, file),
        "a computed name": lambda file: (optional, str(file.with_suffix(""))),
        "a missing file": lambda file: (optional, str(file.with_name("b"))),
        "a thread": lambda file: (in_thread, str(file.parent)),
        "a listing": lambda file: (os.listdir, bytes(file.parent)),
        "a text": lambda file: (unseen, str(file)),
        "a pattern": lambda file: (unseen, f"{file.parent}/*.txt"),
        "a folder": lambda file: (lambda folder: unseen(f"{folder}/*"), file.parent),
        "a captured path": lambda file: (lambda: unseen(file),),
        "settings": lambda file: (lambda given: unseen(given.files[0]), SimpleNamespace(files=[file])),
    }


def check(client: Client, function: Callable[..., Any], *args: Any, cache: Any = True) -> None:
    """A miss, and so many hits that the client would answer the next call itself."""
    for expected in ["", *["cached"] * 4]:
        future = client.options(cache=cache).submit(function, *args)
        assert future.result() == function(*args)
        assert future.outcome is not None
        assert future.outcome.detail.partition("computed again: ")[0] == expected


@pytest.mark.parametrize("reader", readers())
def test_a_changed_file_is_a_miss(cluster: Client, tmp_path: Path, reader: str) -> None:
    (file := tmp_path / "a.txt").write_text("1")
    call = readers()[reader](file)
    check(cluster, *call)
    file.write_text("2")
    (tmp_path / "b.txt").write_text("3")
    check(cluster, *call)


def test_a_miss_names_the_folder_that_a_string_happens_to_name(cluster: Client, tmp_path: Path) -> None:
    check(cluster, len, str(tmp_path))
    (tmp_path / "unrelated").touch()
    future = cluster.options(cache=True).submit(len, str(tmp_path))
    future.result()
    assert future.outcome.detail == f"computed again: {tmp_path} has changed"


def test_brackets_in_the_folder_of_a_pattern_are_no_wildcard(cluster: Client, tmp_path: Path) -> None:
    def unseen(pattern: str) -> bytes:
        return subprocess.check_output(f"cat '{os.path.dirname(pattern)}'/*.txt", shell=True)

    (tmp_path / "run[1]").mkdir()
    for text in "1", "22":
        (tmp_path / "run[1]" / "a.txt").write_text(text)
        check(cluster, unseen, f"{tmp_path}/run[1]/*.txt")


def test_a_commit_of_sqlite_is_a_miss(cluster: Client, tmp_path: Path) -> None:
    def count(name: str) -> Any:
        with contextlib.closing(sqlite3.connect(name)) as reader:
            return reader.execute("select count(*) from sales").fetchone()

    with contextlib.closing(sqlite3.connect(tmp_path / "db", isolation_level=None)) as writer:
        writer.executescript("pragma synchronous=off; pragma journal_mode=wal; create table sales(net)")
        for _ in range(2):
            writer.execute("insert into sales values (1)")
            check(cluster, count, str(tmp_path / "db"), cache=tmp_path / "results")


def test_outputs_and_other_files_of_a_folder_do_not_count(cluster: Client, tmp_path: Path) -> None:
    def convert(folder: Path, log: Path, name: str) -> None:
        with log.open("a") as file:
            file.write((folder / name).read_text())

    for name in "abab":
        (tmp_path / name).write_text(name)
        cluster.options(cache=True).submit(convert, tmp_path, tmp_path / "log", name).result()
    assert (tmp_path / "log").read_text() == "ab"


def test_a_file_that_changes_during_the_call_is_named(cluster: Client, tmp_path: Path) -> None:
    (file := tmp_path / "a").write_text("1")
    future = cluster.options(cache=True).submit(lambda: (file.read_text(), os.system(f"echo 2 >>{file}")))
    future.result()
    assert f"not stored: OSError: {file} has changed" in str(future.outcome)


def test_a_list_of_files_that_is_too_long_to_search_is_not_trusted(tmp_path: Path) -> None:
    names = [str(tmp_path / str(number)) for number in range(10_001)]
    for existing, values, is_doubted in [(1, names, False), (2, names[:100], False), (2, names, True)]:
        Path(names[existing]).touch()
        watch = Watch(len, [values])
        watch.inputs()
        assert ("more than 10,000 values" in watch.doubt(())) == is_doubted


def test_a_path_that_is_built_from_the_current_folder_follows_it(tmp_path, monkeypatch):
    def total():
        return [file.read_text() for file in (Path.cwd() / "data").iterdir()]

    def answer(shop):
        monkeypatch.chdir(tmp_path / shop)
        future = client.options(cache=True).submit(total)
        return future.result(), future.outcome.detail

    for shop in ("north", "south"):
        (tmp_path / shop / "data").mkdir(parents=True)
        (tmp_path / shop / "data/sales.csv").write_text(shop)
    with Client(slots=1) as client:
        assert [answer(shop) for shop in ("north", "north", "south")] == [
            (["north"], ""),
            (["north"], "cached"),
            (["south"], "computed again: the current folder has changed"),
        ]


def variable_readers() -> dict[str, Callable[[str], Any]]:
    @functools.cache
    def remembered() -> str | None:
        return os.getenv("SHOP_REGION")

    return {
        "an item": lambda name: os.environ["SHOP_" + name],
        "getenv": lambda name: os.getenv(f"SHOP_{name}"),
        "bytes": lambda name: os.environb.get(f"SHOP_{name}".encode()),
        "a missing one": lambda name: f"SHOP_NEW_{name}" in os.environ,
        "the names": lambda _: sorted(one for one in os.environ if one.startswith("SHOP_")),
        "a copy": lambda name: os.environ.copy()["SHOP_" + name],
        "a library": lambda name: os.path.expandvars("$SHOP_" + name),
        "a program": lambda name: subprocess.check_output(f"echo $SHOP_{name}", shell=True),
        "a memo": lambda _: remembered(),
        "a memo that is filled": lambda _: [remembered()],
        "a function of Python": os.getenv,
    }


def test_each_variable_that_is_read_counts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def hits(**variables: str) -> list[str]:
        for name, value in variables.items():
            monkeypatch.setenv(name, value)
        with Client(slots=1) as client:
            cached = client.options(cache=tmp_path)
            futures = {way: cached.submit(read, "REGION") for way, read in readers.items()}
            client.gather(futures)
            return [way for way, future in futures.items() if future.outcome.detail == "cached"]

    readers = variable_readers()
    assert hits(SHOP_REGION="north") == []
    assert hits() == list(readers)
    assert hits(SSH_TTY="/dev/pts/77") == list(readers)
    assert hits(SHOP_REGION="south", SHOP_NEW_REGION="east", REGION="west") == []
    assert not any(b"south" in file.read_bytes().partition(b"]]\n")[0] for file in tmp_path.iterdir())


def test_version_1_is_read(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    digest = b"ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
    stored = b'\0inputs 1 [["file", "a", "%s"], ["names", "b", null]]\nN.' % digest
    monkeypatch.chdir(tmp_path)
    Path("a").write_text("abc")
    assert inputs.checked(Entry(stored)) == Entry(b"N.")


@pytest.mark.parametrize("kind", ["network", "program", "untracked"])
def test_a_stored_unseen_input_is_a_hit_only_if_it_is_trusted(kind: str) -> None:
    stored = Entry(b'\0inputs 1 [["%s", "", "unseen"]]\nN.' % kind.encode())
    assert inputs.checked(stored, [kind]) == Entry(b"N.")
    assert isinstance(inputs.checked(stored), str)
    assert inputs.checked(Entry(b'\0inputs 1 [["environment", "", "0"]]\nN.')) == "the environment"
