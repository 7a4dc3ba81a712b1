"""The classes of a script are pickled once for all calls and results, and that changes no answer."""

from __future__ import annotations

import itertools
import pickle
import subprocess
import sys
from collections.abc import Iterator
from typing import Any

import pytest
from kit.cluster import DEADLINE_SECONDS as WAIT

from isthmus import Client
from isthmus._base import limits
from isthmus_bridge.pickles import by_value, classes, pickling

#: Enough calls for the client and the executor to reuse what they have pickled.
CALLS = 12

SCRIPT = """
import dataclasses, enum, typing

rates = {"tea": 2}

@dataclasses.dataclass
class Order:
    number: int
    tags: list = dataclasses.field(default_factory=list)
    factor = 1

    def price(self):
        return rates["tea"] * self.factor

@dataclasses.dataclass(frozen=True, slots=True)
class Frozen:
    number: int

class State(enum.Enum):
    NEW, PAID = 1, 2

class Pair(typing.NamedTuple):
    left: int
    right: State

class Proxy:
    def __init__(self, inner):
        self.inner = inner

    def __getattr__(self, name):
        return getattr(self.inner, name)

class Plain:
    def __init__(self, number):
        self.number = number

def same(value):
    return value

def price(order):
    return order.price()

def price_of_order(order):
    return order.price() if isinstance(order, Order) else None

def tag(order):
    order.tags.append("seen")
    return order.tags

def fail(order):
    order.factor += 1
    raise ValueError(order.price(), isinstance(order, Order))

def generate(count):
    for number in range(count):
        yield Order(number)

def raise_number(plain):
    plain.number += 1
    return plain

shared = Plain(0)

def raise_shared(_):
    return raise_number(shared)
"""

MODEL = """
import pydantic

least = 0

class Line(pydantic.BaseModel):
    count: int = pydantic.Field(default=1, gt=0)

class Model(pydantic.BaseModel):
    number: int
    lines: list[Line] = []

    @pydantic.field_validator("number")
    @classmethod
    def bounded(cls, number):
        return max(number, least)

def again(model):
    kind = type(model)
    return kind(number=model.number).number, kind.model_fields["number"].description
"""


@pytest.fixture(scope="module")
def cluster() -> Iterator[Client]:
    with Client(slots=1) as client:
        yield client


@pytest.fixture
def script() -> dict[str, Any]:
    names: dict[str, Any] = {"__name__": "__main__"}
    exec(SCRIPT, names)
    return names


@pytest.fixture
def pickled(monkeypatch: pytest.MonkeyPatch) -> list[type]:
    """The classes that this process pickles by value."""
    found: list[type] = []
    reduced = classes.reduced

    def note(kind: type, *, is_owner: bool) -> Any:
        found.append(kind)
        return reduced(kind, is_owner=is_owner)

    monkeypatch.setattr(classes, "reduced", note)
    return found


def repeat(client: Client, function: Any, *args: Any) -> list[Any]:
    futures = [client.submit(function, *args) for _ in range(CALLS)]
    return [future.result(WAIT) for future in futures]


def with_model(script: dict[str, Any]) -> None:
    pytest.importorskip("pydantic")
    exec(compile(MODEL, "model.py", "exec", dont_inherit=True), script)


@pytest.mark.parametrize("function", ["same", "lambda value: [Order, Frozen, Pair] and value", "copy.copy"])
@pytest.mark.parametrize(
    "text", ["Order(1)", "Frozen(1)", "State.PAID", "[Pair(1, State.NEW), Order]", "Model(number=1)"]
)
def test_a_class_is_not_pickled_again(
    cluster: Client, script: dict[str, Any], pickled: list[type], function: str, text: str
) -> None:
    if "Model" in text:
        with_model(script)
    exec("import copy", script)
    call, value = eval(f"{function}, {text}", script)
    assert repeat(cluster, call, value) == [value] * CALLS
    pickled.clear()
    assert repeat(cluster, call, value) == [value] * CALLS
    assert pickled == []


@pytest.mark.parametrize("function", ["price", "price_of_order"])
@pytest.mark.parametrize(
    "change", ["Order.factor = {}", "rates['tea'] = 2 * {}", "Order.price = lambda self: 2 * {}"]
)
def test_each_task_sees_the_class_of_its_submission(
    cluster: Client, script: dict[str, Any], function: str, change: str
) -> None:
    futures, expected = [], []
    for factor in (1, 2, 3, 1):
        exec(change.format(factor), script)
        futures += [cluster.submit(script[function], script["Order"](1)) for _ in range(CALLS)]
        expected += [2 * factor] * CALLS
    assert [future.result(WAIT) for future in futures] == expected


@pytest.mark.parametrize(
    ("change", "expected"),
    [("least = 5", (5, None)), ("Model.model_fields['number'].description = 'new'", (1, "new"))],
)
def test_a_change_of_a_model_is_seen(
    cluster: Client, script: dict[str, Any], change: str, expected: tuple[int, str | None]
) -> None:
    with_model(script)
    model = script["Model"](number=1)
    assert repeat(cluster, script["again"], model) == [(1, None)] * CALLS
    exec(change, script)
    assert repeat(cluster, script["again"], model) == [expected] * CALLS


