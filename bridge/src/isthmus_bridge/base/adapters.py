"""The private names of cloudpickle, Ray and Dask that Isthmus uses. Any release may drop one of them.

Nothing is imported before its first use. Only `engines.ray.local` has such names too, because it also runs
without this package.
"""

from __future__ import annotations

import sys
from functools import partial, reduce
from importlib import import_module
from typing import Any, Final

from isthmus_bridge.base.exceptions import IsthmusError
from isthmus_bridge.base.released_names import keep_released_names

__all__ = ["CLOUDPICKLE", "DASK", "RAY", "Unsupported"]


class Unsupported(IsthmusError, ImportError):
    """The installed release of a library lacks something that Isthmus needs."""


class Adapter:
    """Has an attribute for each place in a library.

    A place is `module`, `module:name`, or several of these with spaces if releases differ. `package:.field`
    gives a function that reads this field of an object, and takes a default like `getattr`.
    """

    def __init__(self, **places: str) -> None:
        self.places = places

    def __getattr__(self, name: str) -> Any:
        if name not in vars(self).get("places", ()):
            raise AttributeError(name)
        for module, _, path in (place.partition(":") for place in self.places[name].split()):
            if path.startswith("."):
                return vars(self).setdefault(name, partial(self._field, name, path[1:]))
            # A library that is missing altogether has its usual error.
            import_module(module.partition(".")[0])
            try:
                found = reduce(getattr, filter(None, path.split(".")), import_module(module))
            except (ImportError, AttributeError) as error:
                cause = error
            else:
                return vars(self).setdefault(name, found)
        raise self._unsupported(name) from cause

    def place(self, name: str) -> tuple[str, str]:
        """The module and the qualified name, to recognise something without importing it."""
        module, _, path = self.places[name].partition(":")
        return module, path

    def if_imported(self, name: str) -> Any:
        """The attribute; None unless the program has imported its module."""
        return getattr(self, name) if sys.modules.get(self.place(name)[0]) else None

    def replace(self, name: str, value: object) -> None:
        """Change a global of a module, also for the library itself."""
        module, path = self.place(name)
        vars(import_module(module))[path] = vars(self)[name] = value

    def _field(self, name: str, field: str, owner: object, *default: object) -> Any:
        try:
            # The handles of Ray answer `getattr` for any name.
            return object.__getattribute__(owner, field)
        except AttributeError as error:
            if default:
                return default[0]
            raise self._unsupported(name) from error

    def _unsupported(self, name: str) -> Unsupported:
        from isthmus_bridge.base import advice, oldest

        lacking = self.places[name].split()[0].replace(":.", ":").replace(":", ".")
        library = lacking.partition(".")[0]
        oldest.require(library)
        version = oldest.version_of(library)
        return Unsupported(
            f"Isthmus does not support {library} {version} of {sys.executable}, which has no {lacking}. "
            f"Upgrade Isthmus, or {advice.installing(f'{library}<{version}')}"
        )


_OF_CLOUDPICKLE: Final = """
    BUILTIN_TYPE_NAMES DYNAMIC_CLASS_TRACKER_BY_CLASS DYNAMIC_CLASS_TRACKER_BY_ID DYNAMIC_CLASS_TRACKER_LOCK
    PICKLE_BY_VALUE_MODULES class_getnewargs class_getstate class_setstate code_reduce enum_getstate
    extract_code_globals function_setstate get_or_create_tracker_id lookup_class_or_track make_function
    make_skeleton_class make_skeleton_enum should_pickle_by_reference whichmodule"""

CLOUDPICKLE: Final = Adapter(
    **{name: f"cloudpickle.cloudpickle:_{name}" for name in _OF_CLOUDPICKLE.split()},
    function_reduce="cloudpickle:Pickler._function_reduce",
    dynamic_function_reduce="cloudpickle:Pickler._dynamic_function_reduce",
)

RAY: Final = Adapter(
    auto_init_hook="ray._private.auto_init_hook",
    head_resource="ray._common.constants:HEAD_NODE_RESOURCE_NAME",
    constants="ray._private.ray_constants",
    worker="ray._private.worker",
    init_grpc_channel="ray._private.grpc_utils:init_grpc_channel ray._private.utils:init_grpc_channel",
    create_package="ray._private.runtime_env.packaging:create_package",
    upload_py_modules="ray._private.runtime_env.py_modules:upload_py_modules_if_needed",
    upload_working_dir="ray._private.runtime_env.working_dir:upload_working_dir_if_needed",
    **{
        f"kv_{verb}": f"ray.experimental.internal_kv:_internal_kv_{verb}"
        for verb in ("del", "exists", "get", "list", "put")
    },
    ActorClassMetadata="ray.actor:_ActorClassMetadata",
    node_of="ray:._global_node",
    function_of="ray:._function",
    options_of="ray:._default_options",
    actor_of="ray:._actor_handle",
    method_name_of="ray:._method_name",
)

DASK: Final = Adapter(
    task_spec="dask._task_spec",
    execute_subgraph="dask._task_spec:_execute_subgraph",
    HLGExprSequence="dask._expr:_HLGExprSequence",
    shuffle_group="dask.dataframe.dask_expr._shuffle:DiskShuffle._shuffle_group",
    store_chunk="dask.array.core:load_store_chunk",
    load_chunk="dask.array.core:load_chunk",
    write_hdf="dask.dataframe.io.hdf:_pd_to_hdf",
    read_hdf="dask.dataframe.io.hdf:_read_hdf",
    P2PBarrierTask="distributed.shuffle._core:P2PBarrierTask",
    shuffle_unpack="distributed.shuffle._shuffle:shuffle_unpack",
    rechunk_unpack="distributed.shuffle._rechunk:rechunk_unpack",
    merge_unpack="distributed.shuffle._merge:merge_unpack",
    split_axes="distributed.shuffle._rechunk:split_axes",
    clients="distributed.client:Client._instances",
    scatter="distributed.client:Client._scatter",
    cancel="distributed.client:Client._cancel",
    run="distributed.client:Client._run",
    is_producer="dask:._data_producer",
    scheduler_of="distributed:._scheduler_identity",
    state_of="distributed:._state",
    worker_variable_of="distributed:._worker_cvar",
)


keep_released_names(__name__)
