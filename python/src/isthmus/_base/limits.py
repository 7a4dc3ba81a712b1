"""All limits of the client, with their reasons.

Limits of the protocol have the same names in Limits.swift.
"""

from __future__ import annotations

from typing import Final

from isthmus_bridge.runtime import payload_limit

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
OPTION_SETS_PER_SESSION_MAX: Final = 4_096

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

#: The large arguments that a client keeps for `Future.replay`, of all unfinished and failed tasks together.
REPLAY_BYTES_MAX: Final = 256 << 20
#: A segment counts as at least this size, so that kept arguments take at most 64 descriptors.
REPLAY_SEGMENT_BYTES_MIN: Final = 4 << 20
#: The value of a dropped future does not count up to this size, which is about that of the bookkeeping.
REPLAY_FREE_BYTES_MAX: Final = 512

#: A function sent by value is checked for changes if it captures at most this many objects. With more, it is
#: faster to pickle it again.
WATCHED_ITEMS_MAX: Final = 512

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

#: Submitted tasks of one graph, counted from the oldest unfinished one. This is enough for thousands of
#: slots, and it bounds the memory that a graph needs here and in the cluster.
GRAPH_TASKS_MAX: Final = 32_768

#: Dask graphs up to this size are submitted in Dask's order, which keeps fewer values at a time. Finding this
#: order costs about 30 microseconds per node, as much as a task; larger graphs are submitted depth first.
ORDERED_NODES_MAX: Final = 20_000
#: How deep in a node, and in containers of which length, an object that other nodes share is looked for.
#: Every node of a graph is searched, so this must stay cheap. A longer container is shared as a whole.
CONSTANT_DEPTH_MAX: Final = 8
CONSTANT_PARTS_MAX: Final = 64
#: Dask's `persist` warns if it brings more than this into the client. Less does no harm there.
PERSISTED_HERE_BYTES_MAX: Final = 32 << 20
#: How many functions may stand between `dask.persist` and the client for that warning.
SCHEDULER_WRAPPERS_MAX: Final = 4
#: Of Dask's settings, an embedded cluster inherits this much. Linux allows a variable twice as much.
INHERITED_SETTINGS_BYTES_MAX: Final = 64 << 10
#: A shuffle with more input and output partitions than this has several stages. Each stage moves all rows
#: again, but a single one needs a task for each pair of partitions. Dask's own limit is the same.
SHUFFLE_BRANCHES_MAX: Final = 32

# `map` chooses the size of its chunks within these bounds.
#: The run time of a chunk. It is also read from the input for at most this time, and so is the input while a
#: result is ready.
CHUNK_SECONDS: Final = 5e-3
#: Later chunks may run for this part of the time that all earlier ones take. Each wakes several processes.
CHUNK_SHARE: Final = 4
#: The scheduler gathers the results of tasks below 50 ms.
CHUNK_SECONDS_MAX: Final = 45e-3
#: `map` judges the speed of its input by about this much of the recent past.
INPUT_SECONDS: Final = 10.0
CHUNK_ELEMENTS_MAX: Final = 16_384
CHUNK_BYTES_MAX: Final = 1 << 20
#: A chunk with a larger pickle is halved before it is sent, so that it fits into a small store. Smaller ones
#: are not, because each half would repeat an element that the chunk contains many times.
CHUNK_PICKLE_BYTES_MAX: Final = 8 << 20
#: If the tuples of a chunk have more items, it pays to search each distinct tuple only once for mutable ones.
CHUNK_ITEMS_SEARCHED_MAX: Final = 100_000
#: A chunk with more results, which are small since it has so many, is freed as a whole. That is faster.
CHUNK_RESULTS_FREED_SINGLY_MAX: Final = 1_000
#: Elements that `map` has read from its iterables but not yet returned.
LOOKAHEAD_ELEMENTS_MAX: Final = 200_000
LOOKAHEAD_BYTES_MAX: Final = 64 << 20
LOOKAHEAD_CHUNKS_MAX: Final = 512
#: While `map` waits for a result, it checks this often whether later ones are in its way. Fetching and
#: releasing them take one check each, and the scheduler tries a task without room again after a second.
ROOM_CHECK_SECONDS: Final = 0.25
#: How long such a check waits for the scheduler. This is far more than a round trip.
ROOM_ANSWER_SECONDS: Final = 5.0

