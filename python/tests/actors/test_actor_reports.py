"""A client is told if an actor fails to clean up, or is not the one that it has asked for."""

from __future__ import annotations

import pytest

from isthmus import ActorEnded, Client, RemoteError


class Writer:
    def write(self) -> None:
        pass

    def __stop__(self) -> None:
        raise OSError("the disk is full")


class AsyncWriter:
    async def write(self) -> None:
        pass

    async def __stop__(self) -> None:
        raise OSError("the disk is full")


@pytest.mark.parametrize("kind", [Writer, AsyncWriter])
def test_close_raises_the_error_of_stop_once_and_ends_all_actors(cluster: Client, kind: type) -> None:
    pool = cluster.actor_pool(kind, size=2)
    cluster.gather([actor.write() for actor in pool.actors])
    with pytest.raises(RemoteError, match="OSError: the disk is full"):
        pool.close()
    assert all(isinstance(actor.write().exception(), ActorEnded) for actor in pool.actors)
    pool.close()
