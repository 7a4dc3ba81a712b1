"""Task functions for the tests of this folder."""

from __future__ import annotations

import contextlib
import ctypes
import hashlib
import json
import operator
import os
import random
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any


def double(value: int) -> int:
    return 2 * value


def repeated(letter: str, count: int) -> bytes:
    """This number of megabytes, filled with one letter."""
    return letter.encode() * (count << 20)


def repeated_random_word(count: int) -> bytes:
    """This number of megabytes, filled with eight bytes that differ in each call."""
    return os.urandom(8) * (count << 17)


def noise(count: int) -> bytes:
    """This number of megabytes, in which a misplaced chunk would show."""
    return random.Random(count).randbytes(count << 20)


def digest(value: bytes) -> bytes:
    return hashlib.sha256(value).digest()


def next_letter(value: bytes) -> bytes:
    """A value of the same size with the next letter. Fails if the input contains different letters."""
    assert value.count(value[:1]) == len(value)
    return bytes([value[0] + 1]) * len(value)


def count_after(seconds: float, value: bytes, number: int) -> int:
    time.sleep(seconds)
    return len(value) + number


def pid(_: Any = None) -> int:
    return os.getpid()


def append(path: str, line: str) -> str:
    """Append a line to a file, which remains when this process dies."""
    with open(path, "a") as file:
        file.write(line + "\n")
    return line


def slow_append(path: str, line: str, seconds: float) -> str:
    time.sleep(seconds)
    return append(path, line)


def append_slowly(path: str, seconds: float) -> None:
    append(path, "here")
    time.sleep(seconds)


def sleep_then(seconds: float, value: Any) -> Any:
    time.sleep(seconds)
    return value


def use_gpus(path: str, share: float, seconds: float, marker: str = "") -> list[str]:
    """Record the start and end of this attempt, its GPUs, and those that a library would use here.

    With a marker, the first attempt ends with the death of its executor.
    """
    import isthmus

    listed = os.environ["CUDA_VISIBLE_DEVICES"]
    # Like CUDA, read the environment only once per process.
    believed = sys.__dict__.setdefault("gpus_of_library", listed)
    note = {"pid": os.getpid(), "listed": listed, "believed": believed, "share": share}
    begun = time.monotonic()
    append(path, json.dumps(note | {"begun": begun}))
    time.sleep(seconds)
    append(path, json.dumps(note | {"begun": begun, "ended": time.monotonic()}))
    if marker:
        kill_own_executor_once(marker, 0)
    return isthmus.get_devices()


def wait_for_file(path: str, value: Any = None) -> Any:
    """Run until the file exists."""
    while not Path(path).exists():
        time.sleep(0.01)
    return value


def say_pid_and_wait(log: str, gate: str) -> str:
    """Write the process ID to a file, and run until the other file exists."""
    Path(log).write_text(str(os.getpid()))
    wait_for_file(gate)
    return "done"


def append_and_wait(log: str, gate: str) -> str:
    """Append a line, and run until the other file exists."""
    append(log, "run")
    return str(wait_for_file(gate, "done"))


def kill_own_worker(path: str) -> None:
    """Kill the worker, and with it this executor."""
    append(path, "x")
    os.kill(os.getppid(), signal.SIGKILL)
    time.sleep(60)


_prepared: list[str] = []


def prepare(word: str) -> None:
    """An initializer."""
    _prepared[:] = [word]


def prepared_after(seconds: float, value: Any) -> tuple[str, Any]:
    """Return the argument of the initializer and the value."""
    time.sleep(seconds)
    return _prepared[0], value


def segfault() -> None:
    ctypes.string_at(0)


def last_words_then_exit(code: int) -> None:
    print("these are my last words", flush=True)
    os._exit(code)


def crash_until(path: str, times: int) -> str:
    """Kill this process in the first `times` attempts, then succeed."""
    with open(path, "a") as file:
        file.write("x")
    if Path(path).stat().st_size <= times:
        os.kill(os.getpid(), signal.SIGKILL)
    return "survived"


def hold_the_gil(seconds: float) -> str:
    """Sleep in C without releasing the interpreter lock, so that no other thread of this process can run."""
    libc = ctypes.PyDLL(None)
    libc.usleep(ctypes.c_uint(int(seconds * 1e6)))
    return "done"


def eat(megabytes: int) -> int:
    block = bytearray(megabytes << 20)
    time.sleep(30)
    return len(block)


def talk(text: str) -> str:
    import logging

    print("printed", text)
    print("complained", text, file=sys.stderr)
    os.write(1, f"written {text}\n".encode())
    subprocess.run(["echo", "child", text], check=True)
    logging.getLogger("task").warning("logged %s", text)
    return text


