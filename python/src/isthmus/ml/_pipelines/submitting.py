"""The tasks of one step."""

from __future__ import annotations

import logging
import os
from collections.abc import Generator
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from isthmus import Client, Future, TaskFunction, TaskView, get_client
from isthmus.options import TaskOptions

from . import tasks
from .stamps import Files, files_in
from .steps import Step, language


class Ended(NamedTuple):
    """How a step has ended."""

    #: Has the value or the error.
    value: Future[Any]
    #: Has the time and the place of the work.
    work: Future[Any]
    is_cached: bool
    #: The state of the files that the value refers to. It counts in the keys of the steps that take it.
    files: tuple[Any, ...] = ()


#: Yields the futures that it has to wait for, and is resumed when they are done.
Progress = Generator[list[Future[Any]], None, Ended]


def has_value(future: Future[Any]) -> bool:
    """Whether an ended task has a value. Unlike `exception`, this does not load the value."""
    return future.outcome is not None and future.outcome.status == "value"


def _is_hit(future: Future[Any]) -> bool:
    return future.outcome is not None and future.outcome.detail == "cached"


def perform(
    client: Client, step: Step, stamp: tuple[Any, ...], values: dict[str, Any], own: Path
) -> Progress:
    """Find or compute the value of a step. `values` has a future or a parameter for each input.

    A stored value with paths only holds while these files are as the step has left them.
    """
    given = stamp
    files = Files(step, [value for value in values.values() if not isinstance(value, Future)], own)
    remote = None
    if files.paths and step.options["cache"]:
        look = _beside(client, step).submit(files.states)
        yield [look]
        states = look.result()
        # The stamp has the version, and then the states that the client has seen.
        if states != stamp[1 : 1 + len(states)]:
            stamp, remote = (*stamp, states), files
        if _has_engine(step) and (None, None) in zip(states, stamp[1:], strict=False):
            # Only the workers of the engine may have the file.
            step = replace(step, options={**step.options, "cache": False})
    progress = _find_or_compute(client, step, stamp, values, remote)
    ended = yield from _with_files(client, step, stamp, own, progress)
    if not ended.files or not step.options["cache"]:
        return ended
    cached = _beside(client, step).options(cache=step.options["cache"], cache_refresh=not ended.is_cached)
    left = cached.submit(partial(tasks.kept, step.function), (stamp, values), tasks.Unkeyed(ended.files))
    yield [left]
    if not ended.is_cached or (has_value(left) and left.result() == ended.files):
        return ended
    again = replace(step, options={**step.options, "cache_refresh": True})
    return (yield from perform(client, again, given, values, own))


def require_files(client: Client | None, step: Step) -> None:
    """Each of a step's `files` has to exist, here or on its workers."""
    for path in step.files if step.options["cache"] else ():
        if not (path.exists() or _beside(client or get_client(), step).submit(os.path.exists, path).result()):
            raise FileNotFoundError(f"the step {step.name!r} depends on {path}, which does not exist")


def _option(step: Step, name: str) -> Any:
    """The option of the step, or else that of its decorated function."""
    own = step.function.merged_options(TaskOptions()) if isinstance(step.function, TaskFunction) else None
    return getattr(own, name, None) if step.options.get(name) is None else step.options[name]


def _has_engine(step: Step) -> bool:
    return _option(step, "backend") not in {None, "native"}


def _beside(client: Client, step: Step) -> TaskView:
    """For tasks that have to see the files which the step sees."""
    # Other steps may ask for workers that run no Python.
    names = (
        ("affinity", "anti_affinity") if language(step.function) == "python" and not _has_engine(step) else ()
    )
    where: dict[str, Any] = {name: _option(step, name) for name in names}
    return client.options(backend="native", name=f"{step.name} (files)", **where)


def clear(client: Client, step: Step) -> None:
    """Remove the stored values of a step."""
    if step.options["cache"]:
        _beside(client, step).options(cache=step.options["cache"]).clear_cached(step.function)


def _with_files(
    client: Client, step: Step, stamp: tuple[Any, ...], own: Path, progress: Progress
) -> Progress:
    ended = yield from progress
    if language(step.function) != "python" or not has_value(ended.value):
        return ended
    look = _beside(client, step).submit(files_in, ended.value, own)
    yield [look]
    states, is_lazy = look.result() if has_value(look) else ((), False)
    return ended._replace(files=states + (stamp if is_lazy else ()))


def _find_or_compute(
    client: Client, step: Step, stamp: tuple[Any, ...], values: dict[str, Any], remote: Files | None = None
) -> Progress:
    args = [values[one.source] for one in step.inputs if one.keyword is None]
    kwargs = {one.keyword: values[one.source] for one in step.inputs if one.keyword is not None}
    options: dict[str, Any] = {"name": step.name, **step.options}
    function = step.function
    if language(function) == "swift" and not step.files and step.version is None:
        # Its executor knows the build, but cannot be told the state of files.
        options["cache"] = not stamp and options["cache"]
    elif options["cache"]:
        if not _takes_cache(step, stamp):
            return (yield from _between_cached_tasks(client, step, stamp, args, kwargs))
        if remote is not None:
            # The step may run on yet another machine.
            function, args = partial(tasks.with_files, stamp, function), [remote, *args]
        elif stamp:
            function = partial(tasks.stamped, stamp, function)
    future = client.options(**options).submit(function, *args, **kwargs)
    yield [future]
    return Ended(future, future, _is_hit(future))


def _takes_cache(step: Step, stamp: tuple[Any, ...]) -> bool:
    if language(step.function) != "python":
        return False
    if not isinstance(step.function, TaskFunction):
        return step.options.get("backend") in {None, "native"}
    try:
        step.function.options(**step.options)
    except ValueError:
        # Its own options name an engine.
        return False
    # A wrapper would hide its own options.
    return not stamp


def _between_cached_tasks(
    client: Client, step: Step, stamp: tuple[Any, ...], args: list[Any], kwargs: dict[str, Any]
) -> Progress:
    cached = client.options(cache=step.options["cache"], backend="native")
    call = partial(tasks.ticket, step.function, stamp, step.options.get("result"))
    ageing: dict[str, Any] = {name: _option(step, name) for name in ("cache_ttl", "cache_refresh")}
    ticket = cached.options(name=f"{step.name} (key)", **ageing).submit(call, args, kwargs)
    yield [ticket]
    if not has_value(ticket):
        return Ended(ticket, ticket, False)
    if ticket.outcome is not None and ticket.outcome.detail not in {"", "cached"}:
        logging.getLogger("isthmus").warning("step %r: %s", step.name, ticket.outcome.detail)
    keep = partial(tasks.kept, step.function)
    # Asking for a new ticket's value would show in the cluster's listings as a failure.
    if _is_hit(ticket):
        found = cached.options(name=f"{step.name} (load)").submit(keep, ticket, tasks.Unkeyed())
        yield [found]
        if has_value(found):
            return Ended(found, found, True)
    options: dict[str, Any] = {"name": step.name, **step.options, "cache": False}
    work = client.options(**options).submit(step.function, *args, **kwargs)
    # It goes before waiting steps, since a value that is not stored yet is lost if the run is killed.
    storing = cached.options(name=f"{step.name} (store)", priority=10)
    stored = storing.submit(keep, ticket, tasks.Unkeyed(work))
    yield [work, stored]
    return Ended(stored if has_value(work) else work, work, False)
