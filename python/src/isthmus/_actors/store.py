"""How an actor reaches its checkpoint, which the scheduler keeps."""

from __future__ import annotations

from typing import Any

from isthmus_bridge.runtime import guests

from .._base import current
from .._protocol import service_records as records
from .._protocol.wire import PICKLE
from .._services.call import Call, Reply, wait_async
from .._services.handle import calls_of
from .._tasks.owner import Owner
from ..errors import LimitExceeded
from . import limits
from .service import SERVICE, request


class CheckpointStore:
    """The checkpoint of the actor of this process."""

    def __init__(self) -> None:
        assert guests.host.attempt is not None, "only a host has a checkpoint"
        self._attempt = guests.host.attempt
        self._id = f"{self._attempt[0]:016x}-{self._attempt[1]}"

    def load(self) -> bytes | None:
        """The last checkpoint that was saved."""
        found = records.decode_payloads(request(_own_client(), "load", self._id).payloads)
        return found[0][1] if found else None

    def save(self, data: bytes) -> Call[Any]:
        """Send a checkpoint without waiting."""
        if len(data) > limits.CHECKPOINT_BYTES_MAX:
            raise LimitExceeded(
                f"the checkpoint takes {len(data)} bytes, more than checkpoint_bytes_max "
                f"({limits.CHECKPOINT_BYTES_MAX} bytes): write the state to a file or a database, and return "
                "from __checkpoint__ where it is",
                len(data),
            )
        calls = calls_of(_own_client())
        body = records.call_body(SERVICE, "save", self._id, b"", self._attempt)
        call: Call[Any] = Call(calls, body + records.payload(PICKLE, data))
        call.flags = records.NAMES_ATTEMPT
        calls.add(call)
        calls.push()
        return call

    def wait(self, saving: Call[Any]) -> None:
        """Wait until a checkpoint is stored. Raises the reason if it is not."""
        saving.table.engine.lead.wait_for(Reply(saving), None)
        saving.result()

    async def wait_async(self, saving: Call[Any]) -> None:
        """Like `wait`, without blocking the event loop."""
        await wait_async(Reply(saving), None, lends=False)
        saving.result()


def _own_client() -> Owner:
    # Not the current client: the actor may be inside the `with` of a client of another cluster.
    client: Owner = next(filter(None, (make() for make in current.client_of_task)))
    return client
