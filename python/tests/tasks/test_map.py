"""`map` with results that are read late, partly or never, and with slow, large or endless inputs."""

from __future__ import annotations

import asyncio
import gc
import itertools
import time
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import CancelledError
from dataclasses import dataclass
from datetime import date
from decimal import Decimal
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import client_tasks as tasks
import numpy as np
import pytest
from client_support import StandIns, eventually

from isthmus import Client, LimitExceeded
from isthmus._tasks.maps.copies import separated
from isthmus._tasks.maps.limits import LOOKAHEAD_BYTES_MAX, LOOKAHEAD_CHUNKS_MAX, LOOKAHEAD_ELEMENTS_MAX
from isthmus._tasks.maps.pace import Pace

WAIT = 30.0
INPUTS: list[Callable[[int], Iterable[int]]] = [range, lambda count: (n for n in range(count))]


def lines(trace: Path) -> int:
    return len(trace.read_text().split()) if trace.exists() else 0


@pytest.mark.parametrize("options", [{}, {"retries": 1}])
@pytest.mark.parametrize("made", INPUTS, ids=["sized", "unsized"])
def test_a_map_runs_even_if_nobody_reads_it(
    stand_ins: StandIns, tmp_path: Path, made: Callable[[int], Iterable[int]], options: dict[str, Any]
) -> None:
    trace, other = tmp_path / "trace", tmp_path / "other"
    with Client(stand_ins.start()) as client:
        view = client.options(**options)
        view.map(partial(tasks.append_line, str(trace)), made(1_000))
        eventually(lambda: lines(trace) == 1_000, "all calls are made while the client is open")
        view.map(partial(tasks.append_line, str(other)), made(1_000))
    assert lines(other) == 1_000
    assert not client._engine.feeds


@pytest.mark.parametrize("options", [{}, {"retries": 1}])
@pytest.mark.parametrize("made", INPUTS, ids=["sized", "unsized"])
def test_results_of_map_can_be_read_after_shutdown(
    stand_ins: StandIns, made: Callable[[int], Iterable[int]], options: dict[str, Any]
) -> None:
    count = 2 * LOOKAHEAD_CHUNKS_MAX
    address = stand_ins.start()
    with Client(address) as client:
        results = client.options(**options).map(abs, made(count))
        begun = client.options(**options).map(abs, range(count))
        assert next(begun) == 0
    assert list(results) == list(range(count))
    assert list(begun) == list(range(1, count))
    client = Client(address)
    results = client.options(**options).map(abs, made(count))
    client.shutdown(wait=False)
    assert list(results) == list(range(count))
    client.shutdown()


def test_a_failure_is_raised_after_the_shutdown_too(stand_ins: StandIns) -> None:
    def source() -> Iterator[int]:
        yield from range(500)
        raise LookupError("no more")

    with Client(stand_ins.start()) as client:
        failing = client.map(partial(tasks.fail_at, 300), range(1_000), chunksize=7)
        broken = client.map(abs, source())
    assert [next(failing) for _ in range(300)] == list(range(300))
    with pytest.raises(IndexError, match="300"):
        next(failing)
    assert [next(broken) for _ in range(500)] == list(range(500))
    with pytest.raises(LookupError, match="no more"):
        next(broken)


def test_a_shutdown_does_not_wait_for_an_endless_map(stand_ins: StandIns) -> None:
    address = stand_ins.start()
    with Client(address) as client:
        results = client.map(abs, itertools.count())
        bounded = client.map(abs, range(1_000), buffersize=10)
        assert [next(results) for _ in range(100)] == list(range(100))
    rest = []
    with pytest.raises(RuntimeError, match=r"without a length .* Take the results before the shutdown"):
        rest += results
    with pytest.raises(RuntimeError, match="with buffersize"):
        rest.append(list(bounded))
    client = Client(address)
    results = client.map(tasks.nap, itertools.repeat(0.01, 1_000))
    client.shutdown(cancel_futures=True)
    with pytest.raises(CancelledError):
        list(results)


def test_an_endless_map_uses_limited_memory(stand_ins: StandIns) -> None:
    with Client(stand_ins.start("--echo")) as client:
        drawn = itertools.count()
        client.map(abs, (next(drawn) for _ in itertools.repeat(None)))
        [feed] = client._engine.feeds
        most = 0

        def has_passed_the_window() -> bool:
            nonlocal most
            most = max(most, feed._elements)
            return next(drawn) > 2 * LOOKAHEAD_ELEMENTS_MAX or most > LOOKAHEAD_ELEMENTS_MAX

        try:
            eventually(has_passed_the_window, "the map continues", 60)
            assert most <= LOOKAHEAD_ELEMENTS_MAX
        finally:
            # Otherwise the end of `with` would wait for the map for ever.
            client.cancel_all(running=True)
        eventually(lambda: not client._engine.feeds, "it has ended")
        assert client.map(abs, [-1]) is not None


