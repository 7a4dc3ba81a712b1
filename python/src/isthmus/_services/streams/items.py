"""Encodes the items of a stream, and keeps the large ones in the object store until they are taken."""

from __future__ import annotations

import pickle
from collections import deque
from typing import Any, Final, Protocol

from isthmus_bridge.pickles import pickling
from isthmus_bridge.tasks import calls
from isthmus_bridge.values import neutral

from ..._base.interrupts import raise_if_from_handler
from ..._base.limits import PAYLOAD_BYTES_MAX
from ..._protocol import client_records, wire
from ..._protocol import service_records as records
from ..._session.link.option_sets import DEFAULTS
from ..._tasks.owner import Owner, session_of
from ...errors import LimitExceeded, NotSerializable, pickling_error
from ...future import Future
from ..call import Call
from . import limits
from .heads import Heads
from .protocol import Ticket

_SCALARS: Final = frozenset({type(None), bool, int, float, str, bytes})
_pack_head: Final = records.PAYLOAD_HEAD.pack


class TaskClient(Owner, Protocol):
    """The interface that is needed from the client of a task."""

    def detached(self, *, discard_results: bool) -> TaskClient:
        """See `Client`."""

    def shutdown(self, wait: bool) -> None:
        """See `Client`."""


def encode(item: Any, ticket: Ticket, number: int, heads: Heads) -> bytes | wire.Payload:
    """The payload of a small item in a call, or the parts of a large one, which still refer to its memory."""
    buffers: list[wire.Bytes] = []
    is_neutral = ticket["neutral"]
    codec = wire.NEUTRAL if is_neutral else wire.PICKLE
    try:
        if is_neutral:
            # A later attempt must yield the same bytes, and equal records may have different pickles.
            data = neutral.pack(item, origins="origins" in ticket and not ticket["resumes"])
        elif type(item) in _SCALARS:
            data = pickle.dumps(item, 5)
        else:
            # The form of a result depends on what this process has pickled before.
            data, outside = pickling.dump(item, is_result=not ticket["resumes"])
            buffers = [buffer.raw() for buffer in outside]
            if buffers and len(data) + sum(map(len, buffers)) <= limits.INLINE_ITEM_BYTES_MAX:
                data, buffers = pickling.dump_by_value(item), []
    except Exception as error:
        raise_if_from_handler(error)
        how = "has no neutral form" if is_neutral else "cannot be pickled"
        raise NotSerializable(
            f"item {number} of the stream, a {type(item).__qualname__}, {how}: {error}"
        ) from pickling_error(error)
    if not buffers and len(data) <= limits.INLINE_ITEM_BYTES_MAX:
        # A later attempt does not know which item the reader has last got whole.
        if not is_neutral and not ticket["resumes"]:
            data = heads.shortened(data)
        return _pack_head(codec, wire.FORM_INLINE, 0, len(data)) + data
    size = len(data) + sum(map(len, buffers))
    if size > PAYLOAD_BYTES_MAX:
        raise LimitExceeded(
            f"item {number} of the stream takes {size} bytes, more than payload_bytes_max "
            f"({PAYLOAD_BYTES_MAX} bytes): yield it in parts",
            size,
        )
    return wire.Payload(codec, data, buffers)


class Shelf:
    """The large items of one stream, as values in a batch: other clients can attach to those."""

    def __init__(self, client: TaskClient) -> None:
        self._client = client.detached(discard_results=True)
        self._submitter = session_of(self._client)
        #: Each with the write that ends when the reader has taken it.
        self.kept: deque[tuple[Future[Any], Call[Any]]] = deque()

    def put(self, item: wire.Payload) -> tuple[Future[Any], bytes]:
        """Block until the cluster has an item. Returns its future, and the payload that stands for it."""
        engine, submitter = self._submitter.engine, self._submitter
        payload = wire.Payload(item.codec, item.data, [submitter.keep(buffer) for buffer in item.buffers])
        number = submitter.definitions.importable_number(calls.put)
        future = submitter.add(number, DEFAULTS, wire.KIND_PYTHON, payload, [], flags=wire.IS_VALUE)
        engine.lead.wait_for(future, None)
        if future.has_failed():
            future.result()
        return future, records.payload(wire.RAW, client_records.task_id(engine.session_id, future.sequence))

    def drop_taken(self) -> None:
        """Free the items that the reader has."""
        while self.kept and self.kept[0][1].done():
            self.kept.popleft()
            self._submitter.engine.release_now()
            self._submitter.engine.push()

    def close(self) -> None:
        """Free all items."""
        self.kept.clear()
        self._client.shutdown(wait=False)
