"""The progress bar of one call, and the reports with which a single long task advances it."""

from __future__ import annotations

import contextlib
import importlib.util
import sys
import threading
import time
from collections.abc import Callable, Iterable
from concurrent.futures import TimeoutError as FutureTimeoutError
from typing import Any, TypeVar

from isthmus_bridge.base import advice

from ..._client.current_client import get_client
from ..._native.kernels import reporting
from ...client import Client
from ...errors import IsthmusError
from ...future import Future
from . import limits

T = TypeVar("T")


def is_wanted(progress: bool | None) -> bool:
    """Whether a bar may be drawn. By default it is, if somebody can see it and tqdm is installed."""
    if progress is not None and not isinstance(progress, bool):
        raise TypeError(f"progress is True, False or None, not {progress!r}")
    if progress is False:
        return False
    if progress is None and "ipykernel" not in sys.modules and not (sys.stderr and sys.stderr.isatty()):
        return False
    has_tqdm = "tqdm" in sys.modules or importlib.util.find_spec("tqdm") is not None
    if progress and not has_tqdm:
        raise ImportError(
            "progress bars are drawn by tqdm, which is not installed: "
            + advice.installing("tqdm", "progress"),
            name="tqdm",
        )
    return has_tqdm


class Bar:
    """Counts `unit`s up to `total`, if that is known. Unless `progress` is True, it appears after a while."""

    def __init__(self, title: str, unit: str, total: int | None, progress: bool | None) -> None:
        self.is_wanted = is_wanted(progress)
        #: The units that are finished.
        self.done = 0
        self._settings = {"desc": title, "unit": f" {unit}", "total": total, "leave": bool(progress)}
        self._appears = time.monotonic() + (0 if progress else limits.PROGRESS_DELAY_SECONDS)
        self._tqdm: Any = None
        self._reports: tuple[Client, str] | None = None
        self._ending = contextlib.ExitStack()

    def follow(self, client: Client, topic: str) -> None:
        """Once the bar has appeared, take `done` from what `reported` publishes to this topic."""
        self._reports = client, topic

    def result(self, future: Future[T]) -> T:
        """The result of a future. The bar is drawn during the wait."""
        return self._drawing(future, future.result)

    def wait(self, future: Future[Any]) -> None:
        """Like `result`, but the value stays in the cluster."""
        if (error := self._drawing(future, future.exception)) is not None:
            raise error

    def _drawing(self, future: Future[Any], get: Callable[[float | None], T]) -> T:
        while self.is_wanted:
            self._draw()
            try:
                return get(limits.PROGRESS_TICK_SECONDS)
            except FutureTimeoutError as error:
                # A user's function may raise this too.
                if future.done() and future.exception() is error:
                    raise
        return get(None)

    def _draw(self) -> None:
        if self._tqdm is None:
            if time.monotonic() < self._appears:
                return
            from tqdm.auto import tqdm

            self._tqdm = self._ending.enter_context(tqdm(initial=self.done, miniters=0, **self._settings))
            self._listen()
        self._tqdm.update(self.done - self._tqdm.n)

    def _listen(self) -> None:
        if self._reports is None:
            return
        client, topic = self._reports
        with contextlib.suppress(IsthmusError):
            reports = client.topic(topic).subscribe("drop")
            self._ending.callback(_quietly, reports.close)
            threading.Thread(target=_quietly, args=(self._take, reports), daemon=True).start()

    def _take(self, reports: Iterable[int]) -> None:
        for done in reports:
            self.done = done

    def close(self) -> None:
        """Draw the last state, and end the bar."""
        with self._ending:
            if self._tqdm is not None:
                self._tqdm.update(self.done - self._tqdm.n)


def _quietly(function: Callable[..., object], *arguments: object) -> None:
    """The wait for the task reports it if the client has ended."""
    with contextlib.suppress(IsthmusError, RuntimeError):
        function(*arguments)


def reported(topic: str, function: Callable[..., T], /, *arguments: Any, **options: Any) -> tuple[T, int]:
    """A task that calls a kernel and publishes its progress. Also returns the units that were finished."""
    due, finished = time.monotonic() + limits.PROGRESS_TICK_SECONDS, 0

    def report(done: int) -> None:
        nonlocal due, finished
        finished = done
        if time.monotonic() >= due:
            try:
                get_client().topic(topic).publish(done)
                due = time.monotonic() + limits.PROGRESS_TICK_SECONDS
            except IsthmusError:
                # Tasks may have no key for the scheduler. The bar then only shows the time.
                due = float("inf")

    with reporting(report):
        return function(*arguments, **options), finished
