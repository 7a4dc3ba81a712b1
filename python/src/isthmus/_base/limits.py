"""The limits of the core of the client, and those that several parts share, with their reasons.

Limits of the protocol have the same names in Limits.swift. A feature has its own limits in its folder.
"""

from __future__ import annotations

from typing import Final

from isthmus_bridge.base import payload_limit

PAYLOAD_BYTES_MAX: Final = payload_limit.PAYLOAD_BYTES_MAX
#: Arguments from this size on are copied to shared memory. They would pass three sockets otherwise.
SEGMENT_BYTES_MIN: Final = 1 << 20
#: Huge pages are requested for so many bytes of a segment at a time. Each request waits for all processors,
#: and the cleared pages should still be in the cache when they are written.
SEGMENT_FILL_STEP_BYTES: Final = 4 << 20
#: From this size on, two threads fill a segment: one can clear pages while the other copies.
SEGMENT_TWO_THREADS_BYTES_MIN: Final = 32 << 20
#: Segments take at most one in so many of the program's descriptors.
SEGMENT_DESCRIPTOR_SHARE: Final = 4
#: The segments that a program keeps to fill them again, and the sizes that it remembers.
SPARE_SEGMENTS_MAX: Final = 8
#: A segment that was not filled for this time is given up.
SPARE_SEGMENT_IDLE_SECONDS: Final = 3.0
#: How often a program with spare segments looks at their age, and at the memory that is left.
SPARE_SEGMENT_CHECK_SECONDS: Final = 0.25
#: A spare segment is filled in steps of at most this size. Only for copies of hundreds of MiB does `memmove`
#: bypass the cache, which saves a third of the time.
SPARE_SEGMENT_STEP_BYTES: Final = 512 << 20
#: The same inside a task, whose memory limit counts a step while it is written.
SPARE_SEGMENT_STEP_IN_TASK_BYTES: Final = 4 << 20
#: The holders of the last argument often let go just after its result has arrived. A writer waits a second
#: for so many bytes of a segment, which is at most a tenth of the time of filling a new one.
SPARE_SEGMENT_BYTES_PER_SECOND_OF_WAITING: Final = 100e9
#: It tries again at this interval, and does not wait for a segment that is worth less.
SPARE_SEGMENT_RETRY_SECONDS: Final = 0.0005

# Frames and payloads. The scheduler has the same limits.
ATTACHMENT_BYTES_MAX: Final = payload_limit.PROTOCOL_BYTES_MAX
MESSAGE_PART_BYTES_MAX: Final = 256 << 20
COUNTED_PAYLOAD_BYTES_MAX: Final = 256 << 20
INLINE_BYTES_MAX: Final = 64 << 10
FRAME_BYTES_ACCEPTED_MAX: Final = 16 << 20
RECORDS_PER_FRAME_MAX: Final = 65_536
#: Over TCP, larger attachments are sent in pieces of this size.
PIECE_BYTES_MAX: Final = 256 << 10
#: The largest message at a chunk port: a chunk with its heads, nonce and tag.
BOX_BYTES_MAX: Final = PIECE_BYTES_MAX + 1_024
#: The fewest and the most chunks that a receiver leaves unanswered, as in the scheduler.
WINDOW_CHUNKS_MIN: Final = 2
WINDOW_CHUNKS_MAX: Final = 64
#: How long chunks may queue up on the link, where small tasks wait behind them.
CHUNK_QUEUE_SECONDS: Final = 0.001
#: The session takes over if a chunk port brings nothing for this long.
CHUNK_SILENCE_SECONDS: Final = 2.0
ATTACHMENTS_PER_RECORD_MAX: Final = 16_384
#: A call with more buffers has them joined, which leaves the other attachments to the values of its futures.
CALL_BUFFERS_MAX: Final = 1_000
DEPENDENCIES_PER_TASK_MAX: Final = 100_000
FIELDS_MAX: Final = 256
FIELD_NAME_BYTES_MAX: Final = 64
FIELD_VALUE_BYTES_MAX: Final = 64 << 10
MESSAGE_PARTS_MAX: Final = 1 << 20

#: The highest priority. Priorities are strict, so a few levels are enough.
PRIORITY_MAX: Final = 10
#: The most copies of a value that a task may ask for. The scheduler has the same limit.
REPLICAS_MAX: Final = 8

