"""Members as real processes, and a second implementation of the packets of docs/internals/gossip.md."""

from __future__ import annotations

import hmac
import json
import struct
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305

from isthmus import Client
from kit.cluster import BINARY, DEADLINE_SECONDS, STORED, Cluster, eventually

HEADER = struct.Struct("<2sB4sQQQ")
#: Version 1 of the formats. It must never change.
FIXTURE = json.loads((STORED / "gossip-1.json").read_text())


def cipher(key: bytes, sender: int) -> ChaCha20Poly1305:
    return ChaCha20Poly1305(hmac.digest(key, b"isthmus gossip sender" + struct.pack("<Q", sender), "sha256"))


def seal(key: bytes, sender: int, recipient: int, counter: int, body: bytes) -> bytes:
    mark = hmac.digest(key, b"isthmus gossip cluster", "sha256")[:4]
    header = HEADER.pack(b"IG", 1, mark, sender, recipient, counter)
    return header + cipher(key, sender).encrypt(counter.to_bytes(12, "little"), body, header)


def unseal(key: bytes, packet: bytes) -> tuple[int, bytes]:
    """The sender and the body."""
    header, rest = packet[: HEADER.size], packet[HEADER.size :]
    sender, _, counter = HEADER.unpack(header)[3:]
    return sender, cipher(key, sender).decrypt(counter.to_bytes(12, "little"), rest, header)


def run(*arguments: object) -> subprocess.CompletedProcess[str]:
    command = [str(BINARY), *map(str, arguments)]
    return subprocess.run(command, capture_output=True, text=True, check=False, timeout=60)


class Members:
    """Starts processes that gossip ten times as fast as usual."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.keys = cluster, cluster.directory / "keys"
        run("keys", "--directory", self.keys).check_returncode()

    def set_gossip_line(self, line: str) -> None:
        for path in (self.keys / "scheduler.key", self.keys / "worker.key"):
            path.write_text(path.read_text().partition("gossip ")[0] + line)

    def scheduler(self, name: str, *options: str, listen: str = "127.0.0.1:0", prefix: Any = ()) -> Any:
        options += ("--listen", f"tcp://{listen}", "--directory", str(self.cluster.directory / name))
        self._start("scheduler", name, options, self.keys, prefix)
        return self.ready(name)

    def worker(self, name: str, join: object, *options: str, prefix: Any = ()) -> None:
        options += ("--join", str(join), "--slots", "1", "--python", sys.executable)
        if not prefix:
            options += ("--gossip-listen", "127.0.0.1:0")
        self._start("worker", name, options, self.keys / "worker.key", prefix)

    def _start(self, verb: str, name: str, options: tuple[str, ...], keys: Path, prefix: Any) -> None:
        options += ("--name", name, "--keys", str(keys), "--gossip-interval", "0.1")
        self.cluster.start(name, verb, *options, prefix=prefix)

    def ready(self, name: str) -> Any:
        def lines() -> list[str]:
            assert self.cluster.processes[name].poll() is None, self.cluster.log(name)
            return [line for line in self.cluster.log(name).split("\n")[:-1] if line.startswith("{")]

        return json.loads(eventually(lines, f"{name} is ready")[0])

    def stop(self, name: str) -> None:
        self.cluster.expected_dead.add(name)
        self.cluster.processes[name].terminate()
        assert self.cluster.processes[name].wait(DEADLINE_SECONDS) == 0

    def at(self, scheduler: str) -> Cluster:
        return Cluster(self.cluster.directory / scheduler, clients=self.cluster.clients)

    def client(self, scheduler: str) -> Client:
        return self.at(scheduler).client()

    def seen_by(self, scheduler: str) -> dict[str, Any]:
        return {row["name"]: row for row in self.at(scheduler).listing("members")["members"]}

    def expect(self, scheduler: str, field: str = "state", /, **wanted: object) -> None:
        """Wait until the members with these names have these values in a scheduler's listing."""
        deadline = time.monotonic() + 2 * DEADLINE_SECONDS
        while True:
            seen = {name: row[field] for name, row in self.seen_by(scheduler).items() if name in wanted}
            if seen == wanted:
                return
            assert time.monotonic() < deadline, f"{scheduler} sees {seen}, not {wanted}"
            # Each look starts a process.
            time.sleep(0.2)
