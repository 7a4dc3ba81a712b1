"""A function is submitted in its current state, even if objects that it captures have changed."""

from __future__ import annotations

import functools
import importlib
import sys
import threading
import time
import types
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import client_tasks as tasks
import cloudpickle
import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from isthmus import Client
from isthmus._base import limits
from isthmus._values.pickling.packing import pack
from isthmus_bridge.pickles import by_value
from isthmus_bridge.pickles.captured import Watch

#: A program whose `task` uses and returns everything that a function can capture.
PROGRAM = """
import array, dataclasses, datetime, enum, functools, types
from typing import Annotated, NamedTuple

constant, table, items, members, nested = 0, {"a": 0}, [0], {0}, {"deep": [{"deeper": (0,)}]}
pair = (0, "x")

def helper(x=0, *, key=0):
    return x, key, constant
helper.note = 0

def indirect():
    return helper()

class Base:
    value = 0
    names = ["a"]
    def get(self):
        return self.value, constant
    @property
    def seen(self):
        return self.value
    @staticmethod
    def static():
        return 0
    @classmethod
    def made(cls):
        return cls.value

class Child(Base):
    pass

@dataclasses.dataclass
class Data:
    x: int = 0

class Color(enum.Enum):
    RED = 0
    MANY = [0]

class Plain:
    def __init__(self): self.x, self.inner = 0, [0]
    def get(self): return self.x

class Zone(datetime.tzinfo):
    hours = 0
    def utcoffset(self, when): return datetime.timedelta(hours=self.hours)
    def __reduce__(self): return Zone, (), vars(self)

plain, space, numbers = Plain(), types.SimpleNamespace(x=0), array.array("i", [0])
long = dict.fromkeys(range(999))
frozen = dataclasses.make_dataclass("Frozen", ["x"], frozen=True)(0)
moment = datetime.datetime(2020, 1, 1, tzinfo=Zone())
form = Annotated[int, [0]]

class Point(NamedTuple):
    x: int = 0

@functools.lru_cache
def remembered():
    return constant

partial = functools.partial(helper, 0)

def closure(value):
    def inner(default=0):
        return value, default
    return inner

inner = closure(0)

@functools.singledispatch
def area(shape):
    return constant

@area.register
def _(shape: int):
    return "int", constant

def task(*args):
    child = Child()
    return repr((constant, table, items, members, nested, pair, helper(), helper.note, indirect(),
        child.get(), child.names, child.seen, Child.static(), Child.made(), Data(), Color.RED.value, Point(),
        remembered(), partial(), inner(), area(1), area("x"),
        plain.get(), plain.inner, space.x, numbers, long, frozen.x, moment.isoformat(), form.__metadata__,
        Color.MANY.value, task.__defaults__, helper.__doc__, helper.__annotations__, Color.RED.name))
"""

CHANGES = [
    "constant = {n}",
    "constant = float({n})",
    "constant = True if {n} % 2 else 1",
    "constant = -0.0 if {n} % 2 else 0.0",
    "constant = [{n}]",
    "constant = str({n})",
    "constant = None",
    "table['a'] = {n}",
    "table[{n}] = 1",
    "table.clear()",
    "table = {{'a': {n}}}",
    "items.append({n})",
    "items[:] = [{n}]",
    "members.add({n})",
    "nested['deep'][0]['deeper'] = ({n},)",
    "nested['deep'].append({n})",
    "pair = ({n}, 'x')",
    "helper.__defaults__ = ({n},)",
    "helper.__kwdefaults__ = {{'key': {n}}}",
    "helper.__kwdefaults__['key'] = {n}",
    "helper.note = {n}",
    "helper.__doc__ = str({n})",
    "helper.__annotations__['x'] = {n}",
    "helper.__code__ = (lambda x=0, *, key=0: ({n}, x, key)).__code__",
    "def helper(x={n}, *, key=0): return 'new', x, key\nhelper.note = 1",
    "def indirect(): return {n}",
    "Base.value = {n}",
    "Child.value = {n}\ndel Child.value\nBase.value = 1",
    "Child.value = {n}",
    "Base.names.append({n})",
    "Base.names = [{n}]",
    "Base.get = lambda self: {n}",
    "Base.seen = property(lambda self: {n})",
    "Base.static = staticmethod(lambda: {n})",
    "Base.made = classmethod(lambda cls: {n})",
    "class Base(Base): value = {n}\nChild.__bases__ = (Base,)",
    "Data.__repr__ = lambda self: str({n})",
    "Data.__init__.__defaults__ = ({n},)",
    "class Color(enum.Enum): RED, MANY = {n}, []",
    "Point.__new__.__defaults__ = ({n},)",
    "remembered = functools.lru_cache(lambda: {n})",
    "partial = functools.partial(helper, {n})",
    "partial.keywords['key'] = {n}",
    "inner = closure({n})",
    "inner.__closure__[0].cell_contents = {n}",
    "inner.__defaults__ = ({n},)",
    "task.__defaults__ = ({n},)",
    "plain.x = {n}",
    "plain.inner.append({n})",
    "plain.__dict__ = {{'x': {n}, 'inner': 1}}",
    "plain = Plain()\nplain.x = {n}",
    "Plain.get = lambda self: {n}",
    "space.x = {n}",
    "numbers[0] = {n}",
    "long[5] = {n}",
    "object.__setattr__(frozen, 'x', {n})",
    "moment.tzinfo.hours = {n}",
    "form.__metadata__[0].append({n})",
    "Color.MANY.value.append({n})",
    "area.register(str, lambda shape: {n})",
    "area.register(int, lambda shape: ('new', {n}))",
    "area.registry[int].__defaults__ = ({n},)",
]


