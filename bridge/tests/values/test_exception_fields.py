"""The fields of an exception, as clients in other languages get them."""

from __future__ import annotations

import pickle
from typing import Any

from isthmus_bridge.tasks.errors import Failure, describe
from isthmus_bridge.values import neutral
from isthmus_bridge.values.exception_fields import FIELDS_BYTES_MAX, FIELDS_MAX


def read(error: BaseException) -> dict[str, Any]:
    return {name: neutral.unpack(data) if data else ... for name, data in describe(error).attributes}


def test_slots_and_constants_count_but_not_properties() -> None:
    class MissingError(Exception):
        __slots__ = ("key", "unset")
        status = 404

        def __init__(self) -> None:
            self.key, self._private = "a", 1

        @property
        def costly(self) -> None:
            raise AssertionError

    assert read(MissingError()) == {"args": [], "status": 404, "key": "a"}


def test_large_and_cyclic_fields_leave_room_for_small_ones() -> None:
    cycle: list[Any] = []
    cycle.append(cycle)
    error = ValueError()
    vars(error).update(text="x" * (FIELDS_BYTES_MAX - 4), cycle=cycle, many=range(10**12), code=7)
    assert read(error) == {"args": [], "text": ..., "cycle": ..., "many": ..., "code": 7}
    vars(error).update({f"field{number}": number for number in range(1000)})
    further = list(read(error).items())[FIELDS_MAX:]
    assert further[0] == (f"field{FIELDS_MAX - 5}", ...)
    assert further[FIELDS_MAX:] == [(f"and {1005 - 2 * FIELDS_MAX} more", ...)]


def test_a_pickled_failure_has_the_fields_of_stored_ones() -> None:
    stored = b"\x80\x02cisthmus_bridge.errors\nFailure\n(NVKeyError\nVa\nVb\n)t\x81."
    assert pickle.loads(stored) == Failure(None, "KeyError", "a", "b")
    failure = describe(KeyError(1))
    assert pickle.loads(pickle.dumps(failure)) == Failure(*failure[:5])
