"""The private names of Ray that Isthmus uses. Any release may drop one of them."""

from typing import Final

from isthmus_bridge.base.adapters import Adapter

__all__ = ["RAY"]

RAY: Final = Adapter(
    accelerator_managers="ray._private.accelerators:get_all_accelerator_managers",
    auto_init_hook="ray._private.auto_init_hook",
    head_resource="ray._common.constants:HEAD_NODE_RESOURCE_NAME",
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
