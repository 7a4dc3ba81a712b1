"""Clients release their values, descriptors, threads and memory, and leave no lock held in a forked child."""

from __future__ import annotations

import signal
import textwrap
import threading
from pathlib import Path
from typing import Any

import client_tasks as tasks
import pytest
from client_support import StandIns, eventually, finished, interrupted, program

from isthmus import Client

WAIT = 30.0


@pytest.mark.parametrize("value", [1, bytes(1 << 20)], ids=["small", "large"])
def test_values_are_released_while_a_thread_waits(client: Client, tmp_path: Path, value: Any) -> None:
    gate = tmp_path / "gate"
    slow = client.submit(tasks.wait_for_file, str(gate))
    waits = threading.Thread(target=slow.result)
    waits.start()
    engine = client._engine
    eventually(lambda: engine.lead.is_taken, "the thread waits")
    for _ in range(10):
        future = client.submit(tasks.nap, 0, value)
        eventually(future.done, "it ends")
        del future
    eventually(lambda: not engine.released and not engine.outbox, "all are given back")
    assert waits.is_alive()
    gate.touch()
    waits.join(WAIT)


def measured(text: str) -> str:
    """The output of a program that measures itself. In this process, other clients would count too."""
    meters = """
        import gc, os, threading
        from pathlib import Path
        from isthmus import Client
        def descriptors():
            return len(os.listdir("/proc/self/fd"))
        def resident_bytes():
            return int(Path("/proc/self/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE")
        """
    out, err = finished(program(textwrap.dedent(meters) + textwrap.dedent(text)))
    assert err == ""
    return out


def test_clients_leave_nothing_behind(stand_ins: StandIns) -> None:
    out = measured(
        f"""
        kept = []
        def use_some(count):
            for _ in range(count):
                with Client({stand_ins.start()!r}) as client:
                    assert client.submit(abs, -1).result({WAIT}) == 1
                    kept.append(client)
        use_some(20)
        kept.clear()
        gc.collect()
        before = descriptors(), threading.active_count(), resident_bytes()
        use_some(100)
        # Clients must close their descriptors and threads even if there are still references to them.
        print(descriptors() - before[0], threading.active_count() - before[1])
        kept.clear()
        gc.collect()
        print(resident_bytes() - before[2])
        """
    )
    descriptors, threads, resident_bytes = map(int, out.split())
    assert (descriptors, threads) == (0, 0)
    assert resident_bytes < 8 << 20


def test_an_embedded_cluster_leaves_no_descriptor_behind() -> None:
    out = measured(
        f"""
        for _ in range(3):
            before = descriptors()
            with Client(slots=1) as client:
                assert client.submit(abs, -1).result({WAIT}) == 1
            # The client still exists here, but has closed its descriptors.
            print(descriptors() - before)
        """
    )
    assert out.split() == ["0"] * 3


