"""Reads the log of an embedded cluster, which is started with `--log-format json`.

The log also has plain lines, such as those of backends, and the reason why a process has ended.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

#: The end of the log that an error quotes: enough for a traceback.
_TAIL_BYTES: Final = 4_000


class Event(NamedTuple):
    """One line of the log, as `LineLogHandler.swift` writes it."""

    time: str
    level: str
    logger: str
    message: str
    fields: dict[str, str]

    def text(self) -> str:
        """The event as one line for people."""
        fields = (f" {name}={_quoted(value)}" for name, value in self.fields.items())
        line = f"{self.time} {self.level} {self.logger}: {self.message}{''.join(fields)}"
        # Tasks and peers choose parts of it, and it ends up on a terminal.
        return "".join(sign if sign.isprintable() else ascii(sign)[1:-1] for sign in line)


def _quoted(value: str) -> str:
    is_word = value.split() == [value] and '"' not in value
    return value if is_word else json.dumps(value, ensure_ascii=False)


def _event(line: str) -> Event | None:
    if not line.startswith('{"time":'):
        return None
    try:
        fields = {name: str(value) for name, value in json.loads(line).items()}
        head = [fields.pop(name) for name in ("time", "level", "logger", "message")]
    except (ValueError, KeyError):
        return None
    return Event._make([*head, fields])


def events(lines: Iterable[str]) -> Iterator[Event]:
    """The events among these lines."""
    return filter(None, map(_event, lines))


def last_lines(log: str) -> list[str]:
    """The whole lines at the end of the log; none if it cannot be read."""
    try:
        with open(log, "rb") as file:
            content = file.read()
    except OSError:
        return []
    start = content.rfind(b"\n", 0, -_TAIL_BYTES) + 1
    return content[start:].decode(errors="replace").split("\n")


def tail(log: str) -> str:
    """The end of the log, for people."""
    lines = (event.text() if (event := _event(line)) else line for line in last_lines(log))
    return "\n".join(lines)[-_TAIL_BYTES:].strip()
