"""The limits of the cache and of its near copies, with their reasons."""

from __future__ import annotations

from typing import Final

#: The limits of the cache; `Sources/Features/CacheCore/Model/CacheLimits.swift` has their reasons.
CACHES_MAX: Final = 256
CACHE_KEY_BYTES_MAX: Final = 1024
CACHE_VALUE_BYTES_MAX: Final = 2 << 30
CACHE_LARGE_BYTES_MIN: Final = 1 << 20
CACHE_TIMEOUT_SECONDS_MAX: Final = 300
CACHE_RELAY_STEP_BYTES: Final = 4 << 20
#: The keys and the bytes of one request for many, so that neither it nor its reply is huge.
CACHE_BATCH_ITEMS: Final = 512
CACHE_BATCH_BYTES: Final = 4 << 20
#: The near copies of one cache in one process, the largest of them, and about the memory of an empty one.
NEAR_COPIES_BYTES_MAX: Final = 16 << 20
NEAR_COPY_BYTES_MAX: Final = 256 << 10
NEAR_COPY_OVERHEAD_BYTES: Final = 300
#: Requests that one event loop has under way. Each takes a connection.
CACHE_ASYNC_REQUESTS_MAX: Final = 32
#: After this silence of a node, the scheduler is asked for another. It is longer than a worker's lease.
CACHE_NODE_SILENCE_SECONDS: Final = 8.0
#: An eventual cache tries the next node of the machine after this silence, since any replica answers.
CACHE_EVENTUAL_SILENCE_SECONDS: Final = 1.0
#: How long a task waits for its worker's node, which starts a moment after the worker has joined.
CACHE_NODE_START_SECONDS: Final = 2.0
#: The pause before a cache without a worker is tried again.
CACHE_RETRY_SECONDS: Final = 0.05
#: How often a client that goes through the scheduler looks for a node on its own machine.
CACHE_REOPEN_SECONDS: Final = 10.0
