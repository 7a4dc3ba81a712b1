import Logging
import Metrics
import Posix
import SessionTransport
import TaskModel
import Wire
import WorkerCore

extension Limits {
    /// How long a worker that ends waits for idle executors other than Python's: enough for a request or two.
    static let exitHandlersAtStop = Interval.seconds(2)
}

/// The processes of a worker's executors. It starts, watches and ends them; the core decides when.
final class ExecutorPool {
    /// The number of reads from one executor per turn. It prevents an executor with many results from
    /// delaying the others.
    private static let readsPerTurnMax = 8
    /// For a process that has closed its socket, or was asked to end.
    private static let endTimeout = Interval.seconds(1)

    /// By the index of the executor. One that has ended stays until it is replaced.
    private(set) var processes: [ExecutorProcess?] = []
    /// Those that are still ending after the core has replaced them.
    private var detached: [ExecutorProcess] = []
    var loading = LoadingAttempts()
    /// Why each executor has last failed to start. Its next process may be starting by now.
    private(set) var startErrors: [ExecutorIndex: String] = [:]
    /// What the last executor of each kind in the worker's own environment has said that it offers. It
    /// outlives the process, because the worker may begin a session while all of them are being replaced.
    private(set) var offers: [ExecutorKind: [Field]] = [:]
    private(set) var memoryAt = Instant.distantFuture
    /// Watches only the executors, when the worker ends; the loop's poller would also wake for the scheduler
    /// and the store. It is made at the start, because no descriptor may be left at the end.
    var ends: Poller
    private let configuration: WorkerConfiguration
    private let logger: Logger
    private unowned let simulation: (any WorkerSimulation)?
    private let leftovers: Leftovers?
    private var commandLines: [ExecutorKind: ExecutorCommandLine] = [:]
    /// Nil unless the worker adopts orphans, which is how forked executors become its children.
    private var templates: Templates?
    private var areOrphansDue = false
    private var generations: UInt32 = 0
    private var isPaused = false
    private var busy: [ExecutorIndex] = []
    private var access: ExecutorAccess
    private var restarts = ExecutorRestarts()
    private let lostCounter = Counter(label: "isthmus_worker_executors_lost_total")
    private let startTimer = Metrics.Timer(label: "isthmus_worker_executor_start_seconds")

    init(
        _ configuration: WorkerConfiguration, logger: Logger, simulation: (any WorkerSimulation)?
    ) throws(WorkerError) {
        self.simulation = simulation
        (self.configuration, self.logger) = (configuration, logger)
        try OrderlyEnd.timeout()
        do { ends = try Poller(isSimulated: simulation != nil) } catch {
            throw WorkerError("The worker cannot wait for its executors: \(error)")
        }
        access = try ExecutorAccess(configuration)
        leftovers = configuration.adoptsOrphans ? Leftovers(logger: logger) : nil
        if configuration.executorMemoryMax != nil { memoryAt = .origin }
    }

    subscript(executor: ExecutorIndex) -> ExecutorProcess? {
        executor.int < processes.count ? processes[executor.int] : nil
    }

    var living: [ExecutorProcess] { processes.compactMap { $0?.status == nil ? $0 : nil } }
    var livingWithDetached: [ExecutorProcess] { living + detached }
    var wakeUp: Instant {
        let first = detached.reduce(Instant.distantFuture) { min($0, $1.closeDeadline) }
        return processes.reduce(first) { min($0, $1?.closeDeadline ?? $0, $1?.detachAt ?? $0) }
    }
    var helloFields: [Field] { access.helloFields }

    /// Nil for a late event of a process that is gone.
    func process(of token: UInt64) -> ExecutorProcess? {
        let generation = Token.generation(token)
        if let process = self[Token.place(token)], process.generation == generation { return process }
        return detached.first { $0.generation == generation }
    }

    /// Those that have said what they can do.
    func introduced(_ kind: ExecutorKind) -> [ExecutorProcess] {
        processes.compactMap { $0 }.filter { $0.kind == kind && !$0.fields.isEmpty }
    }

    // MARK: Starting