#: A frame is closed and sent at this size. It is half of the scheduler's frame size, so that the scheduler
#: starts working on the first tasks of a burst while the rest is still being pickled.
FRAME_BYTES: Final = 64 << 10

#: A single submit is sent immediately. Further tasks within this time after a send are gathered into a frame.
GATHER_SECONDS: Final = 100e-6

#: How long `submit_async` may block its event loop before other coroutines run.
LOOP_SECONDS: Final = 5e-3

#: How many of the calls of `submit_async` that have waited go on in one turn of the event loop.
LOOP_SUBMITS_MAX: Final = 32

#: If at least this many tasks were submitted since its last turn, the background thread pauses for a moment.
BURST_TASKS: Final = 32
BURST_SECONDS: Final = 1e-3

#: The assumed credit until the scheduler announces the actual one.
CREDIT_TASKS_DEFAULT: Final = 250_000
CREDIT_BYTES_DEFAULT: Final = 512 << 20

#: Larger values stay in the cluster until they are requested. The request costs a round trip, which is
#: little compared with transferring and unpickling that many bytes.
VALUE_BYTES_UNASKED_MAX: Final = 1 << 20

#: Frames handled in one turn before other threads can use the link.
FRAMES_PER_TURN_MAX: Final = 64

#: Importable functions whose definitions the scheduler keeps for this client. Beyond this, the oldest is
#: dropped.
FUNCTIONS_KEPT_MAX: Final = 4_096

#: Functions sent by value whose definitions the scheduler keeps, and the total size of their pickles. Beyond
#: these limits, the oldest is dropped. Each keeps references to the values that it captured.
VALUES_KEPT_MAX: Final = 256
VALUE_BYTES_KEPT_MAX: Final = 64 << 20
#: A larger function is not defined again with the classes of its arguments, which would send its data twice.
REDEFINED_BYTES_MAX: Final = 1 << 20

#: The large arguments that a client keeps for `Future.replay`, of all unfinished and failed tasks together.
REPLAY_BYTES_MAX: Final = 256 << 20
#: A segment counts as at least this size, so that kept arguments take at most 64 descriptors.
REPLAY_SEGMENT_BYTES_MIN: Final = 4 << 20
#: The value of a dropped future does not count up to this size, which is about that of the bookkeeping.
REPLAY_FREE_BYTES_MAX: Final = 512

#: For a function that changes constantly: submits until the client tries again to send it only once.
UNWATCHED_SUBMITS_MAX: Final = 64

#: Sets of options that have a number; beyond this, the oldest is forgotten. It is a quarter of what the
#: scheduler takes, because a returning client repeats older ones beside those that the store has.
OPTION_SETS_KEPT_MAX: Final = 1_024
#: Those that are kept with one function that is sent by value.
NAMED_OPTIONS_MAX: Final = 16
#: The numbers of functions and options begin again after this one. The scheduler reserves the higher ones.
DEFINITION_NUMBER_MAX: Final = 0xFEFFFFFF
#: Dropped functions that the scheduler still keeps, because other threads may be about to use their numbers.
RETIRED_FUNCTIONS_MAX: Final = 1_024

#: The name of a function in listings is cut to this length. Only generated functions have longer ones.
TASK_NAME_CHARACTERS_MAX: Final = 1_024

#: Decorated functions whose options, merged with those of a view, are cached.
MERGED_OPTIONS_MAX: Final = 4_096

#: Outcomes without a future are released in batches of about this many, or after this time: with the next
#: task, or later on their own. A value of at least `INLINE_BYTES_MAX` is released immediately.
RELEASES_GATHERED_MAX: Final = 4_096
RELEASE_SECONDS: Final = 5e-3
RELEASE_SECONDS_MAX: Final = 10e-3

#: The threads that make requests for coroutines. Each takes a round trip, so few serve many coroutines.
AWAIT_THREADS_MAX: Final = 16
#: Such a thread ends after this time without work. Starting one costs a thousandth of it.
AWAIT_THREAD_IDLE_SECONDS: Final = 0.1

#: Output of tasks waiting to be printed by `forward_output`. Output beyond this is not printed.
FORWARDED_BYTES_MAX: Final = 64 << 20
#: How often the output of a running driver is asked for. Workers send it no more often.
DRIVER_OUTPUT_SECONDS: Final = 0.25

#: How often the background thread checks whether a waiting thread still drives the link.
TICK_SECONDS: Final = 2e-3
TICK_SECONDS_MAX: Final = 0.25
#: If it has nothing else to do, its second nap outlasts the pause between two frames of a backlog.
TICK_GROWTH: Final = 50

