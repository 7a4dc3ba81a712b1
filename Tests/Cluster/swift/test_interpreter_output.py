"""What an interpreter prints reaches the pipes of its Swift program: whole, once, in order, and in time."""

import subprocess

from kit.cluster import DEADLINE_SECONDS, RELEASE

SOURCE = """
import os, time, warnings
def slow():
    print("begun")
    while not os.path.exists({gate!r}):
        time.sleep(0.01)
    print(*range(100_000))
def native():
    os.write(1, b"no line end ")
    warnings.warn("take care")
class Query:
    def __await__(self):
        yield
"""


def test_output_appears_as_it_is_written(cluster, tmp_path):
    cluster.scheduler()
    cluster.worker()
    source = SOURCE.format(gate=str(tmp_path / "gate"))
    command = [RELEASE / "TestFunctions", "interpreter", cluster.address, source, "slow", "native", "Query"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as program:
        try:
            assert [program.stdout.readline() for _ in "12"] == ["slow\n", "begun\n"]
        finally:
            (tmp_path / "gate").touch()
        output, errors = program.communicate(timeout=DEADLINE_SECONDS)
    assert output.splitlines() == [" ".join(map(str, range(100_000))), "native", "no line end Query"]
    assert "UserWarning: take care" in errors
    assert "Query was never awaited" in errors