def test_each_task_has_its_own_arguments(cluster: Client, script: dict[str, Any]) -> None:
    assert repeat(cluster, script["tag"], script["Order"](1)) == [["seen"]] * CALLS


def test_an_object_that_forwards_its_attributes(cluster: Client, script: dict[str, Any]) -> None:
    proxies = repeat(cluster, script["same"], script["Proxy"](script["Order"](7)))
    assert [proxy.number for proxy in proxies] == [7] * CALLS


def test_futures_and_large_buffers_beside_a_class(cluster: Client, script: dict[str, Any]) -> None:
    data = bytearray(limits.INLINE_BYTES_MAX)
    value = [script["Order"](1), cluster.submit(script["Order"], 2), pickle.PickleBuffer(data)]
    found = repeat(cluster, lambda value: (value[0].number, value[1].number, len(bytes(value[2]))), value)
    assert found == [(1, 2, len(data))] * CALLS


def test_more_definitions_than_the_client_keeps(cluster: Client, script: dict[str, Any]) -> None:
    kinds = [
        type(f"Kind{n}", (), {"__module__": "__main__", "n": n}) for n in range(limits.VALUES_KEPT_MAX + 9)
    ]
    exec("def read(value): return value.n", script)
    futures = [cluster.submit(script["read"], kind()) for kind in kinds * 2 for _ in range(4)]
    assert [future.result(WAIT) for future in futures] == [kind.n for kind in kinds * 2 for _ in range(4)]


def test_a_replay_has_its_own_copy_of_the_class(cluster: Client, script: dict[str, Any]) -> None:
    result = [cluster.submit(script["Order"], 1) for _ in range(CALLS)][-1]
    for argument in (script["Order"](1), result):
        failed = [cluster.submit(script["fail"], argument) for _ in range(CALLS)][-1]
        assert failed.exception(WAIT).args == (4, True)
        script["Order"].factor = 10
        with pytest.raises(ValueError, match=r"\(4, True\)"):
            failed.replay()
        assert script["Order"].factor == 10
        script["Order"].factor = 1


def test_the_items_of_a_stream(cluster: Client, script: dict[str, Any]) -> None:
    assert list(cluster.stream(script["generate"], CALLS)) == list(map(script["Order"], range(CALLS)))


def test_a_stream_mixes_classes_and_other_items(cluster, script):
    order, plain = script["Order"], script["Plain"]
    kinds = [order, order, order, int, order, plain, plain, lambda n: [order(n)], order, order] * 3

    def generate(order, plain):
        makers = [order, order, order, int, order, plain, plain, lambda n: [order(n)], order, order] * 3
        for number, make in enumerate(makers):
            yield make(number)
            # A large item goes another way.
            if number == 1:
                yield bytes(2 << 20)

    items = list(cluster.stream(generate, order, plain))
    assert items.pop(2) == bytes(2 << 20)
    assert list(map(type, items)) == [type(make(0)) for make in kinds]
    numbers = [getattr(item[0] if type(item) is list else item, "number", item) for item in items]
    assert numbers == list(range(len(kinds)))


def test_the_calls_of_a_map_share_no_record(cluster: Client, script: dict[str, Any]) -> None:
    plain, count = script["Plain"], 3000
    for records in ([plain(0) for _ in range(count)], [plain(0)] * count):
        assert {one.number for one in cluster.map(script["raise_number"], records)} == {1}
    numbers = [one.number for one in cluster.map(script["raise_shared"], range(count), chunksize=count)]
    assert numbers == list(range(1, count + 1))


@pytest.mark.parametrize("repeated", [[0], {0: 0}, {0}, [[0]]])
def test_each_call_of_a_map_has_its_own_copy_of_a_repeated_argument(cluster: Client, repeated: Any) -> None:
    def empty(container: Any, _: int) -> int:
        inner = container[0] if container == [[0]] else container
        size = len(inner)
        inner.clear()
        return size + (container == [[]])

    sizes = set(cluster.map(empty, itertools.repeat(repeated), range(3000)))
    assert sizes == {2 if repeated == [[0]] else 1}


def test_another_process_reads_each_result_with_the_class_of_its_time(
    script: dict[str, Any], pickled: list[type]
) -> None:
    order = script["Order"](1)
    by_value.dumps(order)
    for rate in (2, 3):
        script["rates"]["tea"] = rate
        for _ in range(CALLS):
            pickling.dump(order, is_result=True)
        pickled.clear()
        data, _ = pickling.dump(order, is_result=True)
        assert pickled == []
        reader = "import pickle, sys; print(pickle.load(sys.stdin.buffer).price())"
        assert int(subprocess.check_output([sys.executable, "-c", reader], input=data)) == rate
