"""Compares what clients were told with what executors logged and with what the store has in the end.

It knows only the records of `records.py`, and uses no code of Isthmus. `python -m benchmarks.soak.checker
FOLDER` judges kept logs again. A task is *accepted* if `flush` has covered it, or if anybody saw its outcome.

    lost         an accepted task is not in the store, or its client lived and got no outcome
    unexpected   an outcome that no execution of the task made and that no promise allows; a task that nobody
                 submitted; a second execution of a task with `idempotent=False`
    duplicated   two outcomes of one task were seen, by clients or as the input of another task's outcome
"""

from __future__ import annotations

import bisect
import itertools
import math
import statistics
import sys
from collections import Counter, defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path

from .records import Record, read_all

LEASE_SECONDS = 1.0
GAP_MEDIAN_GOAL_SECONDS = 1.5
GAP_P99_GOAL_SECONDS = LEASE_SECONDS + 1
AVAILABILITY_GOAL = 0.999
#: The fault whose gaps are compared with the goals. No other fault is active during it.
LEADER_KILL = "kill of the leader alone"
#: The errors of a task that may have run, and the attempt from which an idempotent task may end with each.
#: The scheduler gives up on a task that two executors or three workers have died with.
GIVEN_UP = {"ExecutorCrashed": 2, "WorkerLost": 3, "TaskLost": 3}
#: Violations of each kind that are printed.
EXAMPLES_MAX = 5


@dataclass
class Verdict:
    """The result of a check. Violations are given by key, and times in seconds."""

    submitted: int = 0
    accepted: int = 0
    re_executions: int = 0
    #: Tasks that ended with an error which the promise allows, by error.
    failed: Counter[str] = field(default_factory=Counter)
    faults: Counter[str] = field(default_factory=Counter)
    lost: dict[str, str] = field(default_factory=dict)
    unexpected: dict[str, str] = field(default_factory=dict)
    duplicated: dict[str, str] = field(default_factory=dict)
    troubles: list[str] = field(default_factory=list)
    #: The longest time in which no client got an outcome.
    longest_gap: float = math.nan
    #: From each `LEADER_KILL` to the first outcome of a task that was submitted after it.
    leader_gaps: list[float] = field(default_factory=list)

    @property
    def is_safe(self) -> bool:
        """Whether tasks ran, no promise was broken, and nothing crashed or hung."""
        return self.accepted > 0 and not (self.lost or self.unexpected or self.duplicated or self.troubles)


@dataclass
class History:
    """All that was logged about one task."""

    submission: Record | None = None
    is_flushed: bool = False
    executions: dict[str, Record] = field(default_factory=dict)
    outcomes: list[Record] = field(default_factory=list)

    def count(self, event: str) -> int:
        return sum(outcome["event"] == event for outcome in self.outcomes)

    @property
    def ends(self) -> set[str]:
        """The different tokens and errors that were seen. The loss of a session is no outcome."""
        return {outcome.get("token") or outcome["error"] for outcome in self.outcomes} - {"SessionLost"}


def check(records: Iterable[Record]) -> Verdict:
    """Judge the records of all processes, which may come in any order."""
    events: dict[str, list[Record]] = defaultdict(list)
    for record in records:
        events[record["event"]].append(record)
    tasks = _histories(events)
    closed = {record["client"] for record in events["closed"]}
    verdict = Verdict(
        submitted=len(events["submitted"]),
        faults=Counter(record["kind"] for record in events["fault"]),
        troubles=[record["what"] for record in events["trouble"]],
    )
    for key, task in tasks.items():
        verdict.accepted += task.is_flushed or bool(task.ends)
        verdict.re_executions += max(0, len(task.executions) - 1)
        if why := _why_lost(task, key.partition("/")[0] in closed):
            verdict.lost[key] = why
        if why := _why_unexpected(task, tasks):
            verdict.unexpected[key] = why
        else:
            verdict.failed.update(task.ends - task.executions.keys())
        verdict.duplicated |= _duplicates(key, task, tasks)
    _measure_gaps(events, verdict)
    return verdict


def _histories(events: dict[str, list[Record]]) -> dict[str, History]:
    tasks: dict[str, History] = defaultdict(History)
    for record in events["submitted"]:
        tasks[record["key"]].submission = record
    for record in events["accepted"]:
        for key in record["keys"]:
            tasks[key].is_flushed = True
    for record in events["executed"]:
        tasks[record["key"]].executions[record["token"]] = record
    for record in events["told"] + events["found"] + events["stored"]:
        tasks[record["key"]].outcomes.append(record)
    return dict(tasks)


def _why_lost(task: History, has_client_waited: bool) -> str | None:
    for outcome in task.outcomes:
        if outcome.get("error") == "SessionLost":
            return f"a session was lost: {outcome['message']}"
    if has_client_waited and task.submission and not task.count("told"):
        return "its client got no outcome"
    if (task.is_flushed or task.outcomes) and not task.count("stored"):
        return "it was accepted, and the store has no outcome"
    return None


