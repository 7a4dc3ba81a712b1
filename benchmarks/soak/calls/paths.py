"""Counts the paths that the calls of a round took, because an audit says nothing about the others."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from ..records import Record
from . import limits, plan
from .audit import History, histories

_SIDES = ("below", "above")
#: A run goes on until it has reached all of these. Others are only counted, because they are too rare.
REQUIRED = [
    *(f"direct call {end}" for end in ("answered", "handed over", "returned", "given up")),
    *(f"direct call of the {actor}" for actor in plan.ACTORS),
    "direct call with a second copy, while the scheduler was paused",
    *(f"value of the {target}" for target in (*plan.ACTORS, *plan.POOLS, *plan.TASKS, "chain", "backlog")),
    *(
        f"{what} {side} {name}"
        for what in ("arguments", "result")
        for side in _SIDES
        for name in limits.SIZES
    ),
    *(f"running time {side} {name}" for side in _SIDES for name in limits.TIMES),
    *(f"outcome {outcome}" for outcome in ("value", "raised", "cancelled", "timed out")),
    *(f"cancel() returned {answer}" for answer in (True, False)),
    "cancel() of a direct call",
    *("batch of several calls", "batch that was split", "call that its pool took back"),
    *(f"change of the pool: {change}" for change in ("grow", "shrink", "replace")),
    "cancel(running=True) of a call that ran",
    *(f"{link} caller" for link in ("local", "durable", "tcp")),
    *(f"pause of the {role}" for role in plan.ROLES),
]


def _sides(what: str, amount: float, edges: dict[str, int] | dict[str, float]) -> Iterator[str]:
    for name, edge in edges.items():
        if edge / 2 <= amount <= edge * 3 / 2:
            yield f"{what} {_SIDES[amount > edge]} {name}"


def _of_call(call: History, pauses: list[Record]) -> Iterator[str]:
    """`pauses` are those of the scheduler."""

    def is_in_pause(*runs: Record) -> bool:
        return any(all(pause["since"] < run["at"] < pause["at"] for run in runs) for pause in pauses)

    made, direct = call.submitted, call.ended["direct"]
    yield f"outcome {call.outcome}"
    if call.outcome == "value":
        yield f"value of the {made['target']}"
        yield from _sides("arguments", made["argument_bytes"], limits.SIZES | limits.LARGE_SIZES)
        yield from _sides("result", made["result_bytes"], limits.SIZES | limits.LARGE_SIZES)
        yield from _sides("running time", made["seconds"], limits.TIMES)
    if direct:
        yield f"direct call {direct}"
        yield f"direct call of the {made['target']}"
    has_copy = made["result_bytes"] > limits.OBJECT_BYTES and not made["options"].get("idempotent")
    if direct == "handed over" and has_copy and call.runs and is_in_pause(call.runs[0]):
        yield "direct call with a second copy, while the scheduler was paused"
    if call.cancel and not call.cancel["running"]:
        yield f"cancel() returned {call.cancel['answer']}"
        if direct:
            yield "cancel() of a direct call"
    elif call.cancel.get("answer") and call.runs:
        yield "cancel(running=True) of a call that ran"
    if call.ended.get("was_taken_back"):
        yield "call that its pool took back"
    if any(run.get("batch", 0) > 1 for run in call.runs):
        yield "batch that was split" if len(call.runs) > 1 else "batch of several calls"
    elif len(call.runs) > 1 and made["raises"]:
        yield "retry"
    # Only a follower gets its argument without the scheduler.
    if call.runs and call.source and call.source.runs and is_in_pause(call.source.runs[0], call.runs[0]):
        yield "follower, while the scheduler was paused"


def reached(records: list[Record]) -> Counter[str]:
    counts: Counter[str] = Counter()
    pauses = [record for record in records if record["event"] == "paused"]
    counts.update(f"pause of the {pause['role']}" for pause in pauses)
    of_scheduler = [pause for pause in pauses if pause["role"] == "scheduler"]
    for call in histories(records).values():
        if call.ended:
            counts.update(_of_call(call, of_scheduler))
    for record in records:
        if record["event"] == "changed":
            counts[f"change of the pool: {record['change']}"] += 1
        if record["event"] == "closed":
            counts[f"{record['link']} caller"] += 1
            counts["caller that suspended its tasks"] += record["suspensions"] > 0
    return +counts