#: Advice for a refused key.
KEY_ADVICE: Final = "Is the key on the scheduler's list (`authorized` in the folder of its --keys)?"

# Queues, topics and the other services.
#: The scheduler has the same limit. Messages are kept in its memory and written to its store.
MESSAGE_BYTES_MAX: Final = 8 << 20
#: The scheduler has the same limits for names, for the reason of a `nack`, and for delays and intervals.
SERVICE_NAME_BYTES_MAX: Final = 255
REASON_CHARACTERS_MAX: Final = 1_000
DELAY_SECONDS_MAX: Final = 100 * 365 * 86_400
#: The settings of a queue that nobody has configured.
QUEUE_DELIVERIES_DEFAULT: Final = 5
QUEUE_MESSAGES_DEFAULT: Final = 10_000_000
QUEUE_BYTES_DEFAULT: Final = 256 << 20
#: Unconfirmed puts to one queue or topic, at which the next one waits. They cover the time of a write to a
#: slow disk, and several full queues stay below what the scheduler allows a session.
WINDOW_CALLS_MAX: Final = 4_096
WINDOW_BYTES_MAX: Final = 32 << 20
#: It goes on when this share of the window is in use.
WINDOW_RESUME_SHARE: Final = 7 / 8
#: Messages in one call of `put_many`, and ids in one `ack`. With more, the scheduler would pause noticeably.
CHUNK_MESSAGES_MAX: Final = 1_000
IDS_PER_CALL_MAX: Final = 10_000
#: Encoded calls that are kept for their next use. A loop uses few names.
CALL_BODIES_KEPT_MAX: Final = 256
#: So many puts and acks in a row are sent at once. Faster series than one per interval are then gathered,
#: because a system call takes several times as long as everything else.
PROMPT_CALLS_MAX: Final = 32
GATHER_CALLS_SECONDS: Final = 1e-3
#: A consumer prefetches the work of about this time, within these bounds.
PREFETCH_SECONDS: Final = 10e-3
PREFETCH_MAX: Final = 1_024
PREFETCH_BYTES_MAX: Final = 32 << 20
#: On a slow link, it prefetches the work of so many round trips. It asks for more when half is used.
PREFETCH_ROUND_TRIPS: Final = 3
#: On Redis it asks when all is used, and that takes up to three round trips with the acknowledgements.
PREFETCH_REDIS_ROUND_TRIPS: Final = 10
#: An outage must not pass for a slow link.
PREFETCH_SECONDS_MAX: Final = 3.0
#: A consumer that has waited longer for a message measures the round trip, at most once in the period.
SLOW_ROUND_TRIP_SECONDS: Final = 2e-3
ROUND_TRIP_PERIOD_SECONDS: Final = 1.0
#: The round trip to Redis is the shortest of so many calls.
REDIS_ROUND_TRIP_SAMPLES: Final = 8
#: The largest `prefetch` that a program may ask for.
PREFETCH_ASKED_MAX: Final = 1 << 20
#: The credit of a subscriber that does not know yet how large the messages are.
SUBSCRIBER_CREDIT_FIRST: Final = 64
#: How often the client looks for prefetched messages behind a busy consumer, and reports for subscribers.
STREAM_LOOK_SECONDS: Final = 0.25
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
#: Less between two looks at a connection may be libzmq's pings, which go on even if a scheduler hangs.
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

# The worker of a backend engine.
SLOTS_PER_WORKER_MAX: Final = 1_024
DEVICES_PER_WORKER_MAX: Final = 64
RESOURCE_AMOUNT_MAX: Final = 1 << 50
#: The kinds of resources that an engine announces. The other half of `resourceKindsMax` is left for others.
ENGINE_RESOURCES_MAX: Final = 8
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

