"""Keeps the names that releases gave to modules of both packages, wherever these modules are today.

Stored pickles, the keys of cached results, Swift programs and peers of other releases all name modules. So
such a name still imports, and what its module defines is still pickled under it.
"""

from __future__ import annotations

import sys
from importlib import import_module
from importlib.machinery import ModuleSpec
from types import CodeType, FunctionType, ModuleType

__all__ = ["MOVED", "install", "keep_released_names"]

MOVED = {
    "isthmus._backend_worker.clients": "isthmus._engines.backend_worker.clients",
    "isthmus._batches": "isthmus._tasks.batches",
    "isthmus._cache.cache": "isthmus._services.cache.cache",
    "isthmus._cache.link": "isthmus._services.cache.link",
    "isthmus._code.report": "isthmus._tasks.shipping.report",
    "isthmus._code.stale": "isthmus._tasks.shipping.stale",
    "isthmus._command": "isthmus._values.command",
    "isthmus._command_outcomes": "isthmus._values.command_outcomes",
    "isthmus._completion": "isthmus._tasks.completion",
    "isthmus._completion_async": "isthmus._tasks.completion_async",
    "isthmus._current_client": "isthmus._client.current_client",
    "isthmus._doctor.command": "isthmus._commands.doctor.command",
    "isthmus._hosting": "isthmus._engines.hosting",
    "isthmus._hosting.__main__": "isthmus._engines.hosting.__main__",
    "isthmus._hosting.pool": "isthmus._engines.hosting.pool",
    "isthmus._hyperlink": "isthmus._base.hyperlink",
    "isthmus._link.output": "isthmus._session.link.output",
    "isthmus._memory": "isthmus._tasks.memory",
    "isthmus._netcdf": "isthmus._engines.dask.netcdf",
    "isthmus._outcomes": "isthmus._values.outcomes",
    "isthmus._pickling.captured": "isthmus._values.pickling.captured",
    "isthmus._pickling.handles": "isthmus._values.pickling.handles",
    "isthmus._progress": "isthmus._tasks.progress",
    "isthmus._redis_broker.connection": "isthmus._services.redis_broker.connection",
    "isthmus._redis_broker.queues": "isthmus._services.redis_broker.queues",
    "isthmus._redis_broker.topics": "isthmus._services.redis_broker.topics",
    "isthmus._requirements": "isthmus._values.requirements",
    "isthmus._run.command": "isthmus._commands.run.command",
    "isthmus._running_task": "isthmus._tasks.running_task",
    "isthmus._streams.producer": "isthmus._services.streams.producer",
    "isthmus._streams.stream": "isthmus._services.streams.stream",
    "isthmus._submitter": "isthmus._tasks.submitter",
    "isthmus._task": "isthmus._tasks.task",
    "isthmus._wire_fields": "isthmus._protocol.wire_fields",
    "isthmus_bridge.actors": "isthmus_bridge.tasks.actors",
    "isthmus_bridge.adapters": "isthmus_bridge.base.adapters",
    "isthmus_bridge.arrays": "isthmus_bridge.pickles.arrays",
    "isthmus_bridge.authkey": "isthmus_bridge.runtime.authkey",
    "isthmus_bridge.backends.celery_registered": "isthmus_bridge.engines.celery.registered",
    "isthmus_bridge.backends.celery_task": "isthmus_bridge.engines.celery.task",
    "isthmus_bridge.by_value": "isthmus_bridge.pickles.by_value",
    "isthmus_bridge.cached.at_url": "isthmus_bridge.tasks.cached.at_url",
    "isthmus_bridge.cached.directory": "isthmus_bridge.tasks.cached.directory",
    "isthmus_bridge.cached.origins": "isthmus_bridge.tasks.cached.origins",
    "isthmus_bridge.cached.values": "isthmus_bridge.tasks.cached.values",
    "isthmus_bridge.cached_calls": "isthmus_bridge.tasks.cached_calls",
    "isthmus_bridge.cached_plans": "isthmus_bridge.tasks.cached_plans",
    "isthmus_bridge.calls": "isthmus_bridge.tasks.calls",
    "isthmus_bridge.chunks": "isthmus_bridge.tasks.chunks",
    "isthmus_bridge.classes": "isthmus_bridge.pickles.classes",
    "isthmus_bridge.debugging.channel": "isthmus_bridge.runtime.debugging.channel",
    "isthmus_bridge.dependencies": "isthmus_bridge.pickles.dependencies",
    "isthmus_bridge.endings": "isthmus_bridge.tasks.endings",
    "isthmus_bridge.engine_calls": "isthmus_bridge.runtime.engine_calls",
    "isthmus_bridge.errors": "isthmus_bridge.tasks.errors",
    "isthmus_bridge.executor": "isthmus_bridge.executors.main_loop",
    "isthmus_bridge.files.listing": "isthmus_bridge.runtime.files.listing",
    "isthmus_bridge.files.reading": "isthmus_bridge.runtime.files.reading",
    "isthmus_bridge.files.stores": "isthmus_bridge.runtime.files.stores",
    "isthmus_bridge.graphs": "isthmus_bridge.tasks.graphs",
    "isthmus_bridge.hints": "isthmus_bridge.values.hints",
    "isthmus_bridge.hints.misfits": "isthmus_bridge.values.hints.misfits",
    "isthmus_bridge.hooks": "isthmus_bridge.tasks.hooks",
    "isthmus_bridge.instruments": "isthmus_bridge.tasks.instruments",
    "isthmus_bridge.lazy_annotations": "isthmus_bridge.pickles.lazy_annotations",
    "isthmus_bridge.mapped": "isthmus_bridge.pickles.mapped",
    "isthmus_bridge.namespaces": "isthmus_bridge.pickles.namespaces",
    "isthmus_bridge.neutral": "isthmus_bridge.values.neutral",
    "isthmus_bridge.neutral_arrays": "isthmus_bridge.values.neutral_arrays",
    "isthmus_bridge.objects.entry": "isthmus_bridge.executors.objects.entry",
    "isthmus_bridge.objects.thrown": "isthmus_bridge.executors.objects.thrown",
    "isthmus_bridge.oldest": "isthmus_bridge.base.oldest",
    "isthmus_bridge.per_process": "isthmus_bridge.pickles.per_process",
    "isthmus_bridge.rebuilding": "isthmus_bridge.pickles.rebuilding",
    "isthmus_bridge.reducers": "isthmus_bridge.pickles.reducers",
    "isthmus_bridge.references": "isthmus_bridge.tasks.references",
    "isthmus_bridge.results": "isthmus_bridge.tasks.results",
    "isthmus_bridge.runtime.dask_settings": "isthmus_bridge.engines.dask.settings",
    "isthmus_bridge.runtime.dask_writes": "isthmus_bridge.engines.dask.writes",
    "isthmus_bridge.shipping.sessions": "isthmus_bridge.runtime.shipping.sessions",
    "isthmus_bridge.shuffle": "isthmus_bridge.engines.dask.shuffle",
    "isthmus_bridge.sources": "isthmus_bridge.pickles.sources",
    "isthmus_bridge.state": "isthmus_bridge.executors.state",
    "isthmus_bridge.tied.celery_calls": "isthmus_bridge.engines.celery.calls",
    "isthmus_bridge.tied.dask_graphs": "isthmus_bridge.engines.dask.whole_graphs",
    "isthmus_bridge.tied.dask_p2p": "isthmus_bridge.engines.dask.p2p",
    "isthmus_bridge.tied.ray_calls": "isthmus_bridge.engines.ray.calls",
    "isthmus_bridge.typing_forms": "isthmus_bridge.pickles.typing_forms",
}
"""Each released name, with the name of its module today. A row is never removed."""

