"""A program that waits in every kind of block, and compares what is predicted with what then runs."""

import asyncio
import contextlib
import fcntl
import gc
import importlib
import io
import itertools
import re
import socket
import sys
import tempfile
import textwrap
import threading
import types
import typing
import weakref  # noqa: F401 (the jobs use it)

# The real package needs libraries that this Python lacks.
sys.modules["isthmus"] = types.ModuleType("isthmus")
sys.modules["isthmus"].__path__ = [sys.argv[1]]
place = importlib.import_module("isthmus.cleanup").place
place_before_release = importlib.import_module("isthmus.cleanup").place_before_release
find = importlib.import_module("isthmus.finalizers").find

#: Each has `$` where the job waits. They run nothing early, unless `ran` is in them.
BLOCKS = [
    "$",
    "try:\n $\nexcept Exception:\n pass",
    "try:\n $\nexcept (KeyError, asyncio.TimeoutError) as error:\n print(error)\nexcept OSError:\n raise",
    "narrow = KeyError\ntry:\n $\nexcept narrow:\n pass",
    "try:\n {}[0]\nexcept KeyError as error:\n $",
    "try:\n pass\nfinally:\n pass\n$",
    "with contextlib.nullcontext():\n pass\n$",
    "for _ in range(1):\n $",
    "try:\n $\nfinally:\n ran()",
    "try:\n $\nexcept:\n ran()\n raise",
    "try:\n $\nexcept KeyError:\n pass\nexcept BaseException as error:\n ran()\n raise",
    "try:\n $\nexcept (KeyError, asyncio.CancelledError):\n ran()\n raise",
    "try:\n $\nexcept [BaseException][0]:\n ran()\n raise",
    "try:\n {}[0]\nexcept KeyError:\n $\nfinally:\n ran()",
    "with contextlib.ExitStack() as stack:\n stack.callback(ran)\n $",
]
ASYNC_BLOCKS = [
    "async for _ in once():\n $",
    "async with contextlib.AsyncExitStack() as stack:\n stack.callback(ran)\n $",
]


async def once():
    yield


exec(compile("def staged(done):\n try:\n  yield\n finally:\n  done()", "job.py", "exec"))
#: A module keeps this generator, so the end of a job does not close it.
ENTERED = contextlib.contextmanager(globals()["staged"])(int)
ENTERED.__enter__()


class Awaitable:
    def __init__(self, coroutine):
        self.coroutine = coroutine

    def __await__(self):
        return self.coroutine.__await__()


def nested(outer, inner):
    lines = [
        textwrap.indent(inner, line.partition("$")[0]) if "$" in line else line for line in outer.split("\n")
    ]
    return "\n".join(lines)


def check(head, body, run):
    calls, places = [], []

    def wait():
        places.append(place(None))
        raise asyncio.CancelledError

    space = {**globals(), "ran": lambda: calls.append(1), "wait": wait}
    exec(compile(nested(f"{head} job():\n $", body), "job.py", "exec"), space)
    run(space["job"], places)
    assert bool(calls) == bool(re.search(r"\bran\b", body)), body
    assert (places[0] or "").startswith("job.py:") == bool(calls), (places, body)


def in_thread(job, _):
    with contextlib.suppress(asyncio.CancelledError):
        job()


def in_other_task(job, places):
    async def outer():
        await Awaitable(job())

    async def look():
        task = asyncio.ensure_future(outer())
        await asyncio.sleep(0)
        places.append(place(asyncio.get_running_loop()))
        task.cancel()

    asyncio.run(look())


for blocks in itertools.product(BLOCKS, repeat=2):
    for call in "wait()", "[wait() for _ in range(1)]":
        check("def", nested(nested(*blocks), call), in_thread)
for blocks in itertools.product(BLOCKS + ASYNC_BLOCKS, repeat=2):
    check("async def", nested(nested(*blocks), "await asyncio.Event().wait()"), in_other_task)


class Stage:
    def __init__(self, done):
        self.done = done

    def __del__(self):
        self.done()

    def __iter__(self):
        return self

    def __next__(self):
        return 1


class Plain:
    pass


def entered(manager):
    stack = contextlib.ExitStack()
    stack.enter_context(manager)
    return stack


