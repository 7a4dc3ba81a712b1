"""Signatures and canvases of Celery as functions.

- A call takes the same arguments as `delay`, and a signature keeps its options, such as `countdown` and
  `queue`.
- As in Celery, a task that another function calls, as in `lambda x: add(x, 1)` or `bag.map(add)`, is a plain
  function call. An `AsyncResult` argument stays a handle.
- A registered task is stopped only with SIGTERM.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterator

__all__ = ["Message", "run_bare", "steps"]


class Message(NamedTuple):
    """A signature that the backend sends as `delay` does, with these arguments before those of the call."""

    signature: Any
    args: tuple[Any, ...]
    kwargs: dict[str, Any]

    def __call__(self, *_: Any, **__: Any) -> Any:
        """Raise `TypeError`: the backend has not taken it."""
        raise TypeError(
            f"the backend cannot send the signature of {self.signature['task']}: it must be able to "
            "import what the signature contains"
        )


def steps(signature: Any, *, only_last: bool = False) -> Iterator[Any]:
    """The signatures of single tasks in a canvas; or only those whose results make up its value."""
    kind, inner = signature.get("subtask_type"), signature["kwargs"]
    if kind == "chord":
        parts = [] if only_last else _listed(inner["header"])
        parts += _listed(inner["body"] or ())
    elif kind in {"chain", "group"}:
        parts = _listed(inner["tasks"])[-1 if only_last and kind == "chain" else 0 :]
    elif signature["task"] in {"celery.chunks", "celery.map", "celery.starmap"}:
        parts = [] if only_last else [inner["task"]]
    else:
        parts = []
        yield signature
    for part in parts:
        yield from steps(part, only_last=only_last)


def _listed(tasks: Any) -> list[Any]:
    return [tasks] if isinstance(tasks, dict) else list(tasks)


def run_bare(tasks: list[Any], signature: Any, /, *args: Any, **kwargs: Any) -> Any:
    """Run a signature in this process. Unpickling `tasks` has imported the app that its names refer to."""
    if tasks:
        tasks[0].app.set_current()
    if signature.get("subtask_type"):
        return signature.apply(args, kwargs).get()
    return signature(*args, **kwargs)