    /// - Parameter adding: completes the environment of executors.
    func prepare(_ poller: borrowing Poller, adding: ([String]) -> [String]) throws(WorkerError) {
        commandLines = try ExecutorCommandLine.all(configuration) { access.adding(to: adding($0)) }
        guard let usual = commandLines[.python], leftovers?.isAdopting == true else { return }
        do {
            let made = try Templates(usual: usual, bridge: configuration.bridge)
            try poller.watch(made.descriptor, token: Token.templates)
            templates = made
        } catch {
            throw WorkerError("The worker cannot wait for its executors: \(error)")
        }
    }

    /// Takes the answers of templates, and gives them their next requests.
    func tendTemplates(now: Instant) {
        templates?.readAnswers(now: now)
        if areOrphansDue { endOrphans() }
        templates?.removeUnused(now: now)
        templates?.advance(now: now)
    }

    /// - Parameter adapt: turns the command line for the worker's own environment into that for this one.
    func start(
        _ executor: ExecutorIndex, _ kind: ExecutorKind, in environment: EnvironmentID, worker: SessionID,
        _ poller: borrowing Poller, now: Instant, adapt: (ExecutorCommandLine) -> ExecutorCommandLine
    ) throws(PosixError) {
        generations &+= 1
        while processes.count <= executor.int { processes.append(nil) }
        processes[executor.int] = nil
        let child: any ExecutorChild
        if let usual = commandLines[kind] {
            let system = try SystemChild(adapt(usual), generation: generations)
            if kind == .python, let templates {
                templates.start(system.process, now: now)
            } else {
                try system.process.spawnOrThrow()
            }
            child = system
        } else if let simulation {
            child = simulation.startExecutor(executor, kind)
        } else {
            preconditionFailure("the core starts only what the worker offers")
        }
        let process = ExecutorProcess(
            executor, kind, in: environment, generation: generations, child,
            knownAs: commandLines[kind]?.arguments.joined(separator: " ") ?? "", now: now)
        try poller.watch(process.child.descriptors.socket, token: Token.socket(process))
        try poller.watch(process.child.descriptors.end, token: Token.end(process))
        processes[executor.int] = process
        watch(process, writable: false, poller)
        let fields = [
            Field("wire", .unsigned(UInt64(ProtocolVersion.current))), ProtocolVersion.releaseField,
            Field("worker", .unsigned(worker.rawValue)),
            Field("bridge", .string(configuration.bridge)),
            Field("memory_max", .unsigned(configuration.executorMemoryMax ?? 0)),
        ]
        process.write(.greeting) { body in
            body.uint32(UInt32(fields.count))
            body.uint32(0)
            body.fields(fields)
        }
    }

    func noteStartError(_ why: String, of executor: ExecutorIndex) { startErrors[executor] = why }

    /// Returns false if it has another protocol number.
    func noteReady(_ process: ExecutorProcess, _ fields: [Field], now: Instant) -> Bool {
        process.fields = fields
        let spoken = fields["wire"]?.unsigned ?? 0
        guard spoken == ProtocolVersion.current else {
            let failure = ProtocolVersion.mismatch(
                process.command, speaks: spoken, release: fields["release"]?.string, own: "the worker")
            process.failure = failure
            process.kill(because: failure)
            return false
        }
        if process.environment == .own { offers[process.kind] = fields }
        startTimer.recordNanoseconds((now - process.startedAt).nanoseconds)
        return true
    }

    // MARK: Sockets

    /// - Parameter take: handles the records that are complete, and returns false to end the reading.
    func read(_ process: ExecutorProcess, _ poller: borrowing Poller, now: Instant, take: () -> Bool) {
        guard !process.isClosed else { return }
        for _ in 0..<Self.readsPerTurnMax {
            switch try? process.child.read(into: &process.input) {
            case .bytes: guard take(), !process.input.hasRoom else { return }
            case .wouldBlock: return
            // The socket of a process that dies with unread input is reset. Its end will show why.
            case .endOfFile, nil: return close(process, poller, now: now)
            }
        }
    }

    /// Divides the bytes among the executors that have returned large values. The others keep no segments.
    func limitSpareSegments(to bytes: Int) {
        var writers = 0
        for case let process? in processes where process.input.hasPassedSegment { writers += 1 }
        guard writers > 0 else { return }
        let share = SpareSegments.rounded(bytes / writers)
        for case let process? in processes where process.input.hasPassedSegment {
            guard process.spareLimit != share else { continue }
            process.spareLimit = share
            process.write(.spareLimit) { $0.uint64(UInt64(share)) }
        }
    }