def test_no_lock_survives_a_fork(stand_ins: StandIns, tmp_path: Path) -> None:
    gate = str(tmp_path / "gate")
    out, err = finished(
        program(
            f"""
            import os, signal, threading, warnings
            warnings.simplefilter("ignore")
            import client_tasks as tasks
            import cloudpickle.cloudpickle
            from isthmus._session.task_table import outcome_lock
            from isthmus_bridge.pickles import classes
            from isthmus import Client, ForkedClientError
            from isthmus._client.process_events import leaving
            class Box: pass
            client = Client({stand_ins.start()!r})
            done, pending = client.submit(pow, 2, 3), client.submit(tasks.wait_for_file, {gate!r}, 16)
            done.result(20)
            engine, ledger = client._engine, client._engine.ledger
            results = client.map(tasks.wait_for_file, [{gate!r}] * 100, range(100))
            [feed] = engine.feeds
            locks = [ledger.lead_lock, ledger.link_lock, ledger.functions_lock, ledger.outbox_lock]
            locks += [outcome_lock, classes._making, leaving]
            locks += [cloudpickle.cloudpickle._DYNAMIC_CLASS_TRACKER_LOCK]
            locks += [done._condition, pending._condition, feed._lock]
            held, forked = threading.Event(), threading.Event()
            def hold():
                for lock in locks:
                    lock.acquire()
                held.set()
                forked.wait()
                for lock in reversed(locks):
                    lock.release()
            holder = threading.Thread(target=hold)
            holder.start()
            held.wait()
            child = os.fork()
            if child == 0:
                signal.alarm(20)
                anew = client.submit(pow, 2, 2), client.submit(lambda: [Box(), 9][1])
                print("anew:", *[future.result(10) for future in anew], flush=True)
                for attempt in (lambda: pending.result(), lambda: list(results)):
                    try:
                        attempt()
                    except ForkedClientError as error:
                        print("refused", flush=True)
                done.add_done_callback(lambda future: print("called", future.result(), flush=True))
                pending.add_done_callback(lambda future: print("called", flush=True))
                pending.cancel()
                client.shutdown()
                with Client({stand_ins.start()!r}) as own:
                    print("own:", own.submit(lambda: [Box(), 16][1]).result(10), flush=True)
                os._exit(0)
            forked.set()
            open({gate!r}, "w").close()
            status = os.waitpid(child, 0)[1]
            holder.join()
            print("child:", status, "parent:", pending.result(20), list(results)[:3])
            client.shutdown()
            """
        )
    )
    assert out.splitlines() == [
        "anew: 4 9",
        *["refused"] * 2,
        "called 8",
        "called",
        "own: 16",
        "child: 0 parent: 16 [0, 1, 2]",
    ], err


def test_a_fork_within_a_step_of_the_client(stand_ins: StandIns) -> None:
    """A signal handler may fork while its thread waits. The wait then continues in both processes."""
    out, err = finished(
        program(
            f"""
            import os, warnings
            warnings.simplefilter("ignore")
            from isthmus import Client
            client = Client({stand_ins.start()!r})
            with client._engine.ledger.lead_lock, client._engine.ledger.link_lock:
                child = os.fork()
            print("on" if child == 0 else os.waitpid(child, 0)[1], flush=True)
            if child == 0:
                os._exit(0)
            client.shutdown()
            """
        )
    )
    assert out.splitlines() == ["on", "0"], err


ASYNC = """
    import asyncio, signal, time
    from isthmus import Client
    async def main():
        # Without any handler of its own, a loop misses a signal that comes just before it sleeps.
        asyncio.get_running_loop().add_signal_handler(signal.SIGUSR1, print)
        with Client(slots=1) as client:
            future = client.submit(time.sleep, 40)
            print("ready", flush=True)
            {wait}
    try:
        asyncio.run(main())
    finally:
        print("left", flush=True)
"""


@pytest.mark.parametrize(
    "wait",
    ["await future", "future.result()", "pass", "list(client.map(time.sleep, [40]))"],
    ids=["await", "result", "exit", "map"],
)
@pytest.mark.timing
def test_an_interrupt_under_asyncio_does_not_wait_for_tasks(wait: str) -> None:
    _, out, err, seconds = interrupted(textwrap.dedent(ASYNC.format(wait=wait)), 1)
    assert out.splitlines() == ["ready", "left"], err
    assert "KeyboardInterrupt" in err
    assert seconds < 20


@pytest.mark.timing
def test_an_interrupt_while_map_reads_a_slow_input_is_prompt() -> None:
    code, out, err, seconds = interrupted(
        textwrap.dedent(
            """
            import time
            from isthmus import Client
            def source():
                yield 1
                print("reading", flush=True)
                # One long sleep would miss a signal that comes just before it.
                for _ in range(400):
                    time.sleep(0.1)
                yield 2
            with Client(slots=1) as client:
                print(list(client.map(abs, source())))
            """
        ),
        1,
    )
    assert (code, out.splitlines()) == (-signal.SIGINT, ["reading"]), err
    assert seconds < 20
