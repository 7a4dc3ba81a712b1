"""Debuggers in the script of a driver, as a command and under `isthmus run`. Celery stands for all."""

import subprocess
import sys
from contextlib import closing

import pytest
from backend_engines import SECONDS
from kit.cluster import ROOT

import isthmus

pytestmark = pytest.mark.engines("celery")

SCRIPT = """
import multiprocessing, pdb, sys
def child():
    pdb.Pdb().set_trace()
    print("child")
x = 1
breakpoint()
try:
    1 / 0
except ZeroDivisionError:
    pdb.post_mortem()
process = multiprocessing.get_context("fork").Process(target=child)
process.start()
process.join()
print("value", x)
"""
PROMPT = "(Pdb) "


@pytest.fixture(scope="module")
def driving(engine, client):
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(engine.folder)
        with isthmus.Client(slots=0, backends=[engine.address]) as own:
            yield own.options(drives=engine.name, timeout=SECONDS)


@pytest.fixture
def script(tmp_path):
    (tmp_path / "program.py").write_text(SCRIPT)
    return tmp_path / "program.py"


@pytest.fixture
def terminal(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(ROOT / "python/tests/support")
    monkeypatch.chdir(tmp_path)
    from terminal_support import Terminal

    def start(text):
        (tmp_path / "main.py").write_text(text)
        return closing(Terminal(tmp_path / "main.py"))

    return start


def run_arguments(driving):
    return ["-m", "isthmus", "run", "--drives", "celery", "--connect", driving.client.address, "--", "python"]


def converse(screen):
    for command in ("x = 10", "c", "p x * 11"):
        screen.until(PROMPT)
        screen.types(command)
    screen.until("110")
    for _ in range(2):
        screen.until(PROMPT)
        screen.types("c")
    screen.until("child\r\nvalue 10")
    assert screen.ended() == 0


def test_a_command_stops_at_the_terminal_of_its_client(driving, script, terminal):
    main = f"""if True:
        import isthmus
        view = isthmus.Client({driving.client.address!r}).options(drives="celery")
        print(view.submit(isthmus.command("python", {str(script)!r}, text=True)).result().stdout)
    """
    with terminal(main) as screen:
        converse(screen)


def test_so_does_isthmus_run(driving, script, terminal):
    arguments = [sys.executable, *run_arguments(driving), script.name]
    with terminal(f"import os; os.execv({sys.executable!r}, {arguments})") as screen:
        converse(screen)


def test_without_a_terminal_a_script_takes_its_input_and_then_goes_on(driving, script):
    result = driving.submit(isthmus.command("python", script, text=True)).result(SECONDS)
    assert (result.stdout, result.stderr.count("passed the breakpoint")) == ("child\nvalue 1\n", 3)
    command = [sys.executable, *run_arguments(driving), script.name]
    output = subprocess.check_output(
        command, input=b"x = 7\np x * 11\nc\n", cwd=script.parent, timeout=SECONDS
    )
    assert b"(Pdb) 77\n" in output
    assert output.endswith(b"child\nvalue 7\n")
