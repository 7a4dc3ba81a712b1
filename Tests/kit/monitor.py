"""Reads the views and metrics of a scheduler's monitor."""

import contextlib
import functools
import json
import tempfile
from pathlib import Path

import grpc

from kit.control_stubs import Generated


@functools.cache
def api():
    with tempfile.TemporaryDirectory() as folder:
        return Generated(Path(folder))


@contextlib.contextmanager
def control(cluster):
    with grpc.insecure_channel(f"unix://{cluster.directory / 'control.sock'}") as channel:
        yield api().stubs.ControlStub(channel)


def view(cluster, name, **arguments):
    request = api().messages.InspectRequest(view=name, arguments={k: str(v) for k, v in arguments.items()})
    with control(cluster) as stub:
        return json.loads(stub.Inspect(request, timeout=60).json)


def metric(cluster, name, **labels):
    """The value of a series, or None."""
    rows = view(cluster, "metrics", search=name)["metrics"]
    return next((row["value"] for row in rows if (row["name"], row["labels"]) == (name, labels)), None)
