"""The script of a driver is started again, drained and inspected like any task. Celery stands for all."""

import os
import signal
import sys
from pathlib import Path
from textwrap import dedent
from types import SimpleNamespace

import pytest
from backend_engines import SECONDS
from kit.cluster import eventually, is_alive, temporary_cluster

import isthmus
from isthmus._services import stacks
from isthmus._tasks.owner import engine_of
from isthmus_bridge.drivers.program import Program

pytestmark = pytest.mark.engines("celery")

PRELUDE = """
import os, pathlib, signal, sys, time
folder = pathlib.Path(sys.argv[1])
def begin():
    with open(folder / "starts", "a") as file:
        print(os.getpid(), file=file)
def wait_for_gate():
    begin()
    while not (folder / "gate").exists():
        time.sleep(0.02)
"""


@pytest.fixture(scope="module")
def driving(engine, client):
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(engine.folder)
        with isthmus.Client(slots=1, backends=[engine.address]) as own:
            yield own.options(drives=engine.name, timeout=SECONDS)


def script(folder, text, *before, **settings):
    (folder / "program.py").write_text(PRELUDE + dedent(text))
    return isthmus.command(*before, sys.executable, folder / "program.py", folder, text=True, **settings)


def starts(folder):
    path = Path(folder, "starts")
    return list(map(int, path.read_text().split())) if path.exists() else []


def stack_with(future, words):
    return eventually(lambda: words in (text := future.stack()) and text, words, SECONDS)


def test_a_killed_script_starts_again(driving, tmp_path):
    future = driving.submit(script(tmp_path, "wait_for_gate(); print('done')"))
    os.kill(eventually(lambda: starts(tmp_path), "the start", SECONDS)[0], signal.SIGKILL)
    eventually(lambda: len(starts(tmp_path)) == 2, "the second start", SECONDS)
    (tmp_path / "gate").touch()
    assert future.result(SECONDS).stdout == "done\n"


def test_errors_and_plain_commands_do_not_start_again(driving, tmp_path):
    killed = "begin(); os.kill(os.getpid(), signal.SIGTERM)"
    for view, text, error, words in (
        (driving.options(idempotent=False), killed, isthmus.ExecutorCrashed, "SIGTERM"),
        (driving, "begin(); raise KeyboardInterrupt", isthmus.CommandFailed, "KeyboardInterrupt"),
        (driving.client, killed, isthmus.CommandFailed, "exit status -15"),
    ):
        with pytest.raises(error, match=words):
            view.submit(script(tmp_path, text)).result(SECONDS)
    assert len(starts(tmp_path)) == 3


def test_the_stack_of_a_script_that_takes_all_signals(driving, tmp_path):
    text = """
        import asyncio, threading
        got = []
        for number in signal.valid_signals() - {signal.SIGKILL, signal.SIGSTOP}:
            signal.signal(number, lambda number, _: got.append(number))
        async def napping():
            await asyncio.sleep(600)
        async def main():
            nap = asyncio.create_task(napping())
            await asyncio.to_thread(wait_for_gate)
        asyncio.run(main())
        print(got, threading.active_count())
    """
    future = driving.submit(script(tmp_path, text, "sh", "-c", '"$@"; true', "sh", env={"PYTHONDEVMODE": 1}))
    eventually(lambda: starts(tmp_path), "the start", SECONDS)
    stack = stack_with(future, "in wait_for_gate")
    assert 'program.py", line 21, in <module>' in stack
    assert "in napping" in stack
    (tmp_path / "gate").touch()
    assert future.result(SECONDS) == {"returncode": 0, "stdout": "[] 1\n", "stderr": ""}


def test_the_stack_of_a_script_that_holds_the_gil(driving, tmp_path):
    future = driving.submit(script(tmp_path, "def maß_数(): sum(range(10**14))\nbegin(); maß_数()"))
    try:
        stack = stack_with(future, "in maß_数")
        assert stack.index("holds the GIL") < stack.index("in <module>") < stack.index("in maß_数")
        assert is_alive(*starts(tmp_path))
    finally:
        future.cancel(running=True)


def test_the_stack_of_the_program_of_isthmus_run(driving, tmp_path):
    script(tmp_path, "wait_for_gate()")
    program = driving.actor(Program, [sys.executable, tmp_path / "program.py", tmp_path], False)
    try:
        program.exchange([], None).result(SECONDS)
        actor = SimpleNamespace(
            stack=lambda: stacks.stack(engine_of(driving.client), program.actor_id, False)
        )
        assert "compiled code" not in stack_with(actor, "in wait_for_gate")
    finally:
        program.kill()


def test_a_program_that_is_not_python_has_no_stack_and_goes_on(driving, tmp_path):
    loop = f"touch {tmp_path}/shell; until test -e {tmp_path}/gate; do sleep 0.05; done"
    future = driving.submit(script(tmp_path, f"os.execvp('sh', ['sh', '-c', {loop!r}])"))
    eventually((tmp_path / "shell").exists, "the shell", SECONDS)
    assert "(sh)" in stack_with(future, "Only Python code has a stack")
    (tmp_path / "gate").touch()
    assert future.result(SECONDS).returncode == 0


@pytest.mark.usefixtures("client")
@pytest.mark.parametrize("is_patient", [True, pytest.param(False, marks=pytest.mark.long)])
def test_a_backend_that_gets_sigterm_waits_for_its_scripts(engine, tmp_path, monkeypatch, is_patient):
    text = "wait_for_gate(); import celery; print(celery.signature('shop.add').delay(1, 2).get())"
    monkeypatch.chdir(engine.folder)
    with temporary_cluster() as own:
        own.scheduler()
        timeout = str(SECONDS if is_patient else 0.1)
        own.worker("--backend", engine.address, "--drain-timeout", timeout, name="backend")
        view, backend = own.client().options(drives="celery"), own.processes["backend"]
        future = view.submit(script(tmp_path, text))
        eventually(lambda: starts(tmp_path), "the start", SECONDS)
        own.expected_dead.add("backend")
        backend.terminate()
        if is_patient:
            eventually(lambda: [one.state for one in view.client.nodes()] == ["draining"], "the drain")
        else:
            backend.wait(SECONDS)
            own.worker("--backend", engine.address, name="next")
            eventually(lambda: len(starts(tmp_path)) == 2, "the second start", SECONDS)
        (tmp_path / "gate").touch()
        assert future.result(SECONDS).stdout == "3\n"
        assert backend.wait(SECONDS) == 0
        assert len(starts(tmp_path)) == (1 if is_patient else 2)