def _why_unexpected(task: History, tasks: dict[str, History]) -> str | None:
    if task.submission is None:
        return "nobody submitted it"
    once, inputs = task.submission["once"], [tasks[key] for key in task.submission["inputs"]]
    if once and len(task.executions) > 1:
        return f"it is not idempotent, and was executed {len(task.executions)} times"
    has_failed_input = any(each.ends - each.executions.keys() for each in inputs)
    for outcome in task.outcomes:
        error = outcome.get("error")
        if error is None:
            if outcome["token"] not in task.executions:
                return f"no execution of it made the token {outcome['token']}"
        elif error in GIVEN_UP:
            if not once and outcome["attempt"] < GIVEN_UP[error]:
                return f"it was given up in attempt {outcome['attempt']}: {outcome['message']}"
        elif error != "SessionLost" and not (error == "DependencyFailed" and has_failed_input):
            return f"{error}: {outcome['message']}"
    return None


def _duplicates(key: str, task: History, tasks: dict[str, History]) -> dict[str, str]:
    found = {}
    if len(task.ends) > 1:
        found[key] = f"it has the outcomes {sorted(task.ends)}"
    elif task.count("told") > 1:
        found[key] = "its client was told twice"
    # An execution that was not committed may have got a value that was not committed either.
    for token in task.ends & task.executions.keys():
        inputs = task.submission["inputs"] if task.submission else []
        for source, used in zip(inputs, task.executions[token]["inputs"], strict=False):
            if tasks[source].ends - {used}:
                found[source] = f"it ended with {sorted(tasks[source].ends)}, and {key} with its value {used}"
    return found


def _measure_gaps(events: dict[str, list[Record]], verdict: Verdict) -> None:
    end = min((record["at"] for record in events["ended"]), default=math.inf)
    told = sorted((record["at"], record["since"]) for record in events["told"] if "token" in record)
    times = [at for at, _ in told if at < end] + ([end] if end < math.inf else [])
    verdict.longest_gap = max((b - a for a, b in itertools.pairwise(times)), default=math.nan)
    for kill in (record["at"] for record in events["fault"] if record["kind"] == LEADER_KILL):
        later = told[bisect.bisect(told, (kill, kill)) :]
        verdict.leader_gaps.append(next((at for at, since in later if since > kill), math.inf) - kill)


def percentile(values: list[float], share: float) -> float:
    """The nearest-rank percentile. Of fewer than 100 values, p99 is the largest."""
    return sorted(values)[math.ceil(share * len(values)) - 1]


def availability(gaps: list[float]) -> float:
    """The share of the time in which tasks are accepted, if the leader is killed once an hour."""
    return 1 - statistics.mean(gaps) / 3600


def describe(verdict: Verdict) -> str:
    """The verdict as text, with each goal marked as met or missed."""

    def row(title: str, value: object, goal: str = "", is_met: bool = True) -> str:
        mark = f"goal {goal}: {'met' if is_met else 'MISSED'}" if goal else ""
        return f"{title:<52}{value!s:>10}   {mark}".rstrip()

    lines = [row("tasks submitted", verdict.submitted), row("tasks accepted", verdict.accepted)]
    lines += [row(f"  ended with {error}, as allowed", n) for error, n in sorted(verdict.failed.items())]
    lines.append(row("faults", verdict.faults.total()))
    lines += [row(f"  {kind}", count) for kind, count in sorted(verdict.faults.items())]
    violations = {
        "lost": [f"{key}: {why}" for key, why in verdict.lost.items()],
        "unexpected": [f"{key}: {why}" for key, why in verdict.unexpected.items()],
        "duplicated commits": [f"{key}: {why}" for key, why in verdict.duplicated.items()],
        "crashes and hangs": verdict.troubles,
    }
    for title, found in violations.items():
        lines += [row(title, len(found), "0", not found), *(f"  {each}" for each in found[:EXAMPLES_MAX])]
    lines.append(row("re-executions", verdict.re_executions))
    lines.append(row("longest gap in service, with all faults", f"{verdict.longest_gap:.2f} s"))
    if gaps := verdict.leader_gaps:
        for title, gap, goal in (
            ("median", statistics.median(gaps), GAP_MEDIAN_GOAL_SECONDS),
            ("p99", percentile(gaps, 0.99), GAP_P99_GOAL_SECONDS),
        ):
            lines.append(row(f"gap after a leader kill, {title}", f"{gap:.2f} s", f"{goal:g} s", gap < goal))
        share, title = availability(gaps), "availability of submit, one leader kill an hour"
        lines.append(row(title, f"{share:.3%}", f"{AVAILABILITY_GOAL:.1%}", share > AVAILABILITY_GOAL))
    return "\n".join(lines)


def judge(folder: Path) -> bool:
    """Print the verdict on the logs in a folder, and return whether the safety goals are met."""
    verdict = check(read_all(folder))
    print(describe(verdict))
    return verdict.is_safe


if __name__ == "__main__":
    sys.exit(0 if judge(Path(sys.argv[1])) else 1)