#: The first sleep of a thread that starts to wait, before it checks whether anything else has to be done.
#: It outlasts the pause between two frames of a backlog.
REST_SECONDS: Final = 0.1

#: How often a waiting thread checks whether the thread that drives the link has stopped.
FOLLOW_SECONDS: Final = 0.05
#: `wait` reads the answers of direct calls itself for this long. Later, two more wake-ups hardly matter.
WAIT_READS_SECONDS: Final = 1e-3
#: Among more futures than there can be direct calls at once, it does not look for them.
WAIT_READS_FUTURES_MAX: Final = 256

#: While `map` waits for a result, it checks this often whether later ones are in its way. Fetching and
#: releasing them take one check each, and the scheduler tries a task without room again after a second.
ROOM_CHECK_SECONDS: Final = 0.25
#: How long such a check waits for the scheduler. This is far more than a round trip.
ROOM_ANSWER_SECONDS: Final = 5.0

#: Advice for a refused key.
KEY_ADVICE: Final = "Is the key on the scheduler's list (`authorized` in the folder of its --keys)?"

# Confirmations, cancellations and the end of a client.
#: A task that waits longer than this for a confirmation lends its slot: the queue is probably full.
CONFIRM_SECONDS: Final = 0.05
#: After its timeout, a call waits so long for the scheduler to say whether it has succeeded after all.
#: `cancel` waits as long, which outlasts a failover.
CANCEL_SECONDS: Final = 5.0
CANCEL_UNCONNECTED_SECONDS: Final = 0.5
#: Once so many calls of `cancel` in a row have waited so long for answers, the client suspends its tasks.
#: Fewer are not worth delaying the other tasks.
CANCEL_SERIES_MIN: Final = 3
CANCEL_SERIES_SECONDS: Final = 0.02
#: The tasks are resumed so long after the last `cancel`. It outlasts a usual run of the garbage collector.
SUSPENSION_IDLE_SECONDS: Final = 0.1
#: A closing client waits for its puts and acks until none has been confirmed for this long. One that waits
#: for room without a limit says so after this time.
CLOSE_CALLS_SECONDS: Final = 10.0
#: How often it checks whether that time is up.
CLOSE_LOOK_SECONDS: Final = 0.1

