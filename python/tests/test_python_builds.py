"""The client and the executors on a Python that was built for old systems, as that of conda-forge is."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

#: Removes what that Python lacks, in every process that has it on its path.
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
