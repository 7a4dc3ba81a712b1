"""A cached call gives what the call itself would in the working folder that this run has."""

from __future__ import annotations

import contextlib
import importlib
import os
import sqlite3
import subprocess
from pathlib import Path

import pytest

from isthmus import Client

SHOP = """
import functools, os, sqlite3

@functools.cache
def connection():
    return sqlite3.connect(os.path.abspath("shop" + ".db"), isolation_level=None)

def add(item):
    connection().execute("insert into items values (?)", [item])
"""


@pytest.fixture
def run(tmp_path):
    """Starts a program with a cluster of its own. All have one folder of results."""
    (tmp_path / "sent" / "data").mkdir(parents=True)

    @contextlib.contextmanager
    def run():
        with Client(slots=1, working_dir=tmp_path / "sent") as client:

            def ask(function):
                future = client.options(cache=str(tmp_path / "results")).submit(function)
                assert future.result() == client.submit(function).result()
                return future.outcome.detail.partition("computed again: ")[0]

            yield client, ask

    return run


def test_a_database_that_an_earlier_task_has_opened(run, tmp_path):
    (tmp_path / "sent" / "shop.py").write_text(SHOP)
    with contextlib.closing(sqlite3.connect(tmp_path / "sent" / "data" / "empty")) as empty:
        empty.execute("create table items (name)")

    def items():
        import shop

        return shop.connection().execute("select * from items").fetchall()

    for first in "ac":
        with run() as (client, ask):
            client.submit(lambda: Path("shop.db").write_bytes(Path("data/empty").read_bytes())).result()
            for item in (first, "b"):
                client.submit(lambda item: importlib.import_module("shop").add(item), item).result()
                assert [ask(items), ask(items)] == ["", "cached"]


def test_a_file_that_was_missing(run):
    def guarded():
        return Path("out.txt").read_text() if os.path.exists("out.txt") else None

    with run() as (client, ask):
        assert [ask(guarded), ask(guarded)] == ["", "cached"]
        client.submit(Path("out.txt").write_text, "new").result()
        assert ask(guarded) == ""


def test_a_settings_file_that_a_library_looks_for(run, tmp_path):
    def looks():
        return subprocess.getoutput("ls *.ini")

    for name, detail in [("a.csv", ""), ("b.csv", "cached"), ("settings.ini", "")]:
        (tmp_path / "sent" / name).touch()
        with run() as (_, ask):
            assert ask(looks) == detail


def test_shipped_files_count_by_their_content_in_each_run(run, tmp_path):
    def by_whole_path():
        return [path.read_text() for path in Path.cwd().glob("*/*")]

    def by_a_child():
        return subprocess.check_output(["grep", "-rh", "", "data"])

    for content, detail in [("1", ""), ("1", "cached"), ("2", "")]:
        (tmp_path / "sent" / "data" / "one").write_text(content)
        with run() as (_, ask):
            assert [ask(by_whole_path), ask(by_a_child)] == [detail] * 2
