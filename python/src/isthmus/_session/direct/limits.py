"""The limits of direct calls. Sources/Base/Wire/Records/DirectCalls.swift has those of the other side."""

from __future__ import annotations

from typing import Final

from ..._base.limits import INLINE_BYTES_MAX

#: How long the records of direct calls are gathered for the scheduler.
REPORT_SECONDS: Final = 5e-3
#: Each report interrupts the calls for about a millisecond on a busy machine. So a loop, with at least so
#: many calls since the last one, is reported less often.
LOOP_CALLS_MIN: Final = 20
LOOP_REPORT_SECONDS: Final = 25e-3
#: How long a thread waits on the connection alone: twice the time in which a healthy executor answers.
READ_SECONDS: Final = 10e-3
#: How long a coroutine holds up its event loop for the answer of an actor whose calls are shorter. To get the
#: answer from the background thread would keep the loop busy for about as long.
AWAIT_SECONDS: Final = 200e-6
#: A wait asks a future this often whether it is done before it reads the answer. A loop asks more often.
POLLS_OF_A_WAIT_MAX: Final = 3
#: An executor that is silent for this long is stopped or stuck, and its worker has to time the call.
SILENCE_SECONDS: Final = 1.0
#: The pause after a connection has failed, so that a full executor is not tried for each call.
CONNECT_PAUSE_SECONDS: Final = 0.1
#: An inline payload with its headers.
MESSAGE_BYTES_MAX: Final = INLINE_BYTES_MAX + 1_024
#: A quarter of the usual limit of descriptors.
CONNECTIONS_MAX: Final = 256
#: The pairs of function and options that are remembered for one actor. Each method has one.
OFFERS_KEPT_MAX: Final = 256
#: Beyond this number, actors without a connection are forgotten, because nothing tells of their end.
CALLEES_KEPT_MAX: Final = 4_096
