"""Programs as tasks: their arguments, input and output, and that none of their processes is left."""

from __future__ import annotations

import os
import pickle
import signal
import subprocess
import sys
from concurrent.futures import CancelledError

import pytest
from kit.cluster import BINARY, eventually, is_alive

import isthmus
from isthmus import Client, CommandFailed, CommandResult, command

#: Writes the ids of its executor, of itself, of a child, and of an orphan in a session of its own.
FAMILY = """
sleep 600 & child=$!
orphan=$(setsid sh -c 'sleep 600 >/dev/null & echo $!')
echo $PPID $$ $child $orphan > "$0.new"; mv "$0.new" "$0"
"""


@pytest.fixture(scope="module")
def client():
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("ISTHMUS_BINARY", str(BINARY))
        with Client(slots=2) as made:
            yield made


def shell(script, *args, **settings):
    return command("sh", "-c", script, *args, **settings)


def family(path):
    eventually(path.exists, "the command has started its processes")
    executor, *processes = map(int, path.read_text().split())
    assert len(processes) == 3
    return executor, processes


def without_python(cluster, *arguments):
    options = ("--connect", cluster.address, "--slots", "1", "--no-python")
    cluster.start("worker", "worker", *options, *arguments)
    eventually(cluster.nodes, "the worker joins")


def test_arguments_reach_the_program_unchanged(client, tmp_path):
    later = client.submit(list, ("x y", 7))
    show = command("printf", "%s|", "$HOME; *", "", tmp_path, b"\xff")
    done = client.submit(show, 1.5, later, os.fsdecode(b"\xfe")).result()
    assert isinstance(done, CommandResult)
    assert done.stdout == b"$HOME; *||%s|\xff|1.5|x y|7|\xfe|" % bytes(tmp_path)
    assert (done.returncode, done.stderr) == (0, b"")


@pytest.mark.parametrize("script", [r"printf 'M\374ller'", r"printf 'M\374ller' >&2"])
def test_text_that_is_not_in_utf_8_is_an_error_as_in_subprocess(client, script):
    with pytest.raises(UnicodeDecodeError):
        subprocess.run(["sh", "-c", script], capture_output=True, encoding="utf-8", check=True)
    with pytest.raises(UnicodeDecodeError, match="of sh is not in UTF-8"):
        client.submit(command("sh", "-c", script, text=True)).result()


def test_standard_error_is_not_cut_inside_a_character(client):
    script = "import os; os.fdopen(2, 'wb').write('€'.encode() * 400_000)"
    assert client.submit(command(sys.executable, "-c", script, text=True)).result().stderr.endswith("€€")


def test_input_environment_and_folder(client, tmp_path):
    program = tmp_path / "program"
    program.write_text('#!/bin/sh\ncat; echo " $A $B ${HOME-none} $(pwd -P)"\n')
    program.chmod(0o700)
    run = command("./program", input="é", env={"A": 1, "HOME": None}, cwd=tmp_path, text=True)
    assert client.submit(run, env={"B": "b"}).result().stdout == f"é 1 b none {tmp_path.resolve()}\n"
    assert client.submit(command("program", env={"PATH": f"{tmp_path}:/usr/bin:/bin"})).result().stdout
    assert client.submit(shell('cat; echo "${A-none}"')).result().stdout == b"none\n"


def test_large_values_pass_between_commands_and_functions(client):
    data = os.urandom(5 << 20)
    packed = client.submit(command("gzip", "-1", input=client.submit(bytes, data)))
    unpacked = client.submit(command("gzip", "-d"), input=packed)
    assert client.submit(lambda done: len(done["stdout"]), unpacked).result() == len(data)
    assert unpacked.result().stdout == data
    assert client.submit(command("true", input=data)).result().returncode == 0


def test_map_runs_one_program_for_each_element(client):
    results = client.map(command("expr", text=True), range(1, 41), "+" * 40, range(40), chunksize=8)
    assert [int(done.stdout) for done in results] == list(range(1, 80, 2))


def test_a_failure_has_the_status_and_the_end_of_standard_error(client):
    script = "seq 500000 >&2; echo last > /dev/stderr; exit 3"
    future = client.submit(shell(script))
    for error in (future.exception(), client.submit(len, future).exception()):
        assert isinstance(error, CommandFailed)
        assert pickle.loads(pickle.dumps(error)).returncode == 3
        assert error.stderr.endswith("500000\nlast")
    assert future.output.stderr.endswith("500000\nlast\n")
    done = client.submit(shell(script, check=False)).result()
    note, _, kept = done.stderr.partition(b"\n")
    missing = sum(len(f"{number}\n") for number in range(1, 500_001)) + len("last\n") - (1 << 20)
    assert (done.returncode, len(kept)) == (3, 1 << 20)
    assert note.decode() == f"[{missing} bytes before this were not kept]"


def test_a_script_that_signals_its_group_does_not_end_its_executor(client):
    future = client.submit(shell("kill 0"))
    assert future.exception().returncode == -signal.SIGTERM
    assert future.outcome.attempt == 1


