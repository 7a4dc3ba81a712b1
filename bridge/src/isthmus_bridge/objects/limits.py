"""The limits of an interpreter."""

SMALL_LENGTH_MAX = 1024
"""A text or bytes up to this length come with their handle. That costs far less than a second round trip."""

WAITING_CALLS_MAX = 8
"""While this many calls wait for closures, other callers wait too. The calls share one stack."""

RAISED_KEPT_MAX = 8
"""Exceptions that are kept in case Swift throws them back. Each keeps the frames of its traceback alive."""

STACK_RESERVE = 60
"""Frames that must be left to call a closure: waiting for it and reporting errors must not overflow."""
