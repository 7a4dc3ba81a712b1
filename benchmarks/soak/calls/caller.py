"""A process with one client, whose threads make the calls of a plan and log what they are told."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import itertools
import json
import os
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import CancelledError, Future, ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import isthmus
from isthmus._actors.queueing.endings import Endings
from isthmus._protocol import wire
from isthmus._session.direct.line import Line

from ..cluster import PATIENCE_SECONDS, wait_for
from ..records import Log
from . import plan, tasks
from .pausing import Pauser
from .plan import Call, Episode

FUNCTIONS: dict[str, tuple[Callable[..., Any], dict[str, Any]]] = {
    "task": (tasks.task, {}),
    "chain": (tasks.step, {}),
    "backlog": (tasks.chore, {}),
    "thread pool": (tasks.task, {"mode": "thread", "concurrency": 3}),
    "asyncio pool": (tasks.coroutine, {"mode": "asyncio", "concurrency": 3}),
}
#: A call that takes longer counts as hanging. It may wait behind a backlog, on a busy machine.
HANG_SECONDS = 2 * PATIENCE_SECONDS


def watch_direct_calls() -> dict[int, str]:
    """How each direct call of this process was answered, by sequence number. No public name tells that."""
    answers: dict[int, str] = {}
    receive, break_off = Line.receive, Line.break_off

    def noting_receive(line: Line, sequence: int) -> bool:
        has_come = receive(line, sequence)
        if has_come:
            end = "returned" if line.buffer[1] & 1 else "handed over"
            answers.setdefault(sequence, "answered" if line.buffer[0] == wire.FINISHED else end)
        return has_come

    def noting_break_off(line: Line, sequence: int, *, may_have_begun: bool) -> None:
        break_off(line, sequence, may_have_begun=may_have_begun)
        answers[sequence] = "given up"

    watched: Any = Line
    watched.receive, watched.break_off = noting_receive, noting_break_off
    return answers


def watch_returned_calls() -> set[isthmus.Future[Any]]:
    """The calls that a pool of this process has taken back. No public name tells that."""
    calls: set[isthmus.Future[Any]] = set()
    returned = Endings._returned

    def noting(endings: Endings, flight: Any, now: float) -> None:
        calls.update(flight.calls)
        returned(endings, flight, now)

    watched: Any = Endings
    watched._returned = noting
    return calls


@dataclass
class Made:
    """A call that was submitted."""

    key: str
    call: Call
    future: isthmus.Future[Any]
    has_ended: bool = False


class Session:
    """What the threads of a caller share. `cluster` is written by `run`."""

    def __init__(self, folder: Path, name: str, client: isthmus.Client, cluster: dict[str, Any]) -> None:
        self.folder, self.name, self.client = folder, name, client
        self.log = Log(folder, name)
        self.pauser = Pauser(folder, self.log, cluster["pids"])
        self.executors: dict[str, int] = cluster["executors"]
        self.answers = watch_direct_calls()
        self.returned = watch_returned_calls()
        #: The changes of the pool go on beside its calls, one after another.
        self.changer = ThreadPoolExecutor(1)
        self.changes: list[Future[None]] = []
        self.actors = {actor: client.get_actor(actor) for actor in plan.ACTORS}
        self._submitters: dict[str, Callable[..., isthmus.Future[Any]]] = {}

    @functools.cached_property
    def pool(self) -> isthmus.ActorPool:
        serving = isthmus.Serving({"batch": plan.BATCH_SIZE})
        pool = self.client.options(grace=plan.AMPLE_SECONDS).actor_pool(tasks.Plain, size=2, serving=serving)
        pool.ready(HANG_SECONDS)
        return pool

    def change_pool(self, change: str) -> None:
        pool = self.pool

        def make() -> None:
            if change == "replace":
                pool.replace(tasks.Plain)
            else:
                pool.resize(3 if change == "grow" else 2)
            self.log.write("changed", change=change)

        if change == "hold":
            # As another process of a server would. The actor may leave the pool before this call arrives.
            pool.actors[0].hold(plan.HOLD_SECONDS)
        else:
            self.changes.append(self.changer.submit(make))

    def submitter(self, call: Call) -> Callable[..., isthmus.Future[Any]]:
        name = f"{call.target} {call.options}"
        if name not in self._submitters:
            # With the default grace, a pause could get the executor of a stopped call killed.
            options: dict[str, Any] = {**call.options, "grace": plan.AMPLE_SECONDS}
            if call.target in plan.POOLS:
                method = "batch" if call.target == plan.BATCHES else "call"
                self._submitters[name] = functools.partial(self.pool.submit, method)
            elif call.target in plan.ACTORS:
                self._submitters[name] = self.actors[call.target].call.options(**options)
            else:
                function, mode = FUNCTIONS[call.target]
                self._submitters[name] = functools.partial(
                    self.client.options(**options, **mode).submit, function
                )
        return self._submitters[name]


class Player:
    """Makes the calls of one thread."""

    def __init__(self, session: Session, number: int) -> None:
        self.session, self.log = session, session.log
        self.keys = (f"{session.name}.{number}/{place}" for place in itertools.count())
        self.loop = asyncio.new_event_loop()

    def play(self, episodes: list[Episode]) -> None:
        # A call that runs although it was cancelled has done so by the time that these last ones end.
        last = [Call(target, {"idempotent": False}) for target in (*plan.ACTORS, "task")]
        with contextlib.closing(self.loop):
            for episode in [*episodes, last]:
                self.play_episode(episode)

    def play_episode(self, episode: Episode) -> None:
        made: list[Made] = []
        for call in episode:
            for _ in range(call.tries):
                one = self.submit(call, made[-call.follows] if call.follows else None)
                if call.cancel and (call.cancel.delay is not None or call.wait):
                    if call.cancel.delay:
                        time.sleep(call.cancel.delay)
                    self.cancel(one, call.cancel)
                if call.wait:
                    self.collect(one)
                if self.session.answers.get(one.future.sequence) == "answered":
                    break
            made.append(one)
        for one in made:
            if one.call.cancel and one.call.cancel.delay is None and not one.has_ended:
                self.cancel(one, one.call.cancel)
        for one in made:
            if not one.has_ended:
                self.collect(one)

    def submit(self, call: Call, source: Made | None) -> Made:
        session, key = self.session, next(self.keys)
        order: tasks.Order = (
            str(session.folder), key, call.seconds, call.raises, call.prints, call.argument_bytes,
            call.result_bytes, call.buffers,
        )  # fmt: skip
        submit, argument = session.submitter(call), tasks.ballast(key, call.argument_bytes, call.buffers)
        if call.change:
            session.change_pool(call.change)
        if call.pause:
            session.pauser.begin(call.pause, session.executors.get(call.target))
        since = time.monotonic()
        future = submit(order, argument, source and source.future)
        at = time.monotonic()
        traits = {
            name: value for name, value in vars(call).items() if name not in ("pause", "cancel", "tries")
        }
        self.log.write(
            "submitted",
            key=key,
            client=session.name,
            since=since,
            at=at,
            input=source and source.key,
            **traits,
        )
        return Made(key, call, future)

    def cancel(self, made: Made, cancel: plan.Cancel) -> None:
        answer = made.future.cancel(running=cancel.running)
        self.log.write("cancel", key=made.key, at=time.monotonic(), running=cancel.running, answer=answer)

    def wait(self, made: Made) -> None:
        future = made.future
        if made.call.wait == "wait":
            isthmus.wait([future], HANG_SECONDS)
        elif made.call.wait == "await":
            self.loop.run_until_complete(_awaited(future))
        elif made.call.wait == "callback":
            called = threading.Event()
            future.add_done_callback(lambda _: called.set())
            called.wait(HANG_SECONDS)
        else:
            return
        if not future.done():
            raise TimeoutError(f"{made.key} hangs")

    def collect(self, made: Made) -> None:
        """Raises `TimeoutError` if the call does not end."""
        future = made.future
        self.wait(made)
        told: dict[str, Any]
        try:
            token, ballast = future.result(HANG_SECONDS)
            is_intact = tasks.is_intact(ballast, token, made.call.result_bytes)
            told = {"outcome": "value", "token": token, "is_intact": is_intact}
        except tasks.Planned as error:
            told = {"outcome": "raised", "token": error.args[0]}
        except CancelledError:
            told = {"outcome": "cancelled"}
        except isthmus.TaskTimeout:
            told = {"outcome": "timed out"}
        except Exception as error:
            if not future.done():
                raise TimeoutError(f"{made.key} hangs") from error
            told = {"outcome": "error", "error": repr(error)}
        made.has_ended = True
        direct = self.session.answers.get(future.sequence)
        if future in self.session.returned:
            told["was_taken_back"] = True
        self.log.write("ended", key=made.key, at=time.monotonic(), task=future.task_id, direct=direct, **told)


async def _awaited(future: isthmus.Future[Any]) -> None:
    async def quietly() -> None:
        # `collect` reads the outcome.
        with contextlib.suppress(Exception, asyncio.CancelledError):
            await future

    await asyncio.wait([asyncio.ensure_future(quietly())], timeout=HANG_SECONDS)


def main(folder: Path, seed: int, name: str) -> None:
    caller = next(caller for caller in plan.draw(seed).callers if caller.name == name)
    cluster = json.loads((folder / "cluster.json").read_text())
    if caller.link == "tcp":
        client = isthmus.Client(cluster["tcp"], keys=folder / "keys/client.key", lease=plan.AMPLE_SECONDS)
    else:
        client = isthmus.Client(cluster["ipc"], durability=None if caller.link == "durable" else "none")
    session = Session(folder, name, client, cluster)
    (folder / f"{name}.ready").touch()
    # Callers that took turns would never meet at an actor.
    wait_for((folder / "begin").exists, "all callers are ready", HANG_SECONDS)
    with ThreadPoolExecutor(len(caller.threads)) as threads:
        played = [
            threads.submit(Player(session, number).play, episodes)
            for number, episodes in enumerate(caller.threads)
        ]
    session.pauser.wait()
    if errors := [error for one in [*played, *session.changes] if (error := one.exception())]:
        for error in errors:
            sys.excepthook(type(error), error, error.__traceback__)
        # An ordinary exit would wait for the calls that hang.
        os._exit(1)
    suspensions = client._engine.link.suspension.request
    client.shutdown()
    session.log.write("closed", client=name, link=caller.link, suspensions=suspensions)


if __name__ == "__main__":
    main(Path(sys.argv[1]), int(sys.argv[2]), sys.argv[3])
