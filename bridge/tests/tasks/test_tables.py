"""Each task gets its own copy of a large value that many tasks depend on."""

import pickle

import pytest

from isthmus_bridge.base.limits import TABLES_KEPT_MAX
from isthmus_bridge.tasks import calls, tables

COUNT = 30_000


def loaded(value):
    return calls.load_value((calls.PICKLE, memoryview(pickle.dumps(value, 5)), ()))


@pytest.mark.parametrize("make", [list, set, dict.fromkeys])
def test_a_table_is_unpickled_twice_and_then_copied(make, monkeypatch):
    table = make(range(COUNT))
    for _ in range(2):
        loaded(table).clear()
    monkeypatch.setattr(pickle, "loads", None)
    loaded(table).clear()
    assert loaded(table) == table


def test_mutable_items_are_not_shared():
    table = {number: [] for number in range(COUNT)}
    for _ in range(3):
        loaded(table)[0].append(1)
    assert loaded(table) == table


def test_a_table_that_differs_only_in_its_middle_is_another_one():
    table = list(range(COUNT))
    for change in (0, 0, 0, 1, 0, 1):
        table[COUNT // 2] += change
        assert loaded(table) == table


def test_few_tables_are_kept():
    for length in range(COUNT, COUNT + 2 * TABLES_KEPT_MAX):
        loaded(list(range(length)))
    assert len(tables._recent) == TABLES_KEPT_MAX
