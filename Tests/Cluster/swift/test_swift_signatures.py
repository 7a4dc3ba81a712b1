"""Swift functions take keywords, and a generated module calls them with Python's own types."""

from __future__ import annotations

import asyncio
import concurrent.futures
import datetime as dt
import importlib
import inspect
import re
import subprocess
import sys
import uuid
from decimal import Decimal

import pytest
from kit.cluster import RELEASE, ROOT

import isthmus
from isthmus import swift
from isthmus_bridge.bindings.from_swift import generate
from isthmus_bridge.bindings.from_swift.spelling import identifiers

FUNCTIONS = str(RELEASE / "TestFunctions")
ITEM = {"size": "XL", "count": 2}


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("bindings")
    (folder / "swift_shop.py").write_text(generate(FUNCTIONS), encoding="utf-8")
    return folder


@pytest.fixture(scope="module")
def shop(folder):
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(folder)
        yield importlib.import_module("swift_shop")
    del sys.modules["swift_shop"]


@pytest.fixture(scope="module")
def client(shop):
    with isthmus.Client(slots=1, swift=FUNCTIONS) as client:
        yield client


@pytest.fixture
def functions(shop, client):
    return shop.Functions(client)


@pytest.fixture
def item(shop):
    return shop.Item(shop.Size.EXTRA_LARGE, count=2)


def test_keywords_are_bound_and_omitted_optionals_are_nil(client):
    assert client.submit(swift("bill"), price=client.submit(abs, -3), item=ITEM).result()["total"] == 6
    assert client.submit(swift("bill"), ITEM).result()["total"] == 2
    assert [bill["total"] for bill in client.map(swift("bill"), [ITEM] * 20, chunksize=10)] == [2] * 20
    assert len(list(client.stream(swift("itemsOf"), "XL", count=3))) == 3
    assert len(list(client.stream(swift("itemsOf"), "XL"))) == 1


@pytest.mark.parametrize(
    ("name", "args", "kwargs", "message"),
    [
        ("bill", [ITEM], {"cost": 1}, 'bill(item, price) has no parameter "cost"'),
        ("bill", [ITEM, None], {"price": 1}, 'got two values for "price"'),
        ("2 odd-names", [], {}, 'needs a value for "from", "time out"'),
        ("bill", [ITEM, 1, 2], {}, "takes 2 arguments, 3 were given"),
        ("bill", [ITEM, 1, 2], {"price": 1}, "takes 2 arguments, 4 were given"),
        ("bill", [], {"item": 1}, 'argument "item" of bill'),
        ("add", [1], {"b": 2}, "add does not name its parameters"),
        ("answer", [], {"b": 2}, 'answer() has no parameter "b"'),
        ("itemsOf", [], {"size": "XL"}, "call it with stream"),
        ("Basket", [], {"size": 1}, "is an actor, not a function"),
    ],
)
def test_wrong_arguments_are_named(client, name, args, kwargs, message):
    assert message in str(client.submit(swift(name), *args, **kwargs).exception())


def test_wrong_arguments_of_maps_streams_and_actors_are_named(client):
    with pytest.raises(isthmus.IsthmusError, match='needs a value for "time out"'):
        list(client.map(swift("2 odd-names"), [1, 2], chunksize=2))
    with pytest.raises(isthmus.IsthmusError, match="yields no stream"):
        list(client.stream(swift("bill"), item=ITEM))
    with client.actor(swift("Basket"), first=ITEM) as basket:
        assert 'Basket.add(item, times) needs a value for "item"' in str(basket.add(times=1).exception())


def test_a_result_is_a_dataclass_wherever_its_future_goes(shop, client, functions, item):
    bill = functions.options(retries=1).bill(item, price=1.5)
    assert concurrent.futures.wait([bill]).done == {bill}
    assert bill.result() == shop.Bill([item], 3.0)
    assert client.gather([bill])[0] is bill.result() is asyncio.run(asyncio.wait_for(bill, None))
    assert functions.billTotal(bill).result() == 3
    assert client.submit(lambda inside: inside["bills"][0].total, {"bills": [bill]}).result() == 3
    assert client.submit(repr, bill).result() == repr(bill.result())
    assert list(client.map(repr, [bill])) == [repr(bill.result())]
    assert list(functions.map.billTotal([bill] * 10)) == [3] * 10


def test_values_come_back_equal(shop, functions, item):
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
    assert functions.options_(kinds).result() == kinds
    tree = shop.Folder([shop.Link(shop.Folder([], "inner"), 1)], "outer")
    assert functions.sameFolder(tree, shop.Chain(shop.Chain())).result() == tree
    partly = shop.Partly({"number": {"_0": 1}}, 5, range(1, 3), 2)
    assert functions.partly(partly).result() == partly


