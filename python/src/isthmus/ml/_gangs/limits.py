"""Limits of gangs, with their reasons."""

from typing import Final

#: Each rank is an actor, with a process of its own.
RANKS_MAX: Final = 1_024
#: A gang that has not gathered after this long asks whether it fits at all. Others are spared the question.
ASK_CAPACITY_SECONDS: Final = 0.5
#: How long a gang keeps a part of its slots at first. It doubles each time, to get past long tasks.
FIRST_ROUND_SECONDS: Final = 10.0
#: How long workers may take to join before a gang that does not fit is refused. Tasks have the same default.
JOIN_SECONDS: Final = 10.0
#: How long a gang waits for its slots if nobody can tell whether it fits. New machines take minutes to start.
BLIND_START_SECONDS: Final = 600.0
#: Processes that are lost before any rank has begun cost no restart, unless that happens more often in a row.
FALSE_STARTS_MAX: Final = 3
#: A rank's peers often notice its death before the cluster does. The last failure waits for its cause.
CAUSE_SECONDS: Final = 0.5
#: The default grace of a rank. Most wait in a library for a dead peer, where no exception reaches them.
GRACE_SECONDS: Final = 0.2
#: How long a rank keeps its connections after it has returned. Its peers may still be in the last step.
LINGER_SECONDS: Final = 2.0
#: How long a rank tries to connect to another one. TCP sends its first packet at least four times by then.
REACH_SECONDS: Final = 8.0
#: How many such connections it tries at once, each in a thread.
PROBES_MAX: Final = 32
