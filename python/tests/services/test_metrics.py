"""What the instruments of `isthmus.metrics` aggregate and refuse. Tests/Cluster follows their reports."""

import contextvars
import math
import pickle
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from isthmus import metrics
from isthmus._base import limits
from isthmus_bridge.tasks import instruments
from isthmus_bridge.tasks.metric_reports import Reporter
from isthmus_bridge.values import neutral


@pytest.fixture(autouse=True)
def fresh_process(monkeypatch):
    monkeypatch.setattr(instruments, "reporter", Reporter())
    for module, table in [(instruments, "_series"), (instruments, "_sizes"), (metrics, "_known")]:
        monkeypatch.setattr(module, table, {})


def updates():
    return [update for report in instruments.reporter.take() for update in neutral.unpack(report)]


def test_a_bound_belongs_to_its_bucket_and_values_that_are_not_finite_are_only_reported():
    rows = metrics.histogram("rows", {"shard": 1}, buckets=[1, 10, math.inf])
    for value in [-1, 1, 2, 10, 11, math.nan, math.inf] * 300:
        rows.record(value)
    (*update, values, counts), unusable = updates()
    assert unusable == ["rows", {"shard": "1"}, "unusable", 0]
    assert update == ["rows", {"shard": "1"}, "histogram", 6_900, -1, 11, [1, 10], [600, 600, 300]]
    assert sum(value * count for value, count in zip(values, counts, strict=True)) == 6_900
    assert updates() == []
    assert pickle.loads(pickle.dumps(rows)) is rows


def test_each_instrument_reports_a_value_that_it_leaves_out():
    for record in (metrics.counter("a").add, metrics.gauge("a").set, metrics.gauge("a").add):
        record(math.nan)
        assert updates() == [["a", {}, "unusable", 0]]


def test_a_gauge_reports_a_change_unless_it_was_set():
    level = metrics.gauge("level")
    level.add(100)
    level.set(5)
    level.add(-1)
    assert updates() == [["level", {}, "gauge", 4]]
    level.add(-1)
    assert updates() == [["level", {}, "change", -1]]


def test_threads_lose_nothing_while_reports_are_taken():
    calls, taken, interval = metrics.counter("calls_total"), [], sys.getswitchinterval()
    sys.setswitchinterval(1e-5)
    try:
        with ThreadPoolExecutor(4) as pool:
            futures = [pool.submit(lambda: [calls.add() for _ in range(50_000)]) for _ in range(4)]
            while not all(future.done() for future in futures):
                taken += updates()
    finally:
        sys.setswitchinterval(interval)
    assert sum(update[3] for update in taken + updates()) == 200_000


def test_blocks_of_timers_may_overlap(monkeypatch):
    def block(name):
        with metrics.timer(name):
            yield

    monkeypatch.setattr(instruments, "perf_counter", iter([0, 1, 3, 10, 30, 100]).__next__)
    first, second, concurrent, other_task = block("a"), block("b"), block("a"), contextvars.Context()
    for _ in range(2):
        next(first, None)
        next(second, None)
        other_task.run(next, concurrent, None)
    assert {update[0]: update[4:6] for update in updates()} == {"a": [10, 97], "b": [29, 29]}


def test_long_label_values_with_the_same_beginning_keep_their_own_series():
    for number in (1, 2):
        metrics.gauge("size", {"url": "é" * 100 + str(number)}).set(number)
    found = {update[1]["url"]: update[3] for update in updates()}
    assert sorted(found.values()) == [1, 2]
    assert all(len(url.encode()) <= 200 and url.startswith("é" * 95) for url in found)


def test_names_are_bounded_and_the_largest_report_fits_into_a_field():
    labels = {letter * 64: "é" * 500 for letter in "abcdefgh"}
    for number in range(600):
        metrics.histogram(f"{number:_>128}", labels, buckets=range(64)).record(1)
    reports = instruments.reporter.take()
    assert max(map(len, reports)) < limits.FIELD_VALUE_BYTES_MAX
    assert sum(len(neutral.unpack(report)) for report in reports) == 501


@pytest.mark.parametrize(
    ("mistake", "words"),
    [
        (lambda: metrics.counter("rows.read"), "letters, digits and _"),
        (lambda: metrics.counter("isthmus_rows"), "reserved"),
        (lambda: metrics.counter("rows", {"le": 1}), "reserved"),
        (lambda: metrics.counter("rows", dict.fromkeys("abcdefghi")), "at most 8 labels"),
        (lambda: metrics.counter("rows", ["table"]), "labels such as"),
        (lambda: metrics.counter("rows").add(-1), "use a gauge"),
        (lambda: metrics.timer("rows", buckets=[2, 1]), "ascending"),
        (lambda: metrics.timer("rows", buckets=[]), "1 to 64"),
    ],
)
def test_a_mistake_is_explained(mistake, words):
    with pytest.raises((ValueError, TypeError), match=words):
        mistake()
