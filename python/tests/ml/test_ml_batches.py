"""`isthmus.ml.map_batches` on a real cluster."""

from __future__ import annotations

import itertools
import os
import threading
import time

import numpy as np
import pandas as pd
import pyarrow as pa
import pytest
from actor_classes import Scale

import isthmus
from isthmus.ml import _batches, map_batches


@pytest.fixture(scope="module")
def client():
    with isthmus.Client(slots=2) as client:
        yield client


def test_the_model_is_built_once_per_actor_and_results_are_in_order(client, tmp_path):
    log = tmp_path / "built"
    results = map_batches(Scale, range(1001), batch_size=10, args=(client.put(3),), kwargs={"name": log})
    batches = list(results)
    assert [len(batch) for batch in batches] == [10] * 100 + [1]
    assert list(itertools.chain(*batches)) == list(range(0, 3003, 3))
    built = log.read_text().split()
    assert len(built) == len(set(built)) <= 2
    assert client.actors() == []


def test_each_slot_gets_an_actor_and_a_slow_batch_keeps_its_place(client, tmp_path):
    def apply(number):
        (tmp_path / str(number)).touch()
        while number == 0 and not (tmp_path / "5").exists():
            time.sleep(0.01)
        return number, os.getpid()

    numbers, processes = zip(*map_batches(lambda: apply, range(8), client=client), strict=True)
    assert numbers == tuple(range(8))
    assert len(set(processes)) == 2


def test_an_endless_input_is_read_a_limited_way_ahead(client):
    numbers = itertools.count()
    for batch in map_batches(Scale, numbers, batch_size=2, actors=2):
        if batch == [100, 101]:
            break
    assert next(numbers) <= 102 + 2 * 2 * _batches.READ_AHEAD_GROUPS * _batches.GROUP_BATCHES_MAX
    assert client.actors() == []


def test_short_batches_share_tasks_but_neither_buffers_nor_errors(client):
    def build():
        buffer, seen = np.zeros(1), set()

        def apply(batch):
            assert batch[0] not in seen, "a batch ran twice"
            seen.add(batch[0])
            buffer[0] = 1 / int(300 - batch[0])
            return buffer, isthmus.get_task().task_id

        return apply

    found = []
    with pytest.raises(ZeroDivisionError):
        found.extend(map_batches(build, np.arange(400), batch_size=1, actors=1))
    assert [value[0] for value, _ in found] == [1 / (300 - number) for number in range(300)]
    assert len({task for _, task in found}) < 300


def test_tables_are_sliced_and_an_input_may_reuse_its_buffer(client):
    array = np.arange(10).reshape(5, 2)
    frame = pd.DataFrame(array, index=[9, 7, 5, 3, 1], columns=["a", "b"])
    for table in (array, frame, pa.table({"a": range(5)})):
        found = map_batches(lambda: lambda rows: (type(rows), len(rows)), table, batch_size=2, actors=1)
        assert list(found) == [(type(table), 2), (type(table), 2), (type(table), 1)]

    def refilled(buffer):
        for buffer[0] in range(4):
            yield buffer

    assert list(map_batches(Scale, refilled([0]), actors=1)) == [[0], [1], [2], [3]]
    assert list(map_batches(Scale, refilled(np.zeros(1)), actors=1)) == [[0], [1], [2], [3]]
    assert list(map_batches(Scale, [], batch_size=2, actors=1)) == []


def test_a_batch_does_not_come_back(client, monkeypatch):
    receiver, received = client._engine.link.receiver, []
    absorb = receiver.absorb

    def counted(frame, records, attachments):
        received.append(len(frame) + sum(map(len, attachments)))
        return absorb(frame, records, attachments)

    def doubled(batch):
        batch *= 2
        return int(batch.sum())

    monkeypatch.setattr(receiver, "absorb", counted)
    # Inside its record, attached to it, and in shared memory.
    sizes = [30_000, 200_000, 2_000_000] * 4
    batches = (np.ones(size, np.uint8) for size in sizes)
    assert list(map_batches(lambda: doubled, batches, client=client)) == [2 * size for size in sizes]
    assert 0 < sum(received) < min(sizes)


