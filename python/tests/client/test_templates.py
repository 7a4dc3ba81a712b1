"""Executors are forked from a template, and are still what a new `python` would be."""

from __future__ import annotations

import os
import random
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from kit.cluster import eventually, is_alive, templates_of

from isthmus import Client, ClusterError

WAIT = 60


def look() -> tuple[int, float]:
    assert os.getsid(0) == os.getpid()
    assert os.environ["ISTHMUS_EXECUTOR_LIFE"] in Path("/proc/self/environ").read_text()
    return os.getppid(), random.random()


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A folder from which the cluster imports."""
    monkeypatch.syspath_prepend(tmp_path)
    return tmp_path


def test_executors_are_children_of_the_worker_and_outlive_their_template() -> None:
    with Client(slots=2, max_tasks_per_child=1) as client:
        parents, numbers = zip(*[client.submit(look).result(WAIT) for _ in range(6)], strict=True)
        [worker] = set(parents)
        assert len(set(numbers)) == 6
        [template] = templates_of(worker)
        with client.actor(lambda: [os.getpid()]) as actor:
            process = actor.copy().result(WAIT)
            os.kill(template, signal.SIGKILL)
            assert {client.submit(look).result(WAIT)[0] for _ in range(6)} == {worker}
            assert actor.copy().result(WAIT) == process
        [template] = templates_of(worker)
    eventually(lambda: not is_alive(template), "the template ends with its worker")


def test_variables_that_python_reads_at_its_start_take_effect() -> None:
    source = "print(hash('word'), __debug__)"
    variables = {"PYTHONHASHSEED": "7", "PYTHONOPTIMIZE": "1"}
    plain = subprocess.check_output([sys.executable, "-c", source], env=os.environ | variables, text=True)
    with Client(slots=1) as first, Client(first.address, env=variables) as client:
        assert client.submit(eval, "f'{hash(\"word\")} {__debug__}'").result(WAIT) == plain.strip()


def test_a_preloaded_module_is_imported_once_until_it_is_edited(folder: Path) -> None:
    def seen() -> tuple[int, int, float]:
        module = sys.modules["shop_rates"]
        return module.PROCESS, module.RATE, module.numpy.random.random()

    source = "import os, numpy.random\nPROCESS = os.getpid()\nRATE = "
    (folder / "shop_rates.py").write_text(source + "19")
    with Client(slots=1, preload=["shop_rates"], max_tasks_per_child=1) as client:
        processes, rates, numbers = zip(*[client.submit(seen).result(WAIT) for _ in range(4)], strict=True)
        assert (len(set(processes)), set(rates), len(set(numbers))) == (1, {19}, 4)
        (folder / "shop_rates.py").write_text(source + "21.0")
        eventually(lambda: client.submit(seen).result(WAIT)[1] == 21, "a new executor has the edit")
        with (
            Client(client.address, py_modules=[folder / "shop_rates.py"]) as other,
            pytest.raises(Exception, match="shop_rates as the worker has preloaded it"),
        ):
            other.submit(seen).result(WAIT)


@pytest.mark.parametrize("module", ["shop_log", "sitecustomize"])
def test_files_in_cycles_of_the_template_are_written_when_an_executor_ends(folder: Path, module: str) -> None:
    def write() -> None:
        log = sys.modules[module].Log
        log.early.write("early")
        log.late = open(folder / "late", "w")  # noqa: SIM115 - the executor's end has to close it
        log.late.write("late")

    (folder / f"{module}.py").write_text(f"class Log:\n    early = open({str(folder / 'early')!r}, 'a')\n")
    with Client(slots=1, preload=[module]) as client:
        client.submit(write).result(WAIT)
    assert [(folder / name).read_text() for name in ("early", "late")] == ["early", "late"]


@pytest.mark.parametrize(
    ("source", "words"),
    [
        ("import socket; pair = socket.socketpair()", "leaves a socket"),
        ("import threading; threading.Thread(target=threading.Event().wait).start()", "leaves a thread"),
        ("file = open(__file__)", "shop_link.py open"),
        ("import shop_absent", "cannot preload shop_link .*shop_absent"),
    ],
)
def test_a_module_that_cannot_be_shared_is_refused(folder: Path, source: str, words: str) -> None:
    (folder / "shop_link.py").write_text(source)
    with pytest.raises(ClusterError, match=words), Client(slots=1, preload=["shop_link"]) as client:
        client.submit(abs, 1).result(WAIT)


def test_each_executor_has_the_thread_that_a_sitecustomize_starts(folder: Path) -> None:
    (folder / "sitecustomize.py").write_text(
        "import threading\nagent = threading.Thread(target=threading.Event().wait, daemon=True)\n"
        "agent.start()\nthreading.agent = agent\n"
    )
    with Client(slots=1) as client:
        assert client.submit(lambda: sys.modules["threading"].agent.is_alive()).result(WAIT)
