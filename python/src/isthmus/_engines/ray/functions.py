"""Remote functions and classes of Ray as tasks and actors. Each of their options is kept or refused."""

from __future__ import annotations

import inspect
import json
import math
from dataclasses import replace
from typing import Any, Final

from isthmus_bridge.engines.ray.calls import Body, call_method
from isthmus_bridge.engines.ray.private_names import RAY

from ..._base.function_names import function_name
from ..._session.threads.engine import Engine
from ..._tasks.ties.rule import obstacle, tied_to
from ...options import TaskOptions

_RESOURCES: Final = {"num_cpus": "cpu", "num_gpus": "gpu", "memory": "memory"}
_SETTINGS: Final = {"name": "name", "max_concurrency": "concurrency", "get_if_exists": "get_if_exists"}
#: Values that ask for nothing.
_DEFAULTS: Final = {
    "scheduling_strategy": "DEFAULT", "placement_group": "default", "max_calls": 0, "max_pending_calls": -1,
}  # fmt: skip
_RETRIES_DEFAULT: Final = 3
#: For Ray's -1, which means without end.
_RETRIES_MAX: Final = 2**31 - 1


def task(
    engine: Engine, remote: Any, args: tuple[Any, ...], kwargs: dict[str, Any], asked: TaskOptions
) -> tuple[Any, TaskOptions]:
    """See `ties.functions.resolved`.

    Where it cannot go to Ray, its options hold on the workers of Isthmus.
    """
    remote, given = _opened(remote, "func_cls")
    body = Body(RAY.function_of(remote), *args, **kwargs)
    # Ray makes it 1 for a function with GPUs, so that its process frees them.
    keeps_worker = {"max_calls": 0} if given.get("max_calls") == 0 else {}
    body.max_calls = given.pop("max_calls", 0)
    # One future has all values.
    given.pop("num_returns", None)
    own: dict[str, Any] = {"name": given.pop("name", None)}
    retries, errors = given.pop("max_retries", _RETRIES_DEFAULT), given.pop("retry_exceptions", False)
    if not retries and not asked.retries:
        own["idempotent"] = False
    elif errors:
        own["retries"] = _RETRIES_MAX if retries < 0 else min(retries, _RETRIES_MAX)
        own["retry_on"] = None if errors is True else tuple(errors)
    why = obstacle(engine, "ray", asked)
    if not why:
        asked = tied_to("ray", asked)
        for_ray = {"runtime_env": dict(given.pop("runtime_env", {})), "max_calls": body.max_calls}
        if for_ray := {name: value for name, value in for_ray.items() if value} | keeps_worker:
            asked = replace(asked, backend_options=for_ray | json.loads(asked.backend_options or "{}"))
    elif given.get("runtime_env") and asked.is_concurrent:
        raise ValueError(
            f"{function_name(body)} has a runtime_env, so it cannot share a process: no concurrency"
        )
    return body, _placed(body, given, asked.over(TaskOptions(**own)), why)


def method(
    engine: Engine, remote: Any, args: tuple[Any, ...], kwargs: dict[str, Any], asked: TaskOptions
) -> tuple[Any, TaskOptions]:
    """See `ties.functions.resolved`."""
    if why := obstacle(engine, "ray", asked):
        raise ValueError(
            f"an actor of Ray can only be called from Ray, but {why}: call its method's remote()"
        )
    once = TaskOptions(idempotent=bool(asked.retries))
    return Body(call_method, remote, *args, **kwargs), tied_to("ray", asked.over(once))


def actor(
    remote: Any, args: tuple[Any, ...], kwargs: dict[str, Any], asked: TaskOptions
) -> tuple[Any, TaskOptions, dict[str, Any]]:
    """See `ties.functions.resolved_class`."""
    remote, given = _opened(remote, "actor_cls")
    kind = remote.__ray_metadata__.modified_class.__ray_actor_class__
    body = Body(kind, *args, **kwargs)
    settings = {ours: given.pop(name) for name, ours in _SETTINGS.items() if name in given}
    restarts = given.pop("max_restarts", 0)
    settings["restarts"] = math.inf if restarts < 0 else restarts
    settings["repeat_calls"] = bool(given.pop("max_task_retries", 0))
    settings["detached"] = given.pop("lifetime", None) == "detached"
    for name, member in inspect.getmembers(kind, inspect.isfunction):
        for option in ("retry_exceptions", "max_task_retries", "concurrency_group"):
            if getattr(member, f"__ray_{option}__", None):
                given[f"{option} (of the method {name})"] = True
    return body, _placed(body, given, asked, "actors run on the workers of Isthmus"), settings


def _opened(remote: Any, variable: str) -> tuple[Any, dict[str, Any]]:
    """The remote function or class, and the options that it was given."""
    given = RAY.options_of(remote, None)
    if given is None:
        # The result of `.options(...)` has both only in its closure.
        inside = inspect.getclosurevars(remote.remote).nonlocals
        remote = inside[variable]
        given = RAY.options_of(remote) | inside["updated_options"]
    return remote, {
        name: one for name, one in given.items() if one is not None and one != _DEFAULTS.get(name)
    }


def _placed(body: Body, given: dict[str, Any], asked: TaskOptions, why: str) -> TaskOptions:
    """Add the options that tasks and actors have in common, and refuse what is left."""
    resources = {ours: given.pop(name) for name, ours in _RESOURCES.items() if name in given}
    if "memory" in resources:
        resources["memory"] = int(resources["memory"])
    resources |= given.pop("resources", {})
    amounts = dict(TaskOptions(resources=resources).resources) | dict(asked.resources or ())
    if given.get("scheduling_strategy") == "SPREAD":
        del given["scheduling_strategy"]
        asked = asked.over(TaskOptions(spread=True))
        if not why:
            both = {"scheduling_strategy": "SPREAD"} | json.loads(asked.backend_options or "{}")
            asked = replace(asked, backend_options=both)
    environment = dict(given.pop("runtime_env", {}))
    body.variables = tuple(environment.pop("env_vars", {}).items())
    if needs := [name for name in environment if not name.startswith("_")]:
        raise ValueError(
            f"only Ray can provide {', '.join(needs)} in the runtime_env of {function_name(body)}, but "
            f"{why}: install that on the workers, and remove it with .options(runtime_env={{}})"
        )
    # It only concerns Ray's dashboard.
    given.pop("enable_task_events", None)
    if given:
        raise ValueError(
            f"{function_name(body)} has Ray's option {', '.join(given)}, for which Isthmus has no "
            "equivalent: leave it out, or call remote()"
        )
    return replace(asked, resources=tuple(sorted(amounts.items())) or None)
