"""Ties the clients of one cluster object of a driver to the engine, from the first client to the exit."""

from __future__ import annotations

import asyncio
import os
import sys
from typing import Any, Final

import dask.config
import distributed

from isthmus_bridge.drivers import current
from isthmus_bridge.engines.dask.driver import parcel as dask_parcel
from isthmus_bridge.engines.dask.driver.parcel import Remote, loaded
from isthmus_bridge.engines.dask.private_names import DASK

__all__ = ["Session", "leave", "sessions"]

CLOSE_SECONDS: Final = 10.0
"""How long a client that is still open at the exit may take to send its last messages."""

sessions: Final[list[Session]] = []
"""Those that a client has joined."""


class Session:
    """The arguments are `resources` and `threads_per_worker` of the program's `Client`."""

    def __init__(self, resources: dict[str, float] | None, threads: int | None) -> None:
        self.engine = dask_parcel.engine()
        self.parcel = dask_parcel.pack(self.engine) | {"threads": threads}
        self.link = link = loaded("link", "Link")(self.parcel["mark"], self.engine["address"])
        self.security = link.secure(self.engine["security"])
        link.joined, link.creating, link.owns_engine = self._join, self._create, self.engine["is_own"]
        declared = resources or dask.config.get("distributed.worker.resources", None) or {}
        link.declared = {name: float(amount) for name, amount in declared.items()}
        self._noted: set[tuple[str, Any]] = set()

    async def _join(self, client: str) -> None:
        # Without a note, nothing would be cleaned up.
        current.note("()")
        join, mark, is_own = Remote("scheduler", "join"), self.parcel["mark"], self.engine["is_own"]
        if self not in sessions or not await self.link.ask(join, mark, client, b"", is_own):
            # Only on the engine that Isthmus has started is it certain that all workers see the folder.
            plugin = dask_parcel.plugin(self.parcel, with_files=not is_own)
            await self.link.ask(join, mark, client, plugin, is_own)
        if self not in sessions:
            sessions.append(self)

    async def _create(self, verb: str, names: set[Any]) -> None:
        """Note a dataset, plugin, variable or queue before it is made, unless it is already there."""
        if new := {name for name in names if (verb, name) not in self._noted}:
            current.note(*await self.link.ask(loaded("scheduler", "announce"), verb, new))
            self._noted |= {(verb, name) for name in new}


def leave(process: int) -> None:
    """At the exit of that process, give the workers the files that its remaining tasks and datasets need."""
    if not sessions or os.getpid() != process:
        return
    linked = [one.security for one in sessions]
    for client in list(DASK.clients):
        if client.status == "running" and client.security in linked and not client.asynchronous:
            client.close(CLOSE_SECONDS)
    # Dask would look up a host name in a thread, which cannot start any more.
    ask, address = sessions[0].link.ask, distributed.comm.resolve_address(sessions[0].engine["address"])

    async def keep() -> None:
        marks = [one.parcel["mark"] for one in sessions]
        marks = await ask(Remote("scheduler", "lasting"), marks, address=address)
        for parcel in (one.parcel for one in sessions if one.parcel["mark"] in marks):
            plugin = dask_parcel.plugin(parcel | {"identity": None, "has_driver": False}, with_files=True)
            await ask(loaded("scheduler", "keep"), parcel["mark"], plugin, address=address)

    try:
        asyncio.run(keep())
    except OSError as error:
        sys.stderr.write(f"isthmus: what this driver leaves on Dask may lack its files: {error}\n")