def test_large_results_are_computed_ahead_only_within_limits(cluster: Client, tmp_path: Path) -> None:
    trace = tmp_path / "trace"
    size = LOOKAHEAD_BYTES_MAX // 8
    results = cluster.map(partial(tasks.noted_bytes, str(trace)), [size] * 48)
    for taken, result in enumerate(results, 1):
        assert len(result) == size
        if taken in (1, 8):
            # When this task ends, all calls that were sent before it have started.
            cluster.submit(abs, -1).result(WAIT)
            # Up to 8 results fit into the limit. Up to 8 calls were sent before the size of the results was
            # known.
            assert lines(trace) <= taken + 8 + 8
    assert lines(trace) == 48


def test_dropping_a_started_iterator_cancels_the_rest(client: Client, tmp_path: Path) -> None:
    gate, trace = tmp_path / "gate", tmp_path / "trace"
    results = client.map(partial(tasks.append_after, gate, trace), range(5_000), chunksize=1)
    next(results)
    del results
    gc.collect()
    eventually(lambda: not client._engine.feeds, "the map is given up")
    gate.touch()
    client.submit(tasks.add, 1, 1).result(WAIT)
    assert lines(trace) < 5_000


@pytest.mark.timing
def test_the_cost_per_element_does_not_grow_with_pending_ones(stand_ins: StandIns) -> None:
    count = 20_000
    with Client(stand_ins.start("--echo")) as client:
        # Processor time, because it does not pass while this process or the cluster is paused.
        marks: dict[int, float] = {}

        def source() -> Iterator[int]:
            for n in range(count):
                if n % (count // 4) == 0:
                    marks[n] = time.process_time()
                yield n

        results = client.map(abs, source(), chunksize=1)
    # Ignore the first quarter, which includes one-time work. No result has been read yet.
    second, third, fourth = (marks[n * count // 4] for n in (1, 2, 3))
    assert time.process_time() - fourth < 4 * (third - second) + 0.5
    del results


@pytest.mark.parametrize("kind", [KeyboardInterrupt, SystemExit])
def test_an_interrupt_in_the_input_is_raised_at_once(client: Client, kind: type, tmp_path: Path) -> None:
    gate = tmp_path / "gate"

    def source(before: int) -> Iterator[str]:
        for _ in range(before):
            yield str(gate)
        raise kind

    with pytest.raises(kind):
        client.map(tasks.wait_for_file, source(1))
    with pytest.raises(kind):
        list(client.map(tasks.wait_for_file, itertools.chain([__file__] * 500, source(1)), chunksize=1))
    gate.touch()
    eventually(lambda: not client._engine.feeds, "the map is removed")
    assert client.submit(tasks.add, 1, 1).result(WAIT) == 2


@pytest.mark.parametrize("options", [{}, {"mode": "asyncio"}, {"retries": 1}])
def test_map_accepts_coroutine_functions(cluster: Client, options: dict[str, Any]) -> None:
    async def half(number: int) -> float:
        await asyncio.sleep(0)
        return 6 / number

    view = cluster.options(**options)
    assert list(view.map(half, [1, 2, 3])) == [6, 3, 2]
    assert list(view.map(half, range(1, 500), chunksize=100)) == [6 / number for number in range(1, 500)]
    results = view.map(half, [1, 0, 2])
    assert next(results) == 6
    with pytest.raises(ZeroDivisionError):
        next(results)


def test_a_map_of_coroutines_can_be_stopped(cluster: Client, tmp_path: Path) -> None:
    async def wait(folder: str) -> None:
        try:
            Path(folder, "begun").touch()
            await asyncio.sleep(600)
        finally:
            Path(folder, "left").touch()

    results = cluster.map(wait, [str(tmp_path)] * 3, chunksize=3)
    eventually((tmp_path / "begun").exists, "the first call runs")
    cluster.cancel_all(running=True)
    with pytest.raises(CancelledError):
        next(results)
    eventually((tmp_path / "left").exists, "it was cancelled")
    assert cluster.submit(abs, -1).result(WAIT) == 1


@pytest.mark.parametrize("options", [{}, {"chunksize": 1}, {"chunksize": 30}, {"buffersize": 50}])
def test_results_are_returned_while_a_slow_input_is_read(client: Client, options: dict[str, int]) -> None:
    count, read = 3_000, 0

    def source() -> Iterator[int]:
        nonlocal read
        for read in range(count):
            time.sleep(0.002)
            yield read

    results = client.map(abs, source(), **options)
    assert [next(results) for _ in range(100)] == list(range(100))
    assert read < count - 1
    results.close()  # type: ignore[attr-defined]


@pytest.mark.parametrize("name", ["chunksize", "buffersize"])
def test_sizes_are_whole_numbers(client: Client, name: str) -> None:
    sizes: dict[str, Any] = {name: 2.5}
    with pytest.raises(TypeError, match=f"{name} is a whole number, not 2.5"):
        client.map(abs, [1], **sizes)


def test_a_call_does_not_see_what_another_one_writes_to_a_large_value(cluster: Client) -> None:
    def increment(array: Any) -> int:
        array[0] += 1
        return int(array[0])

    large = np.zeros(300_000)
    # The chunks have grown when the first large value comes.
    small = [np.zeros(1) for _ in range(2_000)]
    elements = [*small, *[cluster.put(large)] * 300, *small, *[large] * 20]
    assert list(cluster.map(increment, elements)) == [1] * len(elements)


def shared_arguments() -> dict[str, tuple[Callable[[int], Any], Callable[[Any], list[int]]]]:
    """For each kind, how to make the n-th argument, and how to find the list that all of them contain."""
    items: list[int] = []

    class Pair(NamedTuple):
        name: str
        items: list[int]

    @dataclass(frozen=True)
    class Local:
        items: list[int]

    def closure() -> list[int]:
        return items

    boxed = np.empty(1, object)
    boxed[0] = items
    return {
        "itself": (lambda _: items, lambda x: x),
        "in distinct dicts": (lambda n: {"n": n, "items": items}, lambda x: x["items"]),
        "in nested tuples": (lambda n: (n, ("a", (items,))), lambda x: x[1][1][0]),
        "in a named tuple": (lambda _: Pair("a", items), lambda x: x.items),
        "in a class that is sent by value": (lambda _: Local(items), lambda x: x.items),
        "in a closure": (lambda _: closure, lambda x: x()),
        "in an array": (lambda _: boxed, lambda x: x[0]),
        "among numbers": (lambda n: items if n % 2 else n, lambda x: x if isinstance(x, list) else []),
    }


@pytest.fixture
def long_chunks(monkeypatch: pytest.MonkeyPatch) -> None:
    """Chunks have several calls from the start, however slow the machine is."""
    monkeypatch.setattr(Pace, "next_length", lambda pace: pace.fixed or 20)


@pytest.mark.usefixtures("long_chunks")
@pytest.mark.parametrize("kind", shared_arguments())
def test_each_call_changes_its_own_copy(cluster: Client, kind: str) -> None:
    make, find = shared_arguments()[kind]

    def append(number: int, argument: Any) -> list[int]:
        find(argument).append(number)
        return list(find(argument)) or [number]

    assert list(cluster.map(append, range(40), map(make, range(40)))) == [[n] for n in range(40)]


@pytest.mark.usefixtures("long_chunks")
def test_arguments_are_shared_as_in_a_process_pool(cluster: Client) -> None:
    def append(first: list[int], number: int, second: list[int]) -> tuple[int, ...]:
        first.append(number)
        return tuple(second)

    same: list[list[int]] = [[]] * 4
    assert list(cluster.map(append, same, range(4), same)) == [(0,), (1,), (2,), (3,)]
    assert list(cluster.map(append, same, range(4), same, chunksize=2)) == [(0,), (0, 1), (2,), (2, 3)]


@pytest.mark.usefixtures("long_chunks")
@pytest.mark.parametrize("length", [1, 10_000, 100_000], ids=["inline", "out of band", "split"])
def test_each_call_writes_to_its_own_array(cluster: Client, length: int) -> None:
    class Step:
        size = 1

    def increment(array: Any, step: Step, later: list[int]) -> int:
        array[0] += step.size + later[0]
        return int(array[0])

    later = [[0]] * 20 + [[cluster.submit(abs, -1)]] * 4
    assert list(cluster.map(increment, [np.zeros(length)] * 24, [Step()] * 24, later)) == [1] * 20 + [2] * 4


def test_immutable_arguments_are_pickled_together() -> None:
    large = tuple(range(20_000))
    values = [1, "a", None, (1, (b"", 2.5)), Decimal(1).as_tuple(), Path("a"), np.int64(1), *[large] * 10]
    columns = (values, [date.min] * len(values))
    assert separated(columns) is columns


def test_calls_that_fit_into_a_store_do_not_fail_as_a_chunk(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("ISTHMUS_OBJECT_MEMORY", "16MiB")
    sizes = [1] * 2_000 + [2 << 20] * 20 + [1] * 2_000
    with Client(slots=1) as client:
        assert list(map(len, client.map(bytes, sizes))) == sizes
        with pytest.raises(LimitExceeded, match="object-memory"):
            list(client.map(bytes, [1, 20 << 20], chunksize=2))
        late = client.map(len, map(bytes, sizes))
    assert list(late) == sizes