def test_odd_names_and_texts_work(functions, item):
    assert functions.call_2_odd_names(from_=1, time_out=3).result() == [1, None, 3]
    assert list(functions.map.call_2_odd_names([1], time_out=[3])) == [[1, None, 3]]
    text = '""" \\N{ \0 \r é\u2028\n\n# type: ignore\n\\"'
    assert re.sub(r"\n +", "\n", inspect.getdoc(functions.call_2_odd_names)) == text
    for route in ({"from": "a", "first-item": item}, {"from": "a", "first-item": None}, None):
        assert functions.lambda_(route).result() == route
    assert functions.lambda_({"from": "a"}).result() == {"from": "a", "first-item": None}
    names = identifiers(["a-b", "a_b", "map", "map_", "__x", "+", "\ufb01"], ["map"], "call")
    assert names == ["a_b_", "a_b", "map__", "map_", "x", "call_", "fi"]


def test_maps_streams_and_actors_are_typed(shop, client, functions, item):
    assert list(functions.map(chunksize=10).bill([item] * 20)) == [shop.Bill([item], 2)] * 20
    assert list(functions.itemsOf(item.size, count=3))[-1] == item
    with functions.actor_options(name="the actor").Basket(item, name="the note") as basket:
        assert basket.options(timeout=60).add(item).result() is None
        assert list(basket.map.add([item], times=[2])) == [None]
        assert list(basket.items(skip=1)) == [item] * 3
        found = shop.BasketActor(client.get_actor("the actor"))
        assert client.submit(lambda one: one.close_().result().items[0].note, found).result() == "the note"


def test_a_result_that_no_longer_fits_says_what_to_do(shop, functions, item, monkeypatch):
    monkeypatch.setattr(shop, "Bill", shop.Folder)
    bill = functions.bill(item)
    assert isinstance(bill.exception(), isthmus.ResultNotLoadable)
    with pytest.raises(isthmus.ResultNotLoadable, match=r"the result of bill.*isthmus bindings"):
        bill.result()


def test_what_is_not_known_is_listed(shop):
    assert [line for line in shop.__doc__.splitlines() if re.match(r"- (Partly|Functions.opaque)", line)] == [
        "- Functions.opaque, arg1: Trapping: it traps on sample values",
        "- Functions.opaque, arg2: Lopsided: it encodes something else than it decodes",
        "- Functions.opaque, arg3: a dictionary whose keys are no scalars",
        "- Functions.opaque, the result: Written: it is not Decodable",
        "- Partly.either: Either: it accepts several forms",
        "- Partly.range: Range<Int>: it decodes itself from a list",
        "- Partly.term: Term: it is an enum without raw values",
    ]


def test_the_module_is_the_same_each_time(folder):
    assert generate(FUNCTIONS) == (folder / "swift_shop.py").read_text(encoding="utf-8")


USER = """
from swift_shop import Bill, Functions, Item, Size

def use(functions: Functions, item: Item) -> list[Bill]:
    total = functions.billTotal(functions.options(retries=1).bill(item))
    functions.bill(item, price=functions.total([total, 1.0]))
    functions.billTotal(total)  # type: ignore[arg-type]
    functions.bill(item, cost=1)  # type: ignore[call-arg]
    with functions.Basket(item) as basket:
        return [basket.close_().result(), *functions.map.bill(functions.itemsOf(Size.SMALL))]
"""
#: Only the modules that the bindings name are read. The whole client takes ten times longer.
SETTINGS = f"""
[mypy]
mypy_path = {ROOT}/python/src
no_site_packages = True
follow_imports = skip
[mypy-isthmus,isthmus.swift_bindings,isthmus.future,isthmus._session.task_table]
follow_imports = silent
[mypy-isthmus._values.pickling.packing,isthmus._services.streams.stream]
follow_imports = silent
[mypy-isthmus._session.future_internals,isthmus.options,isthmus._actors.handle]
follow_imports = silent
"""


@pytest.mark.full
def test_the_module_and_its_user_pass_mypy(folder):
    (folder / "user.py").write_text(USER)
    (folder / "mypy.ini").write_text(SETTINGS)
    command = [sys.executable, "-m", "mypy", "--strict", "user.py", "swift_shop.py"]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize(
    ("script", "message"),
    [
        (None, "cannot be started: No such file"),
        ("echo usage >&2; exit 64", r"(?s)status 64.*registry.main.*usage"),
        ("echo 'isthmus signatures: {'", "cannot be read"),
        ("echo 'isthmus signatures: {\"version\": 2}'", "in version 2"),
    ],
)
def test_another_executable_is_refused(tmp_path, script, message):
    path = tmp_path / "other"
    if script:
        path.write_text(f"#!/bin/sh\n{script}\n")
        path.chmod(0o700)
    with pytest.raises(ValueError, match=message):
        generate(str(path))
