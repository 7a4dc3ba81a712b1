"""Packed columns: supported values, lists that are packed, and refused data."""

from __future__ import annotations

import json
import math
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from isthmus_bridge.values import columns
from isthmus_bridge.values.columns import packed, unpacked
from isthmus_bridge.values.neutral import NeutralError

VECTORS = Path(__file__).resolve().parents[3] / "Tests" / "Swift/Base/WireTests" / "Vectors"
CASES = json.loads((VECTORS / "column.json").read_text())
MALFORMED = [case for case in json.loads((VECTORS / "malformed.json").read_text()) if case["of"] == "column"]


def decoded(value: Any) -> Any:
    """Decode the notation of the vectors."""
    if isinstance(value, list):
        return [decoded(element) for element in value]
    if isinstance(value, dict) and "map" in value:
        return {key: decoded(element) for key, element in value["map"]}
    if isinstance(value, dict):
        return bytes.fromhex(value["bytes"]) if "bytes" in value else float(value["float"])
    return value


@pytest.mark.parametrize("case", CASES, ids=lambda case: case["name"])
def test_vectors(case: dict[str, Any]) -> None:
    data, value = bytes.fromhex(case["hex"]), decoded(case["value"])
    assert unpacked(data) == value
    # `packed` does not pack short columns, so `_pack` is called directly.
    assert columns._pack(value, 0) == data


@pytest.mark.parametrize("case", MALFORMED, ids=lambda case: case["name"])
def test_malformed_vectors_are_refused(case: dict[str, str]) -> None:
    with pytest.raises(NeutralError):
        unpacked(bytes.fromhex(case["hex"]))


SCALARS = [
    st.integers(-(2**63), 2**63 - 1),
    st.floats(allow_nan=False),
    st.booleans(),
    st.binary(),
    st.text(),
]


@given(st.one_of([st.lists(st.none() | one | st.lists(one), min_size=8) for one in SCALARS]))
@settings(deadline=None)
def test_round_trip(column: list[Any]) -> None:
    back = unpacked(packed(column))
    assert back == column
    assert list(map(type, back)) == list(map(type, column))


@pytest.mark.parametrize(
    "column",
    [
        [1] * 7,
        [1] * 7 + [1.0],
        [1] * 7 + [True],
        [2**63] * 8,
        ["a"] * 7 + ["b\0c"],
        ["\ud800"] * 8,
        [{}] * 8,
        [{1: 2}] * 8,
        [{"a": 1}] * 7 + [{"b": 1}],
        [{"a": 1, "b": 2}, {"b": 2, "a": 1}] * 4,
        [[1], ["a"]] * 8,
        [object()] * 8,
    ],
)
def test_mixed_lists_are_not_packed(column: list[Any]) -> None:
    assert packed(column) is column


def test_a_list_that_contains_itself() -> None:
    loop: list[Any] = []
    loop.extend([loop] * 3_000)
    assert packed(loop) is loop


def test_tuples_become_lists_and_nan_is_preserved() -> None:
    assert unpacked(packed([(1, 2)] * 8)) == [[1, 2]] * 8
    assert all(map(math.isnan, unpacked(packed([math.nan] * 8))))
