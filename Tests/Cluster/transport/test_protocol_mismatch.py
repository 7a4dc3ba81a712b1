"""A peer with another protocol number is refused at once, with both numbers and the remedy."""

from __future__ import annotations

import json
import socket
import struct
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
import zmq
from kit.cluster import BINARY, DEADLINE_SECONDS, RELEASE, ROOT, eventually

import isthmus
from isthmus._base.protocol_version import PROTOCOL_VERSION
from isthmus._protocol import wire

OWN = f"speaks protocol {PROTOCOL_VERSION} (Isthmus {isthmus.__version__}): install the same release"
FIRST = "speaks protocol 1 (Isthmus 0.5.0 or earlier)"
#: The protocol number of a scheduler, the kind and the fields of its answer, and how its peers describe it.
ANSWERS = {
    "refusal": (1, wire.REFUSAL, {"code": "version", "field": "version", "message": "no"}, FIRST),
    "standby": (99, wire.REFUSAL, {"code": "standby", "release": "9.0"}, "speaks protocol 99 (Isthmus 9.0)"),
    "welcome": (1, wire.WELCOME, {}, FIRST),
}


def handshake(number, kind, role, session, fields):
    """The layout is repeated here, because it must never change."""
    head = struct.pack("<BBHHBB8s", 0, kind, number, number, role, 0, b"ISTHMUS\0")
    return head + struct.pack("<QQQI", session, 0, 0, len(fields)) + wire.encode_fields(fields)


def failure_of(*command, **how):
    done = subprocess.run(
        command, capture_output=True, text=True, check=False, timeout=DEADLINE_SECONDS, **how
    )
    assert done.returncode != 0
    return " ".join((done.stdout + done.stderr).split())


def worker_failure(cluster, *arguments):
    cluster.expected_dead.add("worker")
    process = cluster.start("worker", "worker", "--connect", cluster.address, "--slots", "1", *arguments)
    assert process.wait(DEADLINE_SECONDS) != 0
    return cluster.log("worker")


@pytest.fixture(params=ANSWERS)
def foreign(request, cluster):
    """A scheduler with another number at the cluster's address. Yields how its peers describe it."""
    number, kind, fields, words = ANSWERS[request.param]
    is_over = threading.Event()

    def serve():
        while not is_over.is_set():
            if router.poll(20):
                route, frame, *_ = router.recv_multipart()
                session = wire.decode_handshake(frame).session
                router.send_multipart([route, handshake(number, kind, 5, session, fields)])

    with zmq.Context() as context, context.socket(zmq.ROUTER) as router, ThreadPoolExecutor() as pool:
        router.linger = 0
        router.bind(cluster.address)
        serving = pool.submit(serve)
        yield f"the scheduler {words}"
        is_over.set()
        serving.result()


@pytest.mark.parametrize("role", [wire.ROLE_CLIENT, wire.ROLE_WORKER])
@pytest.mark.parametrize("name", ["leader", "standby"])
def test_a_scheduler_refuses_the_hello(cluster, role, name):
    for one in ("leader", "standby"):
        folders = ("--directory", str(cluster.directory / one), "--state", str(cluster.directory / "state"))
        cluster.start(one, "scheduler", *folders)
        sign = "scheduler leads" if one == "leader" else "scheduler listens"
        eventually(lambda one=one, sign=sign: sign in cluster.log(one), f"the {one} is ready")
    with zmq.Context() as context, context.socket(zmq.DEALER) as peer:
        peer.linger = 0
        peer.connect(f"ipc://{cluster.directory / name}/scheduler.ipc")
        for number, fields, words in ((1, {}, FIRST), (99, {"release": "9.0"}, "protocol 99 (Isthmus 9.0)")):
            peer.send(handshake(number, wire.HELLO, role, 77, fields))
            assert peer.poll(DEADLINE_SECONDS * 1_000)
            refusal = wire.decode_handshake(peer.recv())
            assert (refusal.kind, refusal.session, refusal.fields["code"]) == (wire.REFUSAL, 77, "version")
            assert words in refusal.fields["message"]
            assert f"the scheduler {OWN}" in refusal.fields["message"]


