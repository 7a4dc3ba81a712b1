"""The side of the study: starts the task of each trial, and answers its questions."""

from __future__ import annotations

import contextvars
import queue
import threading
import uuid
from collections.abc import Callable
from concurrent.futures import CancelledError
from contextlib import suppress
from functools import partial
from typing import Any, Final

import optuna

import isthmus

from .._nearby import Listener, Reply
from .._output import show_output
from .messages import pack, pack_error, send_now, unpack
from .remote import run_trial

#: How soon a refused reply is noticed. A wait for each confirmation would double the cost of a question.
LOOK_SECONDS: Final = 1.0


class Switchboard:
    """Serves one call of `optimize`.

    Optuna has a thread for each running trial, and keeps state in it. So a trial's questions are answered
    there: its inbox gets them, then the future of its task, or an exception that ends it.
    """

    def __init__(self, view: Any, objective: Callable[[optuna.Trial], Any]) -> None:
        self._view, self._client = view, view.client
        self._name = f"isthmus.optuna/{uuid.uuid4().hex}"
        self._inboxes: dict[int, queue.SimpleQueue[Any]] = {}
        self._ending: BaseException | None = None
        # With the data that it captures, it is sent once. One that has no pickle fails before any trial.
        self._objective = view.put_argument(objective)
        self._requests = self._client.topic(self._name).subscribe("wait")
        self._router = threading.Thread(
            target=contextvars.copy_context().run, args=(self._route,), name="isthmus-optuna", daemon=True
        )

    def __enter__(self) -> Switchboard:  # noqa: PYI034 - it has no subclasses
        self._listener = Listener(self._name, self._hear)
        self._router.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._objective = None
        self._listener.close()
        with suppress(isthmus.ClusterError, RuntimeError):  # it has ended with the client
            self._requests.close()

    def run(self, trial: optuna.Trial) -> Any:
        """The objective that Optuna calls."""
        inbox = self._inboxes[trial.number] = queue.SimpleQueue()
        future = None
        try:
            if self._ending is not None:
                raise self._ending
            future = self._view.submit(run_trial, self._objective, self._name, trial.number)
            future.add_done_callback(inbox.put)
            self._serve(trial, inbox)
            show_output(future)
            pruned, value = future.result()
        except BaseException as error:
            # Otherwise `catch=Exception` would fail trial after trial on a cluster that is gone.
            if self._ending is not None or isinstance(error, (isthmus.ClusterError, CancelledError)):
                trial.study.stop()
            raise
        finally:
            del self._inboxes[trial.number]
            if future is not None and not future.done():
                future.cancel(running=True)
            self._refuse_the_rest(inbox)
        if pruned is not None:
            raise optuna.TrialPruned(pruned)
        return value

    def interrupt(self) -> None:
        """Make the running trials fail, and stop their tasks."""
        self._end(KeyboardInterrupt())

    def _end(self, reason: BaseException) -> None:
        self._ending = reason
        for inbox in self._inboxes.copy().values():
            inbox.put(reason)

    def _route(self) -> None:
        try:
            for topic, request in self._requests:
                self._hear(request, partial(self._publish, topic))
        except Exception as error:
            self._end(error)

    def _publish(self, topic: str, reply: list[Any]) -> isthmus.Confirmation[int]:
        sent: isthmus.Confirmation[int] = self._client.topic(topic).publish(reply)
        send_now(self._client)
        return sent

    def _hear(self, request: list[Any], reply: Reply) -> None:
        inbox = self._inboxes.get(request[0])
        if inbox is None:
            _refuse([*request, reply])
            return
        inbox.put([*request, reply])
        if request[0] not in self._inboxes:
            self._refuse_the_rest(inbox)

    def _serve(self, trial: optuna.Trial, inbox: queue.SimpleQueue[Any]) -> None:
        reporters: dict[Any, str] = {}
        # The last reply on each line.
        replies: dict[str, list[Any]] = {}
        sent = None
        while isinstance(item := _next(inbox, sent), list):
            _, line, asked, question, reply = item
            try:
                if line not in replies or replies[line][0] < asked:
                    replies[line] = [asked, pack((None, _answer(trial, question, line, reporters)))]
                sent = reply(replies[line])
            except Exception as error:
                replies[line] = [asked, pack_error(error)]
                sent = reply(replies[line])
        if isinstance(item, BaseException):
            raise item

    def _refuse_the_rest(self, inbox: queue.SimpleQueue[Any]) -> None:
        with suppress(queue.Empty, isthmus.ClusterError, RuntimeError):
            while True:
                if isinstance(item := inbox.get_nowait(), list):
                    _refuse(item)


def _refuse(item: list[Any]) -> None:
    number, _, asked, _, reply = item
    reply([asked, pack_error(RuntimeError(f"trial {number} has ended"))])


def _next(inbox: queue.SimpleQueue[Any], sent: isthmus.Confirmation[int] | None) -> Any:
    """The next item. Raises the error of a refused reply, for which its trial would wait for ever."""
    while True:
        try:
            return inbox.get(timeout=LOOK_SECONDS)
        except queue.Empty:
            if sent is not None and sent.done():
                sent.result()


def _answer(trial: optuna.Trial, question: bytes, line: str, reporters: dict[Any, str]) -> Any:
    target, name, call = unpack(question)
    member = getattr(trial if target == "trial" else trial.study, name)
    if call is None:
        return member
    args, kwargs = call
    # A trial that runs again reports its first steps again. That is no mistake for Optuna to warn of.
    if name == "report" and type(args[1]) is int and reporters.setdefault(args[1], line) != line:
        return None
    return member(*args, **kwargs)
