"""An executor that ends in order finishes as `python script.py` does, within a bounded time."""

from __future__ import annotations

import atexit
import os
import signal
import threading
import time
from pathlib import Path

import client_tasks as tasks
import pytest
from client_support import eventually
from kit import unfinished

from isthmus import Client

WAIT = 30.0


def folders(root: Path, *names: str) -> list[Path]:
    for name in names:
        (root / name).mkdir()
    return [root / name for name in names]


def test_all_executors_have_finished_when_their_client_has_closed(tmp_path, caplog) -> None:
    class Serial:
        def run(self, function, folder):
            self.cycle, self.file = self, open(f"{folder}.own", "w")  # noqa: SIM115
            self.file.write("own")
            function(folder)

    class Asynchronous:
        async def run(self, function, folder):
            function(folder)

    places = folders(tmp_path, "task", "serial", "asynchronous", "threads")
    with Client(slots=1) as client:
        actors = [client.actor(Serial), client.actor(Asynchronous), client.actor(Serial, concurrency=2)]
        for actor, folder in zip(actors, places[1:], strict=True):
            actor.run(unfinished.begin(), str(folder)).result(WAIT)
        client.submit(unfinished.begin(), str(places[0])).result(WAIT)
    for folder in places:
        assert unfinished.written(folder) == unfinished.WHOLE, folder.name
    assert [path.read_text() for path in tmp_path.glob("*.own")] == ["own", "own"]
    assert not caplog.messages


def test_a_rank_of_a_gang_finishes_and_nothing_of_ours_is_waited_for(tmp_path, monkeypatch, caplog) -> None:
    monkeypatch.setenv("ISTHMUS_EXIT_TIMEOUT", "5")
    begin = unfinished.begin()
    with Client(slots=1) as client:
        client.gang(lambda _: begin(str(tmp_path)), size=1)
    assert unfinished.written(tmp_path) == unfinished.WHOLE
    assert not caplog.messages


def test_an_executor_that_asks_to_be_replaced_while_its_worker_ends_is_not_waited_for(
    caplog, tmp_path
) -> None:
    def report_the_end():
        atexit.register(Path.touch, tmp_path / "ending")
        (tmp_path / "began").touch()
        tasks.wait_for_file(str(tmp_path / "spoiled"))

    def spoil_the_executor():
        from isthmus_bridge import cancellation

        class Slow(list):
            def __getitem__(self, place):
                # The outcome is sent by now, and the worker asks both executors to end at once.
                tasks.wait_for_file(str(tmp_path / "ending"))
                return "a_module"

        cancellation.broken_imports = Slow([None])
        raise ValueError

    with Client(slots=2) as client:
        client.submit(report_the_end)
        eventually((tmp_path / "began").exists, "the other executor is busy")
        assert isinstance(client.submit(spoil_the_executor).exception(WAIT), ValueError)
        (tmp_path / "spoiled").touch()
    assert not caplog.messages


def test_a_drained_worker_waits_for_its_executors(tmp_path) -> None:
    with Client(slots=1) as client:
        client.submit(unfinished.begin(), str(tmp_path)).result(WAIT)
        cluster = client.submit(os.getppid).result(WAIT)
        os.kill(cluster, signal.SIGTERM)
    assert unfinished.written(tmp_path) == unfinished.WHOLE


def test_a_slow_end_holds_up_no_task_and_is_not_cut_short(tmp_path) -> None:
    def leave_thread(gate, proof):
        def finish():
            tasks.wait_for_file(gate)
            Path(proof).touch()

        threading.Thread(target=finish).start()

    with Client(slots=1, max_tasks_per_child=1) as client:
        client.submit(leave_thread, str(tmp_path / "gate"), str(tmp_path / "proof")).result(WAIT)
        client.submit(Path.touch, tmp_path / "gate").result(10)
    assert (tmp_path / "proof").exists()


def test_the_globals_of_a_client_are_finalised_when_it_leaves_a_cluster(cluster, tmp_path) -> None:
    names = {"__name__": "__main__"}
    exec("def write(path):\n global file\n file = open(path, 'w')\n file.write(write.__name__)", names)
    with Client(cluster.address) as client:
        client.submit(names["write"], tmp_path / "file").result(WAIT)
    eventually(lambda: (tmp_path / "file").read_text() == "write", "the file is written")


def test_what_the_timeout_cuts_off_is_named(tmp_path, monkeypatch, caplog) -> None:
    class Stubborn:
        def __del__(self, sleep=time.sleep):
            sleep(600)

    class Host:
        def leave_thread(self, proof):
            threading.Thread(target=time.sleep, args=(600,), name="uploader").start()
            atexit.register(proof.touch)

        def leave_object(self):
            os.stubborn = Stubborn()

        def leave_error(self):
            atexit.register(int, "no number")

    monkeypatch.setenv("ISTHMUS_EXIT_TIMEOUT", "1")
    with Client(slots=1) as client:
        hosts = [client.actor(Host) for _ in range(3)]
        hosts[0].leave_thread(tmp_path / "proof").result(WAIT)
        hosts[1].leave_object().result(WAIT)
        hosts[2].leave_error().result(WAIT)
    for words in (
        "1 s (ISTHMUS_EXIT_TIMEOUT), and was cut off:\nthe thread 'uploader'",
        "__del__",
        "no number",
    ):
        assert any(words in message for message in caplog.messages), caplog.messages
    assert (tmp_path / "proof").exists()


def test_an_actor_that_is_killed_in_a_call_does_not_wait_for_its_threads(cluster, tmp_path) -> None:
    class Busy:
        def work(self, marker):
            threading.Thread(target=time.sleep, args=(600,)).start()
            marker.write_text(str(os.getpid()))
            time.sleep(600)

    marker, actor = tmp_path / "pid", cluster.actor(Busy)
    call = actor.work(marker)
    eventually(lambda: marker.exists() and marker.read_text(), "the call runs")
    began = time.monotonic()
    actor.kill()
    eventually(lambda: not Path("/proc", marker.read_text()).exists(), "the process ends")
    assert time.monotonic() - began < 15
    assert call.exception(WAIT) is not None


def test_an_idle_actor_finishes_its_threads_if_it_is_closed_but_not_if_it_is_killed(
    cluster, tmp_path
) -> None:
    class Server:
        def start(self, gate, proof):
            threading.Thread(target=lambda: (tasks.wait_for_file(gate), proof.touch())).start()
            return os.getpid()

    gate, closed, killed = str(tmp_path / "gate"), cluster.actor(Server), cluster.actor(Server)
    closed.start(gate, tmp_path / "closed").result(WAIT)
    process = Path("/proc", str(killed.start(gate, tmp_path / "killed").result(WAIT)))
    began = time.monotonic()
    closed.close()
    killed.kill()
    eventually(lambda: not process.exists(), "the killed process ends")
    assert time.monotonic() - began < 15
    Path(gate).touch()
    eventually((tmp_path / "closed").exists, "the thread of the closed actor finishes")
    assert not (tmp_path / "killed").exists()


def test_a_timeout_that_is_no_number_is_refused(monkeypatch) -> None:
    monkeypatch.setenv("ISTHMUS_EXIT_TIMEOUT", "soon")
    with pytest.raises(Exception, match="ISTHMUS_EXIT_TIMEOUT is a whole number of seconds"):
        Client(slots=1)