def test_a_python_client_refuses_the_scheduler(cluster, foreign):
    with pytest.raises(isthmus.VersionMismatch) as raised:
        isthmus.Client(cluster.address)
    assert f"{foreign}, and this client {OWN}" in str(raised.value)


def test_a_swift_client_refuses_the_scheduler(cluster, foreign):
    keys = cluster.make_keys() / "client.key"
    assert f"{foreign}, and this client {OWN}" in failure_of(
        RELEASE / "TestFunctions", "flow", cluster.address, keys, "1"
    )


def test_the_doctor_names_both(cluster, foreign):
    told = failure_of(sys.executable, "-m", "isthmus", "doctor", cluster.address)
    assert f"{foreign}, and this client {OWN}" in told


def test_a_worker_refuses_the_scheduler(cluster, foreign):
    assert f"{foreign}, and this worker {OWN}" in worker_failure(cluster)


def test_a_backend_refuses_the_scheduler(cluster, foreign):
    told = failure_of(
        sys.executable, "-m", "isthmus.backend_worker", "futures?slots=1", "--scheduler", cluster.address
    )
    assert f"{foreign}, and this backend {OWN}" in told


def test_a_worker_refuses_a_swift_executor(cluster):
    cluster.scheduler()
    fields = wire.encode_fields({"wire": 99, "release": "9.0"})
    ready = wire.record(65, struct.pack("<II", 2, 0) + fields)
    program = cluster.directory / "functions"
    program.write_text(
        f"#!{sys.executable}\nimport os\nos.write(3, {ready!r})\nwhile os.read(3, 999): pass\n"
    )
    program.chmod(0o700)
    told = worker_failure(cluster, "--swift", str(program))
    assert f"speaks protocol 99 (Isthmus 9.0), and the worker {OWN}" in told


@pytest.mark.parametrize(("source", "number"), [("", 1), ("PROTOCOL_VERSION = 99", 99)])
def test_an_executor_and_the_package_refuse_a_bridge(cluster, source, number):
    bridge = cluster.directory / "other" / "isthmus_bridge"
    bridge.mkdir(parents=True)
    (bridge / "__init__.py").write_text(source)
    cluster.scheduler()
    cluster.environment["ISTHMUS_BRIDGE"] = str(bridge)
    told = worker_failure(cluster)
    assert f"{bridge} speaks protocol {number}, and the worker speaks protocol {PROTOCOL_VERSION}" in told

    path = f"{bridge.parent}:{ROOT / 'python/src'}"
    told = failure_of(sys.executable, "-c", "import isthmus", env={"PYTHONPATH": path})
    assert f"{bridge} speaks protocol {number}" in told
    assert OWN in told


def test_a_command_refuses_an_embedded_cluster(cluster):
    path = str(cluster.directory / "plain.sock")
    response = {"header": {"format": 1, "release": "0.5.0"}, "body": False}

    def serve():
        while True:
            with listener.accept()[0] as connection, connection.makefile() as lines:
                # The command first connects only to see whether anybody listens.
                if lines.readline():
                    return connection.sendall(json.dumps(response).encode() + b"\n")

    with socket.create_server(path, family=socket.AF_UNIX) as listener:
        threading.Thread(target=serve, daemon=True).start()
        told = failure_of(BINARY, "cancel", "1-1", "--control", path)
    assert f"the cluster speaks protocol 1 (Isthmus 0.5.0), and this command {OWN}" in told


def test_a_command_refuses_a_scheduler_before_it_changes_anything(cluster):
    import grpc

    path, methods = cluster.directory / "control.sock", []

    class AnyMethod(grpc.GenericRpcHandler):
        def service(self, details):
            methods.append(details.method.rpartition("/")[2])
            return grpc.unary_unary_rpc_method_handler(lambda *_: b"")

    server = grpc.server(ThreadPoolExecutor(), [AnyMethod()])
    server.add_insecure_port(f"unix:{path}")
    server.start()
    try:
        told = failure_of(BINARY, "cancel", "1-1", "--control", path)
    finally:
        server.stop(None).wait()
    assert "the scheduler speaks protocol 1 " in told
    assert f"this command {OWN}" in told
    assert methods == ["Status"]