    func flush(_ poller: borrowing Poller) {
        for case let process? in processes where !process.output.isEmpty { flush(process, poller) }
    }

    func flush(_ process: ExecutorProcess, _ poller: borrowing Poller) {
        // If the socket is closed, the end of the process will show why.
        guard !process.isClosed, let isComplete = try? process.child.flush(&process.output) else {
            return process.output.removeAll()
        }
        watch(process, writable: !isComplete, poller)
    }

    /// Stops reading while the scheduler accepts no results. Executors block when their sockets are full.
    func pause(_ isBlocked: Bool, _ poller: borrowing Poller) {
        guard isBlocked != isPaused else { return }
        isPaused = isBlocked
        for process in livingWithDetached { watch(process, writable: !process.output.isEmpty, poller) }
    }

    private func watch(_ process: ExecutorProcess, writable: Bool, _ poller: borrowing Poller) {
        var interest: Poller.Readiness = isPaused ? [] : .readable
        if writable { interest.insert(.writable) }
        guard process.interest != interest, !process.isClosed else { return }
        do {
            try poller.change(process.child.descriptors.socket, to: interest, token: Token.socket(process))
            process.interest = interest
        } catch {
            logger.error("an executor cannot be watched", metadata: ["why": "\(error)"])
        }
    }

    /// Ends the reading. Usually the process is about to end; otherwise it is killed.
    func close(_ process: ExecutorProcess, _ poller: borrowing Poller, now: Instant) {
        guard !process.isClosed else { return }
        process.isClosed = true
        if !process.isEnding { process.closeDeadline = now + Self.endTimeout }
        do { try poller.unwatch(process.child.descriptors.socket) } catch {
            logger.error("an executor's socket cannot be unwatched", metadata: ["why": "\(error)"])
        }
    }

    // MARK: Ending

    /// Asks an idle executor to end by itself, so that exit handlers of its libraries run. It is killed
    /// after a timeout, which a Python executor extends when it begins to end.
    func retire(_ executor: ExecutorIndex, isOutdated: Bool, now: Instant) {
        guard let process = self[executor], !process.isEnding else { return }
        process.isRetired = true
        let isReplaced = isOutdated && !process.isClosed
        process.isReplaced = isReplaced
        process.closeDeadline = now + (isReplaced ? Limits.replacedExecutorKept : Self.endTimeout)
        process.write(.shutdown, flags: isReplaced ? 1 : 0)
    }

    /// Takes the slots from processes that end slowly, and returns their executors, which count as dead.
    func detachSlow(_ core: borrowing WorkerStateMachine, now: Instant) -> [ExecutorIndex] {
        var freed: [ExecutorIndex] = []
        for case let process? in processes where process.detachAt <= now {
            process.detachAt = .distantFuture
            guard process.status == nil, core.occupiesSlot(process.index) else { continue }
            // Its devices are only free when it has really ended.
            guard detached.count < Limits.detachedExecutorsMax, !core.holdsDevices(process.index) else {
                continue
            }
            process.isDetached = true
            detached.append(process)
            processes[process.index.int] = nil
            freed.append(process.index)
        }
        return freed
    }

    /// Kills a process whose `closeDeadline` has come.
    func killOverdue(_ process: ExecutorProcess) {
        process.closeDeadline = .distantFuture
        let why =
            !process.isEnding
            ? "it closed its worker's socket and did not end"
            : process.isHurried
                ? "it was killed, because its actor was killed and it did not exit at once"
                : "it was killed, because it did not exit within ISTHMUS_EXIT_TIMEOUT"
        process.kill(because: why)
    }

    /// Kills the processes that should have ended or use too much memory, and returns the news for the core.
    func enforceLimits(_ core: borrowing WorkerStateMachine, now: Instant) -> [Event] {
        var events: [Event] = []
        for case let process? in processes where process.closeDeadline <= now {
            killOverdue(process)
            events.append(.executorBroke(process.index))
        }
        for process in detached where process.closeDeadline <= now { killOverdue(process) }
        guard now >= memoryAt else { return events }
        memoryAt = now + Limits.memoryPollInterval
        guard let limit = configuration.executorMemoryMax, core.attemptCount > 0 else { return events }
        core.busyExecutors(into: &busy)
        for executor in busy {
            guard let process = self[executor], process.status == nil else { continue }
            let bytes = process.residentBytesOfTree
            guard bytes > limit else { continue }
            process.kill(
                because: "it used \(bytes >> 20) MiB of resident memory, its limit is \(limit >> 20) MiB")
            events.append(.memoryExceeded(executor))
        }
        return events
    }

