"""`map` of Swift functions in Python returns the same as single calls, for all types of elements."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import numpy as np
import pytest
from kit.cluster import RELEASE

import isthmus
from isthmus import swift


@pytest.fixture(scope="module")
def client() -> Iterator[isthmus.Client]:
    with isthmus.Client(slots=1, swift=RELEASE / "TestFunctions") as client:
        yield client


COLUMNS: dict[str, list[Any]] = {
    "integers": [2**62, -1, 0] * 5,
    "large integers": [2**64 - 1] * 10,
    "floats": [0.5, -1.25] * 5,
    "bools": [True, False] * 5,
    "strings": ["größ", "", "a"] * 5,
    "strings with a zero character": ["a\0b", "c"] * 5,
    "bytes": [b"", b"\0a"] * 5,
    "nulls": [None] * 10,
    "some": [None, 1] * 5,
    "lists": [[1, 2], [], [3]] * 5,
    "lists of lists": [[["a"], []], []] * 5,
    "lists of anything": [[1, "a", None], [2.5]] * 5,
    "dicts": [{"x": 1, "y": [1.5]}, {"x": 2, "y": []}] * 5,
    "different dicts": [{"x": 1}, {"y": 2}, {}] * 5,
    "anything": [1, "a", 2.5, None, [1], {"x": b"y"}] * 5,
}


@pytest.mark.parametrize("name", COLUMNS)
@pytest.mark.parametrize("chunksize", [1, 15])
def test_elements_are_preserved(client: isthmus.Client, name: str, chunksize: int) -> None:
    column = COLUMNS[name]
    back = list(client.map(swift("echo"), column, chunksize=chunksize))
    assert back == column
    assert list(map(type, back)) == list(map(type, column))


def test_elements_are_converted_to_the_types_of_the_function(client: isthmus.Client) -> None:
    numbers, points = list(range(20)), [{"x": float(n), "y": -1.0} for n in range(20)]
    assert list(client.map(swift("add1"), numbers, chunksize=20)) == list(range(1, 21))
    assert list(client.map(swift("add"), numbers, range(5, 99), chunksize=20)) == list(range(5, 45, 2))
    assert list(client.map(swift("nothing"), numbers, chunksize=20)) == [None] * 20
    # Functions with floating-point parameters accept integers.
    assert list(client.map(swift("total"), [[n, 1] for n in numbers], chunksize=20)) == [
        n + 1 for n in numbers
    ]
    assert list(client.map(swift("tokenize"), ["a b", ""] * 10, chunksize=20)) == [["a", "b"], []] * 10
    assert list(client.map(swift("flipped"), points, chunksize=20)) == [
        {"x": point["y"], "y": point["x"]} for point in points
    ]
    assert list(client.map(swift("mirrored"), points, [None, 2.0] * 10, chunksize=20))[1] == {
        "x": -2.0,
        "y": 2.0,
    }


@pytest.mark.parametrize(
    ("function", "column", "before", "error", "words"),
    [
        ("odd", [1, 3, 5, 7, 9, 11, 13, 15, 16, 17], 8, isthmus.RemoteError, "16 is even"),
        ("add1", [1] * 9 + [1.5, 1], 9, isthmus.TaskNotLoadable, "argument 1 of add1 is not a Int: a float"),
        ("add1", [2**64 - 1] * 9, 0, isthmus.TaskNotLoadable, "does not fit into Int"),
        ("add1", ["a"] * 9, 0, isthmus.TaskNotLoadable, "a string where an integer is expected"),
        (
            "total",
            [[1.5]] * 8 + [["a"]],
            8,
            isthmus.TaskNotLoadable,
            r"total .*\[0\]: a string where a number",
        ),
    ],
)
def test_results_before_a_failing_element_are_returned(
    client: isthmus.Client, function: str, column: list[Any], before: int, error: type[Exception], words: str
) -> None:
    results, found = client.map(swift(function), column, chunksize=len(column)), []
    with pytest.raises(error, match=words):
        found.extend(results)
    assert len(found) == before


def test_a_large_array_passes_through_swift(client: isthmus.Client) -> None:
    array = np.arange(600_000, dtype=np.float32).reshape(3, -1)
    back = client.submit(swift("sameArray"), array).result(60)
    assert back.dtype == array.dtype
    assert np.array_equal(back, array)
    assert back.flags.writeable
