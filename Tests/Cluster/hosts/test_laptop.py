"""The guides' examples run from a laptop that has the pure wheel, and reaches only the scheduler's port."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest
from kit.cluster import DEADLINE_SECONDS, ROOT, SUPPORT
from kit.lab import connect, open_lab

import isthmus

PAGES = [page for folder in ("guides", "graphs") for page in sorted((ROOT / "docs" / folder).glob("*.md"))]
GUIDES = [page for page in PAGES if "\n>>> " in page.read_text()]


@pytest.fixture(scope="module")
def laptop():
    with open_lab() as lab:
        lab.cluster("w1", "w2")
        laptop = lab["laptop"]
        pip = [sys.executable, "-m", "pip", "install", "--no-deps", "--no-index", "--no-build-isolation"]
        command = [*pip, "--no-compile", "--target", laptop.disk / "site", ROOT]
        subprocess.run(command, env=os.environ | {"ISTHMUS_CLIENT_ONLY": "1", "PATH": ""}, check=True)
        (laptop.disk / "site/sitecustomize.py").write_text((SUPPORT / "like_a_mac.py").read_text())
        del laptop.environment["ISTHMUS_BINARY"]
        laptop.environment |= {"PYTHONPATH": "/tmp/site", "PATH": f"/tmp/site/bin:{os.defpath}"}
        yield laptop


def test_the_wheel_is_pure_and_says_that_it_starts_no_cluster(laptop):
    def program():
        try:
            isthmus.Client()
        except isthmus.ClusterError as error:
            return isthmus.__file__, hasattr(os, "eventfd"), str(error)

    (wheel,) = laptop.disk.glob("site/isthmus-*.dist-info/WHEEL")
    assert "Tag: py3-none-any" in wheel.read_text()
    file, has_eventfd, refusal = laptop.call(program).result()
    assert (file, has_eventfd) == ("/tmp/site/isthmus/__init__.py", False)
    assert "can only connect to a cluster" in refusal


def test_the_command_has_only_the_doctor(laptop):
    laptop.give_keys("client.key")
    doctor = laptop.start("isthmus", "doctor", "tcp://head:7077", "--keys", "keys/client.key")
    status = laptop.start("isthmus", "status")
    assert (doctor.wait(), status.wait()) == (0, 1), doctor.log
    assert "only a client" in status.log


def test_code_and_folders_of_the_home_reach_the_workers(laptop):
    (laptop.home / "settings").mkdir()
    (laptop.home / "settings/rate").write_text("19")
    (laptop.home / "rates.py").write_text("def rate(): return int(open('rate').read())")

    def program():
        import rates

        with connect(py_modules=["~/rates.py"], working_dir="~/settings") as client:
            return client.submit(rates.rate).result()

    assert laptop.call(program).result() == 19


def test_a_celery_application_also_needs_the_port_of_its_results(laptop):
    url = laptop.lab["store"].redis()
    for name in ("laptop", "w1", "w2"):
        (laptop.lab[name].home / "shop.py").write_text(
            f"import celery, isthmus\napp = celery.Celery('shop', backend={url!r})\n"
            "isthmus.celery.install(app, 'tcp://head:7077', keys='~/keys/client.key')\n"
            "@app.task\ndef add(x, y): return x + y\n"
        )

    def program():
        from shop import add

        return (add.s(1, 2) | add.s(4)).delay().get(60)

    try:
        laptop.mend()
        laptop.cut(but_to_ports=[7077, 6379])
        assert laptop.call(program).result() == 7
    finally:
        laptop.mend()
        laptop.cut(but_to_ports=[7077])


def test_large_values_travel_both_ways(laptop):
    def program():
        import numpy as np

        with connect() as client:
            cache = client.cache("large")
            cache["ones"] = np.ones(1 << 20)
            return int(client.submit(np.negative, client.put(cache["ones"])).result().sum())

    assert laptop.call(program).result() == -(1 << 20)


@pytest.fixture(scope="module")
def reader(laptop):
    """One process runs all guides, each with a client of its own, because imports take most of their time."""

    def program():
        import ast
        import doctest
        import re
        import sys

        for name, page in map(ast.literal_eval, sys.stdin):
            text = re.sub(r"(?m)^```.*", "", page)
            text = re.sub(r"(isthmus\.)?Client\(slots=1,? ?", "connect(", text)
            with connect() as client:
                names = {"__name__": "__main__", "isthmus": isthmus, "client": client, "connect": connect}
                examples = doctest.DocTestParser().get_doctest(text, names, name, None, 0)
                counts = doctest.DocTestRunner(optionflags=doctest.IGNORE_EXCEPTION_DETAIL).run(examples)
            print(f"the guide {name} gave {tuple(counts)}")

    running = laptop.call(program)
    yield running
    running.nsenter.stdin.close()
    running.result()


@pytest.mark.parametrize("page", GUIDES, ids=lambda page: page.stem)
@pytest.mark.long_cases("machine-learning", "dask")
def test_the_examples_of_a_guide(reader, page):
    text, start = page.read_text(), len(reader.log)
    reader.nsenter.stdin.write(f"{(page.stem, text)!r}\n".encode())
    counts = reader.says(f"the guide {page.stem} gave ", 2 * DEADLINE_SECONDS).rpartition(" gave ")[2]
    assert counts == str((0, text.count("\n>>> "))), reader.log[start:]
