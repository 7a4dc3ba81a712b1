"""The limits of an interpreter."""

SMALL_LENGTH_MAX = 1024
"""A text or bytes up to this length come with their handle. That costs far less than a second round trip."""

WAITING_CALLS_MAX = 8
"""While this many calls wait for closures, other callers wait too. The calls share one stack."""

CLOSURES_EXAMINED_MAX = 64
"""With more closures, asking whether Python refers to one takes longer than assuming it."""

RAISED_KEPT_MAX = 8
"""Exceptions that are kept in case Swift throws them back. Each keeps the frames of its traceback alive."""

STACK_RESERVE = 60
"""Frames that must be left to call a closure: waiting for it and reporting errors must not overflow."""

SMALL_PARTS_MAX = 60
"""An element of a loop comes with its value if that has up to this many parts: a row of a usual table."""

RANGE_LENGTH_MAX = 100_000_000
"""The numbers of a range that are copied. Their list takes 4 GB."""

SETTINGS_DEPTH_MAX, SETTINGS_LENGTH_MAX = 4, 1024
"""Dicts and lists that lie deeper or are longer are data, and not settings. All blocks share them."""

CLEANUP_SECONDS = 0.25
"""How long a cancelled coroutine or a dropped generator may hold up the next call while it cleans up."""

LOCK_POLL_SECONDS = 0.005
"""How often a block looks whether another one has released its lock: a few round trips."""

LOCK_WAIT_SECONDS = 2.0
"""How long a call waits for a thread to release a lock that a Swift task has taken. Others wait too."""

CALLERS_KEPT_MAX = 4096
"""The Swift tasks whose asyncio tasks are kept, at some 3 KB each. Swift does not say when a task ends."""

WITH_PLACES_KEPT_MAX = 1024
"""The places in code of which it is kept whether they are inside a `with`. Finding out reads a function."""
