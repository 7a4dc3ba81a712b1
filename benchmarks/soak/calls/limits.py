"""The limits that select the path of a call, by their names in `Sources`. A test compares them with those."""

from __future__ import annotations

#: In bytes, for arguments and results.
SIZES = {
    "heldValueBytesMin": 4 << 10,
    "socketDirectBytesMin": 16 << 10,
    "inlineBytesMax": 64 << 10,
    "directMessageBytesMax": 65 << 10,
    "frameBytesMax": 128 << 10,
    # The size of an executor's journal, and that of a piece over TCP, are the same.
    "segmentBytesMin": 256 << 10,
    # Larger values are objects. They get a second copy if their task is not idempotent.
    "valueBytesUnaskedMax": 1 << 20,
}
#: These are drawn less often, because such a call takes as long as hundreds of others.
LARGE_SIZES = {"attachedBytesPerFrame": 8 << 20, "segmentFreedAsideBytesMin": 16 << 20}
#: In seconds, for the running time.
TIMES = {
    "stealAfter": 0.0005,
    "lookaheadTarget": 0.001,
    "prefetchTarget": 0.004,
    # A longer direct call is handed over to the worker.
    "startedReportAfter": 0.005,
    "gatheringMax": 0.05,
    "prefetchRunTimeMax": 0.1,
}
#: A call with a shorter timeout or deadline is never direct.
DIRECT_TIME_LIMIT_SECONDS = 0.1
#: After this silence of an executor, the client gives up the connection, and the worker is asked.
SILENCE_SECONDS = 1.0
#: The calls of an actor that its worker holds beside the running ones.
CALLS_AHEAD = 512
#: With more unfinished calls for each member, the queue of a pool sends calls ahead.
POOL_BACKLOG_CALLS = 64
OBJECT_BYTES = SIZES["valueBytesUnaskedMax"]
