"""The requests of a Swift client, in each version of Python and in an exact order."""

import itertools
import struct

import executor_driver as driver
import pytest

from isthmus_bridge.values import neutral

WANTS_VALUE, HAS_PLACES, IS_NESTED, IS_ANSWER = 1, 2, 4, 8
NAMES, VERBS, CALLBACK = 0, 1, 3
REFUSAL = "a Swift task holds this"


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
        self.errors = ""
        executor.call(start)

    def send(self, target, path, *args, flags=WANTS_VALUE, block=0, task=1, number=None):
        self.last = number or next(self.numbers)
        head = struct.pack("<6q", self.last, flags, target, block, task, 0)
        outcome = self.executor.call(request, head, path, *args, result=driver.NEUTRAL)
        self.errors += outcome.stderr
        if outcome.status != driver.VALUE:
            raise RuntimeError(outcome.traceback)
        return neutral.unpack(outcome.value())

    def run(self, source, **where):
        self.send(NAMES, "exec", source, **where)

    def eval(self, source, **where):
        return self.send(NAMES, "eval", source, **where)[1]

    def define_closure(self, name, parameters):
        recipe = ["closure", next(self.numbers), parameters]
        self.send(NAMES, "eval", "globals()", flags=0)
        self.send(self.last, "__setitem__", name, recipe, [[1]], flags=HAS_PLACES)

    def until_closure(self, source, **where):
        """Returns the number of the call, how its closure makes calls, and the closure's arguments."""
        return self.callback(self.send(NAMES, "eval", source, **where))

    def pass_closure(self, name, *args, **where):
        recipe = ["closure", next(self.numbers), 0]
        return self.callback(
            self.send(NAMES, name, recipe, *args, [[0]], flags=WANTS_VALUE | HAS_PLACES, **where)
        )

    def callback(self, reply):
        kind, (_, _, _, forms, _, block) = reply
        assert kind == CALLBACK
        return self.last, {"block": block, "flags": WANTS_VALUE | IS_NESTED}, forms

    def answer(self, call):
        return self.send(VERBS, "returned", None, flags=IS_ANSWER, number=call)

    def enter(self, source, **where):
        """Returns the number of the block, and a function that leaves it."""
        block = next(self.numbers)
        self.send(NAMES, "eval", source, flags=0, **where)
        arguments = ["object", self.last], self.last, block, False
        self.send(VERBS, "Context", *arguments, [[0]], flags=HAS_PLACES, **where)
        context = self.last
        self.send(context, "enter", flags=0, **where)
        return block, lambda: self.send(context, "leave", None, **where)


@pytest.fixture(scope="module")
def swift(python, library):
    with driver.Executor(python, library) as executor:
        executor.ready()
        yield Swift(executor)


LOCKS = """
import contextlib, threading
def take():
    with lock: return "taken"
def acquire():
    lock.acquire(); lock.release(); return "taken"
def stacked():
    with contextlib.ExitStack() as stack: stack.enter_context(lock); return "taken"
def holding():
    with lock: closure()
@contextlib.contextmanager
def manager():
    with lock: yield
"""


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


@pytest.mark.parametrize("kind", ["Lock()", "RLock()", "Condition()", "Semaphore()", "BoundedSemaphore()"])
def test_a_call_is_refused_the_lock_of_another_task(swift, kind):
    swift.run(f"{LOCKS}\nlock = threading.{kind}")
    swift.define_closure("closure", 0)
    is_reentrant = kind in {"RLock()", "Condition()"}
    for holder in ("lock", "manager()", "holding()"):
        if holder == "holding()":
            call, inside, _ = swift.until_closure(holder)
        else:
            block, leave = swift.enter(holder)
            inside = {"block": block}
        for taker in ("take()", "acquire()", "stacked()"):
            with pytest.raises(RuntimeError, match=REFUSAL):
                swift.eval(taker, task=2)
            assert not is_reentrant or swift.eval(taker, **inside) == "taken"
        with pytest.raises(RuntimeError, match=REFUSAL):
            swift.send(NAMES, ["lock", "acquire"], task=2)
        assert swift.eval("lock.acquire(False), lock.acquire(timeout=0.001)", task=2) == [False, False]
        swift.answer(call) if holder == "holding()" else leave()
        assert swift.eval("take()", task=2) == "taken"


