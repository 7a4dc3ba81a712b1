"""What the tests of Dask's drivers need: a Dask that Isthmus has not started, and code for drivers."""

import contextlib
import os
import subprocess
import sys
import sysconfig
from pathlib import Path

import dask
from backend_engines import free_port
from kit.needs import require

from isthmus_bridge.backends import following

PRICES = """
import os
AT_IMPORT = open("rate.txt").read(), os.environ["REGION"]

def look():
    import parts.late
    return {version}, parts.late.NAME, *AT_IMPORT, open("rate.txt").read(), os.environ["REGION"]

class Till:
    def look(self):
        return look()
"""


@contextlib.contextmanager
def foreign_dask(folder, patch, *before):
    """Its address. Its workers have two threads, and do not find the editable install of Isthmus."""
    require("openssl")
    key, port = folder / "key", free_port()
    command = ["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=dask", "-keyout", "-"]
    key.write_bytes(subprocess.check_output(command))
    for name in ("CA_FILE", "CLIENT__CERT", "SCHEDULER__CERT", "WORKER__CERT"):
        patch.setenv(f"DASK_DISTRIBUTED__COMM__TLS__{name}", str(key))
    path = os.pathsep.join([str(Path(dask.__file__).parents[1]), sysconfig.get_path("purelib")])
    place = ["--protocol=tls", "--host=127.0.0.1", "--no-dashboard", "--dashboard-address=127.0.0.1:0"]
    worker = ["worker", f"tls://127.0.0.1:{port}", "--nworkers=2", "--nthreads=2"]
    with contextlib.ExitStack() as stack:
        for role in (["scheduler", f"--port={port}"], worker):
            command = [*before, sys.executable, "-S", "-m", "dask", *role, *place]
            stack.callback(
                following.end, following.start(command, cwd=folder, env=os.environ | {"PYTHONPATH": path})
            )
        yield f"dask://tls://127.0.0.1:{port}"


def shop(folder, version):
    (folder / "parts").mkdir(parents=True)
    (folder / "parts/late.py").write_text(f"NAME = 'late{version}'")
    (folder / "prices.py").write_text(PRICES.format(version=version))
    (folder / "rate.txt").write_text(f"rate{version}")
    return {"working_dir": folder, "env": {"REGION": f"region{version}"}}


def seen(version):
    return version, f"late{version}", *(f"rate{version}", f"region{version}") * 2
