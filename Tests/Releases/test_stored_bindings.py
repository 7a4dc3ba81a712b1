"""The files that `isthmus bindings` of a release has written work with today's libraries."""

from __future__ import annotations

import datetime as dt
import importlib
import shutil
import subprocess
import sys
import uuid
from collections.abc import Iterator
from decimal import Decimal
from pathlib import Path
from types import ModuleType

import pytest
from kit.cluster import DEADLINE_SECONDS, ROOT
from stored_kit import STORED, SWIFT_FUNCTIONS, temporary_cluster, title

BINDINGS = sorted(STORED.glob("*/bindings"))
COMPILED = ROOT / "Tests/Swift/Libraries/IsthmusTests/Generated"


@pytest.mark.parametrize("stored", BINDINGS, ids=title)
def test_the_swift_tests_compile_and_call_the_released_file(stored: Path) -> None:
    """PackageBindingTests.swift calls it, which saves a second build of the library here."""
    is_compiled = (stored / "Zoo.swift.txt").read_text() in map(Path.read_text, COMPILED.glob("*.swift"))
    assert is_compiled, (
        "users keep files like the released Zoo.swift: keep it and its tests, and write the generator's new "
        "output to another file, with another --name"
    )


@pytest.mark.parametrize("stored", BINDINGS, ids=title)
def test_a_swift_file_keeps_its_format_when_it_is_generated_again(stored: Path, tmp_path: Path) -> None:
    released, file = stored / "Zoo.swift.txt", tmp_path / "Zoo.swift"
    shutil.copy(released, file)
    (tmp_path / "zoo.py").write_text("def feed(amount: int) -> int: ...\n")
    command = [sys.executable, "-m", "isthmus_bridge.bindings", "zoo.py", "-o", file]
    subprocess.run(command, cwd=tmp_path, check=True, timeout=DEADLINE_SECONDS)
    assert "func feed(" in file.read_text()
    assert file.read_text().splitlines()[1] == released.read_text().splitlines()[1]


@pytest.fixture(params=BINDINGS, ids=title)
def shop(
    request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Iterator[ModuleType]:
    shutil.copy(request.param / "swift_functions.py.txt", tmp_path / "released_functions.py")
    monkeypatch.syspath_prepend(tmp_path)
    yield importlib.import_module("released_functions")
    del sys.modules["released_functions"]


def test_a_python_module_calls_functions_maps_streams_and_actors(shop: ModuleType) -> None:
    item = shop.Item(shop.Size.EXTRA_LARGE, count=2)
    kinds = shop.Kinds(
        date=dt.date(2020, 2, 29),
        datetime=dt.datetime(2020, 1, 1, tzinfo=dt.timezone.utc),
        uuid=uuid.UUID(int=7),
        decimal=Decimal("0.1"),
        bytes=b"\0",
        list=[1, None],
        set={shop.Size.SMALL},
        dict={shop.Level.LOW: dt.timedelta(seconds=90)},
        items=[item],
        page=shop.Page_Label("label"),
        only=shop.Only.WHOLE,
        empty=shop.Empty(),
        url="file:///a",
    )
    with temporary_cluster() as cluster:
        cluster.scheduler()
        cluster.worker(*SWIFT_FUNCTIONS, slots=2)
        functions = shop.Functions(cluster.client())
        bill = functions.options(retries=1).bill(item, price=1.5)
        assert bill.result(DEADLINE_SECONDS) == shop.Bill([item], 3.0)
        assert functions.billTotal(bill).result(DEADLINE_SECONDS) == 3
        assert functions.options_(kinds).result(DEADLINE_SECONDS) == kinds
        assert list(functions.map(chunksize=2).bill([item] * 3)) == [shop.Bill([item], 2)] * 3
        assert list(functions.itemsOf(item.size, count=3))[-1] == item
        with functions.actor_options(name="basket").Basket(item) as basket:
            assert basket.add(item).result(DEADLINE_SECONDS) is None
            assert list(basket.map.add([item], times=[2])) == [None]
            assert list(basket.items(skip=1)) == [item] * 3
