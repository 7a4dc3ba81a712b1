"""Limits of the bridge, with their reasons.

Limits of the protocol have the same values as in `Limits.swift`.
"""

INLINE_BYTES_MAX = 64 << 10
"""Data of at least this size is sent outside the pickle and the record, without being copied."""

ATTACHMENTS_MAX = 1_000
"""Out-of-band buffers of one pickle. A task may need many such values, with 16,384 in all."""

LAYOUTS_MAX = 64
"""Pickles of arrays and data frames that an executor recognises. Each has up to `INLINE_BYTES_MAX` bytes."""

NEUTRAL_DEPTH_MAX = 128
"""Nesting depth of lists and dicts in a neutral value. This depth fits the stack of every reader."""

NEUTRAL_DECIMAL_DIGITS_MAX = 1_000
"""Digits of a decimal number in a neutral value.

The time for decoding grows with the square of the digits.
"""

OUTPUT_BYTES_PER_TASK_MAX = 64 << 10
"""Output kept for one task, per stream. The end is kept, because it says how the task ended."""

LOG_BYTES_PER_TASK_MAX = 64 << 10
"""Log output kept for one task. The newest records are kept, because they say how the task ended."""

SOURCE_MODULES_MAX = 1_024
"""Modules created from source text that are kept.

Beyond this, the oldest is dropped and recreated if needed.
"""

SPACES_KNOWN_MAX = 1_024
"""Global namespaces without a module that a client remembers.

A console has a few. A program that compiles formulas can create any number.
"""

SPACES_KEPT_MAX = 32
"""Such namespaces that an executor keeps with their values, for each session: the most recently used ones."""

CACHES_KEPT_MAX = 32
"""Caches of `lru_cache` that an executor keeps for a session although no global or class refers to them.

A program may create any number of such functions, and each cache may hold a model.
"""

HELD_ITEMS_MAX = 16
"""Items of a list or dict that a client keeps in order to recognise it.

Tasks mostly fill lists that start empty.
"""

RECURSION_MAX = 200_000
"""The maximum that `sys.setrecursionlimit` accepts.

A frame takes about 500 bytes. Since Python 3.11, frames are not on the C stack. Without this limit, a runaway
recursion would therefore use up all memory, which takes about a minute.
"""

TRACEBACK_FRAMES_MAX = 2_000
"""Frames of a traceback that are formatted. Only a recursion has more, and its frames are all alike."""

EXCEPTION_BASES_MAX = 32
"""Base classes listed for an exception. Only generated code has deeper hierarchies."""

TEXT_BYTES_MAX = 64 << 10
"""The maximum length of a message or traceback sent to the client. The middle of longer texts is removed."""

EXCEPTION_BYTES_MAX = 1 << 20
"""The maximum size of a pickled exception. The scheduler keeps it in memory, outside of any object store."""