# Timeouts and intervals.
CONNECT_SECONDS: Final = 10.0
#: The client fails its tasks after this time without a connection; an option of the client. The scheduler
#: ends the session of a client that uses TCP after about the same time.
RECONNECT_SECONDS: Final = 60.0
#: The same for a durable session: enough to restart a machine. A new leader waits as long for the client.
RETURN_SECONDS: Final = 180.0
#: Addresses in one list. More than a few standbys only slow the search for the leader.
SCHEDULERS_MAX: Final = 8
#: How long one of several schedulers may take to answer at first. A paused one never answers.
SEARCH_TIMEOUT_SECONDS_MIN: Final = 0.25
#: The longest delay before the next address of a durable cluster is tried. It adds to the time of a failover.
SEARCH_DELAY_SECONDS_MAX: Final = 0.05
#: A client keeps that pace for this long, which covers a failover. A client inside a task never does, because
#: a machine may have hundreds of them.
SEARCH_HASTE_SECONDS: Final = 10.0
#: The longest delay afterwards, and the longest sum of the delays in one round through the addresses.
SEARCH_CALM_DELAY_SECONDS_MAX: Final = 1.0
SEARCH_CALM_ROUND_SECONDS_MAX: Final = 2.0
#: How often libzmq is asked meanwhile whether the connection has failed.
SEARCH_LOOK_SECONDS: Final = 0.02
#: After this time, the next address of a host name is tried. It allows for one lost SYN.
NAMED_CONNECT_MILLISECONDS: Final = 2_000
#: A scheduler whose epoch stays too old for this long is no deposed leader. It has begun with a new state.
OLD_EPOCH_SECONDS: Final = 10.0
#: A durable session looks for cancellations that it need not repeat when it has this many more of them.
CANCELLATIONS_KEPT_MIN: Final = 1_024
#: The error for an unknown batch names this many known ones, which fit into a line or two.
BATCH_NAMES_SHOWN_MAX: Final = 5
#: Among more batches than this it names none, because the scheduler would have to list them all.
BATCHES_SEARCHED_MAX: Final = 1_000
#: A task that waits longer than this for tasks that it submitted lends its slot to others.
LEND_AFTER_SECONDS: Final = 0.002
#: A task that still waits after this time repeats its report. The interval doubles up to the maximum.
ASK_AGAIN_SECONDS: Final = 0.02
ASK_AGAIN_SECONDS_MAX: Final = 0.25
#: Tasks that run inside each other in one process. Each uses a few kilobytes of the stack, which has 16 MB.
INNER_TASKS_MAX: Final = 100
#: The pause between two requests to stop such tasks. A second one would interrupt the cleanup of the first.
STOP_AGAIN_SECONDS: Final = 0.2
#: A wait with a shorter timeout runs no tasks itself, because it might end too late.
INNER_TIMEOUT_SECONDS_MIN: Final = 10.0
#: A task also lends its slot if its process has used less than this share of a cpu for this long, while tasks
#: that it submitted are unfinished. It may be computing on a busy machine, so the time is not shorter.
IDLE_SECONDS: Final = 0.25
IDLE_CPU_SHARE: Final = 0.1
#: How often the process of a backend engine checks whether its parent process still exists.
PARENT_POLL_SECONDS: Final = 1.0
#: Shorter outages cause no warning.
OUTAGE_WARNING_SECONDS: Final = 1.0
#: The connection should be checked every second. If it was not checked for this long, the process was stopped
#: and knows nothing about the time in between.
OUTAGE_GAP_SECONDS: Final = 3.0
#: The lease that a client may request: from a few heartbeats to about three weeks.
LEASE_SECONDS_MIN: Final = 3.0
LEASE_SECONDS_MAX: Final = 2_000_000.0
#: How often a client that uses TCP asks libzmq for the state of the connection.
MONITOR_SECONDS: Final = 0.1
#: Less between two looks at a connection may be keepalive probes, which go on if a scheduler hangs.
PROGRESS_BYTES_MIN: Final = 512
PROGRESS_SEGMENTS_MIN: Final = 3
START_SECONDS: Final = 30.0
#: Longer than the cluster waits for an engine that hosts its workers, so that it can say what is wrong.
HOSTED_START_SECONDS: Final = 120.0
#: The same for a cluster whose log contains an error. What it retries succeeds within this time, or never.
START_WITH_ERROR_SECONDS: Final = 2.0
#: How long a submission waits for a value of Ray or Dask before the log says so.
ENGINE_VALUE_SECONDS: Final = 15.0
#: How often this log is checked.
START_LOOK_SECONDS: Final = 0.5
#: Longer than the cluster waits for its predecessor on a state folder, with time to read the journal.
DURABLE_START_SECONDS: Final = 300.0
#: No service manager waits that long for a program to end.
SHUTDOWN_GRACE_SECONDS_MAX: Final = 86_400.0
#: After Ctrl-C, a program that has waited so long for running jobs says why it has not ended.
SHUTDOWN_NOTICE_SECONDS: Final = 1.0
STOP_SECONDS: Final = 5.0
#: What a cluster may take to end beyond the time for the exit of its executors. It ends by force before.
STOP_OVERTIME_SECONDS: Final = 10.0
#: How soon a client that waits for the end of its cluster notices an interrupt.
STOP_LOOK_SECONDS: Final = 0.02
#: Folders of killed clients that are removed when an embedded cluster starts.
SWEPT_FOLDERS_MAX: Final = 64
#: How long `shutdown(cancel_futures=True)` waits until the scheduler has received all submitted tasks.
HAND_OVER_SECONDS: Final = 0.25
#: The time to send queued messages when a connection is closed. It is enough for a goodbye.
LINGER_MILLISECONDS: Final = 200

#: The path of a Unix socket must fit into `sockaddr_un`. This leaves room for the names that are appended.
SOCKET_PATH_BYTES_MAX: Final = 100

# The resources that a task asks for, and that an engine announces.
DEVICES_PER_WORKER_MAX: Final = 64
RESOURCE_AMOUNT_MAX: Final = 1 << 50
#: The kinds of resources that an engine announces. The other half of `resourceKindsMax` is left for others.
ENGINE_RESOURCES_MAX: Final = 8

#: Only so many held calls keep their arguments in shared memory, because each needs a descriptor for that.
HELD_SEGMENTS_MAX: Final = 16
#: A wait that times out looks for the cause at so many futures. A program may poll a large graph.
TIMEOUT_CAUSE_FUTURES_MAX: Final = 64
