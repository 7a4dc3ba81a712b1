"""Tasks, signatures and canvases of Celery as the functions of calls."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import Any

from isthmus_bridge.engines.celery.calls import Message, run_bare, steps

from .._base import limits
from .._session.threads.engine import Engine
from .._tasks.ties.rule import obstacle, tied_to
from ..options import TaskOptions


def call(
    engine: Engine, function: Any, args: tuple[Any, ...], kwargs: dict[str, Any], options: TaskOptions
) -> tuple[Any, TaskOptions]:
    """See `ties.functions.resolved`. `args` and `kwargs` are those of a `partial`."""
    is_task = not isinstance(function, dict)
    is_plain = is_task and not args and not kwargs
    signature = function.s() if is_task else function
    name = signature["task"]
    if name == "celery.chunks":
        # Its pickle loses its class.
        signature = signature.group()
    if not is_plain:
        options = replace(options, name=options.name or name[: limits.TASK_NAME_CHARACTERS_MAX])
    # A task that sent it and waited would hold the slot that it needs.
    if hasattr(signature.app, "isthmus_link") and options.backend != "native":
        raise ValueError(
            f"the app of the Celery task {name} already runs on Isthmus, through isthmus.celery.install: "
            'call its delay(), or say backend="native" to run only its body'
        )
    why = obstacle(engine, "celery", options)
    task = function if is_task else signature.app.tasks.get(name)
    ignores_result = signature["options"].get("ignore_result") or getattr(task, "ignore_result", False)
    if not why and not options.backend and ignores_result and not signature.get("subtask_type"):
        why = "it has ignore_result, so Celery would never report its end"
    if not why:
        return function if is_plain else Message(signature, args, kwargs), tied_to("celery", options)
    if options.backend in {None, "celery"}:
        has_celery = not obstacle(engine, "celery", TaskOptions())
        advice = "Call its delay()" if has_celery else 'Add the backend "celery://module:app"'
        raise ValueError(
            f"the Celery task {name} cannot go to Celery, because {why}. {advice}, or say "
            'backend="native" to run only its body, without its retries, signals, time limits and queue'
        )
    if is_task:
        return function if is_plain else partial(function, *args, **kwargs), options
    tasks = {one["task"]: one.type for one in steps(signature)}
    return partial(run_bare, list(tasks.values()), signature, *args, **kwargs), options
