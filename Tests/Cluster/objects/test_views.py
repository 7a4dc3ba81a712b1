"""Arrays, frames, tables and tensors arrive as views of shared memory, as arguments and as results."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import pyarrow as pa
import pytest

from isthmus import Client

NUMBERS = np.arange(400_000)
TIMES = NUMBERS.astype("datetime64[s]")
TABLE = pa.table({"x": NUMBERS})
TEXTS = pd.Series(NUMBERS.astype(str), dtype="string[pyarrow]")

#: A value, and how to get the array or the Arrow buffer that holds its data.
VALUES: dict[str, tuple[Any, Callable[[Any], Any]]] = {
    "array": (NUMBERS, lambda array: array),
    "times": (TIMES, lambda array: array),
    "every other element": (NUMBERS[::2], lambda array: array),
    "column with a new axis": (NUMBERS.reshape(-1, 2)[:, 0][:, None], lambda array: array),
    "swapped axes": (NUMBERS.reshape(40, 100, 100).swapaxes(0, 1), lambda array: array),
    "frame": (pd.DataFrame({"x": NUMBERS}), lambda frame: frame["x"].to_numpy().base),
    "frame of times": (pd.DataFrame({"x": TIMES}), lambda frame: frame["x"].to_numpy().base),
    "frame on Arrow": (
        TABLE.to_pandas(types_mapper=pd.ArrowDtype),
        lambda frame: pa.array(frame["x"]).buffers()[-1],
    ),
    "texts on Arrow": (TEXTS, lambda texts: pa.array(texts).buffers()[-1]),
    "table": (TABLE, lambda table: table["x"].chunk(0).buffers()[-1]),
}


@pytest.fixture(scope="module")
def client() -> Iterator[Client]:
    with Client(slots=1) as client:
        yield client


@pytest.mark.parametrize("name", VALUES)
def test_a_value_is_a_writable_view(client: Client, name: str) -> None:
    value, data_of = VALUES[name]

    def is_view(value: Any) -> bool:
        data = data_of(value)
        is_array = isinstance(data, np.ndarray)
        address = data.ctypes.data if is_array else data.address
        lines = Path("/proc/self/maps").read_text().splitlines()
        is_shared = any(line.startswith(f"{address:x}-") and "isthmus-value" in line for line in lines)
        return is_shared and bool(data.flags.writeable if is_array else data.is_mutable)

    assert client.submit(is_view, value).result(60)
    future = client.put(value)
    assert client.submit(is_view, future).result(60)
    result = future.result(60)
    assert is_view(result)
    assert np.array_equal(result, value) if isinstance(value, np.ndarray) else result.equals(value)


def test_a_python_without_memfd_create_shares_arguments(
    client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delattr("os.memfd_create")
    maps = client.submit(lambda _: Path("/proc/self/maps").read_text(), NUMBERS)
    assert "isthmus-value" in maps.result(60)


@pytest.mark.needs("torch")
@pytest.mark.long
def test_tensors_are_writable_views() -> None:
    folder = Path(sys.prefix, "torch")
    # In a process of its own, because PyTorch would add its memory and threads to all later tests.
    done = subprocess.run(
        [sys.executable, str(Path(__file__).with_name("tensor_program.py"))],
        env=os.environ | {"PYTHONPATH": str(folder)},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    assert done.stdout.split() == ["plain", "bfloat16", "permuted", "strided", "gradient", "parameter"]