@pytest.mark.parametrize("kind", ["Lock", "RLock", "Condition"])
def test_an_acquired_lock_belongs_to_its_task(swift, kind):
    swift.run(f"{LOCKS}\nlock = threading.{kind}()")
    swift.send(NAMES, ["lock", "acquire"])
    with pytest.raises(RuntimeError, match=REFUSAL):
        swift.eval("take()", task=2)
    assert kind == "Lock" or swift.eval("take()") == "taken"
    swift.send(NAMES, ["lock", "release"], task=2)
    assert swift.eval("take()", task=2) == "taken"


def test_a_call_waits_for_the_lock_of_a_thread(swift):
    swift.run(f"{LOCKS}\nlock = threading.Lock()")
    block, leave = swift.enter("contextlib.nullcontext()")
    swift.run("lock.acquire()", block=block)
    assert swift.eval("threading.Timer(0.01, lock.release).start() or take()", task=2) == "taken"
    leave()


def test_tasks_log_through_one_closure(swift):
    swift.define_closure("closure", 1)
    swift.run("import logging\nlog = logging.Logger('')\nlog.addHandler(logging.Handler())")
    swift.run("log.handlers[0].emit = lambda record: closure(record.msg)")
    first, second = (swift.until_closure(f"log.error('{task}')", task=task) for task in (1, 2))
    assert first[2] + second[2] == ["1", "2"]
    assert swift.answer(second[0]) == swift.answer(first[0]) == [1, None]


STATE = """
import contextlib, contextvars, decimal, io, sys, threading
variable, local = contextvars.ContextVar("variable", default=0), threading.local()
decimal.setcontext(decimal.Context(28))
def state():
    is_redirected = isinstance(sys.stdout, io.StringIO)
    return f"{decimal.Decimal('1234.5') + 1} {variable.get()} {vars(local)} {is_redirected}"
def setting(closure, digits, is_in_place):
    manager = contextlib.nullcontext(decimal.getcontext()) if is_in_place else decimal.localcontext()
    with manager as context, contextlib.redirect_stdout(io.StringIO()):
        context.prec = local.digits = digits
        token = variable.set(digits)
        closure(), closure()
        seen = state()
        variable.reset(token)
        context.prec = 28
        del local.digits
    return seen
"""


@pytest.mark.parametrize("is_in_place", [False, True])
@pytest.mark.parametrize("is_in_block", [False, True])
def test_only_its_closure_sees_the_state_of_a_waiting_call(swift, is_in_place, is_in_block):
    usual, two, three = "1235.5 0 {} False", "1.2E+3 2 {'digits': 2} True", "1.24E+3 3 {'digits': 3} True"
    swift.run(STATE)
    block, leave = swift.enter("contextlib.nullcontext()") if is_in_block else (0, bool)
    first, in_first, _ = swift.pass_closure("setting", 2, is_in_place, block=block)
    for _ in range(2):
        assert swift.eval("state()", **in_first) == two
        assert swift.eval("state()") == swift.eval("state()", block=block) == usual
        second, in_second, _ = swift.pass_closure("setting", 3, is_in_place, block=block)
        assert [swift.eval("state()", **one) for one in (in_first, in_second, {})] == [two, three, usual]
        swift.answer(second)
        assert swift.answer(second)[1] == three
        reply = swift.answer(first)
    assert reply[1] == two
    leave()
    assert swift.eval("state()") == usual


