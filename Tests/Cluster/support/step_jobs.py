"""Jobs with steps. Each notes in the file `log` of a folder what has run."""

from __future__ import annotations

import asyncio
import contextlib
import fcntl
import http.client
import logging
import os
import select
import signal
import socket
import sqlite3
import subprocess
import threading
import time
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from datetime import timedelta
from pathlib import Path

import cluster_tasks as tasks

import isthmus
from isthmus import sleep, step, swift

DAY = timedelta(days=1)


def note(folder, word, value=None):
    """Wait while the file `hold-WORD` exists, and fail if `fail-WORD` does."""
    tasks.append(folder / "log", word)
    while (folder / f"hold-{word}").exists():
        time.sleep(0.01)
    if (folder / f"fail-{word}").exists():
        raise ConnectionError(f"{word} is down")
    return value


def other_note(folder, word, value=None):
    return note(folder, word, value)


def charge(folder):
    tasks.append(folder / "ids", isthmus.step_id())
    return note(folder, "charge", "receipt")


def order(folder, cooling=DAY, **options):
    receipt = step("charge", charge, folder, **options).result()
    label = step("route", swift("total"), [2, 3])
    sleep("cool off", cooling)
    return step("ship", note, folder, "ship", [receipt, {"label": label}]).result()


def crashing(folder, times):
    """It dies after each of its first steps."""
    for number in range(times):
        step(f"s{number}", note, folder, f"s{number}").result()
        if not (folder / str(number)).exists():
            (folder / str(number)).touch()
            os.kill(os.getpid(), signal.SIGKILL)
    return "done"


def joining(folder):
    """It dies while its step runs, and lets the step end only when it has asked for it again."""
    charging = step("charge", charge, folder)
    tasks.wait_for_file(folder / "log")
    crashing(folder, 1)
    (folder / "hold-charge").unlink(missing_ok=True)
    return charging.result()


def with_fallback(folder):
    try:
        card = step("first", note, folder, "first", "first").result()
    except ConnectionError:
        card = step("second", note, folder, "second", "second").result()
    try:
        return card, step("ship", note, folder, "ship", "shipped").result()
    except ConnectionError:
        step("tell", note, folder, "tell").result()
        raise


class Unreadable:
    def __reduce__(self):
        return int, ("no number",)


def unreadable(folder):
    try:
        step("first", Unreadable).result()
    except Exception:
        step("second", note, folder, "second").result()


def unread(folder):
    for word in "ab":
        step(word, note, folder, word)
    return "returned"


def changing(folder, how):
    """Its first step is another one once the file `changed` exists. It hides all errors."""
    is_changed = (folder / "changed").exists()
    try:
        if how == "twice":
            step("pay", note, folder, "pay").result()
            step("pay", note, folder, "pay").result()
        elif how == "function":
            step("pay", other_note if is_changed else note, folder, "pay").result()
        elif how == "arguments":
            step("pay", note, folder, "pay", {"amount": {1, 2 + is_changed}}).result()
        elif how == "captured":
            step("pay", lambda: note(folder, "pay", is_changed)).result()
        elif is_changed:
            sleep("pay", 0)
        else:
            step("pay", note, folder, "pay").result()
    except isthmus.StepMismatch:
        if how == "function":
            raise
        try:
            step("other card", note, folder, "other").result()
        except isthmus.StepMismatch:
            return "wrong"
    (folder / "changed").touch()
    raise isthmus.Snooze(0)


def with_sets(folder):
    """Its process differs in each attempt, and so does the order of its set."""
    words = {f"word {number}" for number in range(50)}
    row = [1.5]
    rows = [row, row if (folder / "0").exists() else [1.5]]
    step("words", note, folder, "words", [words, dict.fromkeys(words), rows]).result()
    return crashing(folder, 1)


def catching(folder):
    try:
        return step("slow", note, folder, "slow", "right").result()
    except Exception:
        return "caught"


def _note_next_warning(folder):
    def once(record):
        logging.getLogger("isthmus").removeFilter(once)
        tasks.append(folder / "warnings", record.getMessage())
        return True

    logging.getLogger("isthmus").addFilter(once)


def cleaning_up(folder):
    _note_next_warning(folder)
    try:
        sleep("long", DAY)
    finally:
        note(folder, "cleanup")


def staged(folder):
    try:
        yield "batch"
    finally:
        note(folder, "cleanup")


