"""The limits of queues and topics on Redis, with their reasons."""

from __future__ import annotations

from typing import Final

#: The default of `lease=`: about the time after which the messages of a dead consumer are delivered again.
REDIS_LEASE_SECONDS: Final = 10.0
#: A shorter lease ends with any pause of a thread.
REDIS_LEASE_SECONDS_MIN: Final = 0.1
#: The default of `reconnect_timeout=`. Redis takes about this long to load some GB after a restart.
REDIS_RECONNECT_SECONDS: Final = 60.0
#: For both options. Redis keeps the receipt of a call, which makes its repetition harmless, twice as long.
REDIS_SECONDS_MAX: Final = 1800
#: The longest silence while a reply is due. After it, a new connection is tried.
REDIS_REPLY_SECONDS: Final = 10.0
#: The slowest link that a request is given time for: 256 kbit/s.
REDIS_BYTES_PER_SECOND_MIN: Final = 32_000
#: The pause after a failed try. It adds to the gap in service after a restart of Redis.
REDIS_RETRY_SECONDS: Final = 0.05
#: Failures that nobody looks at are logged at most this often, because they come in thousands.
REDIS_WARNING_SECONDS: Final = 1.0
#: How long a client that shuts down waits for Redis, or for room in a full queue, if its wait is bounded.
REDIS_CLOSE_SECONDS: Final = 5.0
#: How long one blocking read waits. Well below the time for a reply.
REDIS_WATCH_SECONDS: Final = 1.0
#: The longest time between two heartbeats, which also remove what plain consumers have acknowledged.
REDIS_TIDY_SECONDS: Final = 1.0
#: How long the thread and the connections of an unused queue or topic are kept for its next use.
REDIS_IDLE_SECONDS: Final = 10.0
#: So many are kept at most. Each has up to three connections and two threads.
REDIS_IDLE_LANES_MAX: Final = 32
#: The first and the longest pause between two questions whether a full queue has room.
REDIS_ROOM_SECONDS_MIN: Final = 0.002
REDIS_ROOM_SECONDS_MAX: Final = 0.1
#: Messages and bytes in one call. Redis serves nobody else while a script runs, and these take milliseconds.
REDIS_CALL_MESSAGES: Final = 500
REDIS_CALL_BYTES: Final = 4 << 20
#: `put` blocks while its queue has more than this that Redis has not stored, so that memory stays bounded.
REDIS_UNSENT_BYTES_MAX: Final = 64 << 20
#: About the memory of a put and its future, without the message.
REDIS_PUT_OVERHEAD_BYTES: Final = 2048
#: A consumer asks when all is used, and that takes up to three round trips with the acknowledgements.
PREFETCH_REDIS_ROUND_TRIPS: Final = 10
#: The round trip to Redis is the shortest of so many calls.
REDIS_ROUND_TRIP_SAMPLES: Final = 8
