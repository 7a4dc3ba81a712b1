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
