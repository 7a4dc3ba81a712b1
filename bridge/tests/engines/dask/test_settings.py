"""The Dask cluster that a backend starts is closed, and one with TLS can be reached."""

from __future__ import annotations

import contextlib
import os
import re
import stat
import subprocess
import sys
from pathlib import Path

import dask.config
import psutil
import pytest
from backend_engines import SECONDS, free_port
from kit.cluster import eventually
from kit.needs import require

import isthmus
from isthmus_bridge.backends import following
from isthmus_bridge.backends.base import BackendError
from isthmus_bridge.backends.loading import load


def test_a_client_starts_engines_and_its_dask_has_only_private_sockets() -> None:
    def look():
        import distributed

        nested = distributed.get_client().submit(abs, -4).result()
        return os.getppid(), dask.config.get("isthmus.sockets"), nested

    with isthmus.Client(slots=1, backends=["futures?slots=1", "dask?slots=2"]) as client:
        there = client.options(backend="dask")
        # These tasks wait until their engines have started.
        places = [view.submit(os.getpid) for view in (client.options(backend="futures"), there, client)]
        assert len({place.result(2 * SECONDS) for place in places}) == 3
        pid, folder, nested = there.submit(look).result(2 * SECONDS)
        assert nested == 4
        assert there.submit(len, bytes(3 << 20)).result(SECONDS) == 3 << 20
        backend = psutil.Process(pid)
        processes = [backend, *backend.children(recursive=True)]
        assert [one for process in processes for one in process.net_connections("inet")] == []
        assert stat.S_IMODE(os.stat(folder).st_mode) == 0o700
        assert all(one.is_socket() for one in Path(folder).iterdir())
    eventually(lambda: not os.path.exists(folder), "the folder is removed")


@pytest.fixture(scope="module")
def keys(tmp_path_factory: pytest.TempPathFactory):
    """Returns Dask's settings for a self-signed key, or none. A key's file has its certificate too."""
    require("openssl")
    folder = tmp_path_factory.mktemp("keys")
    for name in ("cluster", "stranger"):
        command = ["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", f"/CN={name}"]
        (folder / name).write_bytes(subprocess.check_output([*command, "-keyout", "-"]))
    fields = ("ca-file", "client.cert")
    return lambda name: {f"distributed.comm.tls.{one}": str(folder / name) for one in fields if name}


@pytest.fixture(scope="module")
def tls_place(keys):
    port, path = free_port(), keys("cluster")["distributed.comm.tls.ca-file"]
    command = [sys.executable, "-m", "dask", "scheduler", "--host", "127.0.0.1", "--port", str(port)]
    command += ["--no-dashboard", "--dashboard-address", "127.0.0.1:0"]
    process = following.start([*command, "--tls-ca-file", path, "--tls-cert", path])
    try:
        yield f"127.0.0.1:{port}"
    finally:
        following.end(process)


@pytest.mark.parametrize(
    ("prefix", "is_required"), [("dask://tls://", False), ("dask://", True), ("dask://", False)]
)
def test_a_scheduler_with_tls_is_reached(prefix: str, is_required: bool, tls_place: str, keys) -> None:
    settings = keys("cluster") | {"distributed.comm.require-encryption": is_required}
    with dask.config.set(settings), contextlib.closing(load(prefix + tls_place)) as backend:
        eventually(lambda: backend.is_connected, "it has connected", SECONDS)


@pytest.mark.parametrize(("name", "words"), [(None, "needs keys: set"), ("stranger", "TLS with tls://")])
def test_missing_or_wrong_keys_are_named(name: str | None, words: str, tls_place: str, keys) -> None:
    with dask.config.set(keys(name)), contextlib.closing(load(f"dask://{tls_place}")) as backend:
        eventually(lambda: backend.health().is_final, "it has given up", SECONDS)
        assert words in backend.health().detail


@pytest.mark.parametrize(
    ("address", "name", "words"),
    [
        ("dask://tls://127.0.0.1:8786", None, "needs keys"),
        ("dask://tls://127.0.0.1:8786", "missing", "cannot be read"),
        ("dask://ucx://127.0.0.1:8786", None, "dask://tls://HOST:PORT"),
        ("tls://127.0.0.1:8786", None, "write dask://tls://127.0.0.1:8786"),
    ],
)
def test_wrong_settings_are_refused_before_connecting(address: str, name, words: str, keys) -> None:
    with dask.config.set(keys(name)), pytest.raises(BackendError, match=re.escape(words)):
        load(address)
