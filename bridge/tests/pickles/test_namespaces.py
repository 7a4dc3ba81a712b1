"""Functions of a session share the globals of their module, as in the standard library's process pools."""

from __future__ import annotations

import contextlib
import itertools
import pickle
import sys
import types
import weakref
from collections.abc import Callable, Iterator
from typing import Any
from unittest import mock

import pytest

from isthmus_bridge.pickles import assignments, by_value, namespaces
from isthmus_bridge.pickles.marks import mark
from isthmus_bridge.tasks.calls import PICKLE, Functions, load_arguments
from isthmus_bridge.tasks.setup import Setups

numbers = itertools.count(1)


class Program:
    """A client's `__main__` module, and an executor that serves its session."""

    def __init__(self, source: str, functions: Functions | None = None) -> None:
        self.session = next(numbers)
        self.functions = functions or Functions()
        self.module = types.ModuleType("__main__")
        self.globals = vars(self.module)
        self.run(source)

    @contextlib.contextmanager
    def is_main(self) -> Iterator[None]:
        main, sys.modules["__main__"] = sys.modules["__main__"], self.module
        try:
            yield
        finally:
            sys.modules["__main__"] = main

    def run(self, source: str) -> None:
        with self.is_main():
            exec(source, self.globals)

    def pickle(self, value: object) -> bytes:
        with self.is_main():
            return by_value.dumps(value, is_owner=True)

    def define(self, name: str) -> int:
        """Submit a function in its current state, and return its number for `call`."""
        number = next(numbers)
        definition = self.pickle(eval(name, self.globals))
        self.functions.define(self.session, number, (PICKLE, definition, ()))
        return number

    def call(self, function: str | int, *args: Any) -> Any:
        number = self.define(function) if isinstance(function, str) else function
        if namespaces.has_assigned() and not assignments.undo():
            assert self.functions.start_over()
        return self.functions.load(self.session, number)(*args)

    def pass_to(self, function: str | int, *names: str) -> Any:
        """Call a function with these variables as arguments, which are pickled together."""
        number = self.define(function) if isinstance(function, str) else function
        data = self.pickle((tuple(eval(name, self.globals) for name in names), {}))
        call = self.functions.load(self.session, number)
        _, args, kwargs = load_arguments(self.session, (PICKLE, data, ()), (), with_callable=False)
        self.functions.share()
        return call(*args, **kwargs)

    def initialize(self, name: str, *args: Any) -> None:
        setups = Setups(self.functions)
        setups.run(self.session, self.define(name), (PICKLE, pickle.dumps((args, {})), ()))
        assert not setups.broken

    def end(self) -> None:
        self.functions.forget_session(self.session)


@pytest.fixture
def program() -> Iterator[Program]:
    program = Program(SOURCE)
    yield program
    program.end()


SOURCE = """
name, table, seen, limit = None, {}, [], 10

def initializer(given):
    global name
    name = given
    table["a"] = len(given)

def helper():
    return name, dict(table)

def task():
    return helper()

def look():
    return name

def note(what):
    seen.append(what)
    return list(seen)

def bounded():
    return limit

def both(other):
    return limit, other()

class Counter:
    total = 0
    def __setstate__(self, state):
        self.__dict__.update(state)
        self.at_load = limit
    def bound(self):
        return limit, name
"""


def test_tasks_see_globals_set_by_an_initializer(program: Program) -> None:
    program.initialize("initializer", "pool")
    assert program.call("task") == ("pool", {"a": 4})
    assert program.call("look") == "pool"
    assert program.call("lambda: (name, table)") == ("pool", {"a": 4})


def test_sessions_have_separate_globals(program: Program) -> None:
    other = Program(SOURCE, program.functions)
    program.initialize("initializer", "pool")
    other.initialize("initializer", "other")
    assert program.call("look") == "pool"
    assert other.call("look") == "other"
    program.end()
    assert other.call("look") == "other"
    assert program.call("look") is None
    other.end()


def test_tasks_see_globals_set_by_earlier_tasks(program: Program) -> None:
    assert program.call("note", 1) == [1]
    assert program.call("note", 2) == [1, 2]
    program.run("def note_again(what): return note(what)")
    assert program.call("note_again", 3) == [1, 2, 3]


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ("name = 'mine'", ("mine", {"a": 4})),
        ("table['b'] = 1", ("pool", {"b": 1})),
        ("table = {'a': [1]}", ("pool", {"a": [1]})),
        ("limit = 11", ("pool", {"a": 4})),
        ("def helper(): return 'changed'", "changed"),
        ("def helper(default=(1, 2)): return default", (1, 2)),
    ],
)
def test_changes_by_the_client_take_precedence(program: Program, change: str, expected: Any) -> None:
    program.initialize("initializer", "pool")
    program.call("task")
    program.run(change)
    assert program.call("task") == expected