def test_an_array_arrives_as_it_does_through_put(client, tmp_path):
    def described(batch):
        return type(batch), batch.dtype, batch.strides, batch.flags.writeable, batch.tobytes()

    batches = []
    for rows in (2, 10_000):
        plain = np.arange(2.0 * rows).reshape(rows, 2)
        mapped = np.memmap(tmp_path / str(rows), float, "w+", shape=plain.shape)
        batches += [plain, plain.T, plain[:, 0], plain.astype(">i4"), np.frombuffer(plain.tobytes())]
        batches += [mapped, np.asarray(mapped)]
    expected = [client.submit(described, client.put(batch)).result() for batch in batches]
    assert list(map_batches(lambda: described, batches, actors=1, client=client)) == expected


def test_a_batch_may_contain_futures(client):
    batches = [client.submit(list, (1, 2)), [client.put(3), 4], client.submit(int, "five")]
    results = map_batches(Scale, batches, args=(2,), client=client)
    assert [next(results), next(results)] == [[2, 4], [6, 8]]
    with pytest.raises(ValueError, match="five"):
        next(results)


def test_output_is_shown_also_for_a_batch_that_fails(client, capsys):
    def apply(number):
        print("batch", number)
        return 1 / number

    with pytest.raises(ZeroDivisionError):
        list(map_batches(lambda: apply, [2, 1, 0], actors=1, client=client))
    assert capsys.readouterr().out == "batch 2\nbatch 1\nbatch 0\n"


def test_errors_come_after_the_earlier_results(client):
    results = map_batches(Scale, [1, 2, 0, 4], batch_size=1, method="inverse", actors=2)
    assert [next(results), next(results)] == [[1], [0.5]]
    with pytest.raises(ZeroDivisionError):
        next(results)
    results = map_batches(Scale, (6 // n for n in (1, 2, 3, 0)), batch_size=2, actors=1)
    assert [next(results), next(results)] == [[6, 3], [2]]
    with pytest.raises(ZeroDivisionError):
        next(results)
    results = map_batches(Scale, [[1], [threading.Lock()]], actors=1)
    assert next(results) == [1]
    with pytest.raises(isthmus.NotSerializable):
        next(results)
    assert client.actors() == []


def test_a_model_that_cannot_be_built_is_an_error(client):
    with pytest.raises(FileNotFoundError):
        next(map_batches(open, [[1]], args=("no such weights",), actors=1))
    with pytest.raises(TypeError, match='method="predict"'):
        next(map_batches(object, [[1]], actors=1))
    with pytest.raises(isthmus.TaskRefused, match="gpu"):
        next(map_batches(Scale, [[1]], actors=1, client=client.options(resources={"gpu": 1})))
    with pytest.raises(isthmus.IsthmusError, match="exit"):
        next(map_batches(lambda: os._exit(3), [[1]], actors=1))


def test_the_batch_of_a_lost_actor_runs_again_but_not_for_ever(client, tmp_path):
    def apply(number):
        if number == 7 or (number == 2 and not (tmp_path / "died").exists()):
            (tmp_path / "died").touch()
            os._exit(1)
        return number

    results = map_batches(lambda: apply, range(9), actors=1)
    assert list(itertools.islice(results, 7)) == list(range(7))
    with pytest.raises(isthmus.IsthmusError, match="exit"):
        next(results)


def test_actors_that_get_no_resources_are_not_waited_for(client):
    whole = client.options(resources={"cpu": 2})
    processes = list(map_batches(lambda: lambda _: os.getpid(), range(20), actors=3, client=whole))
    assert len(processes) == 20
    assert len(set(processes)) == 1


@pytest.mark.parametrize(
    ("model", "items", "keywords", "words"),
    [
        (Scale, "text", {"batch_size": 2}, "not one str"),
        (Scale, np.zeros(3), {}, "batch_size=N"),
        (Scale, [], {"batch_size": 0}, "at least 1"),
        (Scale, [], {"batch_size": 1.5}, "an integer"),
        (Scale, [], {"actors": 0}, "from 1 to"),
        (Scale, [], {"args": "path"}, r"args=\(path,\)"),
        (lambda batch: batch, [], {}, "returns the model"),
        (3, [], {}, "returns the model"),
    ],
)
def test_bad_input_is_refused_at_once(model, items, keywords, words):
    with pytest.raises((TypeError, ValueError), match=words):
        map_batches(model, items, **keywords)
