"""The client and the executors on Python 3.14 from conda-forge, and on a Python built for old systems."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest
from client_support import HERE, ROOT

CONDA = ROOT / ".venv" / "conda"

#: Removes what a Python for old systems lacks, in every process that has it on its path.
SITE = """
import fcntl, mmap, os, select, signal

MISSING = {
    os: ("pidfd_open", "P_PIDFD", "memfd_create", "MFD_", "copy_file_range", "RWF_", "getrandom", "GRND_"),
    fcntl: ("F_ADD_SEALS", "F_GET_SEALS", "F_SEAL_"),
    mmap: ("MADV_FREE",),
    select: ("EPOLLEXCLUSIVE",),
    signal: ("pidfd_send_signal",),
}
for module, prefixes in MISSING.items():
    for name in dir(module):
        if name.startswith(prefixes):
            delattr(module, name)
"""

PROGRAM = """
import os, pickle, signal, time
from pathlib import Path
import isthmus

def describe(data):
    is_shared = "isthmus-value" in Path("/proc/self/maps").read_text()
    return hasattr(os, "pidfd_open"), is_shared, bytes(data)

data = bytearray(b"ab" * 2_000_000)
with isthmus.Client(slots=1) as client:
    assert not hasattr(os, "pidfd_open")
    for argument in (pickle.PickleBuffer(data), client.put(pickle.PickleBuffer(data))):
        assert client.submit(describe, argument).result(60) == (False, True, data)
    cluster = client.submit(os.getppid).result(60)
    pending = client.submit(time.sleep, 60)
    os.kill(cluster, signal.SIGKILL)
    print(pending.exception(60))
"""


def test_a_python_without_the_newer_system_calls(tmp_path: Path) -> None:
    (tmp_path / "sitecustomize.py").write_text(SITE)
    done = subprocess.run(
        [sys.executable, "-c", PROGRAM],
        env=os.environ | {"PYTHONPATH": str(tmp_path)},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    assert "the embedded cluster was killed by SIGKILL" in done.stdout


def run_in_conda(source: str, tmp_path: Path) -> list[str]:
    """The lines that a script prints in the conda environment."""
    python, script = CONDA / "bin" / "python", tmp_path / "script.py"
    script.write_text(source)
    sources = os.pathsep.join(str(ROOT / folder / "src") for folder in ("python", "bridge"))
    done = subprocess.run(
        [python, "-W", "error", script],
        env=os.environ | {"PYTHONPATH": f"{sources}{os.pathsep}{HERE}"},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    return done.stdout.splitlines()


NEEDS_LIBSTDCXX = """
import isthmus

def task():
    import sqlite3

    with open("/proc/self/maps") as maps:
        return {line.split()[-1].rpartition("/")[0] for line in maps if "libstdc++" in line}

with isthmus.Client(slots=1) as client:
    print(*client.submit(task).result(60))
"""


@pytest.mark.needs("conda")
def test_tasks_get_the_libstdcxx_of_a_conda_environment(tmp_path: Path) -> None:
    """Its SQLite uses ICU, which needs a newer libstdc++ than that of many systems."""
    assert run_in_conda(NEEDS_LIBSTDCXX, tmp_path) == [str((CONDA / "lib").resolve())]


LAZY_ANNOTATIONS = """
import dataclasses, functools, typing
import isthmus
from isthmus_bridge.pickles import by_value

@dataclasses.dataclass
class Data:
    frame: Frame
    @functools.cache
    def cached(value: Frame): return value

class Row(typing.TypedDict):
    count: int

class Point(typing.NamedTuple):
    x: Frame

calls = []

def helper(x: Frame | None) -> Row:
    calls.append(x)
    return Row(count=len(calls))

@isthmus.task
def task(x: Frame) -> Data:
    return Data(helper(x)), Point(x), Row.__annotations__

def hint():
    return typing.get_type_hints(helper, localns={"Frame": str})["x"]

if __name__ == "__main__":
    pickled, dumps = [], by_value.dumps
    by_value.dumps = lambda *args, **how: pickled.append(1) or dumps(*args, **how)
    with isthmus.Client(slots=1) as client:
        print(*[task.submit(n).result(60) for n in range(20)][-1])
        print(len(pickled) <= 3)
        print(client.submit(hint).result(60))
        Frame = bytes
        print(client.submit(hint).result(60))
"""


@pytest.mark.needs("conda")
def test_lazy_annotations_of_a_script(tmp_path: Path) -> None:
    assert run_in_conda(LAZY_ANNOTATIONS, tmp_path) == [
        "Data(frame={'count': 20}) Point(x=19) {'count': <class 'int'>}",
        "True",
        "str | None",
        "bytes | None",
    ]


INTERRUPTS = """
import os
import isthmus
from isthmus._session.task_table import outcome_lock
from signal_injector import SignalInjector

def interrupt(_):
    raise KeyboardInterrupt

def submit():
    client.submit(eval("lambda: 1")).add_done_callback(id)

with isthmus.Client(slots=1) as client:
    injector, ledger, is_left = SignalInjector(interrupt), client._engine.ledger, True
    while is_left:
        try:
            is_left = injector(submit)
        except KeyboardInterrupt:
            pass
        locks = ledger.lead_lock, ledger.link_lock, ledger.outbox_lock, outcome_lock
        if any(lock._is_owned() for lock in locks) or not ledger.functions_lock.acquire(timeout=30):
            print("a lock is held after", injector.place, flush=True)
            os._exit(0)
        ledger.functions_lock.release()
    print(len(injector) > 100, client.submit(pow, 2, 3).result(60))
"""


@pytest.mark.needs("conda")
def test_an_interrupt_leaves_no_lock_held_on_python_3_14(tmp_path: Path) -> None:
    assert run_in_conda(INTERRUPTS, tmp_path) == ["True 8"]
