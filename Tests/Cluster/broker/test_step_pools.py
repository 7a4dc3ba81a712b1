"""A job keeps its process for a connection or a child that a module keeps, but only if it has used it."""

from __future__ import annotations

import contextlib
import http.server
import queue
import socket
import socketserver
import threading
import time

import pytest
import step_jobs as jobs
from kit.cluster import DEADLINE_SECONDS as SECONDS
from kit.cluster import eventually
from kit.ports import free_port
from kit.state import lines


@pytest.fixture
def client(cluster):
    cluster.scheduler()
    cluster.worker(slots=1)
    return cluster.client()


@contextlib.contextmanager
def serving(server):
    server.daemon_threads = True
    server.block_on_close = False
    with server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        yield server.server_address
        server.shutdown()


@contextlib.contextmanager
def echoing(kind, folder, accepted=None):
    class Echo(socketserver.BaseRequestHandler):
        def handle(self):
            if accepted is not None:
                accepted.put(self.request)
            while self.request.recv(1):
                self.request.send(b"\n")

    if kind == "child":
        yield kind
    elif kind == "tcp":
        with serving(socketserver.ThreadingTCPServer(("127.0.0.1", 0), Echo)) as address:
            yield address
    else:
        with serving(socketserver.ThreadingUnixStreamServer(str(folder / "echo"), Echo)) as address:
            yield address


def warning(folder):
    return " ".join(eventually(lambda: lines(folder / "warnings"), "the job says why it keeps its process"))


def await_sleep_without_process(job):
    eventually(lambda: job.status().state == "scheduled", "the job gives up its process")


@pytest.mark.parametrize(
    ("kind", "mode", "words"),
    [
        ("tcp", "process", "a connection to 127.0.0.1:"),
        ("tcp", "thread", "a connection to 127.0.0.1:"),
        ("tcp", "asyncio", "a connection to 127.0.0.1:"),
        ("unix", "process", "a connection to /"),
        ("child", "process", "the child process"),
    ],
)
@pytest.mark.parametrize("uses", [False, True])
def test_only_a_job_that_uses_a_pool_keeps_its_process(client, cluster, kind, mode, words, uses):
    folder = cluster.directory
    function = jobs.sleeping_beside_pool_async if mode == "asyncio" else jobs.sleeping_beside_pool
    with echoing(kind, folder) as address:
        process = client.submit(jobs.use_pool, address).result(SECONDS)
        job = client.enqueue(function, folder, address, uses, mode=mode)
        if uses:
            assert words in warning(folder)
            assert job.run_now()
            job.result(SECONDS)
        else:
            await_sleep_without_process(job)
        assert lines(folder / "log") == [str(process)]


def test_a_job_keeps_its_process_for_a_connection_that_it_adds_to_a_pool(client, tmp_path):
    with echoing("tcp", tmp_path) as address:
        client.enqueue(jobs.sleeping_beside_pool, tmp_path, address, True)
        assert "a connection to" in warning(tmp_path)


def test_a_job_gives_up_its_process_if_a_server_closes_an_idle_connection(client, tmp_path):
    accepted = queue.Queue()
    with echoing("tcp", tmp_path, accepted) as address:
        process = client.submit(jobs.use_pool, address).result(SECONDS)
        used = time.monotonic()
        eventually(lambda: time.monotonic() - used > 0.05, "the kernel's clock has advanced")
        job = client.enqueue(jobs.sleeping_after_pool_has_expired, tmp_path, address)
        eventually(lambda: lines(tmp_path / "log"), "the job has begun")
        accepted.get().shutdown(socket.SHUT_RDWR)
        await_sleep_without_process(job)
        assert lines(tmp_path / "log") == [str(process)]


def test_a_job_gives_up_its_process_beside_an_idle_pool_of_processes(client):
    client.submit(jobs.leave_pool_of_processes).result(SECONDS)
    await_sleep_without_process(client.enqueue(jobs.sleep, "long", jobs.DAY))


@pytest.mark.parametrize(
    ("function", "words"),
    [
        (jobs.sleeping_beside_thread, "the thread 'uploader'"),
        (jobs.sleeping_with_lock_of_module, "a lock would stay acquired at /"),
    ],
)
def test_a_job_names_the_thread_or_lock_for_which_it_keeps_its_process(client, tmp_path, function, words):
    job = client.enqueue(function, tmp_path)
    assert words in warning(tmp_path)
    assert job.run_now()
    job.result(SECONDS)


def test_the_connections_and_locks_of_isthmus_do_not_keep_the_process(cluster, tmp_path):
    keys = cluster.make_keys()
    address = f"tcp://127.0.0.1:{free_port()}"
    cluster.scheduler("--listen", address, "--keys", str(keys))
    cluster.worker("--keys", str(keys / "worker.key"), address=address)
    (tmp_path / "shipped.py").touch()
    client = cluster.client(py_modules=[tmp_path / "shipped.py"])
    await_sleep_without_process(client.enqueue(jobs.sleeping_after_cache))


def test_a_job_gives_up_its_process_between_requests_of_http(client):
    class Empty(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_GET(self):
            self.send_response(204)
            self.end_headers()

    with serving(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Empty)) as address:
        await_sleep_without_process(client.enqueue(jobs.sleeping_after_request, address))
