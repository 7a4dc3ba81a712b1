"""A client's large values take the chunk ports, and arrive whole whatever happens there.

A client looks for the scheduler's port on the host at which it has reached the scheduler. So one that
connects through a second loopback address finds a relay of the test there, or nothing.
"""

from __future__ import annotations

import concurrent.futures
import contextlib
import operator
import random
import signal
import socket
import subprocess
import sys
import threading

import numpy as np
import pytest
from kit.chunk_relay import DETOUR, flipped, relabelled
from kit.cluster import RELEASE, eventually
from kit.monitor import metric
from kit.network import Network
from kit.ports import free_port
from kit.proxy import Proxy
from kit.stores import MEBIBYTE, block, number_of, on, stores, wait_for, wait_until_empty

import isthmus
from isthmus._base import limits
from isthmus._protocol.chunk_window import ChunkWindow
from isthmus._protocol.transfer_records import PROBE
from isthmus._session.link.transfers import Transfers
from isthmus._transport import zmtp
from isthmus._transport.sealed import SealedLine

CHUNK = 256 << 10
#: In MiB. Such a value is worth a connection even if a busy machine makes the round trips long.
SIZE = 32
CHUNKS = SIZE * MEBIBYTE // CHUNK
WARNING = "slower way"


class Relay(Proxy):
    """Stands before a chunk port. `alter` gives what to deliver for the whole chunks so far."""

    def __init__(self, port):
        self.chunks = []
        #: The heads of the transfers whose chunks go to the client.
        self.fetched = set()
        self.alter = lambda chunks: chunks[-1:]
        super().__init__(port, at=(DETOUR, port))

    def pump(self, source, sink):
        with contextlib.suppress(OSError, ValueError, IndexError), source.makefile("rb") as stream:

            def frame():
                size = stream.read(8 if stream.read(1)[0] & zmtp.LONG else 1)
                return stream.read(int.from_bytes(size, "big"))

            is_to_client = sink.getsockname()[0] == DETOUR
            greeting, ready = stream.read(zmtp.GREETING_BYTES), frame()
            sink.sendall(greeting + zmtp.head(zmtp.COMMAND, len(ready)) + ready)
            while True:
                messages = [[frame(), frame()]]
                if len(messages[0][1]) > CHUNK:
                    self.chunks += messages
                    if is_to_client:
                        self.fetched.add(messages[0][0])
                    messages = self.alter(self.chunks)
                for head, box in messages:
                    sink.sendall(zmtp.head(zmtp.MORE, len(head)) + head + zmtp.head(0, len(box)) + box)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)
        source.close()


@pytest.fixture
def port():
    return free_port()


@pytest.fixture
def detour(cluster, port):
    """The second address of a scheduler whose only worker has no port, and a client's key."""
    address, keys = f"tcp://{DETOUR}:{free_port()}", cluster.make_keys()
    listening = "--listen", "tcp://127.0.0.1:0", "--listen", address
    cluster.scheduler(*listening, "--keys", str(keys), "--chunk-port", str(port))
    cluster.worker()
    return address, keys / "client.key"


@pytest.fixture
def client(detour):
    with isthmus.Client(detour[0], keys=detour[1]) as made:
        yield made


@pytest.fixture
def relay(client, port):
    """The client has used it, so all chunks of its next value come this way."""
    with contextlib.closing(Relay(port)) as made:
        eventually(lambda: fetch(client) or made.chunks, "the port is used")
        made.chunks.clear()
        yield made


def send(client):
    assert client.submit(number_of, block(3, SIZE)).result(60) == 3


def fetch(client):
    assert number_of(client.submit(block, 3, SIZE).result(60)) == 3


def test_values_cross_unreadably_and_each_has_its_own_key(client, relay, cluster):
    send(client)
    fetch(client)
    assert len({box[12:44] for _, box in relay.chunks}) == len(relay.chunks) == 2 * CHUNKS
    assert relay.chunks[0][1][1000:1032] not in block(3, 1).tobytes()
    eventually(
        lambda: (metric(cluster, "isthmus_client_sealed_bytes_total") or 0) >= 2 * SIZE * MEBIBYTE,
        "it is counted",
    )
    assert WARNING not in cluster.log("scheduler")


def test_values_of_many_parts_cross_in_both_directions_at_once(client, relay, cluster):
    noise = np.frombuffer(random.Random(1).randbytes(SIZE * MEBIBYTE + 9), np.uint8)
    sizes = [(len(noise), 0, 70_001), (MEBIBYTE + 1,), (CHUNK + 7, SIZE * MEBIBYTE), (3 * MEBIBYTE,)]
    values = [[noise[:size] for size in parts] for parts in sizes]
    futures = [client.submit(list, value) for value in values]
    for future in futures:
        future.add_done_callback(id)
    for future, value in zip(futures, values, strict=True):
        assert all(np.array_equal(*pair) for pair in zip(future.result(60), value, strict=True))
    assert len(relay.chunks) >= 4 * CHUNKS
    assert WARNING not in cluster.log("scheduler")


