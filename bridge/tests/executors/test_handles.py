"""The requests of a Swift client, in each version of Python and in an exact order."""

import itertools
import struct

import executor_driver as driver
import pytest

from isthmus_bridge.values import neutral

WANTS_VALUE, HAS_PLACES, IS_URGENT, IS_ANSWER = 1, 2, 4, 8
NAMES, VERBS, CALLBACK = 0, 1, 3
LATER = [4, None]


def start():
    from isthmus_bridge.executors.objects import entry

    entry.PythonInterpreter(1 << 20)


def request(*args):
    from isthmus_bridge.executors.objects import entry

    return entry.request(*args)


class Swift:
    """Sends what the Swift client would; see docs/internals/python-objects.md."""

    def __init__(self, executor):
        self.executor, self.numbers = executor, itertools.count(5)
        executor.call(start)

    def send(self, target, path, *args, flags=WANTS_VALUE, block=0, task=1, number=None, lookup=(), freed=()):
        self.last = number or next(self.numbers)
        words = self.last, flags, target, block, task, len(lookup) // 4, *lookup, *freed
        head = struct.pack(f"<{len(words)}q", *words)
        outcome = self.executor.call(request, head, path, *args, result=driver.NEUTRAL)
        if outcome.status != driver.VALUE:
            raise RuntimeError(outcome.traceback)
        return neutral.unpack(outcome.value())

    def run(self, source, **where):
        assert self.send(NAMES, "exec", source, **where) != LATER

    def handle(self, source, **where):
        self.send(NAMES, "eval", source, flags=0, **where)
        return self.last

    def must_wait(self, **where):
        return self.send(NAMES, "eval", "0", **where) == LATER

    def tidy(self, **where):
        return self.send(VERBS, "tidy", [], 0.01, flags=WANTS_VALUE | IS_URGENT, task=0, **where)[1]

    def eval(self, source, **where):
        return self.send(NAMES, "eval", source, **where)[1]

    def define_closure(self, name, parameters):
        recipe = ["closure", next(self.numbers), parameters]
        self.send(NAMES, "eval", "globals()", flags=0)
        self.send(self.last, "__setitem__", name, recipe, [[1]], flags=HAS_PLACES)

    def until_closure(self, source, **where):
        """Returns the number of the call, how its closure makes calls, and the closure's arguments."""
        return self.callback(self.send(NAMES, "eval", source, **where))

    def callback(self, reply):
        kind, (_, _, _, forms, _, block) = reply
        assert kind == CALLBACK
        return self.last, {"block": block}, forms

    def answer(self, call):
        return self.send(VERBS, "returned", None, flags=IS_ANSWER, number=call)

    def enter(self, manager, **where):
        """Returns how the body makes calls, and a function that leaves the block."""
        block = next(self.numbers)
        manager = self.handle(manager, **where) if isinstance(manager, str) else manager
        arguments = ["object", manager], manager, block, False, where.get("task", 1)
        self.send(VERBS, "prepare", *arguments, [[0]], flags=HAS_PLACES, **where)
        assert self.send(VERBS, "enter", block, flags=0, **where) != LATER
        return {**where, "block": block}, lambda: self.send(VERBS, "leave", block, None, task=99)


@pytest.fixture(scope="module")
def swift(python, library):
    with driver.Executor(python, library) as executor:
        executor.ready()
        yield Swift(executor)


def test_a_function_sees_the_main_module_as_its_caller(swift):
    swift.run(
        "import sys\nfunction = args = 7\n"
        "def look():\n frame = sys._getframe(1)\n return frame.f_globals is frame.f_locals is globals()"
    )
    names = swift.eval("sorted(globals())")
    # The third call of a function of a module is a short one.
    assert [swift.send(NAMES, ["import __main__", "look"])[1] for _ in range(3)] == [True] * 3
    assert swift.send(NAMES, "dir")[1] == names
    swift.send(NAMES, ["import builtins", "exec"], "class Typed: x: int = function + args")
    assert swift.eval("Typed.x, Typed.__annotations__['x'] is int") == [14, True]
    swift.send(NAMES, ["import collections", "namedtuple"], "Point", "x y", flags=0)
    assert swift.send(swift.last, ["__module__", "__str__"])[1] == "__main__"


def test_only_the_innermost_block_or_closure_makes_calls(swift):
    swift.run("import contextlib")
    swift.define_closure("closure", 0)
    in_outer, leave_outer = swift.enter("contextlib.ExitStack()")
    in_inner, leave_inner = swift.enter("contextlib.ExitStack()", **in_outer | {"task": 2})
    call, in_closure, _ = swift.until_closure("closure()", **in_inner)
    callers = [{}, in_outer, in_inner, in_closure]
    for waiting, end in [(3, lambda: swift.answer(call)), (2, leave_inner), (1, leave_outer)]:
        assert [swift.must_wait(**where) for where in callers[: waiting + 1]] == [True] * waiting + [False]
        assert waiting == 1 or leave_outer() == LATER
        assert end() != LATER
    assert not swift.must_wait()


