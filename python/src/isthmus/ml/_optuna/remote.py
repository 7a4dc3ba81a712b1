"""The side of a task: a trial and a study that pass each call on to the real ones."""

from __future__ import annotations

import inspect
import os
import threading
import uuid
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import cache
from typing import Any, Final

import optuna

import isthmus
from isthmus_bridge.base import oldest

from .._nearby import Caller
from .messages import Question, Target, pack, send_now, unpack

#: Attributes of a study that are not in its class. A trial gets copies of them.
_OF_A_STUDY: Final = frozenset({"study_name", "sampler", "pruner"})
#: After this long, a trial waits at the topic. There it lends its slot, which a sampler's tasks may need.
NEARBY_SECONDS: Final = 0.1
#: How often a trial that waits asks again, to learn whether its study is still there.
REPEAT_SECONDS: Final = 2.0

#: A thread keeps its connection from one trial to the next.
_kept: Final = threading.local()


def _client() -> isthmus.Client:
    """Libraries take a trial along to their child processes, in a callback. No task runs there."""
    address = os.environ.get("ISTHMUS_SCHEDULER")
    if isthmus.get_task() is not None or not address:
        return isthmus.get_client()
    return _client_of_process(os.getpid(), address)


@cache
def _client_of_process(_: int, address: str) -> isthmus.Client:
    return isthmus.Client(address)


def _ask_nearby(board: str, request: list[Any]) -> Any:
    # After an error or an interrupt it is not put back, because its reply may still come.
    key, caller = vars(_kept).pop("caller", (None, None))
    if key != (os.getpid(), board):
        caller = Caller(board, NEARBY_SECONDS)
    reply = caller.ask(request)
    _kept.caller = (os.getpid(), board), caller
    return reply


class Line:
    """The connection to a trial. Each attempt, and each copy in another process, has its own."""

    def __init__(self, board: str, number: int) -> None:
        self.board, self.number = board, number
        self._begin()

    def _begin(self) -> None:
        self._pid = os.getpid()
        self._turn = threading.Lock()
        self._asked = 0
        self._name = uuid.uuid4().hex
        self._ends: tuple[isthmus.Client, str, isthmus.Subscription[Any]] | None = None

    def __reduce__(self) -> tuple[Any, ...]:
        return Line, (self.board, self.number)

    def ask(self, question: Question) -> Any:
        """Return or raise what the real trial or study does."""
        data = pack(question)
        if self._pid != os.getpid():
            self._begin()
        with self._turn:
            self._asked += 1
            request = [self.number, self._name, self._asked, data]
            answer = None
            with suppress(ConnectionError):
                _, answer = _ask_nearby(self.board, request)
            while answer is None:
                answer = self._ask_by_topic(request)
        error, value = unpack(answer)
        if error is not None:
            raise error
        return value

    def _ask_by_topic(self, request: list[Any]) -> bytes | None:
        """None if the answer has not come in time."""
        if self._ends is None:
            client = _client()
            # With a new name, the replies to a repeated question do not pile up.
            topic = f"{self.board}/{uuid.uuid4().hex}"
            self._ends = client, topic, client.topic(topic).subscribe("wait", REPEAT_SECONDS)
        client, topic, replies = self._ends
        sent = client.topic(self.board).publish([topic, request])
        send_now(client)
        if not sent.result():
            raise RuntimeError(f"the call of optimize that has started trial {self.number} has ended")
        # An earlier question may have been interrupted before its answer.
        answer = next((answer for asked, answer in replies if asked == self._asked), None)
        if answer is None:
            self._ends = None
        return answer


class RemoteStudy(optuna.Study):
    """`trial.study` in a task."""

    def __init__(self, line: Line) -> None:
        self._line = line

    def __reduce__(self) -> tuple[Any, ...]:
        return RemoteStudy, (self._line,)

    def __getattr__(self, name: str) -> Any:
        if name not in _OF_A_STUDY:
            raise AttributeError(f"a study has no attribute {name!r} in a task: only its public API is there")
        return self._line.ask(("study", name, None))


class RemoteTrial(optuna.Trial):
    """What the objective gets in a task."""

    def __init__(self, line: Line) -> None:
        self._line, self.study = line, RemoteStudy(line)

    def __reduce__(self) -> tuple[Any, ...]:
        return RemoteTrial, (self._line,)

    def __getattr__(self, name: str) -> Any:
        raise AttributeError(f"a trial has no attribute {name!r} in a task: its storage stays with the study")

    @property
    def number(self) -> int:
        """The number of the trial in its study."""
        return self._line.number

    def report(self, value: float, step: int) -> None:
        """See `optuna.Trial.report`."""
        self._line.ask(("trial", "report", ((_plain(value), step), {})))


def _passed_on(target: Target, name: str, is_method: bool) -> Any:
    def call(self: Any, *args: Any, **kwargs: Any) -> Any:
        return self._line.ask((target, name, (args, kwargs) if is_method else None))

    call.__name__ = name
    return call if is_method else property(call)


def _pass_on_the_rest(kind: type, target: Target) -> None:
    """The public members are looked up, so that those of any version of Optuna are covered."""
    for name, member in inspect.getmembers(kind.__base__):
        if not name.startswith("_") and name not in vars(kind):
            setattr(kind, name, _passed_on(target, name, callable(member)))


_pass_on_the_rest(RemoteStudy, "study")
_pass_on_the_rest(RemoteTrial, "trial")


def _plain(value: Any) -> Any:
    """A float for a tensor, whose device the study's machine may lack. Optuna judges any other value."""
    with suppress(TypeError, ValueError, RuntimeError):
        return float(value) if hasattr(value, "__float__") else value
    return value


def run_trial(objective: Callable[[optuna.Trial], Any], board: str, number: int) -> tuple[str | None, Any]:
    """The message of `TrialPruned` or None, and the value. Pruning is no failure, so it causes no retry."""
    oldest.require("optuna")
    try:
        value = objective(RemoteTrial(Line(board, number)))
    except optuna.TrialPruned as pruned:
        return str(pruned), None
    is_several = isinstance(value, Sequence) and not isinstance(value, (str, bytes))
    return None, [_plain(one) for one in value] if is_several else _plain(value)
