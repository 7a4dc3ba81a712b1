"""Makes `ray.init` in a driver join the Ray of the cluster. Each driver is a job of Ray."""

from __future__ import annotations

import functools
import inspect
import logging
import os
import secrets
import signal
import socket
import sys
import tempfile
import threading
import warnings
from typing import Any, Final

from isthmus_bridge.base.after_import import after_import
from isthmus_bridge.drivers import current, versions
from isthmus_bridge.engines.ray import local, variables
from isthmus_bridge.engines.ray.driver import devices
from isthmus_bridge.engines.ray.private_names import RAY

__all__ = ["clean_up", "environment", "install"]

_ADDRESSES: Final = "ISTHMUS_RAY_ADDRESSES"
"""The variable with the address that drivers use, and then that of the client server."""
_OWN_PREFIX: Final = "ISTHMUS_RAY_PREFIX"
"""If the backend has started Ray, which then has only this machine, the variable with its `sys.prefix`."""
_CHECKED: Final = ("num_gpus", "resources", "labels")
"""The arguments of `ray.init` that decide where work may run. The joined cluster has to agree with them."""
_OF_NEW_CLUSTERS: Final = (
    *_CHECKED, "num_cpus", "object_store_memory", "object_spilling_directory", "_memory", "_system_config",
    "_enable_object_reconstruction", "_node_name", "_node_ip_address", "_temp_dir", "_plasma_directory",
    "_redis_password",
)  # fmt: skip
"""The arguments of `ray.init` that describe the cluster which it would start."""


def environment(client_server: str, *, is_own: bool = False) -> dict[str, str]:
    """The variables of a driver worker on this machine. This process is connected to that server."""
    import ray

    through_client = f"ray://{client_server}"
    nodes = [node for node in ray.nodes() if node["Alive"] and _is_here(node)]
    address = ray.get_runtime_context().gcs_address if nodes else through_client
    variables = {
        "RAY_ADDRESS": address,
        _ADDRESSES: f"{address} {through_client}",
        _OWN_PREFIX: sys.prefix if is_own else "",
        "RAY_ENABLE_AUTO_CONNECT": "1",
        "RAY_ENABLE_UV_RUN_RUNTIME_ENV": "0",
    }
    is_confined = any(node["NodeManagerAddress"] == "127.0.0.1" for node in nodes)
    return variables | (local.ENVIRONMENT if is_confined else {})


def _is_here(node: dict[str, Any]) -> bool:
    """Whether a driver can use the raylet of this node. Without one, Ray offers only its client."""
    host = node["NodeManagerAddress"]
    try:
        with socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET) as probe:
            probe.bind((host, 0))
    except OSError:
        return False
    return os.access(node["RayletSocketName"], os.W_OK)


def install() -> None:
    """See `current.adapter`."""
    after_import("ray", _adapt)
    if os.environ[_ADDRESSES].startswith("ray://"):
        after_import("ray.data", _explain_client)


def _explain_client(_: object) -> None:
    warnings.warn(
        "this driver reaches Ray through Ray Client, with which Ray Data works only inside remote functions. "
        "To use it directly, run the backend or the scheduler of Isthmus on a machine of the Ray cluster",
        RuntimeWarning,
        stacklevel=1,
    )


def _adapt(ray: Any) -> None:
    from isthmus_bridge.engines.ray.driver import job as ray_job
    from isthmus_bridge.engines.ray.driver.demand import shortage

    usual, usual_get, ours = ray.init, ray.get, os.environ[_ADDRESSES].split()

    @functools.wraps(usual)
    def init(address: str | None = None, **settings: Any) -> Any:
        _check_address(address, ours)
        declared = {name: settings.pop(name, None) for name in _OF_NEW_CLUSTERS}
        if ray.is_initialized() and not settings.get("allow_multiple"):
            return usual(ours[0], **settings)
        given = dict(
            settings.get("runtime_env") or getattr(settings.get("job_config"), "runtime_env", None) or {}
        )
        changed, passed = current.changed_variables(), ray_job.passed_variables(given)
        own_prefix, packages = os.environ[_OWN_PREFIX], current.shipped().packages
        key = secrets.token_hex(16) if passed or packages else ""
        with tempfile.TemporaryDirectory(prefix="isthmus-job-") as scratch:
            settings["runtime_env"] = ray_job.runtime_env(given, scratch, key, own_prefix)
            context = usual(ours[0], **settings)
        current.note(ray.get_runtime_context().get_job_id())
        try:
            nodes = [node for node in ray.nodes() if node["Alive"]]
            devices.check_arguments(declared, nodes)
            selections = devices.selections(changed, nodes)
            if key:
                variables.store(key, {name: passed[name] for name in passed.keys() - selections.keys()})
            for name, value in selections.items():
                devices.check_selection(name, value, nodes)
            if packages and not own_prefix:
                _check_packages(ray, packages, nodes)
        except BaseException:
            ray.shutdown()
            raise
        shortage.declare(declared["num_cpus"], usual_get, is_client=ours[0].startswith("ray://"))
        ignored = [name for name, value in declared.items() if value is not None and name not in _CHECKED]
        if ignored:
            warnings.warn(
                f"this driver joins the Ray of its cluster, which has CPU={devices.total('CPU', nodes):g}, "
                f"so ray.init ignores {', '.join(ignored)}",
                RuntimeWarning,
                stacklevel=2,
            )
        return context

    has_copies = current.shipped().working_dir and not os.environ[_OWN_PREFIX]
    get = _explaining_crashes(ray.get) if has_copies else ray.get
    waits = [shortage.checking_get(get), shortage.checking_wait(ray.wait)]
    waits = list(map(_stoppable, waits)) if "_isthmus" in sys.modules else waits
    for function in (init, *waits):
        # It is pickled by this reference, which leads to Ray's own function on Ray's workers.
        function.__module__ = "ray"
        setattr(ray, function.__name__, function)


