"""The tasks of one step."""

from __future__ import annotations

from collections.abc import Generator
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from isthmus import Client, Future, TaskFunction

from . import tasks
from .stamps import files_in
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
    ended = yield from _with_files(client, step, stamp, own, _find_or_compute(client, step, stamp, values))
    if not ended.files or not step.options["cache"]:
        return ended
    cached = client.options(cache=step.options["cache"], backend="native", name=f"{step.name} (files)")
    left = cached.submit(partial(tasks.kept, step.function), (stamp, values), tasks.Unkeyed(ended.files))
    yield [left]
    if not ended.is_cached or (has_value(left) and left.result() == ended.files):
        return ended
    again = _find_or_compute(client, replace(step, options={**step.options, "cache": False}), stamp, values)
    return (yield from _with_files(client, step, stamp, own, again))


def _with_files(
    client: Client, step: Step, stamp: tuple[Any, ...], own: Path, progress: Progress
) -> Progress:
    ended = yield from progress
    if language(step.function) != "python" or not has_value(ended.value):
        return ended
    look = client.options(backend="native", name=f"{step.name} (files)").submit(files_in, ended.value, own)
    yield [look]
    states, is_lazy = look.result() if has_value(look) else ((), False)
    return ended._replace(files=states + (stamp if is_lazy else ()))


def _find_or_compute(client: Client, step: Step, stamp: tuple[Any, ...], values: dict[str, Any]) -> Progress:
    args = [values[one.source] for one in step.inputs if one.keyword is None]
    kwargs = {one.keyword: values[one.source] for one in step.inputs if one.keyword is not None}
    options: dict[str, Any] = {"name": step.name, **step.options}
    function = step.function
    if options["cache"]:
        if not _takes_cache(step, stamp):
            return (yield from _between_cached_tasks(client, step, stamp, args, kwargs))
        function = partial(tasks.stamped, stamp, function) if stamp else function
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
    ticket = cached.options(name=f"{step.name} (key)").submit(call, args, kwargs)
    yield [ticket]
    if not has_value(ticket):
        return Ended(ticket, ticket, False)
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
