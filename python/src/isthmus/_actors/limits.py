"""Limits of actors, with their reasons. Those that the scheduler checks have the same values there."""

from typing import Final

#: The protocol's number for restarts without a limit.
RESTARTS_UNLIMITED: Final = 65_535
#: The calls of an asynchronous actor that run at once, unless the user says otherwise. So many cost 5 MB.
ASYNC_CONCURRENCY_DEFAULT: Final = 1_000
#: The grace of an actor that has a last checkpoint to save or something to clean up, in seconds.
ENDING_GRACE_SECONDS: Final = 10.0
#: What clients tell each other about an actor. If the names of its methods do not fit, they are left out.
ABOUT_BYTES_MAX: Final = 32 << 10
#: The scheduler keeps a checkpoint in its memory, and writes all of it each time.
CHECKPOINT_BYTES_MAX: Final = 8 << 20
#: The actors that the error for an unknown name lists.
NAMES_SHOWN_MAX: Final = 20
#: The members of a pool. Each is a process.
POOL_SIZE_MAX: Final = 1_024
#: A member of a pool is given work for this long in advance. That hides the way there and back, and a slow
#: member holds back little.
POOL_AHEAD_SECONDS: Final = 0.005
#: The most calls that this may be, and the most results of a `map` that wait for an earlier one, per member.
POOL_AHEAD_CALLS_MAX: Final = 256
#: How long an actor waits before its client asks why. An actor that is replaced ends sooner. The pause
#: doubles up to the second, so that many waiting actors cost the scheduler little.
HELD_UP_SECONDS: Final = 3.0
HELD_UP_SECONDS_MAX: Final = 60.0
#: The methods for which a handle keeps the options ready. A class with `__getattr__` has any number.
METHOD_VIEWS_MAX: Final = 256
#: Beyond this many unfinished calls for each member, short calls are sent ahead. The scheduler then passes
#: many at once, which is faster than one direct call after another.
POOL_BACKLOG_CALLS_MIN: Final = 64
#: Longer calls are not sent ahead, because the gap between two of them is a small part of their time.
POOL_SHORT_SECONDS: Final = 0.01
#: With a distant cluster, calls of up to so many round trips are short too, for the same reason.
POOL_SHORT_ROUND_TRIPS: Final = 20
#: A call that has not started after this time and a round trip may be taken back. Its start is reported
#: after 5 ms.
POOL_START_SECONDS: Final = 0.02
#: The first calls may have waited for other reasons, so a longer round trip is not believed.
POOL_ROUND_TRIP_SECONDS_MAX: Final = 0.5
#: For so long after a member has started a call promptly, it is expected to do that again.
POOL_PROMPT_SECONDS: Final = 0.1
#: How often a pool looks at members that start.
POOL_FIND_SECONDS: Final = 0.25
#: A pool stays registered with its client for so long after its last call. Registering wakes a thread.
POOL_IDLE_SECONDS: Final = 0.1
#: How many waiting calls are examined for one batch, in multiples of its size. Other methods may lie between.
POOL_BATCH_SEARCH: Final = 8
#: The calls of one batch. Its size is also limited by that of a payload.
POOL_BATCH_SIZE_MAX: Final = 65_536
#: A batch takes no further call beyond this, which is well below the limit of a task's arguments.
POOL_BATCH_BYTES_MAX: Final = 64 << 20
#: A pool repeats a lost call as often as the scheduler repeats a task whose executor has died.
POOL_LOSSES_MAX: Final = 2
#: Batches are for requests that somebody waits for.
POOL_BATCH_WAIT_SECONDS_MAX: Final = 60.0
#: A new member that other members keep from starting for so long never starts. One that is ending is faster.
POOL_HELD_UP_SECONDS: Final = 1.0
#: An actor whose constructor has failed so often in a row cannot load.
POOL_FAILED_STARTS_MAX: Final = 3
#: A failure that is reported so soon after a wait has begun may have a cause that was mended before.
POOL_STALE_FAILURE_SECONDS: Final = 1.0
#: Only so many waiting calls keep their arguments in shared memory, because each needs a descriptor for that.
POOL_SEGMENTS_MAX: Final = 16
