"""Members on hosts of their own, which are network namespaces."""

from __future__ import annotations

import itertools
import os
import signal
import subprocess
from pathlib import Path

import pytest
from benchmarks.soak.hosts import network
from kit.cluster import DEADLINE_SECONDS, Cluster, eventually
from kit.gossip import Members

pytestmark = [pytest.mark.timing, pytest.mark.needs("namespaces", "iproute2")]


@pytest.mark.needs("nftables")
@pytest.mark.long
def test_sixteen_members_with_loss_kills_and_a_partition(cluster: Cluster) -> None:
    east, west = ([side, *(f"{side}{number}" for number in range(1, 8))] for side in ("east", "west"))
    members = Members(cluster)
    with network(east + west) as hosts:
        for host in hosts.values():
            host.add_filter("loss", "meta l4proto udp numgen random mod 100 < 10 drop")
        members.scheduler("east", listen="0.0.0.0:7077", prefix=hosts["east"].prefix)
        # Each worker names only the one before it.
        chain = east + west[1:]
        for before, name in itertools.pairwise(chain):
            members.worker(name, hosts[before].address, prefix=hosts[name].prefix)
        for name in chain[1:]:
            assert members.ready(name)["scheduler"] == f"tcp://{hosts['east'].address}:7077"
        # A second scheduler shows what the other side sees.
        seed = hosts["west7"].address
        members.scheduler("west", "--join", seed, listen="0.0.0.0:7077", prefix=hosts["west"].prefix)
        states = dict.fromkeys(hosts, "alive")

        def both_agree() -> None:
            for scheduler in ("east", "west"):
                members.expect(scheduler, **states)

        both_agree()
        # No seed is left that connects the two sides.
        for name in ("east7", "west1"):
            cluster.kill(name)
            states[name] = "dead"
        both_agree()

        for near, far in ((east, west), (west, east)):
            addresses = ", ".join(hosts[name].address for name in far)
            for name in near:
                hosts[name].add_filter("cut", f"ip saddr {{ {addresses} }} drop")
        members.expect("east", **(states | dict.fromkeys(west, "dead")))
        members.expect("west", **(states | dict.fromkeys(east, "dead")))
        for host in hosts.values():
            host.remove_filter("cut")
        both_agree()
        assert members.client("east").submit(abs, -1).result(DEADLINE_SECONDS) == 1
        cluster.clients.pop().shutdown()
        for name in hosts:
            assert name in cluster.expected_dead or cluster.processes[name].poll() is None
            cluster.kill(name)


@pytest.mark.needs("nftables")
def test_a_suspected_worker_gets_tasks_only_while_its_session_answers(cluster: Cluster) -> None:
    members = Members(cluster)
    with network(["head", "one", "two"]) as hosts:
        members.scheduler("head", "--worker-lease", "600", listen="0.0.0.0:7077", prefix=hosts["head"].prefix)
        for name in ("one", "two"):
            members.worker(name, hosts["head"].address, prefix=hosts[name].prefix)
            members.ready(name)
        client, one, two = members.client("head"), cluster.processes["one"], cluster.processes["two"]
        one.send_signal(signal.SIGSTOP)
        hosts["head"].add_filter("firewall", "meta l4proto udp drop")
        members.expect("head", one="dead", two="dead")
        eventually(lambda: "silent" in members.at("head").verb("nodes").stdout, "the session is silent")
        members.expect("head", "withheld", one=True, two=False)
        # A task for the stopped worker would wait for the end of its lease.
        futures = [client.submit(os.getppid) for _ in range(20)]
        assert {future.result(DEADLINE_SECONDS) for future in futures} == {two.pid}
        assert len(members.at("head").nodes()) == 2

        one.send_signal(signal.SIGCONT)
        hosts["head"].remove_filter("firewall")
        members.expect("head", one="alive", two="alive")
        members.stop("two")
        assert client.submit(os.getppid).result(DEADLINE_SECONDS) == one.pid
        cluster.kill("one")


def test_a_worker_leaves_the_port_to_the_scheduler_of_its_machine(cluster: Cluster) -> None:
    members = Members(cluster)
    with network(["head", "far"]) as hosts:
        # Debian gives the name of a machine this address.
        members.worker("near", "127.0.1.1", prefix=hosts["head"].prefix)
        eventually(lambda: "gossiping" in cluster.log("near"), "the worker has a port")
        head = members.scheduler("head", listen="0.0.0.0:7077", prefix=hosts["head"].prefix)
        assert head["gossip"] == "0.0.0.0:7077"
        members.ready("near")
        members.worker("far", hosts["head"].address, prefix=hosts["far"].prefix)
        assert members.ready("far")["scheduler"] == f"tcp://{hosts['head'].address}:7077"
        eventually(lambda: "cannot reach this loopback" in cluster.log("near"), "a warning")
        cluster.kill("far")


@pytest.mark.parametrize("is_ipv6", [False, pytest.param(True, marks=pytest.mark.needs("ipv6"))])
def test_a_name_with_several_addresses(cluster: Cluster, tmp_path: Path, is_ipv6: bool) -> None:
    members = Members(cluster)
    with network(["off", "head", "spare", "one"]) as hosts:
        addresses = [f"fd00::{n}" if is_ipv6 else host.address for n, host in enumerate(hosts.values(), 1)]
        for host, address in zip(hosts.values(), addresses if is_ipv6 else [], strict=False):
            command = ["ip", "addr", "add", f"{address}/64", "dev", "eth0", "nodad"]
            subprocess.run([*host.prefix, *command], check=True)
        (tmp_path / "hosts").write_text("".join(f"{address} cluster.test\n" for address in addresses[:3]))
        cluster.environment["RESOLV_MULTI"] = "on"
        script = 'mount --bind "$0" /etc/hosts && exec "$@"'
        private = ["unshare", "--mount", "sh", "-c", script, str(tmp_path / "hosts")]
        members.worker("one", "cluster.test", prefix=hosts["one"].prefix + private)
        listen, seen = ("[::]", f"[{addresses[1]}]") if is_ipv6 else ("0.0.0.0", addresses[1])
        members.scheduler("head", listen=f"{listen}:7077", prefix=hosts["head"].prefix)
        assert members.ready("one")["scheduler"] == f"tcp://{seen}:7077"
        cluster.kill("one")
