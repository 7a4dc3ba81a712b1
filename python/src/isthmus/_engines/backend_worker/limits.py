"""The limits of the worker of a backend engine, with their reasons."""

from __future__ import annotations

from typing import Final

SLOTS_PER_WORKER_MAX: Final = 1_024
#: Total size of the values that the engine has made and keeps for later tasks. This process keeps them as
#: well, in case the engine loses them: half of `heldValuesBytesMax`, as in every worker.
MADE_VALUES_BYTES_MAX: Final = 256 << 20
#: How often it reports its load.
REPORT_SECONDS: Final = 1.0
#: After this time without a connection, the engine's calls are given up. Some engines return them
#: immediately.
ENGINE_AWAY_SECONDS: Final = 15.0
#: An engine's client may block while it uploads calls, as Ray's does. The worker keeps its lease as long as
#: an upload at this speed would take. After that, the engine counts as hung, and its tasks run elsewhere.
ENGINE_UPLOAD_BYTES_PER_SECOND_MIN: Final = 1 << 20
#: How often the worker checks during an upload whether a heartbeat is due; a fraction of the shortest lease.
ENGINE_UPLOAD_LOOK_SECONDS: Final = 0.1
#: Each change of an engine's size takes a new session, while the old one lasts as long as its calls. With
#: this many, further changes wait, because each session keeps its own functions and values.
ENGINE_SESSIONS_MAX: Final = 16
#: The scheduler repeats the reason why an engine is unavailable in the error of each task.
ENGINE_PROBLEM_CHARACTERS_MAX: Final = 500
#: How long a backend that gives up tries to tell its scheduler why.
ENGINE_FAREWELL_SECONDS: Final = 2.0
#: The delay before a new session, after the scheduler has ended the last one.
REJOIN_SECONDS: Final = 1.0
#: How long running calls may continue when the worker drains, as for other workers.
DRAIN_SECONDS: Final = 30.0
#: How long an engine that answers is without workers before the driver worker is started unasked. Workers
#: that start together with their engine mostly join within this time, which saves that process.
ENGINE_EMPTY_SECONDS: Final = 10.0