#: Each runs code when the job is dropped, unless the second item is False.
HOLDERS = [
    ("for _ in enumerate(staged(ran)):\n $", True),
    ("rows = staged(ran)\nnext(rows)\n$", True),
    ("rows = staged(ran)\n$", False),
    ("stage = Stage(ran)\n$", True),
    ("manager = contextlib.contextmanager(staged)(ran)\n$", False),
    ("manager = contextlib.contextmanager(staged)(ran)\nmanager.__enter__()\n$", True),
    ("print(entered(contextlib.contextmanager(staged)(ran)), (\n$\n))", True),
    # An earlier search does not hide what has changed since.
    ("find(Plain)\nstage = Stage(ran)\n$", True),
    ("find(Plain)\nstage = Stage(ran)\ngc.collect(0)\n$", True),
    ("find(Plain)\nstage = Stage(ran)\ngc.collect(1)\n$", True),
    ("rows = staged(ran)\ngc.collect()\nfind(Plain)\nnext(rows)\n$", True),
    ("one = Plain()\ngc.collect()\nfind(Plain)\nweakref.finalize(one, ran)\n$", True),
    ("KEPT.append(Stage(ran))\ngc.collect()\nfind(Plain)\nstage = KEPT.pop()\n$", True),
    ("deep = [[[[[{1: (Stage(ran),)}]]]]]\n$", True),
    ("for _ in Stage(ran):\n $", True),
    ("print(Stage(ran), (\n$\n))", True),
    ("stage = Stage(ran)\nstage.cycle = stage\n$", True),
    ("one = Plain()\nweakref.finalize(one, ran)\n$", True),
    ("one = Plain()\nKEPT.append(weakref.ref(one, lambda _: ran()))\n$", True),
    ("one = Plain()\nKEPT.append(weakref.proxy(one, lambda _: ran()))\n$", True),
    ("one = lambda: 0\nKEPT.append(weakref.proxy(one, lambda _: ran()))\n$", True),
    ("one = Plain()\nKEPT.append(weakref.proxy(one))\n$", False),
    ("one = Plain()\nKEPT.append((one, weakref.proxy(one, lambda _: ran())))\n$", False),
    ("one = Plain()\nweakref.finalize(one, ran).detach()\n$", False),
    ("one = Plain()\nweak = weakref.WeakSet([one]), weakref.WeakValueDictionary(one=one)\n$", False),
    ("stage = Stage(int)\nstage.cycle = stage\ndel stage\n$", False),
    ("stage = Stage(lambda: ran())\nKEPT.append([[[[[stage]]]]])\n$", False),
    ("stage = KEPT.pop()[0][0][0][0][0]\nstage.done = ran\n$", True),
    ("folder = tempfile.TemporaryDirectory()\nfolder.cleanup()\n$", False),
]
KEPT = []


def check_holder(body, runs):
    calls, found = [], []

    def wait():
        found.append(find(Plain))
        raise asyncio.CancelledError

    space = {**globals(), "ran": lambda: calls.append(1), "wait": wait}
    exec(nested("def job():\n $", nested(body, "wait()")), space)
    in_thread(space["job"], None)
    gc.collect()
    assert bool(calls) == bool(found[0]) == runs, (body, calls, found)


for holder in HOLDERS:
    check_holder(*holder)


def found_with(_held):
    return find(Plain)


for make in tempfile.TemporaryDirectory, tempfile.NamedTemporaryFile:
    assert found_with(make()).startswith("an instance of tempfile.")


class Candle(typing.NamedTuple):
    open: int
    close: int


def closed(resource):
    resource.close()
    return resource


def kept(resource):
    KEPT.append({"resource": resource})
    return resource


def locked():
    file = io.FileIO(__file__)
    fcntl.flock(file, fcntl.LOCK_SH)
    return file


def wrapped(resource):
    return [{"holder": types.SimpleNamespace(read=lambda: resource)}]


for make in locked, tempfile.TemporaryFile, socket.socket:
    assert re.fullmatch(r"an instance of (_io.FileIO|socket.socket)", found_with(make()))
    assert found_with(wrapped(make()))
    assert found_with(closed(make())) is None
    assert found_with(kept(make())) is None
for method in "close", "__exit__":
    compiled = type("Transaction", (), {"__module__": "driver", method: print})
    assert found_with(compiled()) == "an instance of driver.Transaction"
for harmless in sys.stderr, io.FileIO(__file__), io.BytesIO(), Candle(1, 2):
    assert found_with(harmless) is None


def rows(connection):
    yield connection.fileno()


def found_in_loop(make, *, is_old):
    for _ in make():
        if is_old:
            gc.collect()
        return find(Plain)
    raise AssertionError("the loop is empty")


for make in lambda: rows(socket.socket()), lambda: enumerate(locked()):
    assert found_in_loop(make, is_old=False)
    assert found_in_loop(make, is_old=True)
assert found_in_loop(lambda: rows(kept(socket.socket())), is_old=False) is None


class OpeningLate:
    def __iter__(self):
        gc.collect()
        find(Plain)
        return self

    def __next__(self):
        self.connection = socket.socket()


assert found_in_loop(OpeningLate, is_old=False)


def locking(lock):
    before = place_before_release(None)
    lock.acquire()
    between = place_before_release(None)
    lock.release()
    return before, bool(between), place_before_release(None)


assert locking(threading.Lock()) == (None, True, None)


def dropping_after_search():
    calls = []
    stage = Stage(lambda: calls.append(1))
    find(Plain)
    del stage
    return calls


def passing_its_arguments(first):
    arguments = locals()
    find(Plain)
    return arguments


# The search changes nothing that the job can notice.
assert dropping_after_search() == [1]
assert passing_its_arguments(1) == {"first": 1}


def stay_in_block():
    with contextlib.contextmanager(globals()["staged"])(int):
        has_entered.set()
        may_leave.wait()


# The block of another thread does not end with the job.
has_entered = threading.Event()
may_leave = threading.Event()
staying = threading.Thread(target=stay_in_block, daemon=True)
staying.start()
has_entered.wait()
assert find(Plain) is None
may_leave.set()
staying.join()


def build_tuples():
    while not is_over.is_set():
        tuple(number for number in range(1000))
    built.append(True)


# The search must not disturb another job of its process.
is_over = threading.Event()
built = []
sys.setswitchinterval(1e-5)
builder = threading.Thread(target=build_tuples)
builder.start()
for _ in range(20):
    find(Plain)
is_over.set()
builder.join()
assert built
print("all agree")
