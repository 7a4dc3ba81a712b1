"""Writes the journal `stored/definitions/VERSION`, which every later release must open.

Run `PYTHONPATH=Tests python Tests/Cluster/support/write_definitions.py VERSION` with the Python of the tests.
"""

from __future__ import annotations

import importlib
import os
import platform
import sys
from unittest import mock

from kit.cluster import STORED, temporary_cluster

DEFINITIONS = STORED / "definitions"
SOURCE = """
import os, isthmus
def set_up(greeting):
    os.environ['GREETING'] = os.environ['PREFIX'] + greeting
def greet(name):
    isthmus.current().queue("greetings").put(f"{os.environ['GREETING']} {name}")
"""


def main():
    state = DEFINITIONS / "{}-python{}.{}".format(sys.argv[1], *sys.version_info[:2])
    state.mkdir(parents=True, mode=0o700)
    with (
        temporary_cluster() as cluster,
        mock.patch.object(platform, "node", return_value="host"),
        mock.patch.dict(os.environ, LOGNAME="user"),
        # The code is stored apart from its function, as large code is.
        mock.patch("isthmus._services.limits.INLINE_CODE_BYTES_MAX", 0),
    ):
        (cluster.directory / "greeter.py").write_text(SOURCE)
        sys.path.append(str(cluster.directory))
        greeter = importlib.import_module("greeter")
        cluster.scheduler("--state", str(state))
        settings = {"env": {"PREFIX": "he"}, "initializer": greeter.set_up, "initargs": ("llo",)}
        with cluster.client(py_modules=[greeter], **settings) as client:
            client.queue("names").serve(greeter.greet)
        cluster.kill("scheduler")
    (state / "pid").unlink()


if __name__ == "__main__":
    main()