@pytest.fixture(scope="module", autouse=True)
def main() -> Iterator[None]:
    """Restores `__main__`, which the programs of this module replace."""
    before = sys.modules["__main__"]
    yield
    sys.modules["__main__"] = before


class Program:
    """A main module in which a program runs, as in a notebook."""

    def __init__(self) -> None:
        self.module = sys.modules["__main__"] = types.ModuleType("__main__")
        self.space = self.module.__dict__
        exec(PROGRAM, self.space)

    def change(self, source: str, number: int) -> None:
        exec(source.format(n=number), self.space)

    @property
    def task(self) -> Callable[..., str]:
        function: Callable[..., str] = self.space["task"]
        return function


@pytest.mark.parametrize("change", CHANGES)
def test_a_changed_function_is_sent_again(cluster: Client, change: str) -> None:
    program = Program()
    definitions = cluster._connection.submitter.definitions.values.known

    def check() -> None:
        assert cluster.submit(program.task).result(60) == program.task()

    def check_until_defined() -> None:
        """The first calls in each state contain the function, and only later ones use a definition."""
        for _ in range(6):
            check()
            if id(program.task) in definitions:
                break

    check_until_defined()
    for number in (7, 8):
        # The change comes after a call that has found the function unchanged.
        check()
        program.change(change, number)
        program.space["remembered"].cache_clear()
        check_until_defined()


