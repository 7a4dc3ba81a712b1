"""Lets the workers try each other's ports, and the scheduler's chunk port."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, NamedTuple

from isthmus_bridge.base import installed

from ..._services.calls import Calls
from .asking import Peer, ask
from .findings import Finding, grouped, host_and_port, is_loopback

#: In a larger cluster, each worker tries this many others. All pairs would be too many connections.
_PEERS_MAX: Final = 32
#: What the ports are called, and the options that fix their numbers.
_PORTS: Final = {
    "objects": ("chunk port", "--transfer-listen tcp://HOST:PORT"),
    "chunks": ("chunk port", "--chunk-port"),
    "caches": ("cache port", "--cache-port"),
}


class _Target(NamedTuple):
    owner: Peer
    kind: str
    host: str
    port: int


def ports(calls: Calls, scheduler: Peer, workers: list[Peer], seconds: float) -> Iterator[Finding]:
    """Who does not reach whom."""
    known = [one for one in workers if one.version and not one.trouble]
    if len({one.host for one in known}) > 1:
        yield from _addresses(known)
    plans = {
        worker: targets
        for place, worker in enumerate(known)
        if (targets := _targets(worker, scheduler, (known[place + 1 :] + known[:place])[:_PEERS_MAX]))
    }
    if unable := [one.label for one in plans if not one.python]:
        yield Finding("note", "ports", "workers without Python cannot try those of others", details=unable)
    surveys = {
        worker: {"reach": [(one.host, one.port) for one in targets], "seconds": seconds / 2}
        for worker, targets in plans.items()
        if worker.python
    }
    tried = [
        (worker, target, state)
        for worker, report in ask(calls, surveys, seconds * 1.5)
        for target, state in zip(plans[worker], report["reach"], strict=True)
    ]
    failed = [(worker, target, state) for worker, target, state in tried if state != installed.OPEN]
    if failed:
        ways = grouped(
            (f"the {_PORTS[to.kind][0]} of {to.owner.label} ({to.host}:{to.port}): {state}", worker.label)
            for worker, to, state in failed
        )
        options = ", ".join(sorted({_PORTS[target.kind][1] for _, target, _ in failed}))
        yield Finding(
            "problem",
            "ports",
            "some are not reached, so large values and caches take a slower way",
            f"give them fixed numbers ({options}), and open these in the firewalls.",
            [f"from {labels} to {way}" for way, labels in ways.items()],
        )
    elif tried:
        yield Finding("ok", "ports", f"workers reach each other and the scheduler ({len(tried)} tried)")


def _addresses(workers: list[Peer]) -> Iterator[Finding]:
    """For a cluster of several machines."""
    cure = "start them with --transfer-listen tcp://IP:PORT, with an address that the others reach."
    hosts = {one.label: host_and_port(one.ports.get("objects", ""))[0] for one in workers}
    if local := [f"{label} listens on {host}" for label, host in hosts.items() if is_loopback(host)]:
        text = "some workers listen on loopback, as they do if the name in --connect means loopback there"
        yield Finding("problem", "names", text, cure, local)
    if closed := [label for label, host in hosts.items() if not host]:
        yield Finding(
            "note", "ports", "some workers have none, so their values pass the scheduler", cure, closed
        )
    if failed := [one.label for one in workers if one.ports.get("caches") == ""]:
        yield Finding(
            "note", "ports", "some workers have opened no cache port", "look at their logs.", failed
        )


def _targets(worker: Peer, scheduler: Peer, others: list[Peer]) -> list[_Target]:
    found = [
        _Target(other, kind, *host_and_port(other.ports[kind]))
        for other in others
        for kind in _PORTS
        if other.ports.get(kind)
    ]
    # The loopback address of another machine would lead to some program of this one.
    found = [one for one in found if one.owner.host == worker.host or not is_loopback(one.host)]
    way, chunks = worker.ports.get("scheduler", ""), scheduler.ports["chunks"]
    if way.startswith("tcp:") and chunks:
        found.append(_Target(scheduler, "chunks", host_and_port(way)[0], host_and_port(chunks)[1]))
    return found