def cleaning_up_in_generator(folder):
    _note_next_warning(folder)
    for _, batch in enumerate(staged(folder)):
        sleep(batch, DAY)


class Stage:
    def __init__(self, folder):
        self.folder = folder

    def __del__(self):
        note(self.folder, "cleanup")


def cleaning_up_in_finalizer(folder):
    _note_next_warning(folder)
    stage = Stage(folder)
    sleep("long", DAY)
    del stage


async def cleaning_up_in_finalizer_of_coroutine(folder):
    _note_next_warning(folder)
    stage = Stage(folder)
    await isthmus.sleep_async("long", DAY)
    del stage


_OPEN = []


def holding(folder, what):
    """It holds something during a sleep, which no `with` or `__del__` shows."""
    _note_next_warning(folder)
    if what == "file":
        held = (folder / "lock").open("w")
        fcntl.flock(held, fcntl.LOCK_SH)
    elif what == "file of module":
        _OPEN.append((folder / "lock").open("w+"))
        fcntl.lockf(_OPEN[-1], fcntl.LOCK_SH, 1)
    elif what == "transaction":
        held = sqlite3.connect(folder / "lock")
        held.execute("begin immediate")
    elif what == "socket":
        held = socket.create_server(("127.0.0.1", 0))
    else:
        import pyarrow as pa

        held = {"file": pa.OSFile(str(folder / "lock"), "w")}
    sleep("long", DAY)
    (_OPEN.pop() if what == "file of module" else held["file"] if what == "compiled" else held).close()


def keeping_resources_in_module(folder):
    import pyarrow as pa

    database = sqlite3.connect(folder / "database")
    database.execute("pragma journal_mode=wal")
    database.execute("create table if not exists orders (number)")
    held = {"file": pa.OSFile(str(folder / "compiled"), "w")}
    _STAGES.append((database, held, pa.array([1])))
    with (folder / "closed").open("w") as closed:
        fcntl.flock(closed, fcntl.LOCK_EX)
    sleep("long", DAY)


_POOL = {}


def _await_idle(child):
    """A child that still runs when a job begins counts as used."""
    while ") S " not in Path(f"/proc/{child}/stat").read_text():
        os.sched_yield()


