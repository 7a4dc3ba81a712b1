"""The formats of gossip's keys and packets, and what a member drops."""

from __future__ import annotations

import socket
import struct
from collections.abc import Iterator

import pytest
from kit.cluster import DEADLINE_SECONDS, Cluster, eventually
from kit.gossip import FIXTURE, Members, run, seal, unseal

KEY = bytes.fromhex(FIXTURE["key_line"].split()[2])
KNOCK, PULL, MEMBER = (bytes.fromhex(FIXTURE[name]) for name in ("knock_packet", "pull_body", "member"))
SENDER = 0x1122334455667788
PING, ACK, DIGEST, PAGE = 1, 2, 6, 8

Peer = tuple[Members, socket.socket, int]


@pytest.fixture
def peer(cluster: Cluster) -> Iterator[Peer]:
    """A socket whose knock a scheduler has answered, and the id of that scheduler."""
    members = Members(cluster)
    members.set_gossip_line(FIXTURE["key_line"])
    port = int(members.scheduler("head")["gossip"].split(":")[1])
    with socket.socket(type=socket.SOCK_DGRAM) as udp:
        udp.settimeout(DEADLINE_SECONDS)
        udp.connect(("127.0.0.1", port))
        udp.send(KNOCK)
        head, body = unseal(KEY, udp.recv(2_000))
        assert body[0] == DIGEST
        yield members, udp, head


def test_the_first_format_is_read_and_written(peer: Peer) -> None:
    members, udp, head = peer
    # The scheduler will probe the member, so it gets the port of this socket.
    member = MEMBER[:29] + struct.pack("<H", udp.getsockname()[1]) + MEMBER[31:]
    udp.send(seal(KEY, SENDER, head, 2, PULL.replace(MEMBER, member)))
    packet = udp.recv(2_000)
    body = unseal(KEY, packet)[1]
    assert body[:15] == struct.pack("<BIQBB", PAGE, 0, 0, 0, 2)
    assert body.endswith(member)
    assert b"slots" not in packet
    members.expect("head", "offer", stored="slots=8,gpu=2")
    row = members.seen_by("head")["stored"]
    assert (row["id"], row["role"], row["incarnation"]) == (f"{SENDER:x}", "worker", 3)


def test_bad_packets_are_dropped_and_counted(peer: Peer) -> None:
    members, udp, head = peer

    def ping(counter: int, key: bytes = KEY, recipient: int = head) -> bytes:
        return seal(key, SENDER, recipient, counter, struct.pack("<BIQH", PING, counter, 0, 0))

    def answered(counter: int) -> bool:
        udp.send(ping(counter))
        return unseal(KEY, udp.recv(2_000))[1].startswith(struct.pack("<BI", ACK, counter))

    assert answered(100)
    assert answered(99)
    good = ping(500)
    bad = {
        "replayed": [ping(100), ping(99), KNOCK],
        "forged": [good[:at] + bytes([good[at] ^ 1]) + good[at + 1 :] for at in (7, 15, 30, 35, 61)],
        "foreign": [ping(101, key=bytes(32))],
        "misdirected": [ping(102, recipient=head ^ 1)],
        "version": [b"IG\x02" + good[3:]],
        "malformed": [b"", b"hello", good[:40], good + bytes(2_000), ping(103, recipient=0)],
    }
    for packets in bad.values():
        for packet in packets:
            udp.send(packet)
    # An answer to a bad packet would arrive first.
    assert answered(104)
    counts = {reason: len(packets) for reason, packets in bad.items()}
    eventually(lambda: members.at("head").listing("members")["dropped"] == counts, "all are counted")
    assert "5 forged" in members.at("head").verb("members").stdout
    metrics = members.at("head").verb("status", "--metrics").stdout.splitlines()
    assert [line.split()[-1] for line in metrics if "gossip_dropped" in line and "forged" in line] == ["5"]
    assert members.cluster.log("head").count("packet dropped") == 1


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_key_is_added_to_an_old_folder(cluster: Cluster, encoding: str) -> None:
    members = Members(cluster)
    members.set_gossip_line("")
    path = members.keys / "worker.key"
    old = path.read_text().strip().replace("\n", "\r\n").encode(encoding)
    path.write_bytes(old)
    assert "Added" in run("keys", "--directory", members.keys, "--add-gossip").stdout
    assert "already" in run("keys", "--directory", members.keys, "--add-gossip").stdout
    assert path.read_bytes().startswith(old)
    assert "gossip " not in (members.keys / "client.key").read_text()
    members.worker("one", members.scheduler("head")["gossip"])
    members.ready("one")


@pytest.mark.parametrize(
    ("line", "message"),
    [("", "--add-gossip"), ("gossip 1 c0ffee", "key, line 4: this is not"), ("gossip 2 c0ffee", "upgrade")],
)
def test_an_unusable_key_is_explained_but_not_shown(cluster: Cluster, line: str, message: str) -> None:
    members = Members(cluster)
    members.set_gossip_line(line)
    options = ("--keys", members.keys, "--listen", "tcp://127.0.0.1:0", "--gossip-listen", "127.0.0.1:0")
    done = run("scheduler", "--directory", cluster.directory, *options)
    assert done.returncode == 1
    assert message in done.stderr
    assert "c0ffee" not in done.stderr
