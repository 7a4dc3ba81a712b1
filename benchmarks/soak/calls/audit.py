"""Finds the broken promises in the history of a round. It does no IO.

The promises are those of docs/reference/guarantees.md and docs/guides/actors.md for a cluster in which no
process is lost.
"""

from __future__ import annotations

import bisect
import itertools
import math
from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

from ..records import Record
from .plan import ACTORS, BATCH_SIZE


@dataclass
class History:
    """All that was logged about one call."""

    submitted: Record = field(default_factory=dict)
    runs: list[Record] = field(default_factory=list)
    cancel: Record = field(default_factory=dict)
    ended: Record = field(default_factory=dict)
    #: The call whose future is an argument.
    source: History | None = None

    @property
    def outcome(self) -> str | None:
        return self.ended.get("outcome")

    @property
    def time_limit(self) -> float:
        return float(min(self.submitted["options"].get(name, math.inf) for name in ("timeout", "deadline")))

    @property
    def may_be_stopped(self) -> bool:
        """Whether it may have been interrupted while it ran."""
        return bool(self.cancel.get("running")) or self.outcome == "timed out"


@dataclass(frozen=True)
class Violation:
    promise: str
    #: The calls whose histories show it.
    keys: tuple[str, ...] = ()


def histories(records: Iterable[Record]) -> dict[str, History]:
    """By key. The runs have to be in the order in which they were logged."""
    calls: dict[str, History] = defaultdict(History)
    for place, record in enumerate(records):
        if record["event"] == "ran":
            calls[record["key"]].runs.append({**record, "place": place})
        elif "key" in record:
            setattr(calls[record["key"]], record["event"], record)
    for call in calls.values():
        call.source = calls.get(call.submitted.get("input", ""))
    return dict(calls)


def _of_runs(call: History) -> Iterator[str]:
    retries = call.submitted["options"].get("retries", 0) if call.submitted["raises"] else 0
    # A batch that raises runs again in smaller ones.
    split = sum(
        run.get("batch_raises", False) and later["batch"] < run["batch"]
        for run, later in itertools.pairwise(call.runs)
    )
    if len(call.runs) > 1 + retries + split:
        yield "a call ran more often than it may"
    if any(run.get("batch", 0) > BATCH_SIZE for run in call.runs):
        yield "a batch was larger than it may be"
    if not all(run["is_intact"] for run in call.runs):
        yield "a call got damaged arguments"
    given = [run["token"] for run in call.source.runs[-1:]] if call.source else [None]
    if any(run["input"] not in given for run in call.runs):
        yield "a call got another value than that of its dependency"


def _of_cancelling(call: History) -> Iterator[str]:
    if call.cancel.get("answer") and call.outcome not in ("cancelled", None):
        yield "cancel returned True, but the future is not cancelled"
    if call.cancel and not call.cancel["running"] and call.runs and not _follows_a_stopped_call(call):
        if call.cancel["answer"]:
            yield "cancel() returned True, but the call ran"
        elif call.outcome == "cancelled":
            # A request that was not answered in time stays in force, with the same condition.
            yield "cancel() took effect later, but the call ran"


def _follows_a_stopped_call(call: History) -> bool:
    """A step of a chain may have run with the value of a task for which `cancel(running=True)` was True.

    It is cancelled with that task all the same, and `cancel` returns True for any cancelled future.
    """
    if call.submitted["target"] not in ("chain", "task") or not call.submitted["options"].get("idempotent"):
        return False
    source = call.source
    while source and source.outcome == "cancelled":
        if source.cancel.get("running"):
            return True
        source = source.source
    return False


def _lacks_input(call: History) -> bool:
    return call.source is not None and call.source.outcome != "value"


def _of_outcome(call: History) -> Iterator[str]:
    outcome, ended = call.outcome, call.ended
    if outcome is None:
        yield "a call did not end"
    elif outcome != "value" and _lacks_input(call):
        # It has inherited the failure, which is audited where it began.
        return
    elif outcome in ("value", "raised"):
        if ended["token"] not in [run["token"] for run in call.runs[-1:]]:
            yield "an outcome is not that of the call's last run"
        if (outcome == "raised") != call.submitted["raises"] or not ended.get("is_intact", True):
            yield "an outcome is not what the call returned or raised"
    elif outcome == "cancelled":
        if not call.cancel:
            yield "a call was cancelled although nobody asked for that"
    elif outcome == "timed out":
        if ended["at"] - call.submitted["since"] < call.time_limit:
            yield "a call timed out before its time"
    else:
        yield "a call failed although no process was lost"


def _of_order(calls: Iterable[History]) -> Iterator[Violation]:
    """A call comes before another of its client if `submit` had returned before the other's began.

    A pool promises no order, because it takes calls back, and lets others pass those that wait for a value.
    """
    queues: dict[tuple[str, int], list[History]] = defaultdict(list)
    for call in calls:
        if call.runs and call.submitted["target"] in ACTORS:
            queues[call.submitted["client"], call.runs[0]["pid"]].append(call)
    for queue in queues.values():
        # The other threads of an actor may each have taken a call without having logged it. A stopped call
        # may have lost its thread, and count for none.
        target = queue[0].submitted["target"]
        slack = ACTORS[target] - 1 if target == "threaded actor" else 0
        later: list[tuple[float, str]] = []
        for call in sorted(queue, key=lambda call: -call.runs[0]["place"]):
            overtaken = bisect.bisect_left(later, (call.submitted["since"], ""))
            if overtaken > slack:
                keys = (*(key for _, key in later[: slack + 1]), call.submitted["key"])
                yield Violation("a call of an actor began before an earlier one of its client", keys)
            if not (slack and call.may_be_stopped):
                bisect.insort(later, (call.submitted["at"], call.submitted["key"]))


def audit(records: list[Record]) -> list[Violation]:
    found = [Violation(record["what"]) for record in records if record["event"] == "trouble"]
    calls = histories(records)
    for key, call in calls.items():
        if not call.submitted:
            found.append(Violation("a call ran whose submit has not returned", (key,)))
            continue
        keys = (call.submitted["input"], key) if call.source else (key,)
        for check in (_of_runs, _of_cancelling, _of_outcome):
            found += [Violation(promise, keys) for promise in check(call)]
    return [*found, *_of_order(call for call in calls.values() if call.submitted)]


def _since(record: Record) -> float:
    return float(record["since" if "since" in record else "at"])


def describe(violation: Violation, records: list[Record]) -> str:
    """The promise, and what happened to its calls, with the pauses in that time."""
    own = [record for record in records if record.get("key") in violation.keys]
    if not own:
        return violation.promise
    begin, end = min(_since(record) for record in own), max(record["at"] for record in own)
    own += [one for one in records if one["event"] == "paused" and one["since"] < end and one["at"] > begin]
    lines = [f"{violation.promise}:"]
    for record in sorted(own, key=_since):
        since = _since(record)
        facts = {
            name: value
            for name, value in record.items()
            if name not in ("event", "key", "client", "since", "at")
            and (value or name in ("answer", "is_intact"))
        }
        if "since" in record:
            facts["took"] = f"{(record['at'] - since) * 1000:.2f} ms"
        words = " ".join(f"{name}={value}" for name, value in facts.items())
        lines.append(
            f"  {(since - begin) * 1000:9.2f} ms  {record.get('key', ''):16} {record['event']:9} {words}"
        )
    return "\n".join(lines)
