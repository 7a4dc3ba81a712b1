"""Gangs on two machines with a firewall between them."""

from __future__ import annotations

import re
import subprocess
from importlib.util import find_spec

import pytest
from kit.cluster import BINARY
from kit.lab import connect

TORCH = pytest.param(
    "torch", marks=[pytest.mark.long, pytest.mark.needs(*["torch"] * (not find_spec("torch")))]
)


def start(lab, *options):
    """Of the workers' ports, only 7100 to 7105 are open."""
    lab["head"].scheduler("--worker-lease", "30").ready()
    rules = 'iif "eth0" tcp flags syn / syn,ack tcp dport != 7100-7105 drop'
    table = f"table inet wall {{ chain input {{ type filter hook input priority 0; {rules}; }}; }}"
    for name in ("w1", "w2"):
        subprocess.run([*lab[name].host.prefix, "nft", table], check=True)
    for worker in [lab[name].worker(*options) for name in ("w1", "w2")]:
        worker.ready()


def program(*ways):
    """Adds 1 and 2 in each of the ways. In place of a sum, it gives the error."""
    import socket
    import sys

    import isthmus

    def add(rank, way):
        if way == "exchange":
            return sum(rank.exchange(rank.index + 1))
        if way == "listening":
            import psutil

            return [one.laddr.ip for one in psutil.Process().net_connections() if one.status == "LISTEN"]
        if way == "xgboost":
            with rank.xgboost():
                import numpy as np
                from xgboost import collective

                return int(collective.allreduce(np.array([rank.index + 1]), collective.Op.SUM)[0])
        if way == "torch":
            sys.path.append(f"{sys.prefix}/torch")
            import torch

            torch.distributed.init_process_group("gloo")
            torch.distributed.all_reduce(value := torch.tensor(rank.index + 1))
            return int(value)
        address = rank.host, rank.port
        server = socket.create_server(address) if rank.index == 0 else None
        rank.barrier()
        with server.accept()[0] if server else socket.create_connection(address) as line:
            line.sendall(bytes([rank.index + 1]))
            return rank.index + 1 + line.recv(1)[0]

    def attempt(rank, way):
        try:
            return add(rank, way)
        except (isthmus.ClusterError, ValueError) as error:
            return str(error)

    with connect() as client:
        return client.gang(lambda rank: [attempt(rank, way) for way in ways], size=2)


@pytest.mark.parametrize("library", ["xgboost", TORCH])
def test_named_ports_are_all_that_a_gang_needs(lab, library):
    start(lab, "--gang-ports", "7100-7105")
    ways = [library] * (4 if library == "xgboost" else 1) + ["socket"]
    assert lab["laptop"].call(program, *ways).result() == [[3] * len(ways)] * 2


@pytest.mark.parametrize("library", ["xgboost", TORCH])
def test_closed_ports_are_an_error_with_the_address_for_those_who_need_them(lab, library):
    start(lab, "--gang-ports", "7200-7205")
    running = lab["laptop"].call(program, "exchange", "socket", library)
    addresses = "|".join(lab[name].address for name in ("w1", "w2"))
    for total, *errors in running.result():
        assert total == 3
        for text in [*errors, running.says("cannot connect to each other")]:
            assert re.search(rf"cannot reach rank \d at ({addresses}):\d+ .*--gang-ports", text)


@pytest.mark.parametrize("library", ["xgboost", TORCH])
def test_without_named_ports_nothing_listens_in_the_network(lab, library):
    start(lab)
    running = lab["laptop"].call(program, "exchange", "listening", "socket", library)
    for total, addresses, *errors in running.result():
        assert total == 3
        assert set(addresses) <= {"127.0.0.1"}
        assert all("start each worker with --gang-ports" in text for text in errors)


@pytest.mark.parametrize("ports", ["7100", "7100-7101", "7199-7100", "0-9", "7100-70000", "a-b"])
def test_a_wrong_range_is_refused(ports):
    words = [BINARY, "worker", "--gang-ports", ports]
    assert b"as FIRST-LAST" in subprocess.run(words, capture_output=True, check=False, timeout=60).stderr
