"""Before it has shown a key, a connection to any port costs a few bytes and seconds, and keeps nobody out.

`operations/test_tokenless_peers.py` has the inputs that are particular to gRPC and HTTP.
"""

import contextlib
import random
import re
import select
import socket
import struct
import time

import psutil
import pytest
from kit.cluster import eventually, resident_bytes, temporary_cluster
from kit.dashboard import CERTIFICATE, KEY, token_file
from kit.network import Network
from kit.ports import free_port
from kit.proxy import Proxy
from kit.stores import MEBIBYTE, block, number_of, on, stores, wait_for

import isthmus
from isthmus._transport import zmtp

pytestmark = pytest.mark.timing

#: Each process may have so many descriptors, and gives a sixteenth of them to the strangers of a port.
DESCRIPTORS, STRANGERS = 512, 32
PLAIN = zmtp.GREETING + zmtp.ready(takes_segments=False)
CURVE = zmtp.GREETING.replace(b"NULL\0", b"CURVE")
#: The longest beginning of each protocol that needs no key.
OPENINGS = {
    "sessions": CURVE,
    "caches": CURVE,
    "chunks": PLAIN,
    "control": b"\x16\3\1\x3f\0",
    "dashboard": b"GET /",
}
FLOODS = {
    "empty messages": b"\0\0" * 200_000,
    "empty parts": b"\1\0" * 200_000,
    "a huge command": zmtp.head(zmtp.COMMAND, 120 << 20) + bytes(400_000),
    "a huge part": zmtp.head(0, 120 << 20) + bytes(400_000),
    "a chunk": zmtp.head(zmtp.MORE, 8) + bytes(8) + zmtp.head(0, 256 << 10) + bytes(200_000),
    "pings": zmtp.command(b"PING", bytes(18)) * 20_000,
    "commands without a name": b"\4\1\0" * 100_000,
}


class FullCluster:
    """A scheduler and two workers with every port that they can have."""

    def __init__(self, cluster):
        self.cluster, self.kinds = cluster, {}
        cluster.prefix = ("prlimit", f"--nofile={DESCRIPTORS}")
        tokens = token_file(cluster.directory / "tokens", "t" * 64)
        own = (
            "--chunk-port", self.port("chunks"), "--dashboard-listen", f"127.0.0.1:{self.port('dashboard')}",
            "--control-listen", f"127.0.0.1:{self.port('control')}", "--control-tokens", tokens,
            "--control-certificate", CERTIFICATE, "--control-key", KEY,
            "--gossip-listen", f"127.0.0.1:{self.port('gossip')}",
        )  # fmt: skip
        self.network = Network.start(cluster, own=own)
        self.sessions = int(self.network.address.rpartition(":")[2])
        self.kinds[self.sessions] = "sessions"
        named = (
            "--transfer-listen",
            f"tcp://127.0.0.1:{self.port('chunks')}",
            "--chunk-port",
            self.port("chunks"),
        )
        self.network.workers("named", arguments=(*named, "--cache-port", self.port("caches")))
        self.network.workers("usual")
        self.kinds[int(re.search(r"serving objects.*:(\d+)", cluster.log("usual"))[1])] = "chunks"
        self.tcp = {port: OPENINGS[kind] for port, kind in self.kinds.items() if kind != "gossip"}

    def port(self, kind):
        self.kinds[port := free_port()] = kind
        return str(port)

    def client(self, port=None):
        keys = self.cluster.directory / "keys" / "client.key"
        return isthmus.Client(f"tcp://127.0.0.1:{port or self.sessions}", keys=keys)

    def resident_bytes(self):
        return sum(resident_bytes(process.pid) for process in self.cluster.processes.values())

    def check_service(self):
        with self.client() as client:
            for maker, user in (("named", "usual"), ("usual", "named")):
                received = stores(client)[user].received_bytes + 4 * MEBIBYTE
                assert (
                    on(client, user).submit(number_of, on(client, maker).submit(block, 5, 4)).result(60) == 5
                )
                assert wait_for(client, user, received_bytes=received).relayed_bytes == 0


@pytest.fixture(scope="module")
def full():
    with temporary_cluster() as cluster:
        yield FullCluster(cluster)


@pytest.fixture
def connect():
    with contextlib.ExitStack() as stack:

        def connected(port, data=b"", source="127.0.0.1"):
            peer = stack.enter_context(socket.create_connection(("127.0.0.1", port), 60, (source, 0)))
            # Closing it is a reset.
            peer.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            with contextlib.suppress(ConnectionError):
                peer.sendall(data)
            return peer

        yield connected


def is_closed(peer, seconds=0):
    poll = select.poll()
    poll.register(peer, select.POLLRDHUP)
    return bool(poll.poll(seconds * 1_000))


def test_these_tests_know_every_port(full):
    servers = [psutil.Process(process.pid) for process in full.cluster.processes.values()]
    ports = {
        one.laddr.port
        for server in servers
        for process in (server, *server.children(recursive=True))
        for one in process.net_connections()
        if one.status == psutil.CONN_LISTEN or one.type == socket.SOCK_DGRAM
    }
    assert ports == set(full.kinds)


