"""A chain, group or chord of Celery as one call. Celery runs it, and the backend watches its results."""

from __future__ import annotations

import math
import time
from typing import TYPE_CHECKING, Any

from celery import signature
from celery.result import ResultSet

from isthmus_bridge.engines.celery.calls import steps

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

__all__ = ["Canvas", "problem"]


def problem(
    app: Any, canvas: Any, find: Callable[[str], Any], route_problem: Callable[[Any], str], queue: str | None
) -> str:
    """Why the end of a canvas would never be known; empty if it will. Gives its steps the `queue`."""
    if app.conf.task_always_eager:
        return "with task_always_eager, a canvas would run in the backend and not on a worker: turn that off"
    for step in steps(canvas):
        if queue:
            step["options"].setdefault("queue", queue)
        own = {name: getattr(find(step["task"]), name, None) for name in ("queue", "exchange", "routing_key")}
        how = {name: one for name, one in (own | step["options"]).items() if one is not None}
        route = app.amqp.router.route(how, step["task"], step["args"], step["kwargs"])
        if words := route_problem(route):
            return words
    for step in steps(canvas, only_last=True):
        if step["options"].get("ignore_result") or getattr(find(step["task"]), "ignore_result", False):
            return f"the Celery task {step['task']} has ignore_result, so its end would never be known"
    return ""


class Canvas:
    """Sends a canvas as `delay` does."""

    def __init__(self, app: Any, canvas: Any, args: Any, kwargs: Any, timeout: float | None) -> None:
        # Unpickled signatures use the app of the thread.
        app.set_current()
        result = signature(canvas, app=app).apply_async(tuple(args), kwargs)
        self._app = app
        self._shape = _shape(result)
        self._values: dict[str, Any] = {}
        self._last = set(_ids(result, with_parents=False))
        self.unfinished = list(dict.fromkeys(_ids(result, with_parents=True)))
        """The ids of its tasks, earlier steps first."""
        self.deadline = math.inf if timeout is None else time.monotonic() + timeout

    def look(self) -> dict[str, Any] | None:
        """Its value or its first failure, in the form of Celery's results. None until then."""
        backend, ids = self._app.backend, self.unfinished
        found = backend.client.mget([backend.get_key_for_task(one) for one in ids]) if ids else ()
        for one, data in zip(ids, found, strict=True):
            try:
                meta = {"status": "PENDING"} if data is None else backend.decode_result(data)
            except Exception as error:
                return {
                    "status": "FAILURE",
                    "result": f"the result of its task {one} cannot be read: {error}",
                }
            if meta["status"] == "SUCCESS":
                self._values[one] = meta["result"] if one in self._last else None
            elif meta["status"] in backend.READY_STATES:
                return dict(meta)
        self.unfinished = [one for one in ids if one not in self._values]
        if self._last <= self._values.keys():
            return {"status": "SUCCESS", "result": self._filled(self._shape)}
        return None

    def revoke(self) -> None:
        """Stop the steps that run, and keep the others from starting."""
        self._app.control.revoke(self.unfinished, terminate=True, signal="SIGTERM")

    def _filled(self, shape: Any) -> Any:
        return list(map(self._filled, shape)) if isinstance(shape, list) else self._values.get(shape)


def _shape(result: Any) -> Any:
    """Its value, with the id of each task in the place of its result. An empty chain has no result."""
    return list(map(_shape, result.results)) if isinstance(result, ResultSet) else getattr(result, "id", None)


def _ids(result: Any, *, with_parents: bool) -> Iterator[str]:
    waiting, seen, found = [result], set(), []
    while waiting:
        one = waiting.pop()
        if one is None or id(one) in seen:
            continue
        seen.add(id(one))
        if with_parents:
            waiting.append(one.parent)
        if isinstance(one, ResultSet):
            waiting += one.results
        else:
            found.append(one.id)
    yield from reversed(found)
