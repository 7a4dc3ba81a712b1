"""The limits of queues, topics and the other services, with their reasons."""

from __future__ import annotations

from typing import Final

#: The scheduler has the same limit. Messages are kept in its memory and written to its store.
MESSAGE_BYTES_MAX: Final = 8 << 20
#: Smaller code is part of each stored function that has it. Larger code is sent apart, in pieces.
INLINE_CODE_BYTES_MAX: Final = 1 << 20
CODE_PIECE_BYTES: Final = MESSAGE_BYTES_MAX // 2
#: The scheduler has the same limits for names, for the reason of a `nack`, and for delays and intervals.
SERVICE_NAME_BYTES_MAX: Final = 255
REASON_CHARACTERS_MAX: Final = 1_000
DELAY_SECONDS_MAX: Final = 100 * 365 * 86_400
#: The settings of a queue that nobody has configured.
QUEUE_DELIVERIES_DEFAULT: Final = 5
QUEUE_MESSAGES_DEFAULT: Final = 10_000_000
QUEUE_BYTES_DEFAULT: Final = 256 << 20
#: Unconfirmed puts to one queue or topic, at which the next one waits. They cover the time of a write to a
#: slow disk, and several full queues stay below what the scheduler allows a session.
WINDOW_CALLS_MAX: Final = 4_096
WINDOW_BYTES_MAX: Final = 32 << 20
#: It goes on when this share of the window is in use.
WINDOW_RESUME_SHARE: Final = 7 / 8
#: Messages in one call of `put_many`, and ids in one `ack`. With more, the scheduler would pause noticeably.
CHUNK_MESSAGES_MAX: Final = 1_000
IDS_PER_CALL_MAX: Final = 10_000
#: Encoded calls that are kept for their next use. A loop uses few names.
CALL_BODIES_KEPT_MAX: Final = 256
#: So many puts and acks in a row are sent at once. Faster series than one per interval are then gathered,
#: because a system call takes several times as long as everything else.
PROMPT_CALLS_MAX: Final = 32
GATHER_CALLS_SECONDS: Final = 1e-3
#: A consumer prefetches the work of about this time, within these bounds.
PREFETCH_SECONDS: Final = 10e-3
PREFETCH_MAX: Final = 1_024
PREFETCH_BYTES_MAX: Final = 32 << 20
#: On a slow link, it prefetches the work of so many round trips. It asks for more when half is used.
PREFETCH_ROUND_TRIPS: Final = 3
#: An outage must not pass for a slow link.
PREFETCH_SECONDS_MAX: Final = 3.0
#: A consumer that has waited longer for a message measures the round trip, at most once in the period.
SLOW_ROUND_TRIP_SECONDS: Final = 2e-3
ROUND_TRIP_PERIOD_SECONDS: Final = 1.0
#: The largest `prefetch` that a program may ask for.
PREFETCH_ASKED_MAX: Final = 1 << 20
#: The credit of a subscriber that does not know yet how large the messages are.
SUBSCRIBER_CREDIT_FIRST: Final = 64
#: How often the client looks for prefetched messages behind a busy consumer, and reports for subscribers.
STREAM_LOOK_SECONDS: Final = 0.25