def use_pool(address):
    """Exchange a line with a server or a child process, which this module keeps, like a pool."""
    if address not in _POOL:
        if address == "child":
            _POOL[address] = subprocess.Popen("cat", stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
        else:
            _POOL[address] = socket.socket(socket.AF_UNIX if isinstance(address, str) else socket.AF_INET)
            _POOL[address].connect(address)
    if address == "child":
        _POOL[address].stdin.write(b"\n")
        _POOL[address].stdout.read(1)
        _await_idle(_POOL[address].pid)
    else:
        _POOL[address].send(b"\n")
        _POOL[address].recv(1)
    return os.getpid()


def sleeping_beside_pool(folder, address, uses):
    note(folder, str(os.getpid()))
    if uses:
        _note_next_warning(folder)
        use_pool(address)
    sleep("long", DAY)


async def sleeping_beside_pool_async(folder, address, uses):
    note(folder, str(os.getpid()))
    if uses:
        _note_next_warning(folder)
        use_pool(address)
    await isthmus.sleep_async("long", DAY)


def sleeping_after_pool_has_expired(folder, address):
    note(folder, str(os.getpid()))
    select.select([_POOL[address]], [], [])
    sleep("long", DAY)


def leave_pool_of_processes():
    _POOL["processes"] = ProcessPoolExecutor(1)
    _await_idle(_POOL["processes"].submit(os.getpid).result())


def sleeping_with_lock_of_module(folder):
    _note_next_warning(folder)
    lock = _POOL.setdefault("lock", threading.Lock())
    lock.acquire()
    sleep("long", DAY)
    lock.release()


def sleeping_beside_thread(folder):
    _note_next_warning(folder)
    is_over = threading.Event()
    threading.Thread(target=is_over.wait, name="uploader", daemon=False).start()
    sleep("long", DAY)
    is_over.set()


def sleeping_after_cache():
    isthmus.get_client().cache("prices").put("tea", 4.5)
    sleep("long", DAY)


def sleeping_after_request(address):
    connection = _POOL["http"] = http.client.HTTPConnection(*address)
    connection.request("GET", "/")
    connection.getresponse().read()
    assert connection.sock
    sleep("long", DAY)


class LoadedAsStage:
    def __init__(self, folder):
        self.folder = folder

    def __reduce__(self):
        return Stage, (self.folder,)


def holding_argument(folder, stage):
    _note_next_warning(folder)
    sleep("long", DAY)


async def holding_argument_async(folder, stage):
    _note_next_warning(folder)
    await isthmus.sleep_async("long", DAY)


class SlowToDescribeError(Exception):
    def __str__(self):
        if not (self.args[0] / "log").exists():
            note(self.args[0], "describing")
        return "slow"


def failing_slowly(folder, stage):
    raise SlowToDescribeError(folder)


_STAGES = []


def keeping_stage_in_module(folder):
    stage = Stage(folder)
    _STAGES.append(stage)
    sleep("long", DAY)


async def cleaning_up_in_other_task(folder):
    async def other():
        with contextlib.ExitStack() as stack:
            stack.callback(note, folder, "cleanup")
            await over.wait()

    _note_next_warning(folder)
    over, task = asyncio.Event(), asyncio.ensure_future(other())
    await isthmus.sleep_async("long", DAY)
    over.set()
    await task


async def cleaning_up_after_gather(folder):
    _note_next_warning(folder)
    await asyncio.gather(isthmus.sleep_async("long", DAY), return_exceptions=True)
    note(folder, "cleanup")


async def cleaning_up_after_wait(folder):
    _note_next_warning(folder)
    await asyncio.wait([asyncio.ensure_future(isthmus.sleep_async("long", DAY))])
    note(folder, "cleanup")


def fetch(url, timeout=None):
    return timeout


def with_timeout_of_wait():
    return step("only", abs, 1).result(timeout=5)


async def awaiting_sleep():
    await sleep("long", DAY)


def poll(folder):
    note(folder, "poll")
    if len((folder / "log").read_text().split()) < 3:
        raise isthmus.Snooze(0.01)
    return "ready"


def in_threads(folder):
    def later():
        tasks.wait_for_file(folder / "go")
        return noting.result()

    noting = step("late", note, folder, "late", 1)
    # Inside `with`, the job would keep its process anyway.
    pool = ThreadPoolExecutor()
    late = pool.submit(later)
    threading.Timer(2.5, (folder / "waited").touch).start()
    sleep("long", DAY)
    return late.result()


def from_other_thread(what):
    calls = {"step": lambda: step("late", abs, 1), "step_id": lambda: isthmus.step_id("late")}
    with ThreadPoolExecutor() as pool:
        return pool.submit(calls[what]).result()


def with_lock(folder):
    timer = threading.Timer(2.5, (folder / "hold-slow").unlink)
    timer.daemon = True
    timer.start()
    with isthmus.current().lock("account"):
        tasks.append(folder / "log", "locked")
        step("slow", note, folder, "slow").result()


def scaled_twice():
    """Its function is sent by value, with the global that it reads."""
    space = {"FACTOR": 1, "__name__": "__main__"}
    exec("def scaled(number): return FACTOR * number", space)
    values = []
    for number in range(4):
        space["FACTOR"] = 1 + number // 2
        values.append(step(f"s{number}", space["scaled"], 10).result())
    return values


async def gathering(folder):
    async def chain():
        assert await isthmus.step_id_async("c0") == isthmus.step_id("c0")
        assert await step("none", abs, 0).exception_async() is None
        return sum([await step(f"c{number}", note, folder, f"c{number}", number) for number in range(3)])

    return await asyncio.gather(isthmus.sleep_async("long", DAY), chain())


async def with_timeout(folder):
    try:
        return await asyncio.wait_for(step("slow", note, folder, "slow").result_async(), 1.5)
    except asyncio.TimeoutError:
        # The job then waits for the step for longer than it otherwise would with a process.
        timer = threading.Timer(1.5, (folder / "hold-slow").unlink)
        timer.daemon = True
        timer.start()
        return "late"


def large(folder, size):
    made = step("make", os.urandom, size)
    digest = step("digest", tasks.digest, made).result()
    crashing(folder, 1)
    return len(made.result()), digest == tasks.digest(made.result())


def chain(count, function=abs, **options):
    return sum(step(f"s{number}", function, number, **options).result() for number in range(count))


def one(function, *args, **options):
    return step("only", function, *args, **options).result()


def ids(folder):
    return isthmus.step_id("charge"), step("charge", charge, folder).result()