def test_captured_values_are_those_at_submission_in_any_order(program: Program) -> None:
    first = program.define("bounded")
    program.run("limit = 20")
    second = program.define("bounded")
    program.run("limit = 0.0")
    third = program.define("bounded")
    program.run("limit = -0.0")
    fourth = program.define("bounded")
    order = [first, second, first, third, fourth, second, second, third, first]
    values = {first: 10, second: 20, third: 0.0, fourth: -0.0}
    assert [repr(program.call(number)) for number in order] == [repr(values[number]) for number in order]


@pytest.mark.parametrize(
    "change",
    [
        "Config.rate = {}",
        "Config.names[0] = {}",
        "Config.get = lambda self: {}",
        "Config.made = classmethod(lambda cls: {})",
        "Config.seen = property(lambda self: {})",
        "Config.__doc__ = str({})",
        "Config.more = {}\nif {} == 2: del Config.more",
        "Color.RED.note = {}",
        "Color.RED.value[0] = {}",
        "Color.RED.more = {}\nif {} == 2: del Color.RED.more",
        "Data.x = {}",
        "Data.__init__.__defaults__ = ({},)",
        "Child.__bases__ = (Config, Other) if {} == 2 else (Config,)",
    ],
)
def test_classes_are_those_at_submission_in_any_order(program: Program, change: str) -> None:
    program.run(CLASSES)
    values, numbers = {}, []
    for n in (1, 2, 3):
        program.run(change.replace("{}", str(n)))
        for name in ("classes", "same_classes"):
            numbers.append(program.define(name))
            values[numbers[-1]] = program.globals[name]()
    assert len(set(values.values())) > 1
    order = [*numbers, *reversed(numbers), numbers[2], numbers[1], numbers[4], numbers[0]]
    assert [program.call(number) for number in order] == [values[number] for number in order]


CLASSES = """
import dataclasses, enum
class Config:
    rate, names = 0, [0]
    def get(self): return self.rate
    @classmethod
    def made(cls): return cls.rate
    @property
    def seen(self): return self.rate
class Other:
    other = 1
class Child(Config): pass
class Color(enum.Enum):
    RED = [0]
Color.RED.note = 0
@dataclasses.dataclass
class Data:
    x: int = 0
def classes():
    config = Config()
    return repr((config.rate, config.names, config.get(), config.made(), config.seen, config.__doc__,
        hasattr(config, "more"), Color.RED.note, Color.RED.value, hasattr(Color.RED, "more"), Data.x, Data(),
        hasattr(Child, "other")))
def same_classes(): return classes()
"""


def test_a_class_that_two_sessions_use(program: Program) -> None:
    """Two clients of one program use the same class, and an executor has only one copy of it."""
    program.run("class Config: rate = 1\ndef rate(): return Config.rate")
    first = program.define("rate")
    assert program.call(first) == 1
    own = program.session
    program.session = next(numbers)
    program.run("Config.rate = 2")
    second = program.define("rate")
    assert program.call(second) == 2
    program.session, other = own, program.session
    assert program.call(first) == 1
    program.session = other
    assert program.call(second) == 2
    program.end()
    program.session = own


def test_a_number_that_a_task_assigns_to_a_class_ends_with_the_task(program: Program) -> None:
    program.run("class Counter: total = 0\ndef count():\n    Counter.total += 1\n    return Counter.total")
    first = program.define("count")
    program.run("Counter.total = 10")
    second = program.define("count")
    assert [program.call(number) for number in (first, first, second, second, first)] == [1, 1, 11, 11, 1]


def test_identical_functions_of_two_modules(program: Program) -> None:
    modules = []
    for n in (1, 2):
        module = types.ModuleType(f"shop{n}")
        exec(f"rate = {n}\ndef price(x): return x * rate", vars(module))
        modules.append(module)
    program.run("def total(): return price(10), price.__module__")
    with mock.patch.dict(sys.modules, {module.__name__: module for module in modules}):
        for module in (*modules, modules[0]):
            program.globals["price"] = module.price
            assert program.call("total") == (module.price(10), module.__name__)


@pytest.mark.parametrize(
    "change", ["helper.__doc__ = 'new'", "helper.__name__ = 'new'", "helper.__annotations__['a'] = 'new'"]
)
def test_changed_attributes_of_a_function_are_sent(program: Program, change: str) -> None:
    program.run("def about(): return helper.__doc__, helper.__name__, helper.__annotations__")
    program.call("about")
    program.run(change)
    assert program.call("about") == program.globals["about"]()


def test_functions_made_by_exec_have_separate_globals(program: Program) -> None:
    """Their dicts may reuse memory addresses. Globals that an initializer has set must not be lost."""
    program.initialize("initializer", "pool")
    for n in range(1500):
        space: dict[str, Any] = {"__name__": "formulas"} | ({"max": min} if n % 2 else {})
        exec(f"def formula(values): return max(values) + {n}", space)
        program.globals["formula"] = space.pop("formula")
        assert program.call("formula", (1, 5)) == n + (1 if n % 2 else 5)
        del space, program.globals["formula"]
    assert program.call("lambda: name") == "pool"