def test_asynchronous_blocks_overlap_with_their_own_variables(swift):
    swift.run("import contextlib, contextvars\nvariable = contextvars.ContextVar('variable', default=0)")
    blocks = [swift.enter("contextlib.AsyncExitStack()", task=task) for task in (1, 2)]
    for inside, _ in blocks:
        swift.run(f"variable.set({inside['task']})", **inside)
    assert [swift.eval("variable.get()", **where) for where in (blocks[0][0], blocks[1][0], {})] == [1, 2, 0]
    assert [leave() for _, leave in blocks] == [[1, False]] * 2


@pytest.mark.parametrize("kind", ["Lock", "RLock", "Condition"])
def test_an_acquired_lock_keeps_other_tasks_out_until_any_task_releases_it(swift, kind):
    swift.run(f"import contextlib, threading\nlock = threading.{kind}()")
    lock = swift.handle("lock")
    swift.send(lock, "acquire")
    assert (swift.must_wait(task=2), swift.must_wait(task=1)) == (True, False)
    inside, leave = swift.enter("contextlib.ExitStack()")
    assert not swift.must_wait(**inside | {"task": 2})
    assert leave() != LATER
    release = next(swift.numbers)
    assert swift.send(release, "release", task=2, lookup=(release, lock, 0, 2)) == [1, None]
    assert swift.tidy()["unlocked"]
    assert not swift.must_wait(task=2)


@pytest.mark.parametrize("is_entered", [False, True])
def test_a_manager_that_takes_effect_at_once_keeps_other_tasks_out(swift, is_entered):
    # It has the name of PyTorch's class, because most of these interpreters have no packages.
    swift.run("import contextlib\nclass set_grad_enabled(contextlib.ExitStack): __module__ = 'torch'")
    manager = swift.handle("set_grad_enabled()")
    assert (swift.must_wait(task=2), swift.must_wait(task=1)) == (True, False)
    if is_entered:
        swift.enter(manager)[1]()
    else:
        assert swift.tidy(freed=[manager])["unlocked"]
    assert not swift.must_wait(task=2)


def test_the_attributes_and_finalizers_of_other_tasks_wait_for_a_block(swift):
    swift.run(
        "import contextlib\nlog = []\nclass Thing(str):\n"
        " read = property(lambda self: log.append('read'))\n def __del__(self): log.append(str(self))"
    )
    kept, older = swift.handle("Thing('kept')"), swift.handle("Thing('older')")
    inside, leave = swift.enter("contextlib.ExitStack()")
    own = swift.handle("Thing('own')", **inside)
    lookup = next(swift.numbers), kept, 0, 2
    swift.send(NAMES, ["read", "eval"], "0", lookup=lookup, freed=(older, own), **inside)
    assert swift.eval("log", **inside) == ["own"]
    leave()
    assert swift.eval("log") == ["own", "older", "read"]


def test_other_coroutines_run_during_a_block_only_while_it_awaits(swift):
    swift.run(
        "import asyncio, contextlib\nlog = []\nasync def note(): await event.wait(); log.append(1)\n"
        "async def start(): global event, task; event = asyncio.Event(); task = asyncio.create_task(note())\n"
        "async def join(): await task"
    )
    swift.send(NAMES, "start", task=2)
    inside, leave = swift.enter("contextlib.ExitStack()")
    swift.run("event.set()", **inside)
    assert (swift.tidy()["loop"], swift.eval("log", **inside)) == ("paused", [])
    swift.send(NAMES, "join", **inside)
    assert swift.eval("log", **inside) == [1]
    leave()


def test_a_closure_shares_the_context_variables_of_its_caller(swift):
    swift.run(
        "import contextvars\nvariable = contextvars.ContextVar('variable')\n"
        "async def double(): variable.set(2 * variable.get())"
    )
    swift.define_closure("closure", 0)
    call, inside, _ = swift.until_closure("(variable.set(1), closure(), variable.get())[2]")
    swift.run("variable.set(variable.get() + 1)", **inside)
    swift.send(NAMES, "double", **inside)
    assert swift.answer(call)[1] == swift.eval("variable.get()") == 4


@pytest.mark.parametrize("is_variadic", [False, True])
@pytest.mark.parametrize(
    ("member", "use"),
    [
        ("f", "C().m(1)"),
        ("f", "C.m(C(), 1)"),
        ("classmethod(f)", "C.m(1)"),
        ("classmethod(f)", "C().m(1)"),
        ("staticmethod(f)", "C().m(1)"),
        ("property(f)", "C().m"),
        ("functools.partialmethod(f, 1)", "C().m(2)"),
        ("functools.partialmethod(classmethod(f), 1)", "C.m(2)"),
    ],
)
def test_a_closure_is_bound_like_a_function(swift, member, use, is_variadic):
    make = f"C = type('C', (), {{'m': {member}}})"
    swift.run(f"import functools\nf = lambda *args: [type(one) is int and one for one in args]\n{make}")
    expected = swift.eval(use)
    swift.define_closure("f", None if is_variadic else len(expected))
    swift.run(make)
    call, _, forms = swift.until_closure(use)
    swift.answer(call)
    assert [type(one) is int and one for one in forms] == expected
