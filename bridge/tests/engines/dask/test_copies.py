"""A driver is told of writes to a worker's copy of its folder, also if Python does not make them."""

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
copies.look()
print("so far only read", file=sys.stderr)
for _ in range(2):
    {write}
    copies.look()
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
def test_the_first_write_is_reported(tmp_path, write):
    (tmp_path / "inner").mkdir()
    (tmp_path / "rates.py").touch()
    command = [sys.executable, "-c", PROGRAM.format(write=write)]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=True)
    first, warning = done.stderr.splitlines()
    assert first == "so far only read"
    assert warning.startswith("isthmus: this driver does not see that a task writes out to")