def test_the_globals_of_a_console_are_not_those_of_a_module(program: Program) -> None:
    """One example is `python -m asyncio`. Changes by an initializer must persist there as well."""
    space: dict[str, Any] = {"__name__": "__main__"}
    exec("model = None\ndef load(name):\n    global model\n    model = name", space)
    program.globals["load"] = space["load"]
    program.initialize("load", "loaded")
    for n in range(40):
        program.globals["typed"] = eval(f"lambda: (model, {n})", space)
        assert program.call("typed") == ("loaded", n)


def test_a_global_that_the_client_defines_later(program: Program) -> None:
    program.run("def load():\n    global model\n    model = 'of a task'\ndef get(): return model")
    program.call("load")
    assert program.call("get") == "of a task"
    program.run("model = 'of the client'")
    assert program.call("get") == "of the client"
    program.run("del model")
    with pytest.raises(NameError):
        program.call("get")


def test_a_name_that_hides_a_builtin_and_is_deleted(program: Program) -> None:
    program.run("def total(): return sum([1, 2])")
    before = program.define("total")
    program.run("sum = max")
    hidden = program.define("total")
    assert [program.call(number) for number in (before, hidden, before, hidden)] == [3, 2, 3, 2]
    program.run("del sum")
    assert program.call("total") == 3


def test_a_global_deleted_by_a_task_is_restored_with_the_next_function(program: Program) -> None:
    program.run("def drop():\n    global limit\n    del limit")
    program.call("drop")
    assert program.call("lambda: limit") == 10


@pytest.mark.parametrize("typed", ["seen = []", "seen = []\nseen = []", "seen = {}\nseen = []"])
def test_assigning_an_empty_list_again_empties_it(program: Program, typed: str) -> None:
    assert [program.call("note", n) for n in (1, 2)] == [[1], [1, 2]]
    program.run(typed)
    assert [program.call("note", n) for n in (3, 4)] == [[3], [3, 4]]


def test_functions_as_arguments_bring_their_globals(program: Program) -> None:
    program.initialize("initializer", "pool")
    bounded = program.define("bounded")
    assert program.call(bounded) == 10
    program.run("limit = 30")
    assert program.pass_to("both", "bounded") == (30, 30)
    assert program.pass_to("both", "look") == (30, "pool")
    assert program.call(bounded) == 10


def test_objects_of_classes_of_the_program(program: Program) -> None:
    program.initialize("initializer", "pool")
    program.run("made = Counter(); made.x = 1; limit = 40\ndef get(o): return o.at_load, o.bound()")
    assert program.pass_to("get", "made") == (40, (40, "pool"))


def test_namespaces_with_the_same_name_are_kept_apart(program: Program) -> None:
    other = Program("limit = 99\ndef limited(): return limit", program.functions)
    program.globals["limited"] = other.globals["limited"]
    assert program.pass_to("both", "limited") == (10, 99)
    other.end()


def test_recursion_and_mutual_recursion(program: Program) -> None:
    program.run(
        "def even(n): return n == 0 or odd(n - 1)\n"
        "def odd(n): return n != 0 and even(n - 1)\n"
        "def outer():\n"
        "    def inner(n): return 0 if n == 0 else 1 + inner(n - 1)\n"
        "    return inner\n"
        "inner = outer()\n"
        "def deep(n): return inner(n), even(n)"
    )
    assert program.call("deep", 8) == (8, True)
    assert program.call("even", 3) is False
    assert program.call("deep", 3) == (3, False)


def test_functions_unpickled_by_a_client_have_separate_globals(program: Program) -> None:
    program.run("limit = 50")
    first = pickle.loads(by_value.dumps(program.globals["bounded"]))
    program.run("limit = 60")
    second = pickle.loads(by_value.dumps(program.globals["bounded"]))
    assert (first(), second()) == (50, 60)


def test_a_definition_that_cannot_be_loaded_changes_nothing(program: Program) -> None:
    before = program.define("bounded")
    assert program.call(before) == 10
    program.run("limit = 60")
    program.run("class Broken:\n    def __reduce__(self): return divmod, (limit, 0)\nbroken = Broken()")
    program.run("def bad(): return broken, limit")
    with pytest.raises(Exception, match="ZeroDivisionError"):
        program.call("bad")
    assert program.call(before) == 10
    program.run("limit = 70")
    assert program.call("bounded") == 70


def test_marks_of_functions() -> None:
    """Functions that can be imported are marked by their names, and all others with a unique value."""

    def own() -> Callable[..., Any]:
        return own

    assert mark([len, itertools.chain, pickle.dumps]) == mark([len, itertools.chain, pickle.dumps])
    assert mark([Iterator, Functions.load]) == mark([Iterator, Functions.load])
    assert mark(own) != mark(own)
    assert mark({"f": own}) != mark({"f": own})


def test_weak_references_have_marks() -> None:
    assert mark(weakref.ref(int)) == mark(weakref.ref(int)) != mark(weakref.ref(str))


@pytest.mark.parametrize("name", ["_cached", "_property", "_reference", "_set_state"])
def test_functions_that_stored_pickles_name_are_found(name: str) -> None:
    assert pickle.loads(f"cisthmus_bridge.by_value\n{name}\n.".encode()).__name__ == name
