"""`isthmus run`. What holds for all engines is tested with Celery, which starts fastest."""

import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from backend_engines import SECONDS
from kit.cluster import BINARY, eventually, is_alive, temporary_cluster

import isthmus

celery_only = pytest.mark.engines("celery")
RUN = (sys.executable, "-m", "isthmus", "run")


@pytest.fixture(scope="module")
def address(engine, client):
    """A cluster of its own, because a driver worker would stay in the one that other tests share."""
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(engine.folder)
        with isthmus.Client(slots=0, backends=[engine.address]) as own:
            yield own.address


@pytest.fixture
def run(address):
    return [*RUN, "--drives", "celery", "--connect", address]


def finished(command, folder, given=b"", **settings):
    return subprocess.run(
        command, cwd=folder, input=given, capture_output=True, timeout=2 * SECONDS, check=False, **settings
    )


def started(command, folder):
    """Tests may run where SIGINT is ignored."""
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    return subprocess.Popen(["env", "--default-signal=INT", *command], cwd=folder, **pipes)


def fill(folder, files):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


def content(folder):
    return {str(path.relative_to(folder)): path.is_file() and path.read_bytes() for path in folder.rglob("*")}


SCRIPT = """
seq 300000; echo "$LETTER $(cat .env)" >&2; cat > empty/input; echo more >> log
rm -r old; mkdir -p new/inner; echo x > .state; echo true > tool; chmod +x tool; exit 7
"""


@celery_only
def test_a_program_does_what_it_does_in_a_copy_of_its_folder(run, tmp_path):
    plain, driven, given = tmp_path / "plain", tmp_path / "driven", os.urandom(1_300_000)
    for folder in (plain, driven):
        fill(folder, {"job.sh": SCRIPT, ".env": "secret", "log": "first\n", "old/inner/part": ""})
        (folder / "empty").mkdir()
    letter = {"env": {**os.environ, "LETTER": "Dear ${NAME}"}}
    expected = finished(["sh", "job.sh"], plain, given, **letter)
    done = finished(
        [*run, "--include", ".env", "--env", "LETTER", "--", "sh", "job.sh"], driven, given, **letter
    )
    assert (done.returncode, done.stdout == expected.stdout) == (7, True), done.stderr
    assert done.stderr.startswith(expected.stderr + b"isthmus: brought back .state, empty/input, log, tool\n")
    assert content(driven) == content(plain)
    assert os.access(driven / "tool", os.X_OK)


@celery_only
def test_ctrl_c_reaches_the_program_and_no_local_change_is_overwritten(run, tmp_path):
    fill(tmp_path, {"model": "sent", "notes": "sent", "big": "local", ".env": "", ".git/config": ""})
    script = (
        "trap 'echo saved | tee model big; rm notes; exit 5' INT; echo * .[a-z]*; while :; do sleep 1; done"
    )
    with started([*run, "--exclude", "b*", "--", "sh", "-c", script], tmp_path) as process:
        assert process.stdout.readline() == b"model notes .[a-z]*\n"
        fill(tmp_path, {"model": "edited", "notes": "edited"})
        process.send_signal(signal.SIGINT)
        output, errors = process.communicate(timeout=SECONDS)
    assert (process.returncode, output) == (5, b"saved\n")
    for words in (b"not sent: .env. ", b"model has changed meanwhile", b"big exists", b"notes has changed"):
        assert words in errors
    kept = {name: (tmp_path / name).read_text() for name in ("model", "notes", "big", "model.isthmus-1")}
    assert kept == {"model": "edited", "notes": "edited", "big": "local", "model.isthmus-1": "saved\n"}


@celery_only
@pytest.mark.parametrize("is_detached", [False, True])
def test_only_sent_links_are_followed_and_one_failure_costs_no_other_file(run, tmp_path, is_detached):
    folder, long = tmp_path / "project", "n" * 250
    fill(tmp_path, {"system/python": "system", "data/in": "rows", f"project/{long}": "local"})
    (folder / ".venv").symlink_to("../system")
    (folder / "data").symlink_to("../data")
    # The suffix for the program's version makes the long name too long.
    script = f"mkdir .venv; echo new | tee .venv/python {long} data/out z"
    done = finished([*run, *["--detach"] * is_detached, "--exclude", long, "--", "sh", "-c", script], folder)
    if is_detached:
        done = finished([*run, "--attach", done.stdout.decode().strip()], folder)
    assert content(tmp_path / "system") == {"python": b"system"}
    assert {(folder / name).read_text() for name in (".venv.isthmus-1/python", "data/out", "z")} == {"new\n"}
    assert (done.returncode, (tmp_path / "data/out").exists()) == (1, True)
    place = re.search(r"The rest is in (.*) on ", done.stderr.decode())[1]
    assert Path(place, long).read_text() == "new\n"