def test_what_calls_have_not_undone_stays(swift):
    swift.run(f"{STATE}\nother = contextvars.ContextVar('other')")
    swift.define_closure("closure", 0)
    call, inside, _ = swift.until_closure("setattr(decimal.getcontext(), 'prec', 2), closure(), state()")
    swift.run("variable.set(1)", **inside)
    swift.run("other.set(2); local.other = 2")
    assert swift.eval("other.get(), state()") == [2, "1235.5 0 {'other': 2} False"]
    assert swift.answer(call)[1][2] == "1.2E+3 1 {'other': 2} False"
    assert swift.eval("other.get(), state()") == [2, "1.2E+3 1 {'other': 2} False"]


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


OVERLAP = "isthmus: this interpreter was called by one Swift task while"
TRANSACTIONS = """
import asyncio, contextlib, decimal, sqlite3, warnings
warnings.simplefilter("ignore")
db = sqlite3.connect(":memory:")
@contextlib.contextmanager
def transact():
    with db: yield
def inside(closure):
    with db:
        try: closure()
        except KeyError: pass
def outside(closure):
    with db: pass
    try: closure()
    finally: pass
"""


@pytest.fixture
def unwarned(swift):
    """An interpreter warns once, and other tests have had their turn."""
    swift.run("import isthmus_bridge.executors.objects.overlaps as overlaps; overlaps._warned.clear()")
    swift.run(TRANSACTIONS)
    swift.errors = ""
    return swift


@pytest.mark.parametrize(("manager", "name"), [("db", "sqlite3.Connection"), ("transact()", ".transact")])
def test_a_call_during_the_block_of_another_task_warns_once(unwarned, manager, name):
    swift = unwarned
    block, leave = swift.enter(manager)
    swift.run("db.execute('select 1')", block=block, task=2)
    inner, leave_inner = swift.enter("contextlib.nullcontext()", block=block)
    swift.run("db.execute('select 1')", block=inner)
    leave_inner()
    assert swift.errors == ""
    for _ in range(2):
        swift.run("db.execute('select 1')", task=3)
    leave()
    assert swift.errors.count(OVERLAP) == 1
    assert f"{name} was open" in swift.errors
    assert "lock.with" in swift.errors


@pytest.mark.parametrize("manager", ["decimal.localcontext()", "warnings.catch_warnings()"])
def test_a_block_whose_state_is_kept_apart_causes_no_warning(unwarned, manager):
    _, leave = unwarned.enter(manager)
    unwarned.run("pass", task=2)
    leave()
    assert unwarned.errors == ""


@pytest.mark.parametrize(("function", "count"), [("inside", 1), ("outside", 0)])
def test_a_call_warns_while_another_waits_for_a_closure_inside_a_block(unwarned, function, count):
    swift = unwarned
    call, body, _ = swift.pass_closure(function)
    swift.run("db.execute('select 1')", **body)
    assert swift.errors == ""
    for _ in range(2):
        swift.run("db.execute('select 1')", task=2)
    swift.answer(call)
    assert swift.errors.count(OVERLAP) == count


@pytest.mark.parametrize(("task", "count"), [(1, 0), (2, 1)])
def test_a_call_before_the_block_of_a_manager_that_has_taken_effect_warns(unwarned, task, count):
    swift = unwarned
    # It has the name of PyTorch's class, because most of these interpreters have no packages.
    swift.run("class set_grad_enabled(contextlib.nullcontext): __module__ = 'torch'")
    swift.send(NAMES, "eval", "set_grad_enabled()", flags=0)
    manager = swift.last
    swift.run("pass", task=task)
    assert swift.errors == ""
    arguments = ["object", manager], manager, next(swift.numbers), False
    swift.send(VERBS, "Context", *arguments, [[0]], flags=HAS_PLACES)
    context = swift.last
    swift.send(context, "enter", flags=0)
    swift.send(context, "leave", None)
    assert swift.errors.count(OVERLAP) == count
