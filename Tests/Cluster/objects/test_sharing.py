"""Stores on one machine share the memory of large values, even if they reach their scheduler over TCP."""

from __future__ import annotations

import concurrent.futures
import contextlib
import os
import re
import signal
import socket
import struct
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import numpy as np
import pytest
from kit.cluster import DEADLINE_SECONDS, Cluster, eventually
from kit.hosts import FIRST_ADDRESS, Host
from kit.network import Network
from kit.stores import (
    MEBIBYTE,
    block,
    file_of,
    lose,
    number_of,
    on,
    open_files,
    stores,
    wait_for,
    wait_until_empty,
)

import isthmus


def socket_names(cluster: Cluster, worker: str) -> list[str]:
    """The abstract names at which a worker listens."""
    pid = cluster.processes[worker].pid
    own = set(open_files(pid).values())
    found = re.findall(r"(\d+) @(isthmus-transfer-\d+)", Path(f"/proc/{pid}/net/unix").read_text())
    return ["\0" + name for inode, name in found if f"socket:[{inode}]" in own]


def test_workers_and_a_local_client_map_the_same_memory(cluster: Cluster) -> None:
    network = Network.start(cluster, shares=True)
    network.workers("maker", "user")
    network.workers("copier", arguments=("--no-transfer-sharing",))
    client = cluster.client()
    value = on(client, "maker").submit(block, 5, 8)
    files = {name: on(client, name).submit(file_of, value).result(60) for name in ("maker", "user", "copier")}
    assert files["maker"] == files["user"] != files["copier"]
    assert on(client, "user").submit(number_of, value).result(60) == 5
    assert file_of(value.result(60)) in files.values()
    assert wait_for(client, "user", received_bytes=8 * MEBIBYTE).relayed_bytes == 0

    put = client.put(block(6, 8))
    assert len({on(client, name).submit(file_of, put).result(60) for name in ("maker", "user")}) == 1
    del value, put
    wait_until_empty(client)
    assert socket_names(cluster, "maker") == []


def test_parts_that_are_not_in_shared_memory_arrive_too(cluster: Cluster) -> None:
    def parts() -> list[Any]:
        return [np.arange(count) for count in [0, 300_000, 1, *range(20_000, 20_100), 200_000, 0]]

    def is_intact(value: list[Any]) -> bool:
        return all(np.array_equal(*pair) for pair in zip(value, parts(), strict=True))

    # Without a port, the bytes would be relayed if they were not shared.
    Network.start(cluster, shares=True).workers("maker", "user", arguments=("--transfer-listen", "none"))
    client = cluster.client()
    value = on(client, "maker").submit(parts)
    assert on(client, "user").submit(is_intact, value).result(60)
    assert wait_for(client, "user", received_bytes=16 * MEBIBYTE).relayed_bytes == 0
    lose(cluster, "maker")
    assert on(client, "user").submit(is_intact, value).result(60)


def stop(cluster: Cluster, name: str) -> None:
    cluster.processes[name].send_signal(signal.SIGSTOP)
    os.waitpid(cluster.processes[name].pid, os.WUNTRACED)


@contextlib.contextmanager
def offered(cluster: Cluster, client: isthmus.Client) -> Iterator[tuple[str, isthmus.Future[int]]]:
    """The name of a transfer whose receiver is stopped before it gets the offer, and the task that waits."""
    value = on(client, "maker").submit(block, 5, 4)
    concurrent.futures.wait([value])
    stop(cluster, "maker")
    number = on(client, "user").submit(number_of, value)
    eventually(lambda: stores(client)["user"].memory_bytes, "the value is requested")
    stop(cluster, "user")
    cluster.processes["maker"].send_signal(signal.SIGCONT)
    yield eventually(lambda: socket_names(cluster, "maker"), "the holder listens")[0], number
    cluster.processes["user"].send_signal(signal.SIGCONT)


def unix_socket(cluster: Cluster) -> socket.socket:
    """A socket on the host of the cluster, because each network namespace has its own abstract names."""
    code = "from socket import *; made = socket(AF_UNIX); send_fds(socket(fileno=0), [b'.'], [made.fileno()])"
    ours, theirs = socket.socketpair()
    with ours, theirs:
        subprocess.run([*cluster.prefix, sys.executable, "-c", code], stdin=theirs, check=True)
        made = socket.socket(fileno=socket.recv_fds(ours, 1, 1)[1][0])
    made.settimeout(DEADLINE_SECONDS)
    return made


def as_another_user(own: socket.socket, call: str) -> None:
    """Connect a socket, or let it listen. Its peers see the user who did that."""
    code = f"import os, socket; os.setuid(12345); socket.socket(fileno={own.fileno()}).{call}"
    subprocess.run([sys.executable, "-c", code], pass_fds=[own.fileno()], check=True)


def handshake(kind: bytes) -> bytes:
    greeting = b"\xff" + bytes(8) + b"\x7f\x03\x00NULL" + bytes(48)
    ready = b"\x05READY\x0bSocket-Type\0\0\0\x06" + kind + b"\x0aX-Segments\0\0\0\0"
    return greeting + bytes([4, len(ready)]) + ready


def until_closed(connection: socket.socket) -> bytes:
    """All that the peer sends, which must include no descriptor."""
    received = b""
    while True:
        data, descriptors, _, _ = socket.recv_fds(connection, 1 << 16, 1)
        assert not descriptors
        if not data:
            return received
        received += data


@pytest.mark.needs("root")
def test_strangers_get_nothing_from_a_holder(cluster: Cluster, second_host: Host) -> None:
    network = Network.start(cluster, FIRST_ADDRESS, shares=True)
    network.workers("maker")
    network.workers("user", host=second_host)
    other, own = unix_socket(cluster), unix_socket(cluster)
    with offered(cluster, cluster.client()) as (name, number), other, own:
        as_another_user(other, f"connect({name!r})")
        assert until_closed(other) == b""
        own.connect(name)
        read = struct.pack("<BQQIQ", 2, int(name.rpartition("-")[2]), 0, 0, 0)
        own.sendall(handshake(b"DEALER") + bytes([0, len(read)]) + read)
        assert until_closed(own).endswith(b"X-Segments\0\0\0\0")
    assert number.result(60) == 5


@pytest.mark.needs("root")
def test_a_receiver_that_meets_an_impostor_uses_tcp(cluster: Cluster, second_host: Host) -> None:
    network = Network.start(cluster, FIRST_ADDRESS, shares=True)
    network.workers("maker", host=second_host)
    network.workers("user")
    client = cluster.client()
    answers = {
        "another user": b"",
        "silence": b"",
        "garbage": b"no greeting",
        "other sizes": handshake(b"ROUTER") + b"\x01\x01x\x00\x01y",
    }
    for fault, answer in answers.items():
        with unix_socket(cluster) as impostor:
            with offered(cluster, client) as (name, number):
                impostor.bind(name)
                if fault == "another user":
                    as_another_user(impostor, "listen()")
                else:
                    impostor.listen()
            with impostor.accept()[0] as connection:
                connection.settimeout(DEADLINE_SECONDS)
                if answer:
                    connection.sendall(answer)
                assert (until_closed(connection) == b"") == (fault == "another user"), fault
        assert number.result(60) == 5, fault
        del number
        wait_until_empty(client)
    assert stores(client)["user"].relayed_bytes == 0
