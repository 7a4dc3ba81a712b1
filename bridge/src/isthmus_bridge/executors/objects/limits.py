"""The limits of an interpreter."""

SMALL_LENGTH_MAX = 1024
"""A text or bytes up to this length come with their handle. That costs far less than a second round trip."""

RAISED_KEPT_MAX = 8
"""Exceptions that are kept in case Swift throws them back. Each keeps the frames of its traceback alive."""

STACK_RESERVE = 60
"""Frames that must be left to call a closure: waiting for it and reporting errors must not overflow."""

SMALL_PARTS_MAX = 60
"""An element of a loop comes with its value if that has up to this many parts: a row of a usual table."""

RANGE_LENGTH_MAX = 100_000_000
"""The numbers of a range that are copied. Their list takes 4 GB."""

CLEANUP_SECONDS = 0.25
"""How long a cancelled coroutine or a dropped generator may hold up the next call while it cleans up."""

GREENLET_POLL_SECONDS = 0.005
"""How often a greenlet looks whether another one has left its closure: a few round trips."""

CALLERS_KEPT_MAX = 4096
"""The Swift tasks whose asyncio tasks are kept, at some 3 KB each. Swift does not say when a task ends."""
