"""The limits of the results that a client keeps of cached tasks, with their reasons."""

from __future__ import annotations

from typing import Final

#: Results of cached tasks with which a client answers repeated calls, and about the memory of an empty one.
ANSWER_BYTES_KEPT_MAX: Final = 32 << 20
ANSWER_OVERHEAD_BYTES: Final = 200
#: How long `submit` waits to learn whether these results are still valid. After that, it submits a task.
ANSWER_CHECK_SECONDS: Final = 0.05
#: How long it answers for a function without asking an executor, which may be new and have other code.
ANSWER_LEASE_SECONDS: Final = 1.0
