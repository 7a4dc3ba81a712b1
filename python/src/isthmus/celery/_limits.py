"""The limits of Celery applications, with their reasons."""

from __future__ import annotations

from typing import Final

#: How long a revocation is kept, in the scheduler's memory.
CELERY_REVOKED_SECONDS: Final = 7 * 86_400
#: A longer countdown is taken in steps, so that its message meets a revocation before that expires.
CELERY_DELAY_STEP_SECONDS: Final = 86_400
#: An executor believes for so long that nothing is revoked, and the first `revoke` waits for so long.
CELERY_UNREVOKED_SECONDS: Final = 0.05
#: How often a guard looks at the time limits of its task, and how often it asks whether it is terminated.
CELERY_LIMIT_POLL_SECONDS: Final = 0.1
CELERY_REVOKE_POLL_SECONDS: Final = 0.25
#: A guard kills an overdue task after so long, even if the scheduler has not noted the reason.
CELERY_NOTE_SECONDS: Final = 5.0
#: How often a task with `acks_late` comes again after its process has died. It may be the cause.
CELERY_RETURNS_MAX: Final = 3
#: The pause before an app is imported again after a failure, and before its messages come again.
CELERY_RELOAD_SECONDS: Final = 5.0
#: How long a sender listens for the news that workers cannot load its app.
CELERY_PROBE_SECONDS: Final = 30.0
#: With these, a message under a `rate_limit` outlasts hours of a full queue or a broken deployment.
CELERY_RELEASE_RETRIES: Final = 1_000
#: Celery's own defaults: the pause between a node's heartbeats, and the wait for its answer.
CELERY_HEARTBEAT_SECONDS: Final = 2.0
CELERY_ANSWER_SECONDS: Final = 1.0
#: An executor believes for so long that remote control has changed nothing, and a change waits for so long.
CELERY_EVENTS_POLL_SECONDS: Final = 0.5
#: The largest rate or time limit that remote control sets. Its millionths have to fit into a counter.
CELERY_LIMIT_MAX: Final = 10**9
#: The scheduler's `peekedMessagesMax` and `listedNamesMax`, which bound the lists of `celery inspect`.
CELERY_PEEKED_MAX: Final = 1_000
CELERY_LISTED_MAX: Final = 10_000
#: Each task copies its arguments for `inspect active`. Those of a larger message are shown as text.
CELERY_ACTIVE_BYTES_MAX: Final = 16 << 10
