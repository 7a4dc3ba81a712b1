"""A Python that a driver starts is redirected to the engine, or it is named in a warning."""

import os
import subprocess
import sys

import pytest

from isthmus_bridge.drivers import current, unadapted

CODE = "print(flush=True); input()"


@pytest.mark.parametrize(
    ("command", "advice"),
    [
        ('"$0" -uWignore::ImportWarning -X dev -c "$1" -I', ""),
        ('PYTHONPATH=src:$PYTHONPATH "$0" -c "$1"', ""),
        ('"$0" -I ./pip', ""),
        ('"$0" -I -c "$1"', "without -I"),
        ('"$0" -X dev -uE -c "$1"', "without -E"),
        ('"$0" -S ./job.py', "without -S"),
        ('PYTHONPATH=src "$0" -c "$1"', "add to PYTHONPATH"),
        ('env -i "$0" -c "$1"', "environment variables"),
    ],
)
def test_the_cause_is_named(tmp_path, command, advice):
    for name in ("pip", "job.py"):
        (tmp_path / name).write_text(CODE)
    variables = {"PYTHONPATH": current.STARTUP, current.ENGINE: "absent", current.NOTES: "notes"}
    shell = ["sh", "-c", f"{command}; true", sys.executable, CODE]
    pipes = dict.fromkeys(("stdin", "stdout"), subprocess.PIPE)
    with subprocess.Popen(shell, cwd=tmp_path, env=os.environ | variables, **pipes) as process:
        assert process.stdout.readline() == b"\n"
        warning = unadapted.warning_for(process.pid, "dask")
        process.communicate(b"\n")
    assert advice in warning
    assert bool(warning) == bool(advice)
