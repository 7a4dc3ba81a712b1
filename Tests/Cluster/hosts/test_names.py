"""Every address of a name is tried, in both families. All processes are on the loopback of one machine."""

from __future__ import annotations

import signal
import subprocess

import pytest
from kit.cluster import BINARY, CERTIFICATES, eventually
from kit.lab import connect, pause

pytestmark = pytest.mark.needs("ipv6")

#: Only `localhost` is in the certificate of the control API. `six` is not ::1, for which glibc would
#: also answer 127.0.0.1.
HOSTS = """
127.0.0.1 both localhost
::1 both localhost many
fd00::6 six
127.0.0.2 many
127.0.0.3 many
"""


@pytest.fixture
def head(lab):
    machine = lab["head"]
    subprocess.run([*machine.host.prefix, "ip", "addr", "add", "fd00::6/128", "dev", "lo"], check=True)
    machine.hosts_file.write_text(HOSTS)
    machine.environment["RESOLV_MULTI"] = "on"
    return machine


def join(head, name, *arguments):
    head.give_keys("worker.key")
    own = ("--keys", "~/keys/worker.key", "--no-python", "--commands", "--gossip-interval", "0.2")
    return head.start(BINARY, "worker", "--join", name, *own, *arguments)


@pytest.mark.parametrize(
    ("name", "listener"), [("both", "127.0.0.1"), ("both", "[::1]"), ("six", "six"), ("many", "127.0.0.3")]
)
def test_clients_and_workers_reach_the_address_that_listens(head, name, listener):
    address = f"tcp://{name}:7077"
    head.scheduler("--no-transfer-sharing", listen=f"tcp://{listener}:7077").ready()
    worker = head.worker("--no-transfer-sharing", address=address)

    def program(address):
        with connect(address) as client:
            return len(client.submit(bytes, client.put(bytes(5_000_000))).result())

    assert head.call(program, address).result() == 5_000_000
    worker.says("serving objects")


def test_the_scheduler_returns_in_the_other_family(head):
    address, state = "tcp://both:7077", ("--state", "~/state")
    scheduler = head.scheduler(*state, listen="tcp://127.0.0.1:7077")
    scheduler.ready()
    head.worker(address=address).ready()

    def program(address):
        with connect(address) as client:
            for number in range(2):
                pause(number)
                assert client.submit(abs, -number).result(60) == number

    client = head.call(program, address)
    for number, listener in enumerate(["[::1]", "127.0.0.1"]):
        with client.paused(number):
            scheduler.signal(signal.SIGKILL)
            scheduler.wait()
            scheduler = head.scheduler(*state, listen=f"tcp://{listener}:7077")
    assert client.result() is None


def test_a_family_whose_packets_vanish_is_passed_over(head):
    rule = "chain input { type filter hook input priority 0; ip daddr 127.0.0.1 tcp dport 7077 drop; }"
    subprocess.run([*head.host.prefix, "nft", f"table inet silent {{ {rule}; }}"], check=True)
    head.scheduler(listen="tcp://[::1]:7077").ready()
    head.worker(address="tcp://both:7077")

    def program():
        with connect("tcp://both:7077") as client:
            return client.submit(abs, -1).result()

    assert head.call(program).result() == 1


def test_the_doctor_passes_over_a_silent_family(head):
    rule = "chain input { type filter hook input priority 0; ip6 daddr ::1 tcp dport 7077 drop; }"
    subprocess.run([*head.host.prefix, "nft", f"table inet silent {{ {rule}; }}"], check=True)
    head.scheduler(listen="tcp://127.0.0.1:7077").ready()

    def program():
        from isthmus_bridge.base import installed

        return installed.reach([("both", 7077)], 4) == [installed.OPEN]

    assert head.call(program).result()


@pytest.mark.parametrize("listener", ["127.0.0.1", "[::1]"])
def test_a_member_joins_in_the_family_of_the_cluster(head, listener):
    worker = join(head, "both")
    worker.says("gossiping")
    head.scheduler("--gossip-interval", "0.2", listen=f"tcp://{listener}:7077")
    ready = worker.ready()
    assert ready["scheduler"] == f"tcp://{listener}:7077"
    assert ready["gossip"].startswith(listener)


@pytest.mark.needs("redis")
@pytest.mark.parametrize("listener", ["127.0.0.1", "[::1]"])
def test_redis_and_the_control_api_are_reached_in_either_family(head, listener):
    head.start("redis-server", "--bind", listener.strip("[]"), "--appendonly", "yes").says("Ready to accept")
    (head.home / "token").touch(0o600)
    (head.home / "token").write_text("t" * 64)
    certificate = CERTIFICATES / "server.crt"
    control = ("--control-listen", f"{listener}:7078", "--control-tokens", "token")
    control += ("--control-certificate", certificate, "--control-key", CERTIFICATES / "server.key")
    head.scheduler(
        "--state", "redis://both:6379?allow_loss=yes", *control, listen="tcp://127.0.0.1:7077"
    ).says("leads")
    access = ("--control", "https://localhost:7078", "--token-file", "token", "--authority", certificate)
    eventually(lambda: head.start(BINARY, "status", *access).wait() == 0, "the command is answered")