@celery_only
def test_the_program_ends_with_a_killed_command(run, tmp_path):
    with started([*run, "--", "sh", "-c", "sleep 600 & echo $$ $!; wait"], tmp_path) as process:
        processes = list(map(int, process.stdout.readline().split()))
        process.kill()
    assert len(processes) == 2
    eventually(lambda: not any(map(is_alive, processes)), "the end of the program", SECONDS)


@celery_only
@pytest.mark.parametrize(
    ("program", "status", "words"),
    [(["absent"], 127, b"absent cannot be started"), (["sh", "-c", "kill -9 $$"], 137, b"by signal 9")],
)
def test_the_exit_code_is_that_of_a_shell(run, tmp_path, program, status, words):
    done = finished([*run, "--", *program], tmp_path)
    assert (done.returncode, words in done.stderr) == (status, True), done.stderr


@celery_only
def test_a_detached_program_is_a_job_whose_files_come_back_later(run, address, tmp_path):
    gate, folder = tmp_path / "gate", tmp_path / "project"
    fill(folder, {"in": "rows"})
    script = f"until [ -e {gate} ]; do sleep 0.1; done; tee out < in"
    job = finished([*run, "--detach", "--", "sh", "-c", script], folder).stdout.decode().strip()
    with isthmus.Client(address) as other:
        assert other.job(job).status().state in {"waiting", "running"}
    gate.touch()
    done = finished([*run, "--attach", job], folder)
    assert (done.returncode, done.stdout, (folder / "out").read_text()) == (0, b"rows", "rows")


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        ("-- true", "give the engine of the program"),
        ("--drives ray python train.py", "put the program and its arguments after --"),
        ("--drives ray --backend dask -- true", "is not an address of ray"),
        ("--drives ray --detach -- true", "a job needs a cluster that outlasts"),
        ("--drives ray --env NOT_SET_HERE -- true", "no such variable"),
    ],
)
def test_a_wrong_command_line_says_what_to_do(arguments, words, capsys):
    from isthmus._commands.run.command import main

    with pytest.raises(SystemExit, match="2"):
        main(arguments.split())
    assert words in capsys.readouterr().err


@pytest.mark.full
def test_the_executable_starts_an_engine_and_passes_on_ctrl_c(tmp_path):
    script = (
        "import distributed, pathlib, time\n"
        "client = distributed.Client()\n"
        f"try: print('ready'); time.sleep({2 * SECONDS})\n"
        "finally: pathlib.Path('sum').write_text(str(client.submit(sum, [1, 2]).result()))"
    )
    options = ["--python", sys.executable, "--backend", "dask?slots=1", "--env", "A=1", "--env", "B=2"]
    with started([BINARY, "run", *options, "--", "python", "-c", script, "--python"], tmp_path) as process:
        assert process.stdout.readline() == b"ready\n", process.stderr.read()
        process.send_signal(signal.SIGINT)
        errors = process.communicate(timeout=SECONDS)[1]
    assert process.returncode == -signal.SIGINT, errors
    assert Path(tmp_path, "sum").read_text() == "3"


@pytest.mark.engines("ray")
@pytest.mark.usefixtures("client")
def test_a_ray_that_wants_a_token_is_named_as_the_cause(engine, tmp_path):
    without = {name: value for name, value in os.environ.items() if not name.startswith("RAY_AUTH")}
    done = finished([*RUN, "--backend", engine.address, "--", "true"], tmp_path, env=without)
    assert (done.returncode, b"RAY_AUTH_TOKEN" in done.stderr) == (1, True), done.stderr
    # A scheduler quotes this in the refusal of a driver, which comes only after 90 s.
    with temporary_cluster() as own:
        own.scheduler()
        backend = [sys.executable, "-m", "isthmus.backend_worker", engine.address, "--scheduler", own.address]
        wrong = {**os.environ, "RAY_AUTH_TOKEN": "wrong"}
        assert finished(backend, tmp_path, env=wrong).returncode == 1
        eventually(lambda: "RAY_AUTH_TOKEN" in own.log("scheduler"), "the report of the backend")
