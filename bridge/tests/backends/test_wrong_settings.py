"""A server that answers and refuses, or is not the engine at all, is no outage."""

from __future__ import annotations

import contextlib
import http.server
import socket
import sys
import threading
import venv

import celery
import pytest
import redis
from backend_engines import SECONDS
from kit.cluster import eventually
from kit.redis_server import RedisServer

import isthmus
from isthmus_bridge.backends.base import BackendError
from isthmus_bridge.backends.loading import load
from isthmus_bridge.engines.celery.backend import CeleryBackend
from isthmus_bridge.engines.dask import tls as dask_tls


@pytest.fixture(scope="module")
def port(tmp_path_factory):
    """The port of a Redis with the password `right`."""
    with RedisServer(tmp_path_factory.mktemp("redis"), "--requirepass", "right") as server:
        yield server.port


GOOD = "redis://:right@127.0.0.1:{}/0"


@pytest.mark.parametrize(
    ("broker", "store", "words"),
    [
        (GOOD, GOOD.replace("right", "wrong"), "password in result_backend"),
        (GOOD.replace(":right@", ""), GOOD, "password in broker_url"),
        (GOOD, GOOD.replace("/0", "/99"), "no such database.*result_backend"),
        (GOOD.replace("/0", "/99"), GOOD, "no such database.*broker_url"),
        ("memory://", GOOD, "memory:// reaches no other process"),
    ],
)
def test_wrong_settings_of_celery_are_named(broker, store, words, port, monkeypatch):
    app = celery.Celery(broker=broker.format(port), backend=store.format(port), set_as_current=False)
    monkeypatch.setattr(sys.modules[__name__], "app", app, raising=False)
    with pytest.raises(BackendError, match=words):
        load(f"celery://{__name__}:app")


def test_the_client_raises_the_cause(port, tmp_path, monkeypatch):
    url = f"redis://:mistyped@127.0.0.1:{port}/0"
    (tmp_path / "locked.py").write_text(
        f"import celery\napp = celery.Celery(broker={url!r}, backend={url!r})"
    )
    monkeypatch.chdir(tmp_path)
    with pytest.raises(isthmus.ClusterError, match="refuses the login") as caught:
        isthmus.Client(slots=1, backends=["celery://locked:app"]).shutdown()
    assert "mistyped" not in str(caught.value)


def test_a_refusal_is_temporary_once_the_login_has_worked(port):
    url = f"redis://guest:word@127.0.0.1:{port}/0"
    app = celery.Celery(broker=url, backend=url, set_as_current=False)
    with redis.Redis("127.0.0.1", port, password="right") as admin:
        admin.execute_command("ACL SETUSER guest on >word ~* &* +@all")
        with contextlib.closing(CeleryBackend(app)) as backend:
            backend.check_settings()
            admin.execute_command("ACL DELUSER guest")
            eventually(lambda: "invalid username" in backend.health().detail, "it is refused", SECONDS)
            assert not backend.health().is_final


@pytest.mark.parametrize(
    ("place", "words"), [("os:ap", "module 'os' has no attribute 'ap'"), ("os:sep", "not a Celery app")]
)
def test_an_attribute_that_is_no_app(place, words):
    with pytest.raises(BackendError, match=words):
        load(f"celery://{place}")


def test_redis_is_not_taken_for_dask(port):
    with pytest.raises(BackendError, match=r"not a scheduler of Dask \(it answers b.-"):
        load(f"dask://127.0.0.1:{port}")


def test_a_web_server_is_not_taken_for_dask():
    with http.server.HTTPServer(("127.0.0.1", 0), http.server.BaseHTTPRequestHandler) as server:
        threading.Thread(target=server.handle_request, daemon=True).start()
        with pytest.raises(BackendError, match="not a scheduler of Dask"):
            load(f"dask://127.0.0.1:{server.server_port}")


def test_another_server_is_temporary_once_dask_has_answered(port):
    with pytest.raises(OSError, match="not a scheduler of Dask"):
        dask_tls.connect(f"tcp://127.0.0.1:{port}", is_first=False, timeout=0.2, set_as_default=False)


def test_a_silent_server_is_named_and_asked_again():
    with socket.create_server(("127.0.0.1", 0)) as server, pytest.raises(OSError, match="does not greet"):
        dask_tls.connect(f"tcp://127.0.0.1:{server.getsockname()[1]}", is_first=True, timeout=0.2)


def test_a_python_without_the_packages_is_named(tmp_path):
    venv.create(tmp_path, symlinks=True)
    with pytest.raises(isthmus.ClusterError, match="has no cloudpickle: install isthmus") as caught:
        isthmus.Client(slots=1, backends=[f"futures?python={tmp_path}/bin/python"]).shutdown()
    assert "Traceback" not in str(caught.value)


def test_the_error_for_an_unknown_option_lists_all():
    with pytest.raises(BackendError, match="knows slots, python; dask://HOST:PORT knows resources"):
        load("dask?slot=2")