def start_a_sleeper(path: str) -> int:
    """Start a process that would outlive this task, and write its ID to a file."""
    sleeper = subprocess.Popen(["sleep", "3600"])
    Path(path).write_text(str(sleeper.pid))
    time.sleep(3600)
    return sleeper.pid


class PoisonWhenUnpickled:
    """Kills the process that unpickles it."""

    def __reduce__(self) -> tuple[Any, ...]:
        return ctypes.string_at, (0,)


class RefusesPickle:
    def __reduce__(self) -> tuple[Any, ...]:
        raise TypeError("this object refuses to be pickled")


def make_unpicklable() -> Any:
    return RefusesPickle()


class TwoArgumentError(Exception):
    """Python's default pickling fails, because the constructor takes more arguments than `args` contains."""

    def __init__(self, first: str, second: str) -> None:
        super().__init__(f"{first} and {second}")
        self.second = second


def raise_two_argument_error() -> None:
    raise TwoArgumentError("first", "second") from KeyError("the cause")


class HeldLockError(Exception):
    """Has an attribute that cannot be pickled."""

    def __init__(self) -> None:
        super().__init__("held")
        self.lock = threading.Lock()


def raise_unrebuildable() -> None:
    raise HeldLockError


def make_and_count(path: str, kind: str, size: int) -> Any:
    """Append a line, then return `size` bytes as an object of this kind."""
    append(path, kind)
    makers: dict[str, Any] = {
        "bytes": bytes,
        "bytearray": bytearray,
        "text": lambda count: "x" * count,
        "list": lambda count: [bytes(count // 2), bytes(count - count // 2)],
    }
    return makers[kind](size)


def swallow_everything(path: str) -> None:
    """Ignore all exceptions, from the moment in which the file has the process ID."""
    with contextlib.suppress(BaseException):
        append(path, str(os.getpid()))
        time.sleep(3600)
    while True:
        try:
            time.sleep(0.05)
        except BaseException:
            continue


def say_pid_and_call(path: str, call: Callable[[], Any]) -> Any:
    """Append the process ID and call a C function. No Python code, and so no exception, comes in between."""
    with open(path, "ab", buffering=0) as file:
        say = partial(file.write, b"%d\n" % os.getpid())
        _, result = map(operator.methodcaller("__call__"), (say, call))
    return result


def derive_a_key(path: str) -> Any:
    """Call a C function that takes hours and cannot be interrupted by a signal."""
    return say_pid_and_call(path, partial(hashlib.pbkdf2_hmac, "sha256", b"password", b"salt", (1 << 31) - 1))


def add_holding_the_gil(path: str) -> Any:
    """Like `derive_a_key`, but no other Python thread can run in the meantime."""
    return say_pid_and_call(path, partial(sum, range(10**17)))


def tidy_up(path: str) -> None:
    try:
        append(path, str(os.getpid()))
        time.sleep(3600)
    finally:
        append(path, "tidied up")


def submit_inside(address: str, path: str, value: Any) -> Any:
    """Use a client within a task."""
    import isthmus

    with isthmus.Client(address) as client:
        return client.submit(wait_for_file, path, value).result(60)


class OutOfStock(ConnectionError):
    """Derived from a built-in class, for `retry_on`."""


def raise_until(path: str, times: int, error: type[Exception]) -> int:
    """Raise an error in the first `times` attempts. The file contains the start time of each attempt."""
    append(path, repr(time.monotonic()))
    if len(Path(path).read_text().split()) <= times:
        raise error("not yet")
    return times


def occupy(path: str, seconds: float, amount: int = 1) -> None:
    """Append the start time, the end time and the used amount of a resource as one line."""
    start = time.monotonic()
    time.sleep(seconds)
    append(path, f"{start!r} {time.monotonic()!r} {amount}")


def slow_sum(values: list[int], seconds: float = 0.0) -> int:
    time.sleep(seconds)
    return sum(values)


def kill_own_executor_once(path: str, value: int) -> int:
    """Kill this process in the first call only."""
    try:
        os.close(os.open(path, os.O_CREAT | os.O_EXCL))
    except FileExistsError:
        return value
    os.kill(os.getpid(), signal.SIGKILL)
    return value


def nap_and_square(value: int) -> int:
    """For a Dask bag. Workers can import this function."""
    time.sleep(0.001)
    return value * value


def leave_behind(how: str) -> int:
    """Start a process outside the executor's process group. With `daemon`, its parent ends immediately."""
    script = "exec sleep 3600" if how == "session" else "sleep 3600 >/dev/null & echo $!; exit"
    process = subprocess.Popen(
        ["/bin/sh", "-c", script], start_new_session=True, stdout=subprocess.PIPE, text=True
    )
    if how == "session":
        return process.pid
    assert process.stdout is not None
    pid = int(process.stdout.readline())
    process.wait()
    return pid
