"""Results and messages that have a neutral form and a pickle."""

import pickle
import subprocess
import sys
from typing import NamedTuple
from urllib.parse import urlparse

import numpy as np
import pandas as pd
import pytest

from isthmus_bridge.pickles import pickling, sources
from isthmus_bridge.values import neutral
from isthmus_bridge.values.both_forms import load_result, result_pieces, with_neutral_form

#: `(1, 2)` in version 1 of each format. Batches, queues and journals keep these.
STORED_RESULT = bytes.fromhex(
    "c73d0701010b0000"
    "0300000000000000"
    "5500000000000000" + "00" * 40 + "920102"
    "80059507000000000000004b014b0286942e"
    "9191924312"
)
STORED_MESSAGE = bytes.fromhex("42030000009201023080059507000000000000004b014b0286942e")


def result(value):
    return memoryview(bytearray().join(result_pieces(value)))


def test_stored_values_are_read():
    assert load_result(memoryview(STORED_RESULT)) == pickle.loads(STORED_MESSAGE) == (1, 2)
    assert with_neutral_form((1, 2), pickle.dumps((1, 2), 5)) == STORED_MESSAGE
    with pytest.raises(neutral.NeutralError, match="format 2"):
        load_result(memoryview(STORED_RESULT[:3] + b"\2" + STORED_RESULT[4:]))


def test_a_plain_result_has_no_pickle():
    value = {"a": [1, None, np.arange(3)]}
    assert result(value) == neutral.pack(value)


def test_the_reader_of_messages_runs_no_pickle():
    with pytest.raises(neutral.NeutralError, match="unknown extension type 7"):
        neutral.unpack(STORED_RESULT)


@pytest.mark.parametrize("rows", [50_000, 200_000])
def test_large_arrays_are_sent_once(rows):
    array, frame = np.arange(rows), pd.DataFrame({"a": np.ones(rows), "b": np.zeros(rows)})
    data = result((array, frame))
    assert len(data) < 3 * array.nbytes + 5_000
    for memory in (data, data.toreadonly()):
        first, second = load_result(memory)
        assert (first == array).all()
        assert (first.flags.writeable, first.flags.aligned) == (True, True)
        pd.testing.assert_frame_equal(second, frame)


def test_code_of_another_python_is_refused():
    data = result(lambda: 1)
    data[5] += 1
    with pytest.raises(pickle.UnpicklingError, match="workers of one version"):
        load_result(data)


def test_a_message_whose_neutral_form_explodes_is_only_pickled():
    value = ()
    for _ in range(60):
        value = (value, value)
    pickled = pickle.dumps(value)
    assert with_neutral_form(value, pickled) == pickled


def test_a_message_of_many_small_records_has_their_origins():
    records = [urlparse(f"https://example.org/{number}") for number in range(1_500)]
    pickled = pickle.dumps(records)
    assert len(pickled) < 64 << 10
    assert with_neutral_form(records, pickled).count(b"origin") == len(records)


def test_labels_can_be_left_out():
    pair = NamedTuple("Pair", [("x", int), ("y", int)])(1, 2)
    assert neutral.pack(pair) != neutral.pack(pair, labels=False) == neutral.pack([1, 2])


def test_a_range_without_a_step_has_the_form_that_swift_writes():
    assert neutral.pack(range(-1, 3)) == neutral.pack({"isthmus.range": [-1, 3, False]})
    assert neutral.unpack(neutral.pack(range(-1, 3))) == range(-1, 3)
    with pytest.raises(neutral.NeutralError, match="range has no neutral form"):
        neutral.pack(range(0, 9, 2))


def test_a_pickle_brings_the_source_of_its_classes():
    made = sources.load("class A:\n    def f(self): return 'größ'", "A").A()
    program = "import pickle, sys; a, b = pickle.load(sys.stdin.buffer); print(a is b, len(a.f()))"
    data = pickling.dump_by_value([made, made])
    assert subprocess.check_output([sys.executable, "-c", program], input=data) == b"True 4\n"


TENSORS = """
import sys
sys.path.append(f"{sys.prefix}/torch")
import torch
from isthmus_bridge.values import neutral
from isthmus_bridge.values.both_forms import load_result, result_pieces

rows = torch.arange(6.0, requires_grad=True).reshape(2, 3)
for tensor in (rows, rows.T, rows.bfloat16(), rows.long()):
    value = [tensor.detach(), {"score": tensor.detach()[0, 1]}]
    whole, fields = neutral.unpack(neutral.pack([tensor, value[1]]))
    assert (whole.tolist(), fields["score"]) == (tensor.tolist(), tensor[0, 1].item())
    kept = load_result(memoryview(bytearray().join(result_pieces(value))))[0]
    assert kept.dtype == tensor.dtype and torch.equal(kept, tensor)
try:
    sys.exit(repr(neutral.pack(rows.to_sparse())))
except neutral.NeutralError as error:
    assert "no array of NumPy" in str(error), error
"""


@pytest.mark.needs("torch")
def test_a_tensor_is_an_array_for_swift_and_stays_a_tensor_for_python():
    subprocess.run([sys.executable, "-c", TENSORS], check=True)