    /// Returns whether the process has just ended. Then `take` has got all that it wrote, as in `read`.
    func reap(_ process: ExecutorProcess, _ poller: borrowing Poller, now: Instant, take: () -> Bool) -> Bool
    {
        guard process.status == nil else { return false }
        do {
            guard let status = try process.child.reap() else { return false }
            readRest(of: process, take: take)
            process.status = status
        } catch {
            logger.error("an executor cannot be waited for", metadata: ["why": "\(error)"])
            process.status = .signal(9)
        }
        process.explainEnd()
        process.reportTroubleAtEnd(to: logger)
        if process.isDetached {
            detached.removeAll { $0 === process }
        } else {
            startErrors[process.index] =
                process.fields.isEmpty || process.activity == .nothing ? process.startFailure : nil
        }
        close(process, poller, now: now)
        process.closeDeadline = .distantFuture
        do { try poller.unwatch(process.child.descriptors.end) } catch {
            logger.error("an executor's process cannot be unwatched", metadata: ["why": "\(error)"])
        }
        return true
    }

    private func readRest(of process: ExecutorProcess, take: () -> Bool) {
        // The process has ended, so an error only means that its socket has nothing more.
        while !process.isClosed, case .bytes? = try? process.child.read(into: &process.input) {
            guard take() else { return }
        }
        let unwritten = process.unwrittenResults()
        guard !unwritten.isEmpty else { return }
        process.input.restart(with: unwritten)
        _ = take()
    }

    func reportEnd(of process: ExecutorProcess, over link: OutgoingLink) {
        access.ended(process, tellingOver: link)
        if !process.isRetired { lostCounter.increment() }
        var told: Logger.Metadata = ["executor": "\(process.index.rawValue)", "pid": "\(process.processID)"]
        if let status = process.status { told["how"] = "\(status)" }
        if let why = process.killed ?? process.failure { told["why"] = "\(why)" }
        logger.log(level: process.isRetired ? .info : .warning, "an executor ended", metadata: told)
        endOrphans()
    }

    func endOrphans() {
        // An executor that has just been forked would be taken for an orphan.
        areOrphansDue = templates?.isForking == true
        if !areOrphansDue { leftovers?.end(besides: livingWithDetached) }
    }

    /// Asks all executors to end. Idle Python executors get the time for an orderly end.
    func askAllToEnd(_ core: borrowing WorkerStateMachine, now: Instant) {
        core.busyExecutors(into: &busy)
        let working = busy.filter { !core.hasIdleHost($0) }
        for process in living where !process.isEnding {
            process.write(.shutdown)
            guard simulation == nil, !process.fields.isEmpty, !working.contains(process.index) else {
                continue
            }
            // The tasks that a replaced one waits for may never end now.
            if process.kind == .python, !process.isReplaced {
                process.beginEnding(now: now)
            } else {
                process.closeDeadline = min(process.closeDeadline, now + Limits.exitHandlersAtStop)
            }
        }
    }

    /// A template would go on with a fork that nobody needs any more.
    func endTemplates() { templates = nil }

    /// Makes sure that no executor, and no process started by one, outlives the worker.
    func killAll() {
        for case let process? in processes { process.kill(because: "its worker ends") }
        for process in detached { process.kill(because: "its worker ends") }
        (processes, detached) = ([], [])
        endTemplates()
        leftovers?.endAll()
    }

    // MARK: Services

    /// Answers the service of access or that of restarts. Both may find processes outdated.
    /// - Parameter outdate: tells the core, and returns whether that replaces the process.
    func take(
        _ message: ServiceMessage, actors: Int, over link: OutgoingLink, parts: RunningParts, now: Instant,
        outdate: (ExecutorIndex) -> Bool
    ) throws(WireError) {
        guard message.service == AccessNote.service else {
            let last = restarts.last
            let answer = try restarts.take(message, processes, actors: actors, now: now, outdate: outdate)
            if restarts.last != last { templates?.outdate() }
            return parts.answerRestart(with: answer.bytes)
        }
        for stale in access.take(try AccessNote(decoding: message), livingWithDetached, answeringOver: link) {
            _ = outdate(stale)
        }
    }
}
