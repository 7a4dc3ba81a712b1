"""The methods of a client that concern all workers of the cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING, cast

from .._code.report import RestartReport
from .._code.stale import StaleWatch

if TYPE_CHECKING:
    from .._services.handle import Owner
    from .._services.nodes import NodeInfo


class DeployMethods:
    """The modules of services are imported on first use."""

    _stale: StaleWatch

    def nodes(self) -> list[NodeInfo]:
        """The workers that are in the cluster now. Raises `ServiceError` if the scheduler is too old."""
        from .._services import nodes, steps

        return steps.run(nodes.listing(cast("Owner", self))).nodes

    async def nodes_async(self) -> list[NodeInfo]:
        """Like `nodes`, without blocking the event loop."""
        from .._services import nodes, steps

        return (await steps.run_async(nodes.listing(cast("Owner", self)))).nodes

    def expects_nodes(self) -> bool:
        """Whether the scheduler has an autoscaler that may add workers, or was started with `--expect`."""
        from .._services import nodes, steps

        return steps.run(nodes.listing(cast("Owner", self))).expects_more

    async def expects_nodes_async(self) -> bool:
        """Like `expects_nodes`, without blocking the event loop."""
        from .._services import nodes, steps

        return (await steps.run_async(nodes.listing(cast("Owner", self)))).expects_more

    def restart_all_executors(self) -> RestartReport:
        """Replace the executors of all workers, as `isthmus restart-executors` does.

        Tasks that start afterwards run the code that is installed now, whoever has submitted them. Running
        tasks finish, and this does not wait for them. Actors keep their processes, and shipped code stays.
        Raises `ServiceError` if the scheduler is of an older release.
        """
        from .._services import executors, steps

        report = steps.run(executors.restart(cast("Owner", self)))
        self._stale.all_restarted()
        return report

    async def restart_all_executors_async(self) -> RestartReport:
        """Like `restart_all_executors`, without blocking the event loop."""
        from .._services import executors, steps

        report = await steps.run_async(executors.restart(cast("Owner", self)))
        self._stale.all_restarted()
        return report