_FORMER_FOLDERS = frozenset(
    {
        *("isthmus._backend_worker", "isthmus._cache", "isthmus._code", "isthmus._doctor", "isthmus._link"),
        *("isthmus._pickling", "isthmus._redis_broker", "isthmus._run", "isthmus._streams"),
        *("isthmus_bridge.cached", "isthmus_bridge.debugging", "isthmus_bridge.files"),
        *("isthmus_bridge.objects", "isthmus_bridge.shipping", "isthmus_bridge.tied"),
    }
)
"""Python imports the package of a module first, so these exist as empty packages."""

_RELEASED = {today: released for released, today in MOVED.items()}


class _Finder:
    """Gives the one module of today for a released name, so that no module is loaded twice."""

    def find_spec(self, name: str, *_: object, **__: object) -> ModuleSpec | None:
        if name in MOVED:
            # Only `python -m` asks whether it is a package before it is loaded.
            return ModuleSpec(name, self, is_package=f"{name}.__main__" in MOVED)  # type: ignore[arg-type]
        return ModuleSpec(name, None, is_package=True) if name in _FORMER_FOLDERS else None

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        module = import_module(MOVED[spec.name])
        spec.loader_state = module.__spec__
        return module

    def exec_module(self, module: ModuleType) -> None:
        # The import system has replaced the spec, by which the module resolves its relative imports.
        if module.__spec__ is not None and module.__spec__.name in MOVED:
            module.__spec__ = module.__spec__.loader_state

    def get_code(self, name: str) -> CodeType:
        """What `python -m` runs."""
        program = f"import runpy; runpy.run_module({MOVED[name]!r}, run_name='__main__', alter_sys=True)"
        return compile(program, f"<{name}>", "exec")


def install() -> None:
    """Make the released names importable.

    The finder comes first, because the usual one would load a file of a moved package under both names.
    """
    sys.meta_path.insert(0, _Finder())


def keep_released_names(name: str) -> None:
    """Let pickles name the functions and classes of this module as the releases did. Call it at its end."""
    module, released = sys.modules[name], _RELEASED[name]
    # cloudpickle sends by value whatever names a module that has not been imported.
    sys.modules[released] = module
    _rename(module, name, released)


def _rename(owner: object, name: str, released: str) -> None:
    for member in list(vars(owner).values()):
        value = member.__func__ if type(member) in (staticmethod, classmethod) else member
        if type(value) is FunctionType and value.__module__ == name:
            value.__module__ = released
        elif issubclass(type(value), type) and value.__module__ == name:
            # Python 3.13 drops this number, with which `inspect` finds the source, when the module is set.
            line = vars(value).get("__firstlineno__")
            value.__module__ = released
            if line is not None:
                value.__firstlineno__ = line
            _rename(value, name, released)
