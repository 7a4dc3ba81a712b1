"""Signal handlers that interrupt a call of the client at any point."""

from __future__ import annotations

import gc
import subprocess
import sys
import threading
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from types import FrameType
from typing import TYPE_CHECKING

import pytest
from signal_injector import SignalInjector

from isthmus import Client, Future
from isthmus._session.task_table import outcome_lock

if TYPE_CHECKING:
    from client_support import StandIns

WAIT = 10.0


def test_statements_of_a_prompt_written_in_python(tmp_path: Path) -> None:
    """The prompt of Python 3.13 is such a program: its own code also runs in `__main__`."""
    # Not in this process: a runner of pytest-xdist is itself one statement without a file.
    script = tmp_path / "prompt.py"
    script.write_text("""
import itertools, sys
from isthmus._base.interrupts import TasksByCell
cells, space = TasksByCell(), vars(sys.modules["__main__"]) | {"run": exec}
space["typed"] = [compile("note(next(last))", "<python-input>", "single") for _ in range(3)]
space |= {"note": cells.note, "last": itertools.count()}
exec(compile("for one in typed: run(one, globals())", "/lib/_pyrepl/__main__.py", "exec"), space)
print([cells.of(task) for task in (1, 2)])
""")
    assert subprocess.check_output([sys.executable, script], text=True) == "[range(1, 2), range(2, 3)]\n"


class Alarm(Exception):
    """Raised by a signal handler to end a call that takes too long."""


@pytest.fixture
def client(stand_ins: StandIns) -> Iterator[Client]:
    """A client that reconnects immediately if an interrupt has broken its connection."""
    with Client(stand_ins.start()) as made:
        policy = made._engine.link.session.policy
        policy.reconnect_delay_min = policy.reconnect_delay_max = 1
        yield made


def wait_for_result(client: Client) -> None:
    assert client.submit(pow, 2, 3).result(WAIT) == 8


def send_buffers(client: Client) -> None:
    assert client.submit(len, bytearray(100_000)).result(WAIT) == 100_000


def cancel_task(client: Client) -> None:
    client.submit(pow, 2, 3).cancel()


def add_callback(client: Client) -> None:
    client.submit(pow, 2, 3).add_done_callback(id)


def map_values(client: Client) -> None:
    assert list(client.map(abs, [-1, -2])) == [1, 2]


def use_new_options(client: Client) -> None:
    made = client.options(timeout=100.0 + client._engine.ledger.sequence)
    assert made.submit(pow, 2, 3).result(WAIT) == 8


CALLS = [wait_for_result, send_buffers, cancel_task, add_callback, map_values, use_new_options]


def check_still_usable(client: Client, place: str) -> None:
    """Check from another thread that no lock is still held and that the client still works."""
    ledger = client._engine.ledger
    troubles = []

    def use() -> None:
        for lock in (ledger.lead_lock, ledger.link_lock, ledger.outbox_lock, outcome_lock):
            if not lock.acquire(timeout=WAIT):
                troubles.append("a lock is never released")
                return
            lock.release()
        try:
            wait_for_result(client)
        except BaseException as error:
            troubles.append(repr(error))

    user = threading.Thread(target=use, daemon=True)
    user.start()
    user.join(3 * WAIT)
    if user.is_alive() or troubles:
        pytest.fail(f"after an interrupt at {place}: {troubles or 'it hangs'}")


def test_an_interrupt_leaves_nothing_behind(client: Client) -> None:
    def handler(frame: FrameType) -> None:
        outer: FrameType | None = frame
        while outer is not None:
            if outer.f_code.co_name == "__del__":
                # Python ignores exceptions raised in a finalizer.
                return
            outer = outer.f_back
        raise Alarm

    # Python would also ignore one in the callback that ends a discarded client of an earlier test.
    gc.collect()
    injector = SignalInjector(handler)
    for call in CALLS:
        was_injected = True
        while was_injected:
            try:
                was_injected = injector(partial(call, client))
            except Alarm:
                pass
            except BaseException as error:
                raise AssertionError(f"an interrupt at {injector.place} raised another exception") from error
            check_still_usable(client, injector.place)
    assert len(injector) > 500


@pytest.mark.long
def test_a_handler_submits_and_cancels(client: Client) -> None:
    """A handler may interrupt a submit, and must not use the same task number or record."""
    futures: list[Future[int]] = []

    def handler(_: FrameType) -> None:
        futures.append(client.submit(abs, -5))
        client.submit(abs, -6).cancel()
        futures.append(client.submit(abs, -7))

    injector = SignalInjector(handler)
    for call in CALLS:
        while injector(partial(call, client)):
            check_still_usable(client, injector.place)
            assert [made.result(WAIT) for made in futures] == [5, 7], injector.place
            futures.clear()
    assert len(injector) > 500
