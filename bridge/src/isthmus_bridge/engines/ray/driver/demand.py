"""Ends the wait for work that needs more CPUs than the cluster has, but no more than `ray.init` declares.

`num_cpus` would describe a new cluster, but a driver joins one. Ray then waits for ever for a machine that
has so many. A program that merely declares them keeps running. `ray.get` and `ray.wait` raise an error.
Other waits, such as `await`, cannot be ended from outside, so the driver warns when a task on Ray sees one.
"""

from __future__ import annotations

import functools
import sys
import time
from typing import TYPE_CHECKING, Any, Final

from isthmus_bridge.drivers import limits
from isthmus_bridge.engines.ray.private_names import RAY

if TYPE_CHECKING:
    from collections.abc import Callable
    from concurrent.futures import Future

__all__ = ["Shortage", "shortage"]


class Shortage:
    """See the module."""

    def __init__(self) -> None:
        self._declared: dict[str, float] = {}
        """Only the resources of which no machine has so much."""
        self._ask_at = 0.0
        self._ask: Callable[[], str] = str
        self._watching: Any = None
        """The reference of the task that watches."""

    def declare(self, cpus: float | None, get: Any, *, is_client: bool) -> None:
        """Note the argument of `ray.init` once it has connected."""
        import ray

        self._declared = {"CPU": cpus} if cpus and cpus > max(_amounts("CPU")) else {}
        arguments = (RAY.init_grpc_channel, self._declared)
        self._ask = functools.partial(_finder(), *arguments)
        if is_client:
            self._ask = lambda: get(ray.remote(num_cpus=0)(_finder()).remote(*arguments))
        if self._declared:
            # A thread of the driver could meet `ray.shutdown`, and connect again. A task ends with its job.
            watcher = ray.remote(num_cpus=0, name="isthmus-watch-resources")(_watcher())
            self._watching = watcher.remote(_finder(), arguments, limits.DEMAND_SECONDS)
            self._watching.future().add_done_callback(_warn)
        self._ask_at = time.monotonic() + limits.DEMAND_SECONDS

    def checking_get(self, usual: Any) -> Any:
        """A replacement of `ray.get`."""
        from ray.exceptions import GetTimeoutError, RayTaskError

        @functools.wraps(usual)
        def get(*args: Any, timeout: float | None = None, **settings: Any) -> Any:
            began = time.monotonic()
            while (turn := self._turn(began, timeout)) is not None:
                try:
                    return usual(*args, timeout=turn, **settings)
                except GetTimeoutError as error:
                    if isinstance(error, RayTaskError):
                        raise
            return usual(*args, timeout=self._rest(began, timeout), **settings)

        return get

    def checking_wait(self, usual: Any) -> Any:
        """A replacement of `ray.wait`."""

        @functools.wraps(usual)
        def wait(*args: Any, timeout: float | None = None, **settings: Any) -> Any:
            began = time.monotonic()
            while (turn := self._turn(began, timeout)) is not None:
                ready, others = usual(*args, timeout=turn, **settings)
                if len(ready) >= settings.get("num_returns", 1) or not others:
                    return ready, others
            return usual(*args, timeout=self._rest(began, timeout), **settings)

        return wait

    def _rest(self, began: float, timeout: float | None) -> float | None:
        if not self._declared or timeout is None or timeout <= 0:
            return timeout
        return max(began + timeout - time.monotonic(), 0.001)

    def _turn(self, began: float, timeout: float | None) -> float | None:
        """How long to wait before the next check; None if the caller's own timeout applies."""
        if not self._declared:
            return None
        if time.monotonic() >= self._ask_at:
            self._ask_at = time.monotonic() + limits.DEMAND_SECONDS
            self._check()
        rest = self._rest(began, timeout)
        return limits.DEMAND_SECONDS if rest is None or rest > limits.DEMAND_SECONDS else None

    def _check(self) -> None:
        import ray

        if ray.is_initialized() and (words := self._ask()):
            raise RuntimeError(words)


def _amounts(name: str) -> list[float]:
    import ray

    return [0.0, *(node["Resources"].get(name, 0.0) for node in ray.nodes() if node["Alive"])]


def _finder() -> Callable[[Any, dict[str, float]], str]:
    # These are local, so that they are pickled by value. Ray's workers may not have this package.
    def demands(open_channel: Any) -> list[tuple[bool, dict[str, float]]]:
        """What each waiting placement group, or else task or actor, needs."""
        import collections

        import ray
        from ray.core.generated.gcs_service_pb2 import GetAllResourceUsageRequest
        from ray.core.generated.gcs_service_pb2_grpc import NodeResourceInfoGcsServiceStub

        context, unlimited = ray.get_runtime_context(), [("grpc.max_receive_message_length", -1)]
        with open_channel(context.gcs_address, unlimited) as channel:
            usage = NodeResourceInfoGcsServiceStub(channel).GetAllResourceUsage(GetAllResourceUsageRequest())
        shapes = usage.resource_usage_data.resource_load_by_shape.resource_demands
        found = [(False, dict(one.shape)) for one in shapes]
        for group in usage.resource_usage_data.placement_group_load.placement_group_data:
            if group.creator_job_id.hex() == context.get_job_id():
                bundles = [dict(bundle.unit_resources) for bundle in group.bundles]
                found += [(False, bundle) for bundle in bundles]
                found.append((True, dict(sum(map(collections.Counter, bundles), collections.Counter()))))
        return found

    def find(open_channel: Any, declared: dict[str, float]) -> str:
        """Words about work that waits for a declared resource; empty if there is none."""
        import ray

        for is_group, needs in demands(open_channel):
            for name in needs.keys() & declared.keys():
                amounts = [node["Resources"].get(name, 0.0) for node in ray.nodes() if node["Alive"]]
                most = sum(amounts) if is_group else max(amounts, default=0.0)
                if most < needs[name] <= declared[name]:
                    return (
                        f"Ray waits for {name}={needs[name]:g}, but its cluster offers at most {most:g}. A "
                        "driver joins that cluster, so ray.init cannot add resources: use a cluster that has "
                        "them. If its autoscaler will add them, remove them from ray.init"
                    )
        return ""

    return find


def _watcher() -> Callable[..., str]:
    def watch(find: Callable[..., str], arguments: tuple[Any, ...], seconds: float) -> str:
        while not (words := find(*arguments)):
            time.sleep(seconds)
        return words

    return watch


def _warn(watching: Future[str]) -> None:
    # The task fails when the driver disconnects.
    if not watching.cancelled() and watching.exception() is None:
        sys.stderr.write(f"isthmus: this driver may wait for ever: {watching.result()}\n")
        sys.stderr.flush()


shortage: Final = Shortage()
