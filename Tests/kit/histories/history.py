"""Operations, and the files that hold them: JSON lines in any order, or Jepsen's EDN.

    {"client": 3, "op": "cas", "key": "k", "start": 1.25, "end": 1.5, "expected": 1, "value": 2, ...}

`ARGUMENTS` and `RESULTS` list the fields of each kind. Null stands for an absent key. Times are seconds on
one true clock. With `"end": null` the outcome is unknown: a write takes effect at most once, at any time
after its start and its client's earlier confirmed operations, and a get is ignored. During a `lose`, which
has only times, each key may become absent once. A get with `"final": true` was made after all was quiet.
A cas with `"missed": TIME` stores a value that was computed after a miss which ended at that time.
"""

from __future__ import annotations

import json
import math
import re
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any, NamedTuple

ARGUMENTS = {
    "get": (),
    "put": ("value",),
    "delete": (),
    "cas": ("expected", "value"),
    "increment": ("amount",),
    "append": ("value",),
    "lose": (),
}
RESULTS = {"get": (int, str, type(None)), "cas": (bool,), "increment": (int,)}
EDN_FIELD = re.compile(r':([\w-]+)\s+("(?:[^"\\]|\\.)*"|[^\s,{}]+)')


class Operation(NamedTuple):
    """One call by a client, or a loss of shards. `result` is None if it was not reported."""

    op: str
    start: float
    end: float | None
    client: Any = None
    key: Any = None
    value: Any = None
    expected: Any = None
    amount: int = 0
    result: Any = None
    final: bool = False
    missed: float | None = None

    @property
    def only_reads(self) -> bool:
        """Whether it is known to have changed nothing."""
        return self.op == "get" or self.result is False

    def __str__(self) -> str:
        if self.op == "lose":
            return f"lose [{self.start}, {self.end}]"
        arguments = ", ".join(repr(getattr(self, name)) for name in ("key", *ARGUMENTS[self.op]))
        result = f" -> {self.result!r}" if self.op == "get" or self.result is not None else ""
        end = "unknown" if self.end is None else self.end
        return f"client {self.client}: {self.op}({arguments}){result} [{self.start}, {end}]"


def listing(title: str, operations: Iterable[object]) -> str:
    """A title with one operation on each line below it."""
    return "\n  ".join([title + ":", *map(str, operations)])


def by_key(history: Iterable[Operation]) -> dict[Any, list[Operation]]:
    """The operations that bear on each key: its own without unknown gets, and every loss."""
    keys: dict[Any, list[Operation]] = {}
    losses = []
    for op in history:
        if op.op == "lose":
            losses.append(op)
        elif op.op != "get" or op.end is not None:
            keys.setdefault(op.key, []).append(op)
    return {key: own + [loss._replace(key=key) for loss in losses] for key, own in keys.items()}


def parse(records: Iterable[dict[str, Any]]) -> list[Operation]:
    """The operations that the records describe. Raises ValueError for a malformed one."""
    return [_operation(record) for record in records]


def read(path: str | Path) -> list[Operation]:
    """The operations in a file. Raises ValueError, with the line's number, for a malformed one."""
    lines = Path(path).read_text(encoding="utf-8-sig").split("\n")
    is_edn = re.match(r"\s*\{\s*:", "".join(lines))
    history: list[Operation] = []
    calls: dict[Any, dict[str, Any]] = {}
    for number, line in enumerate(lines, 1):
        try:
            if line.strip():
                history += parse(_edn_event(line, number, calls) if is_edn else [json.loads(line)])
        except ValueError as error:
            raise ValueError(f"line {number}: {error}") from None
    return history + parse(calls.values())


def _operation(record: Any) -> Operation:
    kind = record.get("op") if isinstance(record, dict) else None
    if not isinstance(kind, str) or kind not in ARGUMENTS:
        raise ValueError(f'"op" must be one of {", ".join(ARGUMENTS)}: {record}')
    types = {"start": (int, float), "end": (int, float, type(None))}
    if kind != "lose":
        types |= {"client": (int, str), "key": (int, str)}
    known = {"value": (int, str), "expected": (int, type(None)), "amount": (int,)}
    types |= {name: known[name] for name in ARGUMENTS[kind]}
    if "missed" in record:
        types["missed"] = (int, float)
    if record.get("end") is not None:
        if kind in RESULTS:
            types["result"] = RESULTS[kind]
        elif kind == "delete" and record.get("result") is not None:
            types["result"] = (bool,)
    for name, allowed in types.items():
        if name not in record or type(record[name]) not in allowed:
            raise ValueError(f'"{name}" is missing or has the wrong type: {record}')
    if not record["start"] <= (math.inf if record["end"] is None else record["end"]):
        raise ValueError(f"it ends before it starts: {record}")
    return Operation(kind, final=record.get("final") is True, **{name: record[name] for name in types})


def _edn_event(line: str, number: int, calls: dict[Any, dict[str, Any]]) -> Iterator[dict[str, Any]]:
    """The record that this event completes, if any. Line numbers serve as times, and "" is a miss."""
    event = {
        name: None if text == "nil" else text[1:] if text[0] == ":" else json.loads(text)
        for name, text in EDN_FIELD.findall(line)
    }
    client, kind, value = event.get("process"), event.get("type"), event.get("value")
    if kind == "invoke" and client not in calls:
        call = {"client": client, "op": event.get("f"), "key": event.get("key"), "value": value}
        calls[client] = call | {"start": number, "end": None}
    elif kind in ("ok", "info", "fail") and client in calls:
        call = calls.pop(client)
        if kind != "fail":
            yield call | ({"end": number, "result": value or None} if kind == "ok" else {})
    else:
        raise ValueError(f"neither a call by an idle process nor the end of a call: {line.strip()}")
