"""The definition of a step, and the order and arguments of the steps of a run."""

from __future__ import annotations

import difflib
import graphlib
import inspect
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

from isthmus import Command, SwiftFunction, TaskFunction
from isthmus.options import TaskOptions


class Input(NamedTuple):
    """An argument of a step."""

    #: The step or the parameter whose value it gets.
    source: str
    #: None if it is passed by position.
    keyword: str | None = None
    default: Any = inspect.Parameter.empty


@dataclass(frozen=True)
class Step:
    """The arguments of `Pipeline.step`, checked."""

    name: str
    function: Any
    inputs: tuple[Input, ...]
    #: Absolute paths, and URLs.
    files: tuple[Path | str, ...]
    version: str | int | None
    has_metrics: bool
    #: Task options, always with `cache`.
    options: dict[str, Any]
    #: `files` as they were given, which a worker may have in its own folder or home.
    spelled: tuple[str, ...] = ()


def option_of(step: Step, name: str) -> Any:
    """The option of the step, or else that of its decorated function."""
    own = step.function.merged_options(TaskOptions()) if isinstance(step.function, TaskFunction) else None
    return getattr(own, name, None) if step.options.get(name) is None else step.options[name]


def has_engine(step: Step) -> bool:
    """Whether it runs on Ray, Dask or the like."""
    return option_of(step, "backend") not in {None, "native"}


def language(function: object) -> str:
    """What runs this function: "python", "swift" or "command"."""
    if isinstance(function, Command):
        return "command"
    return "swift" if isinstance(function, SwiftFunction) else "python"


def inputs_of(name: str, function: Any, given: Sequence[str] | Mapping[str, str] | None) -> tuple[Input, ...]:
    """The inputs of a step: those that are given, or else the parameters of its function."""
    is_python = language(function) == "python"
    if given is not None:
        is_listed = isinstance(given, (list, tuple, Mapping))
        sources = given.values() if isinstance(given, Mapping) else given
        if not is_listed or not all(isinstance(source, str) for source in sources):
            raise TypeError(
                f"the inputs of the step {name!r} are a list or a dict of names of steps and parameters, "
                f"not {given!r}"
            )
        if not isinstance(given, Mapping):
            return tuple(Input(source) for source in given)
    renamed = dict(given or {})
    try:
        parameters = inspect.signature(function).parameters.values() if is_python else None
    except (TypeError, ValueError):
        parameters = None
    if parameters is None:
        raise TypeError(
            f"the parameters of {function!r} are not known: give the step {name!r} inputs=[...], the names "
            "of the steps and parameters that it takes, in order"
        )
    found = [
        Input(
            renamed.pop(one.name, one.name),
            None if one.kind is one.POSITIONAL_ONLY else one.name,
            one.default,
        )
        for one in parameters
        if one.kind not in {one.VAR_POSITIONAL, one.VAR_KEYWORD}
    ]
    if renamed and not any(one.kind is one.VAR_KEYWORD for one in parameters):
        raise TypeError(f"the function of the step {name!r} has no parameter {next(iter(renamed))!r}")
    return (*found, *(Input(source, keyword) for keyword, source in renamed.items()))


def ordered(steps: Mapping[str, Step], targets: Iterable[str]) -> list[Step]:
    """The targets and the steps that they need, each after its inputs."""
    needs: dict[str, list[str]] = {}
    due = list(targets)
    for name in due:
        if name not in steps:
            raise ValueError(f"the pipeline has no step {name!r}{hint(name, steps)}")
        if name not in needs:
            needs[name] = [one.source for one in steps[name].inputs if one.source in steps]
            due += needs[name]
    try:
        order = graphlib.TopologicalSorter({name: needs[name] for name in steps if name in needs})
        return [steps[name] for name in order.static_order()]
    except graphlib.CycleError as error:
        raise ValueError(
            f"steps need each other: {' -> '.join(error.args[1])}. A parameter with the name of a step gets "
            "the value of that step; rename one of them"
        ) from None


def check_parameters(steps: Mapping[str, Step], given: Iterable[str]) -> None:
    """Refuse parameters that would have no effect, which are usually misspelled."""
    known = {one.source for step in steps.values() for one in step.inputs} - set(steps)
    for name in given:
        if name in steps:
            raise TypeError(f"{name!r} is a step, so it cannot be given as a parameter")
        if name not in known:
            raise TypeError(f"no step takes the parameter {name!r}{hint(name, known)}")


def parameters_of(step: Step, steps: Mapping[str, Step], given: Mapping[str, Any]) -> dict[str, Any]:
    """The values of those inputs of a step that are not steps."""
    values = {
        one.source: given.get(one.source, one.default) for one in step.inputs if one.source not in steps
    }
    for name, value in values.items():
        if value is inspect.Parameter.empty:
            raise TypeError(
                f"the step {step.name!r} takes {name!r}, which is neither a step nor a parameter of the run: "
                f"pass run({name}=...), or add a step of that name{hint(name, set(steps) - {step.name})}"
            )
    return values


def hint(name: object, known: Iterable[str]) -> str:
    """The end of a message about an unknown name."""
    close = difflib.get_close_matches(str(name), list(known), 1)
    return f". Did you mean {close[0]!r}?" if close else ""