@settings(max_examples=25, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(st.lists(st.tuples(st.sampled_from(CHANGES), st.integers(0, 5), st.integers(0, 3)), max_size=12))
def test_any_changes_in_any_order(cluster: Client, changes: list[tuple[str, int, int]]) -> None:
    program = Program()
    futures, expected = [], []
    for change, number, calls in changes:
        try:
            program.change(change, number)
        except (AttributeError, TypeError, KeyError):
            continue  # as `names.append` when there is a lambda in its place
        program.space["remembered"].cache_clear()
        try:
            here = program.task()
        except Exception:
            continue
        # All tasks are submitted before the first result is read. Each must use the state at its submission.
        futures += [cluster.submit(program.task) for _ in range(calls)]
        expected += [here] * calls
    assert [future.result(60) for future in futures] == expected


@given(st.lists(st.tuples(st.sampled_from(CHANGES), st.integers(0, 5)), max_size=6))
@settings(deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@pytest.mark.long
def test_a_watch_holds_until_something_changes(cluster: Client, changes: list[tuple[str, int]]) -> None:
    program = Program()
    for change, number in changes:
        try:
            watch, before = Watch(program.task), program.task()
            watch.compare = functools.partial(pack(cluster._engine, program.task).is_same, cluster._engine)
            program.change(change, number)
            program.space["remembered"].cache_clear()
            after = program.task()
        except Exception:
            return
        # A watch may report a change that did not happen, but must not miss one.
        if watch.holds(program.task):
            assert before == after


def test_a_large_global_is_sent_again_only_after_a_change(cluster: Client) -> None:
    """Objects whose changes cannot be detected are compared, and sent again only if they have changed."""
    program = Program()
    exec("import numpy\nlarge = numpy.zeros(100_000)\ndef get(n): return large[n]", program.space)
    get, ledger = program.space["get"], cluster._engine.ledger
    definitions = cluster._connection.submitter.definitions.values.known

    def submitted(count: int) -> tuple[set[float], int, set[int]]:
        before = ledger.credit.bytes_submitted
        found = {cluster.submit(get, 7).result(60) for _ in range(count)}
        return found, ledger.credit.bytes_submitted - before, {known.number for known in definitions.values()}

    submitted(4)
    found, sent, numbers = submitted(20)
    assert found == {0}
    assert sent < 20_000
    assert submitted(5)[2] == numbers
    program.space["large"][7] = 1
    assert submitted(3)[0] == {1}


def test_singledispatch_and_graph_functions_are_pickled_once(
    cluster: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    count = 0

    def counting(*args: Any, **how: Any) -> bytes:
        nonlocal count
        count += 1
        return dumps(*args, **how)

    dumps = by_value.dumps
    monkeypatch.setattr(by_value, "dumps", counting)

    @functools.singledispatch
    def one(value: object) -> str:
        return "any"

    @functools.singledispatch
    def two(value: object) -> str:
        return "another"

    one.register(int, lambda _: "int")
    futures = [cluster.submit(function, 1) for _ in range(50) for function in (one, two)]
    assert [future.result(60) for future in futures] == ["int", "another"] * 50
    assert count <= 8
    one.register(int, lambda _: "integer")
    assert cluster.submit(one, 1).result(60) == "integer"
    count = 0
    graph = {f"node {n}": (lambda_of_a_graph, n) for n in range(50)}
    assert cluster.get(graph, list(graph)) == tuple(range(1, 51))
    assert count <= 4


lambda_of_a_graph = eval("lambda n: n + 1", {"__name__": "__main__"})


def test_lambdas_made_in_a_loop_are_kept_apart(cluster: Client) -> None:
    def times(factor: int) -> Callable[[int], int]:
        return lambda n: factor * n

    futures = [cluster.submit(lambda n: n + 1, n) for n in range(50)]
    assert [future.result(60) for future in futures] == list(range(1, 51))
    futures = [cluster.submit(lambda n=n: n) for n in range(50)]
    assert [future.result(60) for future in futures] == list(range(50))
    futures = [cluster.submit(times(factor % 3), 5) for factor in range(50)]
    assert [future.result(60) for future in futures] == [5 * (factor % 3) for factor in range(50)]


def test_calls_do_not_share_captured_state(cluster: Client) -> None:
    """Each call gets its own copy of captured variables and default values."""
    count, found = 0, [0]

    def counting() -> int:
        nonlocal count
        count += 1
        return count

    def gathering(more: int, into: list[int] = []) -> tuple[list[int], list[int]]:  # noqa: B006
        into.append(more)
        found.append(more)
        return into, found

    assert [cluster.submit(counting).result(60) for _ in range(10)] == [1] * 10
    assert [cluster.submit(gathering, n).result(60) for n in range(10)] == [([n], [0, n]) for n in range(10)]
    assert count == 0


def test_more_functions_than_the_client_keeps(cluster: Client) -> None:
    def make(number: int) -> Callable[[], int]:
        space: dict[str, Callable[[], int]] = {"__name__": "__main__"}
        exec(f"def f(): return {number}", space)
        return space["f"]

    functions = [make(number) for number in range(limits.VALUES_KEPT_MAX + 40)]
    for _ in range(3):
        futures = [cluster.submit(function) for function in functions]
        assert [future.result(60) for future in futures] == list(range(len(functions)))
    # Tasks still run if their function is evicted while they wait.
    waiting = [cluster.submit(tasks.nap, 0.2) for _ in range(4)]
    late = [cluster.submit(function) for function in functions + functions]
    assert [future.result(60) for future in late] == 2 * list(range(len(functions)))
    assert [future.result(60) for future in waiting] == [None] * 4


def test_threads_that_change_and_submit_the_same_function(cluster: Client) -> None:
    program = Program()
    exec("def look(): return constant", program.space)
    wrong: list[object] = []

    def submit() -> None:
        for _ in range(150):
            low = program.space["constant"]
            got = cluster.submit(program.space["look"]).result(60)
            if not low <= got <= program.space["constant"]:
                wrong.append((low, got))

    def change() -> None:
        while any(thread.is_alive() for thread in threads):
            program.space["constant"] += 1
            time.sleep(0.001)

    threads = [threading.Thread(target=submit) for _ in range(4)]
    for thread in threads:
        thread.start()
    change()
    assert wrong == []


def test_registering_a_module_takes_effect_immediately(tmp_path: Path) -> None:
    """This includes functions that were already submitted by name, and modules of a registered package."""
    (tmp_path / "pack").mkdir()
    (tmp_path / "pack" / "__init__.py").write_text("")
    module = tmp_path / "pack" / "code.py"
    module.write_text("def value(): return 'there'\n")
    sys.path.insert(0, str(tmp_path))
    try:
        pack = importlib.import_module("pack")
        code = importlib.import_module("pack.code")
        with Client(slots=1) as client:
            assert client.submit(code.value).result(60) == "there"
            code.value.__code__ = (lambda: "here").__code__
            for registered in (code, pack):
                assert [client.submit(code.value).result(60) for _ in range(3)] == ["there"] * 3
                cloudpickle.register_pickle_by_value(registered)
                try:
                    assert [client.submit(code.value).result(60) for _ in range(6)] == ["here"] * 6
                    assert client.submit(tasks.add, 1, 2).result(60) == 3
                finally:
                    cloudpickle.unregister_pickle_by_value(registered)
    finally:
        sys.path.remove(str(tmp_path))