def test_a_port_that_cannot_be_reached_is_logged_once_and_without_a_warning(client, cluster, caplog):
    send(client)
    fetch(client)
    (line,) = [line for line in cluster.log("scheduler").splitlines() if WARNING in line]
    assert "refused" in line
    assert "warning" not in line + caplog.text.lower()


def test_a_client_without_the_library_says_so_and_goes_on(client, port, caplog, monkeypatch):
    monkeypatch.delitem(sys.modules, "isthmus._transport.sealed")
    monkeypatch.setitem(sys.modules, "cryptography.exceptions", None)
    with contextlib.closing(Relay(port)):
        send(client)
        eventually(lambda: "cryptography" in caplog.text, "the client warns")


def transfer_threads():
    return {thread for thread in threading.enumerate() if thread.name == "isthmus transfer"}


def test_closing_ends_a_transfer_whose_port_is_silent(client, port, monkeypatch):
    monkeypatch.setattr(limits, "CHUNK_SILENCE_SECONDS", 600)
    others = transfer_threads()
    with socket.create_server((DETOUR, port)) as listener:
        fetch(client)
        with listener.accept()[0] as probe:
            assert probe.recv(1)
            client.shutdown()
            assert transfer_threads() <= others


#: The library is still being imported, by the thread of a probe, when the program takes its last step.
SLOW_IMPORT = """
import os, sys, threading, isthmus

has_begun, is_over = threading.Event(), threading.Event()

class Finder:
    def find_spec(self, name, *_):
        if name == "cryptography":
            has_begun.set()
            is_over.wait(1)

with isthmus.Client(sys.argv[1], keys=sys.argv[2]) as client:
    sys.meta_path.insert(0, Finder())
    future = client.submit(os.urandom, 32 << 20)
    future.add_done_callback(id)
    assert has_begun.wait(60)
    if sys.argv[3] == "fork":
        if not (child := os.fork()):
            os._exit(not hasattr(sys.modules["isthmus._transport.sealed"], "SealedLine"))
        assert os.waitpid(child, 0)[1] == 0
    future.result(60)
assert hasattr(sys.modules["isthmus._transport.sealed"], "SealedLine")
is_over.set()
"""


@pytest.mark.parametrize("step", ["exit", "fork"])
def test_a_program_neither_exits_nor_forks_while_a_transfer_imports_the_library(detour, port, step):
    with contextlib.closing(Relay(port)):
        command = [sys.executable, "-c", SLOW_IMPORT, *map(str, detour), step]
        done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize(
    ("cross", "replace", "reason"),
    [
        (send, lambda chunks: [flipped(chunks[-1])], "was changed"),
        (fetch, lambda chunks: [relabelled(chunks[-2], chunks[-1])], "was changed"),
        (fetch, lambda chunks: [chunks[-2]], "was changed"),
        (send, lambda _: [], WARNING),
        (fetch, lambda _: [], "timed out"),
    ],
    ids=["sent and changed", "fetched and moved", "fetched twice", "sent and lost", "fetched and lost"],
)
def test_the_session_goes_on_behind_the_last_genuine_chunk(client, relay, cluster, cross, replace, reason):
    relay.alter = lambda chunks: replace(chunks) if len(chunks) >= 5 else chunks[-1:]
    cross(client)
    assert reason in cluster.log("scheduler")


@pytest.mark.parametrize("step", ["_start", "answer_tickets"])
def test_an_interrupt_loses_nothing_and_uses_no_ticket_twice(client, relay, monkeypatch, step):
    original, interrupted = getattr(Transfers, step), set()

    def interrupt_once_for_each_ticket(transfers, *arguments):
        before = set(transfers.runs)
        original(transfers, *arguments)
        if changed := (before ^ set(transfers.runs)) - interrupted:
            interrupted.update(changed)
            raise KeyboardInterrupt

    # Keep the background thread out, since only the main thread is ever interrupted.
    with client._engine.ledger.link_lock, monkeypatch.context() as patches:
        patches.setattr(Transfers, step, interrupt_once_for_each_ticket)
        future = client.submit(np.asarray, block(3, SIZE))
        future.add_done_callback(id)

        def turn():
            with contextlib.suppress(KeyboardInterrupt):
                for _ in range(20):
                    client._engine.link.turn()
            return future.done()

        eventually(turn, "the value is back")
    assert number_of(future.result(60)) == 3
    assert interrupted
    assert len({(head, box[:12]) for head, box in relay.chunks}) == len(relay.chunks) == 2 * CHUNKS


@pytest.mark.parametrize("is_changed", [False, True], ids=["genuine", "changed"])
def test_a_swift_client_takes_the_same_port(detour, port, cluster, is_changed):
    def run():
        relay.chunks.clear()
        relay.fetched.clear()
        command = [RELEASE / "TestFunctions", "flow", *detour, str(2 * SIZE * MEBIBYTE)]
        output = subprocess.check_output(command, stdin=subprocess.DEVNULL, text=True, timeout=120)
        assert output.replace("small", "").split() == ["argument", "put", "value"]
        return relay.fetched and {head for head, _ in relay.chunks} - relay.fetched

    with contextlib.closing(Relay(port)) as relay:
        relay.alter = lambda chunks: [flipped(chunks[-1])] if is_changed and relay.fetched else chunks[-1:]
        # A value stays in the session while the port is probed, and while round trips are long.
        uploads = eventually(run, "the port is used in both directions")
    assert len(relay.fetched) == 1
    assert len(uploads) in {1, 2}
    assert ("was changed" in cluster.log("scheduler")) == is_changed


