"""Refused peers, a lack of file descriptors, and ready lines that cannot be written."""

from __future__ import annotations

import json
import os
import secrets
import shutil
import socket
import subprocess
import sys
import time
from pathlib import Path

import cluster_tasks as tasks
import pytest
import zmq
from kit.cluster import BINARY, CERTIFICATES, Cluster, cpu_seconds, eventually
from kit.needs import require
from kit.ports import free_port

import isthmus


@pytest.fixture
def keys(cluster: Cluster) -> Path:
    return cluster.make_keys()


@pytest.fixture
def address(cluster: Cluster, keys: Path) -> str:
    address = f"tcp://127.0.0.1:{free_port()}"
    cluster.scheduler("--listen", address, "--keys", str(keys))
    return address


def unknown_key(cluster: Cluster, keys: Path, role: str) -> Path:
    """A key file with the scheduler's real key, but with a client key that the scheduler does not know."""
    other = cluster.make_keys("stranger")
    good = dict(line.split(maxsplit=1) for line in (keys / f"{role}.key").read_text().splitlines())
    lines = (other / f"{role}.key").read_text().splitlines()
    kept = [line for line in lines if not line.startswith("scheduler ")]
    path = other / f"{role}.key"
    path.write_text("\n".join([*kept, f"scheduler {good['scheduler']}"]) + "\n")
    return path


def start_worker(cluster: Cluster, address: str, key: Path) -> None:
    cluster.start(
        "worker",
        "worker",
        "--connect",
        address,
        "--keys",
        str(key),
        "--slots",
        "1",
        "--python",
        sys.executable,
    )


def metric(cluster: Cluster, name: str) -> float:
    found = [m["value"] for m in cluster.listing("status")["metrics"] if m["name"] == name]
    return sum(found)


def test_a_client_with_an_unknown_key_is_refused_immediately(
    cluster: Cluster, keys: Path, address: str
) -> None:
    key = unknown_key(cluster, keys, "client")
    with pytest.raises(isthmus.SessionRefused, match="does not accept this client's key") as caught:
        isthmus.Client(address, keys=key)
    assert caught.value.code == "key"
    eventually(
        lambda: "its key is not on the list" in cluster.log("scheduler"), "the scheduler logs the refusal"
    )
    assert "127.0.0.1" in cluster.log("scheduler").split("its key is not on the list")[1]
    eventually(lambda: metric(cluster, "isthmus_keys_refused_total") >= 1, "the metric counts it")


def test_both_sides_report_an_unknown_key_of_a_worker(cluster: Cluster, keys: Path, address: str) -> None:
    start_worker(cluster, address, unknown_key(cluster, keys, "worker"))
    eventually(lambda: "does not accept this key" in cluster.log("worker"), "the worker says why")
    eventually(
        lambda: "its key is not on the list" in cluster.log("scheduler"), "the scheduler logs the refusal"
    )
    eventually(lambda: metric(cluster, "isthmus_keys_refused_total") >= 1, "the metric counts it")
    # The worker tries again, but neither side logs each attempt.
    eventually(lambda: metric(cluster, "isthmus_keys_refused_total") >= 3, "the worker tries again")
    assert cluster.log("scheduler").count("its key is not on the list") <= 2