def _check_address(address: str | None, ours: list[str]) -> None:
    """Ray reads the token from the environment, so another cluster would be sent that of this one."""
    named = os.environ.get("RAY_ADDRESS") if address in {None, "auto"} else address
    if named and named not in {"auto", "local", *ours}:
        raise ValueError(
            f"this program names the Ray at {named}, but it is a driver of the Ray at {ours[-1]}. Remove the "
            "address to use that one, or run the program without the option drives"
        )


def _check_packages(ray: Any, packages: dict[str, str], nodes: list[dict[str, Any]]) -> None:
    """The tasks run in the job's `runtime_env`, with which a program may install these versions."""
    from ray.util.scheduling_strategies import NodeAffinitySchedulingStrategy

    # A function of a module that workers cannot import is pickled by value.
    space: dict[str, Any] = {"__name__": "__main__"}
    exec(inspect.getsource(versions), space)
    check = ray.remote(num_cpus=0)(space["check_packages"])
    places = {f"Ray's node {node['NodeManagerAddress']}": node["NodeID"] for node in nodes}
    ray.get([
        check.options(scheduling_strategy=NodeAffinitySchedulingStrategy(node, True)).remote(packages, name)
        for name, node in places.items()
    ])  # fmt: skip


def _stoppable(usual: Any) -> Any:
    """While it waits, Ray drops all exceptions of signal handlers but `KeyboardInterrupt`."""
    import _isthmus
    from isthmus_bridge.cancellation import TaskCancelled

    @functools.wraps(usual)
    def wait(*args: Any, **settings: Any) -> Any:
        if threading.current_thread() is not threading.main_thread():
            return usual(*args, **settings)
        handler: Any = signal.getsignal(_isthmus.STOP_SIGNAL)
        stops: list[TaskCancelled] = []

        def interrupt(*arguments: Any) -> None:
            try:
                handler(*arguments)
            except TaskCancelled as stop:
                stops.append(stop)
                raise KeyboardInterrupt from None

        try:
            signal.signal(_isthmus.STOP_SIGNAL, interrupt)
            return usual(*args, **settings)
        finally:
            signal.signal(_isthmus.STOP_SIGNAL, handler)
            if stops:
                raise stops[0] from None

    return wait


def _explaining_crashes(usual: Any) -> Any:
    """Ray blames a lack of memory when a worker is killed for a write; see `startup.sitecustomize`."""
    from ray.exceptions import RayActorError, WorkerCrashedError

    @functools.wraps(usual)
    def get(*args: Any, **settings: Any) -> Any:
        try:
            return usual(*args, **settings)
        except (RayActorError, WorkerCrashedError):
            sys.stderr.write(
                "isthmus: a worker on another machine is also killed if a task writes to its copy of the "
                "driver's folder. Return such data, or write it to shared storage or a temporary folder\n"
            )
            raise

    return get


def clean_up(_name: str, notes: list[str]) -> None:
    """Remove the detached actors and placement groups of these jobs. Ray itself removes all else."""
    import ray

    # It is local, so that it is pickled by value. Ray's workers may not have this package.
    def remove(jobs: list[str], open_channel: Any) -> None:
        from ray.core.generated import gcs_service_pb2 as requests
        from ray.core.generated.gcs_service_pb2_grpc import ActorInfoGcsServiceStub
        from ray.util.placement_group import PlacementGroup

        # Ray's own functions find and kill only actors that have a name.
        unlimited = [("grpc.max_receive_message_length", -1)]
        actors = ActorInfoGcsServiceStub(open_channel(ray.get_runtime_context().gcs_address, unlimited))
        for job in map(bytes.fromhex, jobs):
            request = requests.GetAllActorInfoRequest(filters={"job_id": job})
            for actor in actors.GetAllActorInfo(request).actor_table_data:
                # Ray's libraries share theirs among all jobs.
                module = actor.function_descriptor.python_function_descriptor.module_name
                if actor.job_id == job and actor.is_detached and not module.startswith("ray."):
                    how = {"actor_id": actor.actor_id, "force_kill": True, "no_restart": True}
                    actors.KillActorViaGcs(requests.KillActorViaGcsRequest(**how))
        for group, about in ray.util.placement_group_table().items():
            # The id of a group ends with that of its job.
            if group.endswith(tuple(jobs)) and about["state"] != "REMOVED":
                ray.util.remove_placement_group(PlacementGroup(ray.PlacementGroupID.from_hex(group)))

    address, arguments = os.environ[_ADDRESSES].split()[0], (notes, RAY.init_grpc_channel)
    ray.init(address, logging_level=logging.ERROR, log_to_driver=False)
    if address.startswith("ray://"):
        ray.get(ray.remote(num_cpus=0)(remove).remote(*arguments))
    else:
        remove(*arguments)