@pytest.fixture
def network(cluster, request):
    made = Network.start(cluster, lease=getattr(request, "param", None))
    made.workers("holder", arguments=("--object-memory", f"{2 * SIZE}MiB"))
    return made


@pytest.fixture
def direct(network, cluster, monkeypatch):
    """A client that has fetched a value at the port of its worker."""
    start, hosts = Transfers._start, []

    def noted(transfers, ticket):
        hosts.append(ticket.purpose != PROBE and ticket.host)
        start(transfers, ticket)

    monkeypatch.setattr(Transfers, "_start", noted)
    with isthmus.Client(network.address, keys=cluster.directory / "keys" / "client.key") as made:
        eventually(lambda: fetch(made) or any(hosts), "the worker's port is used")
        wait_until_empty(made)
        yield made


@contextlib.contextmanager
def stopped_in_the_middle(monkeypatch, future):
    """Request the value, and hold its transfer after a few chunks."""
    original, is_stopped, may_go_on = SealedLine.fetch, threading.Event(), threading.Event()

    def held(*arguments):
        for count, size in enumerate(original(*arguments)):
            if count == 5:
                is_stopped.set()
                assert may_go_on.wait(60)
            yield size

    monkeypatch.setattr(SealedLine, "fetch", held)
    future.add_done_callback(id)
    try:
        assert is_stopped.wait(60)
        yield
    finally:
        may_go_on.set()


def test_a_result_does_not_pass_the_scheduler(direct, cluster):
    before = stores(direct)
    fetch(direct)
    wait_for(direct, "holder", sent_bytes=before["holder"].sent_bytes + SIZE * MEBIBYTE)
    assert stores(direct)["scheduler"].received_bytes == before["scheduler"].received_bytes
    assert WARNING not in cluster.log("scheduler")


def test_a_result_begins_anew_if_its_holder_dies_during_the_transfer(direct, network, cluster, monkeypatch):
    # The second run has other bytes, and a mixture of both would show.
    value = direct.submit(lambda: block(random.SystemRandom().getrandbits(40), SIZE))
    with stopped_in_the_middle(monkeypatch, value):
        cluster.kill("holder")
        network.workers("next")
    assert number_of(value.result(60)) >= 0


@pytest.mark.parametrize("network", ["120"], indirect=True)
def test_a_result_does_not_wait_behind_one_whose_holder_is_silent(direct, network, cluster, monkeypatch):
    network.workers("other")
    held, other = on(direct, "holder").submit(block, 3, SIZE), on(direct, "other").submit(block, 4)
    concurrent.futures.wait([held, other], 60)
    with stopped_in_the_middle(monkeypatch, held):
        cluster.processes["holder"].send_signal(signal.SIGSTOP)
    try:
        assert number_of(other.result(30)) == 4
    finally:
        cluster.processes["holder"].send_signal(signal.SIGCONT)
    assert number_of(held.result(60)) == 3


def test_even_the_first_result_need_not_fit_into_the_schedulers_store(cluster):
    network = Network.start(cluster, own=("--object-memory", "8MiB"))
    network.workers("holder")
    with isthmus.Client(network.address, keys=cluster.directory / "keys" / "client.key") as client:
        fetch(client)


def test_large_bytes_stay_bytes_and_cross_once(client, relay):
    value = block(3, SIZE).tobytes()
    assert client.submit(operator.is_, value, value).result(60)
    assert len(relay.chunks) == CHUNKS
    answer = client.submit(lambda sent: type(sent) is bytes and sent, client.put(value)).result(60)
    assert (type(answer), answer == value) == (bytes, True)


def test_a_stopped_client_does_not_keep_a_workers_room(direct, cluster, monkeypatch):
    value = direct.submit(block, 3, SIZE)
    with stopped_in_the_middle(monkeypatch, value):
        other = cluster.client()
        larger = other.submit(block, 4, SIZE * 3 // 2)
        concurrent.futures.wait([larger], 60)
        assert other.submit(number_of, larger).result(60) == 4
    assert number_of(value.result(60)) == 3
    assert WARNING not in cluster.log("scheduler")


@pytest.mark.parametrize(
    ("round_trip", "bytes_per_second", "sizes"), [(0.0002, 12e6, (2, 2)), (0.05, 125e6, (24, 40))]
)
def test_the_window_fills_a_link_and_queues_little(round_trip, bytes_per_second, sizes):
    window, now, free, arrivals = ChunkWindow(), 0.0, 0.0, []
    for _ in range(500):
        while window.has_room:
            window.add(now)
            free = max(free, now + round_trip) + CHUNK / bytes_per_second
            arrivals.append(free)
        now = arrivals.pop(0)
        window.answer_oldest(now)
    assert sizes[0] <= window.size <= sizes[1]