def test_a_stranger_holds_little_and_lasts_five_seconds(full, connect):
    began, before = time.monotonic(), full.resident_bytes()
    silent = [connect(port) for port in full.tcp]
    unfinished = b"\6" + (4_000).to_bytes(8, "big") + bytes(3_000)
    trickling = [
        connect(port, opening + (unfinished if opening in (PLAIN, CURVE) else b""))
        for port, opening in full.tcp.items()
        for _ in range(STRANGERS - 1)
    ]
    assert not is_closed(trickling[-1], 1)
    assert full.resident_bytes() - before < len(trickling) * (64 << 10)
    while waiting := [peer for peer in silent + trickling if not is_closed(peer)]:
        assert time.monotonic() - began < 6, [full.kinds[peer.getpeername()[1]] for peer in waiting]
        for peer in set(waiting) - set(silent):
            with contextlib.suppress(ConnectionError):
                peer.send(b"a")
        is_closed(waiting[0], 0.2)


def test_a_flood_of_bytes_ends_its_connection(full, connect):
    before = full.resident_bytes()
    peers = {
        (full.kinds[port], port, name): connect(port, opening + flood)
        for port, opening in full.tcp.items()
        for name, flood in FLOODS.items()
    }
    # That is well before their time would be up.
    assert not [which for which, peer in peers.items() if not is_closed(peer, 2)]
    assert full.resident_bytes() - before < 8 * MEBIBYTE
    full.check_service()


def test_a_flood_of_connections_displaces_only_itself(full, connect):
    early = [connect(port, source="127.0.0.2") for port in full.tcp]
    floods = [[connect(port, opening) for _ in range(3 * STRANGERS)] for port, opening in full.tcp.items()]
    for peers in floods:
        assert all(is_closed(peer, 2) for peer in peers[:STRANGERS])
    eventually(
        lambda: all(sum(not is_closed(peer) for peer in peers) <= STRANGERS for peers in floods), "few stay"
    )
    assert not any(map(is_closed, early))
    full.check_service()


class Tap(Proxy):
    """Records what a client sends, and can change it."""

    def __init__(self, port):
        self.sent, self.alter = b"", bytes
        super().__init__(port)

    def pump(self, source, sink):
        with contextlib.suppress(OSError):
            while source.getsockname()[1] == self.port and (data := source.recv(1 << 16)):
                self.sent += data
                sink.sendall(self.alter(data))
        super().pump(source, sink)
        self.cut()


def test_an_overheard_connection_cannot_be_repeated_or_varied(full, connect):
    with contextlib.closing(Tap(full.sessions)) as tap, full.client(tap.port) as client:
        assert client.submit(abs, -1).result(60) == 1
    repeated = connect(full.sessions, tap.sent)
    assert is_closed(repeated, 2)
    answer = repeated.recv(1 << 16)
    assert (b"WELCOME" in answer, b"READY" in answer) == (True, False)

    chance = random.Random(1)
    request = PLAIN + zmtp.head(zmtp.MORE, 8) + (1).to_bytes(8, "little") + zmtp.head(0, 28) + bytes(28)
    with socket.socket(type=socket.SOCK_DGRAM) as datagrams:
        for port, kind in [*full.kinds.items()] * 100:
            data = bytearray(request if kind == "chunks" else tap.sent[:700])
            for _ in range(chance.randint(1, 3)):
                data[chance.randrange(60, len(data))] = chance.choice([0, 1, 2, 4, 6, 10, 255])
            if kind == "gossip":
                datagrams.sendto(b"IG\1" + data[: chance.randrange(100)], ("127.0.0.1", port))
                continue
            with connect(port, data) as peer, contextlib.suppress(OSError):
                peer.shutdown(socket.SHUT_WR)
                assert is_closed(peer, 60)
    full.check_service()


@pytest.mark.parametrize("alter", [lambda data: data[:-1] + bytes([data[-1] ^ 1]), lambda data: data * 2])
def test_a_message_that_is_changed_or_repeated_ends_its_connection(full, alter):
    with contextlib.closing(Tap(full.sessions)) as tap, full.client(tap.port) as client:
        changes = [alter]
        tap.alter = lambda data: changes.pop()(data) if changes else data
        assert client.submit(abs, -1).result(60) == 1
        eventually(lambda: tap.sent.count(b"HELLO") > 1, "the client connects again")
        assert client.submit(abs, -2).result(60) == 2


@pytest.mark.parametrize("host", ["lo", "localhost", "[::1]"])
def test_a_port_may_be_named_by_its_interface_or_host(cluster, host):
    port, keys = free_port(), cluster.make_keys()
    cluster.scheduler("--listen", f"tcp://{host}:{port}", "--keys", str(keys))
    with isthmus.Client(
        f"tcp://{host if ':' in host else '127.0.0.1'}:{port}", keys=keys / "client.key"
    ) as client:
        assert number_of(client.put(block(1, 8)).result(60)) == 1
