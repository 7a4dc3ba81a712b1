"""A write to a worker's copy of a driver's folder is an error, also if Python does not make it."""

import subprocess
import sys

import pytest

PROGRAM = """
import os, sqlite3, sys
from isthmus_bridge.engines.dask.driver.copies import Copies
copies = Copies([os.getcwd()])
sys.dont_write_bytecode = False
import rates
open("rates.py").read()
copies.check()
print("so far only read")
{write}
copies.check()
"""


@pytest.mark.parametrize(
    "write",
    [
        "sqlite3.connect('inner/out').execute('pragma user_version = 1')",
        "os.system('echo 1 >> inner/out')",
        "open('out', 'w').close()",
        "os.makedirs('out/new', exist_ok=True)",
    ],
)
def test_the_first_write_fails(tmp_path, write):
    (tmp_path / "inner").mkdir()
    (tmp_path / "rates.py").touch()
    command = [sys.executable, "-c", PROGRAM.format(write=write)]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.stdout == "so far only read\n"
    assert "PermissionError: a task has written out to" in done.stderr
