"""What the doctor finds, and how it is printed."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable, Sequence
from typing import Final, Literal, NamedTuple

#: Keeps the report on a screen or two. JSON has everything.
_DETAILS_MAX: Final = 12
#: Peers choose their names.
_LINE_MAX: Final = 600


class Finding(NamedTuple):
    """One entry of the report. Only a problem changes the exit status."""

    level: Literal["ok", "note", "problem"]
    topic: str
    text: str
    cure: str = ""
    details: Sequence[str] = ()

    def lines(self) -> list[str]:
        """For a terminal."""
        below = list(self.details[:_DETAILS_MAX])
        if len(self.details) > _DETAILS_MAX:
            below.append(f"and {len(self.details) - _DETAILS_MAX} more, which --json lists")
        below += [f"Remedy: {self.cure}"] * bool(self.cure)
        lines = [f"{self.level:8} {self.topic:10} {self.text}", *(" " * 22 + line for line in below)]
        return list(map(_printable, lines))


def _printable(line: str) -> str:
    escaped = "".join(one if one.isprintable() else ascii(one)[1:-1] for one in line[:_LINE_MAX])
    return escaped + "..." * (len(line) > _LINE_MAX)


def grouped(pairs: Iterable[tuple[str, str]]) -> dict[str, str]:
    """For each first element, the second ones with commas between them."""
    groups: dict[str, list[str]] = {}
    for key, name in pairs:
        groups.setdefault(key, []).append(name)
    return {key: ", ".join(names) for key, names in groups.items()}


def host_and_port(address: str) -> tuple[str, int]:
    """The parts of `tcp://HOST:PORT`."""
    host, _, port = address.removeprefix("tcp://").rpartition(":")
    return host.strip("[]"), int(port) if port.isdecimal() else 0


def is_loopback(host: str) -> bool:
    """Whether it is a numeric address that leads to the machine that uses it."""
    try:
        address = ipaddress.ip_address(host.removeprefix("::ffff:"))
    except ValueError:
        return False
    return address.is_loopback or address.is_unspecified
