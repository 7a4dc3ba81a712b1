"""Runs the steps of a map as tasks, or at once for a scene that has no cluster."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator
from concurrent.futures import TimeoutError as FutureTimeoutError
from typing import Any, TypeVar

from ..._native.tasks import kernel_view
from ...client import AnyClient, TaskView
from ...future import Future
from . import limits

T = TypeVar("T")


class Unwanted(Exception):
    """Nobody waits for the result any more."""


class Runner:
    """Where the steps run. Each gives a future, or its value if there is no client."""

    def __init__(self, client: AnyClient | None) -> None:
        self.client = client
        self._views: dict[str, TaskView] = {}

    def check_open(self) -> None:
        """Raise `RuntimeError` if the data is gone."""
        if self.client is not None and not self.client.client.is_open:
            raise RuntimeError(
                "the client of this scene has ended, and the data with it: use the map inside the "
                "`with isthmus.Client():` in which the scene was made, or export it there"
            )

    def submit(self, title: str, function: Callable[..., T], *arguments: Any) -> Future[T] | T:
        """A step that several results may need, so that nothing cancels it."""
        if self.client is None:
            return function(*arguments)
        self.check_open()
        if title not in self._views:
            self._views[title] = kernel_view(self.client, f"viz.{title}")
        future: Future[T] = self._views[title].submit(function, *arguments)
        return future

    @contextlib.contextmanager
    def job(self, is_wanted: Callable[[], bool] | None = None) -> Iterator[Job]:
        """A block whose tasks are cancelled if it ends with an exception, such as `Unwanted` or Ctrl-C."""
        job = Job(self, is_wanted)
        try:
            yield job
        except BaseException:
            job.cancel()
            raise


class Job:
    """The tasks of one request."""

    def __init__(self, runner: Runner, is_wanted: Callable[[], bool] | None) -> None:
        self._runner, self._is_wanted = runner, is_wanted
        self._futures: list[Future[Any]] = []

    def submit(self, title: str, function: Callable[..., T], *arguments: Any) -> Future[T] | T:
        """A step that only this request needs."""
        self._check_wanted()
        started = self._runner.submit(title, function, *arguments)
        if isinstance(started, Future):
            self._futures.append(started)
        return started

    def result(self, started: Future[T] | T) -> T:
        """Wait for a step. Raises `Unwanted` as soon as the request has been withdrawn."""
        if not isinstance(started, Future):
            return started
        while self._is_wanted is not None and not started.done():
            self._check_wanted()
            with contextlib.suppress(FutureTimeoutError):
                started.exception(limits.POLL_SECONDS)
        value: T = started.result()
        return value

    def release(self) -> None:
        """Forget the tasks that have ended, so that their values can be freed."""
        self._futures = [future for future in self._futures if not future.done()]

    def cancel(self) -> None:
        """Tasks that run already are short, and stopping one may cost its executor. They go on."""
        for future in reversed(self._futures):
            future.cancel()

    def _check_wanted(self) -> None:
        if self._is_wanted is not None and not self._is_wanted():
            raise Unwanted