@pytest.mark.parametrize(
    ("wrong", "words"),
    [
        (command("no-such-program"), 'no program "no-such-program"'),
        (command("echo hello"), "there is no shell"),
        (command("/etc/passwd"), "not an executable file"),
        (command("true", cwd="/no/such"), "no folder /no/such"),
        (command("true", "x" * 200_000), "too long"),
        (command("true", env={"ISTHMUS_EXECUTOR_LIFE": None}), "cannot set"),
    ],
    ids=range(6),
)
def test_what_cannot_start_says_why(client, wrong, words):
    with pytest.raises(isthmus.TaskNotLoadable, match=words):
        client.submit(wrong).result()


def test_bad_input_is_refused(client):
    for wrong in (
        lambda: command(""),
        lambda: command("echo", None),
        lambda: command("echo", "a\0"),
        lambda: command("echo", env={"A=": "b"}),
        lambda: command("cat", input=3),
        lambda: client.submit(command("echo"), shell=True),
        lambda: client.options(mode="thread", concurrency=4).submit(command("echo")),
        lambda: client.options(cache=True).submit(command("echo")),
    ):
        with pytest.raises((TypeError, ValueError), match=r"command|variable"):
            wrong()
    with pytest.raises(isthmus.TaskNotLoadable, match="argument 1 of the command is a map"):
        client.submit(command("echo"), client.submit(dict)).result()


def test_endless_output_is_stopped(client):
    with pytest.raises(isthmus.NotSerializable, match="more than 256 MiB"):
        client.submit(command("yes")).result()


def test_children_do_not_outlive_their_command(client, tmp_path):
    client.submit(shell(FAMILY, tmp_path / "ids")).result()
    assert not any(map(is_alive, family(tmp_path / "ids")[1]))


def test_a_cancelled_command_may_clean_up(client, tmp_path):
    script = f"""trap 'echo > "$0.clean"; exit' TERM; {FAMILY} wait"""
    future = client.options(grace=30).submit(shell(script, tmp_path / "ids"))
    executor, processes = family(tmp_path / "ids")
    future.cancel(running=True)
    with pytest.raises(CancelledError):
        future.result()
    eventually(lambda: not any(map(is_alive, processes)), "all processes end")
    assert (tmp_path / "ids.clean").exists()
    assert is_alive(executor)


@pytest.mark.timing
def test_a_command_that_ignores_its_timeout_is_killed(client, tmp_path):
    future = client.options(timeout=1).submit(shell(f"trap '' TERM; {FAMILY} wait", tmp_path / "ids"))
    with pytest.raises(isthmus.TaskTimeout):
        future.result()
    processes = family(tmp_path / "ids")[1]
    eventually(lambda: not any(map(is_alive, processes)), "all processes end")


def test_commands_serve_queues_and_schedules(client, tmp_path):
    queue = client.queue("files")
    queue.serve(command("touch", cwd=tmp_path))
    queue.put("served")
    schedule = client.schedule("tick", 0.05, command("touch"), tmp_path / "ticked")
    eventually(lambda: {path.name for path in tmp_path.iterdir()} == {"served", "ticked"}, "both have run")
    assert schedule.remove()


@pytest.mark.parametrize("victim", ["executor", "worker"])
def test_no_process_is_left_after_a_kill(cluster, tmp_path, victim):
    cluster.scheduler()
    without_python(cluster, "--commands", "--gpus", "3,5")
    client = cluster.client()
    gpus = client.options(resources={"gpu": 2}).submit(command("printenv", "CUDA_VISIBLE_DEVICES"))
    assert gpus.result().stdout == b"3,5\n"
    future = client.options(idempotent=False).submit(
        shell(f"{FAMILY} exec env -i sleep 600", tmp_path / "ids")
    )
    executor, processes = family(tmp_path / "ids")
    if victim == "worker":
        cluster.kill("worker")
    else:
        os.kill(executor, signal.SIGKILL)
        assert isinstance(future.exception(), isthmus.ExecutorCrashed)
        assert client.submit(command("true")).result().returncode == 0
    eventually(lambda: not any(map(is_alive, [executor, *processes])), "all processes end")


def test_a_worker_of_swift_functions_runs_no_commands(cluster):
    cluster.scheduler("--unservable-grace", "0")
    without_python(cluster, "--swift", str(BINARY.with_name("TestFunctions")))
    with pytest.raises(isthmus.TaskRefused, match="--commands"):
        cluster.client().submit(command("true")).result()


@pytest.mark.parametrize("kind", [CommandFailed, isthmus.IsthmusError, Exception, KeyError])
def test_retry_on_knows_the_class_of_a_failed_command(client, kind):
    future = client.options(retries=1, retry_on=kind).submit(command("false"))
    assert isinstance(future.exception(60), CommandFailed)
    assert future.outcome.attempt == (1 if kind is KeyError else 2)


def test_retry_on_knows_a_class_by_the_module_that_stored_options_name(client):
    def run_false():
        isthmus.get_client().submit(command("false")).result()

    chosen = client.options(retries=1, retry_on="isthmus._command_outcomes.CommandFailed")
    for future in (chosen.submit(command("false")), chosen.submit(run_false)):
        assert isinstance(future.exception(60), CommandFailed)
        assert future.outcome.attempt == 2