# Queues and topics on Redis.
#: The default of `lease=`: about the time after which the messages of a dead consumer are delivered again.
REDIS_LEASE_SECONDS: Final = 10.0
#: A shorter lease ends with any pause of a thread.
REDIS_LEASE_SECONDS_MIN: Final = 0.1
#: The default of `reconnect_timeout=`. Redis takes about this long to load some GB after a restart.
REDIS_RECONNECT_SECONDS: Final = 60.0
#: For both options. Redis keeps the receipt of a call, which makes its repetition harmless, twice as long.
REDIS_SECONDS_MAX: Final = 1800
#: The longest silence while a reply is due. After it, a new connection is tried.
REDIS_REPLY_SECONDS: Final = 10.0
#: The slowest link that a request is given time for: 256 kbit/s.
REDIS_BYTES_PER_SECOND_MIN: Final = 32_000
#: The pause after a failed try. It adds to the gap in service after a restart of Redis.
REDIS_RETRY_SECONDS: Final = 0.05
#: Failures that nobody looks at are logged at most this often, because they come in thousands.
REDIS_WARNING_SECONDS: Final = 1.0
#: How long a client that shuts down waits for Redis, or for room in a full queue, if its wait is bounded.
REDIS_CLOSE_SECONDS: Final = 5.0
#: How long one blocking read waits. Well below the time for a reply.
REDIS_WATCH_SECONDS: Final = 1.0
#: The longest time between two heartbeats, which also remove what plain consumers have acknowledged.
REDIS_TIDY_SECONDS: Final = 1.0
#: How long the thread and the connections of an unused queue or topic are kept for its next use.
REDIS_IDLE_SECONDS: Final = 10.0
#: So many are kept at most. Each has up to three connections and two threads.
REDIS_IDLE_LANES_MAX: Final = 32
#: The first and the longest pause between two questions whether a full queue has room.
REDIS_ROOM_SECONDS_MIN: Final = 0.002
REDIS_ROOM_SECONDS_MAX: Final = 0.1
#: Messages and bytes in one call. Redis serves nobody else while a script runs, and these take milliseconds.
REDIS_CALL_MESSAGES: Final = 500
REDIS_CALL_BYTES: Final = 4 << 20
#: `put` blocks while its queue has more than this that Redis has not stored, so that memory stays bounded.
REDIS_UNSENT_BYTES_MAX: Final = 64 << 20
#: About the memory of a put and its future, without the message.
REDIS_PUT_OVERHEAD_BYTES: Final = 2048

#: Results of cached tasks with which a client answers repeated calls, and about the memory of an empty one.
ANSWER_BYTES_KEPT_MAX: Final = 32 << 20
ANSWER_OVERHEAD_BYTES: Final = 200
#: How long `submit` waits to learn whether these results are still valid. After that, it submits a task.
ANSWER_CHECK_SECONDS: Final = 0.05
#: How long it answers for a function without asking an executor, which may be new and have other code.
ANSWER_LEASE_SECONDS: Final = 1.0
#: How often it looks whether the function's files were edited. No executor is replaced so fast.
ANSWER_FILES_SECONDS: Final = 0.002

#: The limits of the cache; `Sources/Features/CacheCore/Model/CacheLimits.swift` has their reasons.
CACHES_MAX: Final = 256
CACHE_KEY_BYTES_MAX: Final = 1024
CACHE_VALUE_BYTES_MAX: Final = 2 << 30
CACHE_LARGE_BYTES_MIN: Final = 1 << 20
CACHE_TIMEOUT_SECONDS_MAX: Final = 300
CACHE_RELAY_STEP_BYTES: Final = 4 << 20
#: The keys and the bytes of one request for many, so that neither it nor its reply is huge.
CACHE_BATCH_ITEMS: Final = 512
CACHE_BATCH_BYTES: Final = 4 << 20
#: The near copies of one cache in one process, the largest of them, and about the memory of an empty one.
NEAR_COPIES_BYTES_MAX: Final = 16 << 20
NEAR_COPY_BYTES_MAX: Final = 256 << 10
NEAR_COPY_OVERHEAD_BYTES: Final = 300
#: Requests that one event loop has under way. Each takes a connection.
CACHE_ASYNC_REQUESTS_MAX: Final = 32
#: After this silence of a node, the scheduler is asked for another. It is longer than a worker's lease.
CACHE_NODE_SILENCE_SECONDS: Final = 8.0
#: An eventual cache tries the next node of the machine after this silence, since any replica answers.
CACHE_EVENTUAL_SILENCE_SECONDS: Final = 1.0
#: How long a task waits for its worker's node, which starts a moment after the worker has joined.
CACHE_NODE_START_SECONDS: Final = 2.0
#: The pause before a cache without a worker is tried again.
CACHE_RETRY_SECONDS: Final = 0.05
#: How often a client that goes through the scheduler looks for a node on its own machine.
CACHE_REOPEN_SECONDS: Final = 10.0

# Celery applications.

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
