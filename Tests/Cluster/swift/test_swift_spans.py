"""Large arrays cross between Swift and Python as aligned views."""

import numpy as np
import pytest
from kit.cluster import RELEASE

import isthmus
from isthmus import swift
from isthmus_bridge.values import neutral

LARGE = np.arange(300_001.0)


@pytest.fixture(scope="module")
def client():
    with isthmus.Client(slots=1, swift=RELEASE / "TestFunctions") as client:
        yield client


def is_shared(array):
    """Whether its elements are aligned, and in a segment."""
    address = array.ctypes.data
    with open("/proc/self/maps") as maps:
        ranges = [line.split()[0].split("-") for line in maps if "isthmus-value" in line]
    return address % 64 == 0 and any(int(low, 16) <= address < int(high, 16) for low, high in ranges)


@pytest.mark.parametrize("shape", [(0,), (3, 2), (20_000,), (300_001,), (1000, 3001)])
def test_spans_read_and_write_arrays_of_any_size(client, shape):
    array = np.random.default_rng(1).random(shape)
    assert np.array_equal(client.submit(swift("scaled"), array, 3.0).result(60), 3 * array)


def test_a_result_of_swift_is_a_private_view_in_tasks_and_in_the_client(client):
    def spoil(array):
        array[:] = 0
        return is_shared(array)

    doubled = client.submit(swift("scaled"), LARGE, 2.0)
    assert client.submit(spoil, doubled).result(60)
    assert client.submit(np.sum, doubled).result(60) == 2 * LARGE.sum()
    assert is_shared(doubled.result(60))


def test_every_large_array_of_a_value_is_aligned(client):
    arrays = {"k" * count: LARGE[: 200_000 + count] for count in (1, 2, 40)} | {"small": LARGE[:9000]}
    found = client.submit(swift("scaledEach"), arrays).result(60)
    assert all(np.array_equal(found[name], 2 * array) for name, array in arrays.items())
    assert {name for name in found if not is_shared(found[name])} == {"small"}


def test_swift_reads_arguments_and_results_of_python_in_place(client):
    made = client.options(result="neutral").submit(np.ones, 300_000)
    assert client.submit(swift("isReadInPlace"), made).result(60)
    assert client.submit(swift("isReadInPlace"), LARGE).result(60)


def test_a_padded_array_is_copied_where_it_cannot_be_a_view():
    data = b"".join(neutral.pack_pieces(LARGE))
    for memory in (data, memoryview(bytearray(b"\0" + data))[1:]):
        array = neutral.unpack(memory)
        assert (array.flags.aligned, array.flags.writeable) == (True, True)
        assert np.array_equal(array, LARGE)


def test_another_dtype_is_an_error(client):
    with pytest.raises(isthmus.RemoteError, match="astype"):
        client.submit(swift("scaled"), np.arange(3), 1.0).result(60)
