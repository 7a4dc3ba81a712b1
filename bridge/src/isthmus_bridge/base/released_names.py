"""The former names of modules of both packages, which stored pickles, definitions and hashes contain."""

from __future__ import annotations

import sys
from importlib import import_module
from importlib.machinery import ModuleSpec
from types import ModuleType

__all__ = ["MOVED", "install", "released_name"]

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
    "isthmus._hosting.pool": "isthmus._engines.hosting.pool",
    "isthmus._hyperlink": "isthmus._base.hyperlink",
    "isthmus._link.output": "isthmus._session.link.output",
    "isthmus._memory": "isthmus._tasks.memory",
    "isthmus._netcdf": "isthmus._engines.dask.netcdf",
    "isthmus._outcomes": "isthmus._values.outcomes",
    "isthmus._pickling.captured": "isthmus_bridge.pickles.captured",
    "isthmus._pickling.handles": "isthmus._values.pickling.handles",
    "isthmus._progress": "isthmus._tasks.progress",
    "isthmus._redis_broker.connection": "isthmus._services.redis_broker.connection",
    "isthmus._redis_broker.queues": "isthmus._services.redis_broker.queues",
    "isthmus._redis_broker.topics": "isthmus._services.redis_broker.topics",
    "isthmus._requirements": "isthmus._values.requirements",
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
"""Each former name, with the name of its module today."""

_RELEASED = {today: released for released, today in MOVED.items()}


def released_name(module: str, qualified_name: str = "") -> str:
    """The name that stored data has for a module, or for the module of this function or class of it.

    A hash that is stored takes `__module__` through this function, so that a move does not change the hash.
    Local functions and classes were never stored under a former name.
    """
    return module if "<" in qualified_name else _RELEASED.get(module, module)


class _FormerModule(ModuleType):
    """A module of a former name, which looks its attributes up in the module of today."""

    def __getattr__(self, name: str) -> object:
        # With a `__file__`, the former module would look like a second copy of today's.
        if name.startswith("__"):
            raise AttributeError(name)
        return getattr(import_module(MOVED[self.__name__]), name)


class _Finder:
    """Supplies the modules and packages of former names."""

    def find_spec(self, name: str, *_: object, **__: object) -> ModuleSpec | None:
        # Python first imports the package of a module, which may be gone too.
        is_former_package = "." in name and any(former.startswith(f"{name}.") for former in MOVED)
        if name in MOVED or is_former_package:
            return ModuleSpec(name, self, is_package=is_former_package)  # type: ignore[arg-type]
        return None

    def create_module(self, spec: ModuleSpec) -> ModuleType | None:
        """A former package is an ordinary empty module."""
        return _FormerModule(spec.name) if spec.name in MOVED else None

    def exec_module(self, _module: ModuleType) -> None:
        """Neither kind of module has code."""


def install() -> None:
    """Make the former names importable. The finder comes last, so an import that succeeds never asks it."""
    sys.meta_path.append(_Finder())
