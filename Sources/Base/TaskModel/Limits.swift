/// All limits of the system, each with its reason. An error message about an exceeded limit names it.
package enum Limits {
    // MARK: Frames and payloads

    /// Maximum payload of one task, in bytes. The scheduler keeps each in memory, and so bounds what a peer
    /// can make it allocate. Python processes have a lower limit, which depends on their machine.
    package static let payloadBytesMax = 16 << 30
    /// Smaller byte strings and arrays are copied when they are decoded: a view keeps its whole payload.
    package static let neutralViewBytesMin = 1 << 20
    /// Maximum size of an outcome without its value. Output, log, traceback and summary are each cut to 64
    /// Ki characters or bytes.
    package static let outcomeTextBytesMax = 2 << 20
    /// Payloads from this size on are sent as message parts of their own instead of being copied into the
    /// frame.
    package static let inlineBytesMax = 64 << 10
    /// A frame is closed at this size. It is large enough to amortise a send over hundreds of small tasks,
    /// and small enough that one waiting task, which keeps the whole frame in memory, costs little.
    package static let frameBytesMax = 128 << 10
    /// Larger frames are rejected. A frame is closed soon after `frameBytesMax`, and the last record adds
    /// at most its dependencies and inline payloads.
    package static let frameBytesAcceptedMax = 16 << 20
    /// A frame is closed when its attachments reach this size, so that little is resent after a lost
    /// connection.
    package static let attachedBytesPerFrame = 8 << 20
    /// Maximum number of message parts in one received frame. It leaves room for one record with the
    /// maximum of attachments in a frame that is nearly full.
    package static let attachmentsPerFrameMax = 2 * attachmentsPerRecordMax
    /// Received frames up to this size are copied. Otherwise a single small task that waits would keep
    /// libzmq's receive buffer of 8 KiB in memory.
    package static let frameBytesCopiedMax = 4 << 10
    /// Maximum size of one message from a peer, with all parts: a full frame and the largest payload.
    package static let messageBytesMax = payloadBytesMax + 1 << 30
    /// Over tcp, larger attachments are sent in pieces of this size. libzmq needs four times the size of a
    /// message to encrypt or decrypt it, and ends the process if there is no memory for that. This is small
    /// enough for a process that has hardly any memory left, and large enough that the cost of a message does
    /// not matter.
    package static let pieceBytesMax = 256 << 10
    /// A larger message part closes its connection, unless it is an attachment on a Unix socket.
    package static let messagePartBytesMax = 256 << 20
    /// Messages that libzmq receives before the loop has taken the first of them. Beyond this, the connection
    /// slows down its peer. With pieces of the largest size they take 16 MiB.
    package static let receivedMessagesMax = 64
    /// Maximum size of a command of ZMTP, the protocol below the frames. The longest one in use is a
    /// handshake of about 50 bytes.
    package static let commandBytesMax = 4 << 10
    /// How much is read from a Unix socket at once: a third of the system's socket buffer.
    package static let socketReadBytesMax = 64 << 10
    /// Send buffer of a Unix socket. It is large enough that sender and reader of a large message do not
    /// have to alternate hundreds of times, and small enough for one buffer per session.
    package static let socketSendBufferBytes = 1 << 20
    /// If at least this much of a message part is still missing, it is read directly into its own memory.
    package static let socketDirectBytesMin = 16 << 10
    /// Maximum size of one such direct read, so that a large part does not keep the loop from its other
    /// peers.
    package static let socketDirectBytesMax = 1 << 20
    /// How many frames, and bytes of frames, a loop takes from its sockets before it makes decisions and
    /// sends.
    package static let framesPerTurnMax = 256
    package static let frameBytesPerTurnMax = 4 << 20
    package static let recordsPerFrameMax = 65_536
    /// Each column of each partition is one when a task puts a data frame together. They may all be mapped at
    /// once, and Linux allows 65,530 mappings per process.
    package static let attachmentsPerRecordMax = 16_384
    package static let dependenciesPerTaskMax = 100_000
    package static let fieldsMax = 256
    package static let fieldNameBytesMax = 64
    package static let fieldValueBytesMax = 64 << 10
    /// Maximum nesting depth of lists and maps in a neutral value, so that recursive decoding fits any
    /// thread's stack.
    package static let neutralDepthMax = 128

    // MARK: Sessions

    /// Unfinished tasks of one session. At 300 bytes each they take 75 MB, so a scheduler with 300 MB of
    /// memory can serve this session and others.
    package static let sessionTasksMax = 250_000
    /// Larger values stay with the scheduler until they are requested. The request costs a round trip,
    /// which is little compared to moving and decoding so many bytes.
    package static let valueBytesUnaskedMax = 1 << 20
    /// Output of tasks that waits to be printed by their client. Output beyond this limit is dropped.
    package static let forwardedBytesMax = 64 << 20
    /// Payload bytes of all unfinished tasks of one session. Beyond this, `submit` blocks.
    package static let sessionPayloadBytesMax = 512 << 20
    /// One task counts with at most this much, so that a larger one fits and leaves room for others.
    package static let countedPayloadBytesMax = sessionPayloadBytesMax / 2
    /// Maximum size of a key file, or of an allow-list, which has a line of about 60 bytes per key.
    package static let keyFileBytesMax = 1 << 20
    package static let sessionsMax = 4_096
    /// Tasks that a scheduler keeps at once, including ended ones that a client still refers to. They take
    /// about 600 MB of memory, without payloads.
    package static let tasksMax = 4 << 20
    package static let functionsPerSessionMax = 16_384
    package static let optionSetsPerSessionMax = 4_096
    /// Distinct requirements that functions can have of a worker: Python versions and names of Swift
    /// functions.
    package static let requirementsMax = 65_536
    /// Maximum number of `setup` records per session.
    package static let setupsPerSessionMax = 1_024
    /// How long the acknowledgement of a submission waits for an outcome that it can be sent with. A client
    /// that waits for a single short task is then woken once instead of twice.
    package static let acceptDelay = Interval.milliseconds(5)
    /// Frames that are sent but not acknowledged on one link: more than any observed rate produces in a
    /// round trip.
    package static let unacknowledgedFramesMax = 4_096
    package static let unacknowledgedBytesMax = 1 << 30

    // MARK: Liveness

    package static let heartbeatInterval = Interval.milliseconds(1_000)
    /// A worker that is silent for this long loses its lease. These are five heartbeats, so that a single
    /// stall does not count as the loss of the worker.
    package static let workerLease = Interval.milliseconds(5_000)
    /// A client on tcp that is silent for this long loses its session, unless it asked for another lease.
    /// This is longer than a worker's lease: a client or its network may be suspended for a while, and
    /// losing a client discards work, whereas losing a worker only repeats it.
    package static let clientLease = Interval.seconds(60)
    /// The longest lease that a client may ask for, unless the operator sets another limit: enough for a
    /// laptop that is closed overnight.
    package static let clientLeaseMax = Interval.seconds(24 * 3_600)
    /// How long a client on a Unix socket may take to reconnect. Its lease does not expire while the
    /// connection exists, because the kernel closes the connection when the process ends.
    package static let detachedClientLease = Interval.seconds(15)
    package static let handshakeTimeout = Interval.milliseconds(5_000)
    /// How long the acknowledgement of a received frame is delayed, in case another frame can carry it.
    package static let acknowledgeDelay = Interval.milliseconds(100)
    /// An acknowledgement is sent without delay after this many received frames.
    package static let acknowledgeFrames = 64
    /// How long a process that ends keeps trying to send its goodbye.
    package static let goodbyeLinger = Interval.milliseconds(500)
    /// Interval of TCP's keepalive probes. They make the kernel notice a machine that is gone.
    package static let connectionHeartbeat = Interval.seconds(5)
    package static let connectionBacklog = 4_096
    /// Connections to a Unix socket per possible session: the session's own connection, and one that is
    /// still in its handshake or was abandoned by a session that has reconnected.
    package static let connectionsPerSessionMax = 2
    /// A connection is closed if its peer has read none of the pending data for this long. A silent peer is
    /// given the same time.
    package static let connectionStallMax = connectionHeartbeat * 3
    /// How long no connections are accepted on a port with ZMTP after the system refused to open one.
    package static let acceptPause = Interval.milliseconds(100)
    /// How long no connections are accepted by a node of the cache after that.
    package static let listenPause = Interval.seconds(1)
    /// Descriptors that a scheduler reserves. It releases them when the system has none left, so that its
    /// control API still works.
    package static let descriptorsReserved = 16
    /// Origins of rejected keys that are reported in one turn.
    package static let strangersToldMax = 64
    /// Minimum interval between log messages about the same reason for rejecting a peer.
    package static let admissionLogInterval = Interval.seconds(10)
    package static let reconnectDelayMin = Interval.milliseconds(20)
    package static let reconnectDelayMax = Interval.milliseconds(1_000)

    // MARK: Scheduling order

    /// A task that has waited this long while more urgent ones were placed gains one priority level, and a
    /// session that has waited this long for its turn gets it. This is long compared to a task, and short
    /// for a person.
    package static let agingInterval = Interval.seconds(10)
    /// An aged task gets one placement after this many others. Urgent tasks keep four fifths of the
    /// placements, and aged tasks take five times as long as without competition.
    package static let agedPlacementEvery = 4
    /// Requirements per turn that can suspend prefetching. While a task waits for a free slot, nothing is
    /// prefetched on the workers that could run it. Every prefetch checks all of these requirements, so
    /// only the first ones count.
    package static let heldUpRequirementsMax = 16
    /// The most slot time that a session can fall behind the others and still catch up on.
    package static let fairShareLagMax = Interval.seconds(1)

    // MARK: Attempts

    /// Not every attempt is recorded. A restarted scheduler therefore numbers the attempts of each task
    /// from the next multiple of this, which is more attempts than a task usually has, and easy to read.
    package static let attemptsPerEpoch: UInt32 = 1_000
    /// An attempt that is lost with its executor is repeated this often. Then the task is considered poison
    /// and fails.
    package static let executorCrashesMax = 2
    /// A task is not run again after this many workers died while it ran on them, or may have run.
    package static let workerLossesMax = 3
    /// How often an attempt is repeated after its worker was silent for too long. The task is not blamed
    /// for that.
    package static let workerAbsencesMax = 20
    /// How many records of tasks that were blamed for the death of a worker are kept, so that the blame can
    /// be cleared when the worker rejoins. This covers about a hundred workers. A blame whose record was
    /// dropped is never cleared.
    package static let blamesKeptMax = 8_192
    /// Recently lost workers that are remembered by their process, so that a worker that rejoins is
    /// recognised.
    package static let departedWorkersKeptMax = 4_096
    /// The longest delay between two attempts if the task sets none: a service that is down for long gets
    /// two requests per minute.
    package static let backoffMax = Interval.seconds(30)
    /// Deadlines and delays that are handled in one turn, so that a million timers at the same instant do
    /// not block the scheduler.
    package static let timersPerTurnMax = 4_096
    /// How many tasks and dependency edges of closed sessions are dropped in one turn, which takes about a
    /// millisecond.
    package static let dropsPerTurnMax = 4_096
    /// Time between the exception that is raised inside a cancelled task and the killing of its executor.
    package static let cancelGrace = Interval.milliseconds(1_000)

    /// A ready task that none of the connected workers can run is refused after this time. A worker that is
    /// starting or reconnecting joins within a few seconds; a misspelt name never matches.
    package static let unservableGrace = Interval.seconds(10)
    /// Tasks that are refused for this reason in one turn, to bound its duration.
    package static let refusalsPerTurnMax = 4_096

    // MARK: Backends

    /// Other engines that have joined a cluster since its scheduler started. With `native`, their numbers fit
    /// into four bits of an outcome.
    package static let backendsMax = 15
    /// How long a task waits for the backend that it asks for when that backend is away. An engine or its
    /// connection can restart in this time.
    package static let fallbackDelay = Interval.seconds(10)
    /// The same for an engine that the cluster itself starts or connects to, and that has not joined yet. Ray
    /// needs 20 s to start on a small machine.
    package static let backendStartMax = Interval.seconds(60)
    /// When an engine has had no worker for this long, new tasks that may not run elsewhere are refused
    /// immediately. A worker that only announces other slots is back sooner.
    package static let backendRejoinMax = Interval.seconds(1)
    /// From this size of arguments or value, the time to transfer them counts as a cost of the function.
    /// Below, it is lost in the overhead of an engine.
    package static let transferBytesMin = 256 << 10
    /// At most one of this many tasks of a function goes to another backend to measure it there. This is done
    /// `explorationTries` times at first. The first run often loads modules, so one is not enough.
    package static let explorationEvery: UInt32 = 8
    package static let explorationTries: UInt8 = 3
    /// The part of the time in which a function is in use that is spent to measure it again on backends that
    /// were slower: one of this many parts.
    package static let refreshShare: UInt64 = 64
    /// After this many results in a row that took more than twice as long as expected, a function is measured
    /// anew in all backends. Single slow results are common.
    package static let slowResultsMax: UInt8 = 3
    /// A backend where a function takes more than this many times as long as in the fastest one gets none of
    /// its tasks, even if these have to wait. The last of them would hold up the client, and engines need
    /// more time for a very short call than the call itself.
    package static let slowdownMax: UInt64 = 16
    /// After this many failures without a success in between, a backend rests. Failures within
    /// `backendFailureInterval` count once, because an engine loses all attempts of a machine together.
    package static let backendFailuresMax: UInt8 = 3
    package static let backendFailureInterval = Interval.milliseconds(100)
    /// How long a backend rests. The time doubles with each failed probe.
    package static let backendRestMin = Interval.seconds(1)
    package static let backendRestMax = Interval.seconds(60)
    /// Attempts that are sent to a backend after its rest, to see whether it works again.
    package static let backendProbes: UInt32 = 2
    /// Attempts that a backend gets at once after it has joined or recovered. Each success allows one more,
    /// so their number doubles as fast as they end.
    package static let slowStartAttempts: UInt32 = 4

    // MARK: Workers and executors

    /// Kinds of resources: cpu, memory, gpu and those that operators define. The number is small because
    /// the resources of workers are compared for every task that asks for some.
    package static let resourceKindsMax = 16
    /// Maximum amount of one resource, in its unit. The sum over all attempts of a worker fits easily into
    /// 64 bits.
    package static let resourceAmountMax: UInt64 = 1 << 50
    /// GPUs per worker. The set of an attempt's GPUs is stored in 64 bits.
    package static let devicesPerWorkerMax = 64
    /// Distinct combinations of resources and labels that tasks ask for. Each one is compared once with
    /// every worker. A client that computes a different amount for each task should round it.
    package static let refinementsMax = 4_096
    /// Workers that are examined for one task that asks for resources, to bound the time of one decision.
    package static let placementProbesMax = 64
    /// Workers that are kept free at the same time for tasks that do not fit anywhere yet.
    package static let reservationsMax = 16
    package static let labelsPerWorkerMax = 64
    /// Distinct labels that a scheduler knows.
    package static let labelsMax = 65_536

    package static let workersMax = 65_535
    package static let slotsPerWorkerMax = 1_024
    /// The smallest memory limit of an executor: what CPython needs before it runs anything, and some for
    /// the task.
    package static let executorMemoryMin: UInt64 = 32 << 20
    /// Attempts that are prefetched to a worker, per slot, when tasks are short. Prefetched attempts wait
    /// at the worker for a free slot.
    package static let prefetchPerSlotMax = 512
    /// How much work, by run time, is prefetched per slot. It hides the round trip to the scheduler.
    package static let prefetchTarget = Interval.milliseconds(4)
    /// The same for a worker that represents another engine. Its backend runs short tasks in groups of
    /// 100 ms, so this is one group that runs and one that waits.
    package static let enginePrefetchTarget = Interval.milliseconds(200)
    /// An engine that needs long for an attempt, in addition to its run, gets this many times that time of
    /// work. Attempts end in bursts there, so a few times would not be enough.
    package static let enginePrefetchOverheads: UInt32 = 10
    /// No engine gets more, because work that waits there is harder to move than work that waits in the
    /// scheduler.
    package static let enginePrefetchTargetMax = Interval.seconds(2)
    /// Tasks that run this many times as long as the work that an engine gets are not prefetched to it, as
    /// its overhead hardly matters for them.
    package static let enginePrefetchRunTimes: UInt32 = 5
    /// Attempts per slot that were sent to a worker as followers in a chain: as many steps as fit into a
    /// round trip to the scheduler.
    package static let followersPerSlotMax: UInt32 = 256
    /// Maximum size of a value that an executor passes on to the next attempt of a chain: what fits inside
    /// a record. Larger values are held by the worker.
    package static let handedOnValueBytesMax = inlineBytesMax
    /// How many recent values an executor keeps to pass them on, and their total size.
    package static let handedOnValuesMax = 512
    package static let handedOnBytesMax = 256 << 10
    /// Tasks that run at least this long are not prefetched. The round trip hardly matters for them, and a
    /// task that waits behind one would wait long.
    package static let prefetchRunTimeMax = Interval.milliseconds(100)
    /// The least amount of waiting work on a busy worker that is worth stealing for an idle one: a few
    /// round trips.
    package static let stealWorkMin = Interval.microseconds(500)
    /// How often one task may be stolen.
    package static let stealsPerTaskMax = 3
    /// Attempts that are stolen in one turn, to bound its duration.
    package static let stealsPerTurnMax = 1_024
    /// Workers hold values from this size on, so that each value is sent to a worker only once. For smaller
    /// values, the reference, the later `forget values` and the bookkeeping would cost as much as sending
    /// some hundred bytes again.
    package static let heldValueBytesMin = 4 << 10
    /// Total size of the values that one worker holds for future tasks. One half is for values that were
    /// made there, the other for values that were sent there. Values that do not fit are sent with every task
    /// that needs them.
    package static let heldValuesBytesMax = 512 << 20
    /// Parts of held values may move to shared memory from this size on. Mapping smaller ones saves little.
    package static let segmentBytesMin = 256 << 10
    /// A held value moves to shared memory when so many attempts have needed it. Filling a segment costs
    /// about as much as sending its bytes to an executor three times.
    package static let segmentUsesMin = 3
    /// Results from this size on are written to shared memory at once. They pass three sockets otherwise.
    package static let sharedResultBytesMin = 1 << 20
    /// Segments from this size on are freed by another thread, because it takes 0.2 ms per MB.
    package static let segmentFreedAsideBytesMin = 16 << 20
    /// Segments take at most one in so many of a process's descriptors. It needs the others for its peers.
    package static let segmentDescriptorShare = 4
    /// Workers that the scheduler records as holders of one value, at about 60 bytes each. This is far more
    /// than will run dependent tasks at the same time.
    package static let holdersPerValueMax = 4_096
    /// Dependencies, and holders of each, that are examined to find the worker that holds most of a task's
    /// input. This bounds the time of one decision.
    package static let localityDependenciesMax = 32
    package static let localityHoldersMax = 8
    /// Stealing from a worker ends for this turn after this many of its waiting tasks had to stay because
    /// their values are there. The other waiting tasks are probably there for the same values.
    package static let stayingProbesMax = 4
    /// The assumed transfer rate of values when a worker is chosen: that of a network with 10 Gbit/s, or of
    /// two Unix sockets on one machine.
    package static let valueBytesPerMicrosecond: Int64 = 1_000
    /// Output of one task that is kept, per stream. The newest output is kept, because it shows how the
    /// task ended.
    package static let outputBytesPerTaskMax = 64 << 10
    /// How often more urgent attempts may overtake one that waits for an executor. It was placed to start
    /// within milliseconds, and this bound keeps that nearly true.
    package static let overtakenMax: UInt8 = 4
    /// An executor that has not sent `ready` after this time is killed and restarted.
    package static let executorStartTimeout = Interval.seconds(60)
    /// An executor that spends this long in a session's initializer is killed. The time suffices to load a
    /// model of a few gigabytes. It can be configured per worker.
    package static let initializerTimeout = Interval.seconds(60)
    /// An idle executor that does not begin its next attempt within this time is killed: something that an
    /// earlier task left behind, such as a destructor or a stream object, is blocking it.
    package static let attemptTakeTimeout = Interval.seconds(30)
    /// Time between two checks of what an executor is doing, which leaves time for an outcome that is on
    /// its way.
    package static let executorProbeInterval = Interval.seconds(1)
    /// After a failed start, an executor is restarted with a delay that doubles up to this value.
    package static let executorRestartDelayMax = Interval.seconds(10)
    package static let executorRestartDelayMin = Interval.milliseconds(100)
    /// After this many consecutive failed starts, the tasks that wait for this kind of executor fail with
    /// its error text. A single failure may be a temporary lack of memory; three mean that the environment
    /// does not work.
    package static let executorStartFailuresMax = 3
    /// Attempts of one worker that wait for tasks which they submitted. Each keeps its process, which takes
    /// at least 20 MB, so together they take 5 GB or more. Only a recursion without an end should get there.
    /// It can be configured per worker.
    package static let waitingAttemptsMax = 256
    /// A worker's tasks that wait for others release this many slots, or as many as it has if that is more.
    /// Further ones run what they wait for themselves. Two levels of nested tasks on a worker with one slot
    /// still have processes of their own.
    package static let lentSlotsMin: UInt32 = 2
    /// Dependencies that are examined to find out what a waiting task can run itself. If that is not enough,
    /// the task releases its slot.
    package static let innerTaskSearchMax = 64
    /// How long a worker keeps the process of an attempt that waited, for the next one that does. Starting a
    /// process takes longer than most nested tasks.
    package static let surplusExecutorKept = Interval.seconds(10)
    /// The largest value for it, so that all executors of a worker can be numbered with 16 bits.
    package static let waitingAttemptsConfigurable = 32_768
    /// Tasks that a worker runs in a process of their own, because one of them may have ended a process with
    /// several attempts: those of some such processes. Each new attempt is compared with all of them.
    package static let suspectsMax = 256
    /// Work in an executor's pipeline, by run time. It hides the two hops over the executor's socket when
    /// tasks are short, and is so little that no other slot could have used it.
    package static let lookaheadTarget = Interval.milliseconds(1)
    package static let lookaheadMax = 64
    /// An idle slot steals unstarted attempts from a pipeline that holds at least this much work, or whose
    /// current attempt has run for this long. This is about ten times the cost of moving them.
    package static let stealAfter = Interval.microseconds(500)
    /// An attempt that has run for this long is reported as started. For shorter ones, the record is not
    /// worth its cost.
    package static let startedReportAfter = Interval.milliseconds(5)
    /// How long the reports of a backlog may wait for each other, in an executor and again in the scheduler:
    /// too short for a person to notice, and long enough for several tasks.
    package static let gatheringMax = Interval.milliseconds(50)
    /// The expected work that an executor gets in one batch. It has to end within `gatheringMax`.
    package static let batchWorkMax = Interval.milliseconds(44)
    /// Attempts that a worker accepts at once. It returns further ones.
    package static let attemptsPerWorkerMax = 1 << 20
    /// How often the resident memory of a busy executor is compared with its limit.
    package static let memoryPollInterval = Interval.milliseconds(100)
    /// A worker that has not heard from its scheduler for this long stops its running tasks: they were
    /// given up, or run elsewhere. A restart of the scheduler takes only seconds.
    package static let giveUpAfter = Interval.seconds(60)
    /// How often a worker reports its load.
    package static let workerReportInterval = Interval.milliseconds(1_000)
    /// Lines of an executor's last output that an error message quotes.
    package static let outputTailLinesMax = 20
    package static let outputTailBytesMax = 4 << 10
    /// Size of the shared memory in which an executor keeps results that it has not sent yet.
    package static let executorJournalBytes = 256 << 10

    /// Maximum number of digits of a decimal number in a neutral value. Amounts of money and times need
    /// fewer, and the time to parse a number grows with the square of its length.
    package static let neutralDecimalDigitsMax = 1_000

    // MARK: Swift clients

    /// A client gives up if it is not welcomed within this time. Its scheduler may still be starting.
    package static let connectTimeout = Interval.seconds(10)
    /// `isthmus up` has failed if it is not ready after this time. It usually takes half a second, but
    /// longer with a cold disk cache.
    package static let embeddedStartTimeout = Interval.seconds(60)
    /// How long a ready line waits for a backend to import its engine, which usually takes a second or two.
    /// The Python client waits 30 seconds for that line.
    package static let backendCheckTimeout = Interval.seconds(20)
    /// Shorter outages are not logged.
    package static let outageWarningDelay = Interval.seconds(1)
    /// How long a client that closes waits for its goodbye to be sent.
    package static let closeTimeout = Interval.seconds(1)
    /// Maximum length of the line that an embedded cluster prints when it is ready.
    package static let announcementBytesMax = 64 << 10

    // MARK: History

    /// Ended tasks that `isthmus tasks` and `isthmus explain` can still show.
    package static let endedTasksKeptMax = 10_000
    /// Rejected submissions of one client whose reason is kept for dependent tasks: as many as are likely
    /// to be in flight when the first rejection reaches the client.
    package static let refusedTasksKeptMax = 4_096
    /// Rows of the task table that are examined for one page of a listing, so that listing a million tasks
    /// does not block the loop.
    package static let listedRowsMax = 16_384
    /// Captured output of ended tasks that is kept for `isthmus output`, over all tasks. The oldest is
    /// dropped first.
    package static let outputBytesKeptMax = 32 << 20

    // MARK: Control

    /// Requests of operators that wait for the loop. Further ones are rejected and can be retried.
    package static let controlRequestsMax = 256
    /// Tasks in one page of a listing.
    package static let controlPageMax = 1_000
    /// Events that are kept for a slow watcher. Beyond this, the oldest are dropped.
    package static let controlEventsMax = 1_024
    package static let controlWatchersMax = 64
    /// Tasks in one page of a listing if the caller does not set a number.
    package static let controlPageDefault = 100
    /// Maximum size of a request to the control API, which consists of a few names and ids.
    package static let controlRequestBytesMax = 64 << 10
    /// Maximum size of a token file, which has two short lines.
    package static let tokenFileBytesMax = 4 << 10
    /// Shorter tokens could be guessed. 32 characters are 16 random bytes in hexadecimal.
    package static let tokenBytesMin = 32
    /// Distinct metrics (name and labels) of one process. Further ones are not counted.
    package static let metricsMax = 1_024
    /// A connection to the control API without a call is closed after this time. A watcher's call counts as
    /// one.
    package static let controlIdleTimeout = Interval.seconds(300)
    /// How long the process that started this one may take to read the line that says it is ready.
    package static let announcementTimeout = Interval.seconds(5)
    /// Timeout for a call of the command line tool to its scheduler.
    package static let controlCallTimeout = Interval.seconds(10)
    /// Time after which a process is forced to end, from the second signal or from the end of an embedded
    /// cluster's client.
    package static let forcedStopTimeout = Interval.seconds(2)
}