def test_both_sides_report_a_key_file_of_another_cluster(
    cluster: Cluster, keys: Path, address: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    from isthmus._base import limits as _limits

    monkeypatch.setattr(_limits, "CONNECT_SECONDS", 2.0)
    other = cluster.make_keys("other")
    with pytest.raises(isthmus.ClusterError, match="the key file may belong to another scheduler"):
        isthmus.Client(address, keys=other / "client.key")
    start_worker(cluster, address, other / "worker.key")
    eventually(lambda: "key file may be that of another" in cluster.log("worker"), "the worker says why")
    eventually(
        lambda: "does not know this scheduler's key" in cluster.log("scheduler"),
        "the scheduler logs the refusal",
    )
    eventually(lambda: metric(cluster, "isthmus_keys_refused_total") >= 1, "the metric counts it")


def test_a_peer_that_hangs_up_is_not_reported(cluster: Cluster, keys: Path, address: str) -> None:
    """Peers do so when they look for the leader, and a scheduler is slow to answer."""
    with socket.create_connection(("127.0.0.1", int(address.rpartition(":")[2])), timeout=60) as connection:
        connection.shutdown(socket.SHUT_WR)
        while connection.recv(1024):
            pass
    with isthmus.Client(address, keys=keys) as client:
        assert not client.batches()
    assert "refused" not in cluster.log("scheduler")


def test_the_error_if_nobody_listens(keys: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    from isthmus._base import limits as _limits

    monkeypatch.setattr(_limits, "CONNECT_SECONDS", 1.0)
    with pytest.raises(isthmus.ClusterError, match="nobody listens"):
        isthmus.Client(f"tcp://127.0.0.1:{free_port()}", keys=keys / "client.key")


@pytest.fixture(params=["127.0.0.1", pytest.param("[::1]", marks=pytest.mark.needs("ipv6"))])
def control(request: pytest.FixtureRequest, cluster: Cluster) -> tuple[str, list[str]]:
    """The address of a control API over TCP, as given in the ready line, and the options for using it."""
    require("openssl")
    folder = cluster.directory / "tls"
    folder.mkdir()
    token = folder / "token"
    token.touch(mode=0o600)
    token.write_text(secrets.token_hex(32))
    command = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
    command += ["-keyout", str(folder / "key.pem"), "-out", str(folder / "cert.pem"), "-days", "2"]
    command += ["-subj", "/CN=isthmus", "-addext", "subjectAltName=IP:127.0.0.1,IP:::1"]
    subprocess.run(command, check=True, capture_output=True)
    files = ["--control-certificate", str(folder / "cert.pem"), "--control-key", str(folder / "key.pem")]
    listen = ["--control-listen", f"{request.param}:0", "--control-tokens", str(token)]
    cluster.start("scheduler", "scheduler", "--directory", str(cluster.directory), *listen, *files)
    line = eventually(lambda: ready_line(cluster.log("scheduler")), "it is ready")
    return line["control"], ["--token-file", str(token), "--authority", str(folder / "cert.pem")]


def ready_line(log: str) -> dict[str, str] | None:
    found = [line for line in log.splitlines() if line.startswith("{")]
    return json.loads(found[0]) if found else None


def ask(address: str, options: list[str]) -> subprocess.CompletedProcess[str]:
    command = [str(BINARY), "status", "--control", address, *options]
    return subprocess.run(command, capture_output=True, text=True, check=False, timeout=60)


def test_the_control_address_in_the_ready_line_works(control: tuple[str, list[str]]) -> None:
    address, options = control
    done = ask(address, options)
    assert done.returncode == 0, done.stderr
    # The certificate of another server is not accepted.
    elsewhere = ask(address, ["--token-file", options[1], "--authority", str(CERTIFICATES / "server.crt")])
    assert elsewhere.returncode == 1
    assert "is not trusted: give --authority FILE" in elsewhere.stderr


@pytest.mark.parametrize("kind", ["ipc", "tcp"])
def test_a_scheduler_without_free_descriptors_still_answers(cluster: Cluster, keys: Path, kind: str) -> None:
    port = free_port()
    prlimit = shutil.which("prlimit")
    assert prlimit is not None
    process = cluster.start(
        "scheduler", "scheduler", "--directory", str(cluster.directory),
        "--listen", f"tcp://127.0.0.1:{port}", "--keys", str(keys), prefix=(prlimit, "--nofile=96"),
    )  # fmt: skip
    eventually(cluster.control_answers, "the scheduler answers")
    cluster.worker()
    key = dict(line.split() for line in (keys / "client.key").read_bytes().splitlines())
    context = zmq.Context()
    peers = [context.socket(zmq.DEALER) for _ in range(150)]
    try:
        for peer in peers:
            # Over TCP, only peers with a key can take so many descriptors.
            if kind == "tcp":
                peer.curve_publickey, peer.curve_secretkey = key[b"public"], key[b"secret"]
                peer.curve_serverkey = key[b"scheduler"]
            peer.connect(cluster.address if kind == "ipc" else f"tcp://127.0.0.1:{port}")
        eventually(lambda: "no descriptor is left" in cluster.log("scheduler"), "the scheduler logs this", 20)
        used, began = cpu_seconds(process.pid), time.monotonic()
        while time.monotonic() - began < 2:
            assert cluster.verb("status").returncode == 0
        share = (cpu_seconds(process.pid) - used) / (time.monotonic() - began)
        assert share < 0.5, f"it uses {share:.0%} of a core"
    finally:
        context.destroy(linger=0)
    client = eventually(lambda: try_to_join(cluster), "a new client can connect")
    assert client.submit(tasks.double, 4).result(60) == 8


def try_to_join(cluster: Cluster) -> isthmus.Client | None:
    try:
        return cluster.client()
    except isthmus.ClusterError:
        return None


@pytest.mark.parametrize("verb", ["scheduler", "up"])
@pytest.mark.parametrize("output", ["closed", "full device", "full pipe"])
def test_a_ready_line_that_cannot_be_written_is_an_error(cluster: Cluster, verb: str, output: str) -> None:
    command = [str(BINARY), verb, "--directory", str(cluster.directory)]
    if verb == "up":
        command += ["--python", sys.executable, "--slots", "1"]
    reader = writer = None
    if output == "closed":
        command = ["sh", "-c", 'exec "$0" "$@" >&-', *command]
    elif output == "full device":
        writer = os.open("/dev/full", os.O_WRONLY)
    else:
        reader, writer = os.pipe()
        os.set_blocking(writer, False)
        try:
            while os.write(writer, bytes(65_536)):
                continue
        except BlockingIOError:
            os.set_blocking(writer, True)
    try:
        done = subprocess.run(
            command, stdout=writer, stderr=subprocess.PIPE, text=True, timeout=60, check=False
        )
    finally:
        for descriptor in (reader, writer):
            if descriptor is not None:
                os.close(descriptor)
    assert done.returncode == 1
    assert "the ready line cannot be written" in done.stderr
