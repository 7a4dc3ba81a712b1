import Logging
import Metrics
import ObjectCore
import ObjectStore
import Posix
import SessionTransport
import TaskModel
import Wire
import WorkerCore
import ZeroMQ

/// A command from another thread to the loop.
enum WorkerCommand: Sendable {
    /// Return the attempts that have not started, finish the others, then leave.
    case drain
    /// Kill everything and leave at once.
    case stop
    /// Pass a message of a part on to its service, if there is a scheduler.
    case send(ServiceMessage)
}

/// The payload of an attempt. It is stored under the same index as the attempt in the core.
struct AttemptPayload {
    var frame: ReceivedFrame?
    var record: Record
    var function: FunctionRow
    /// The held values and the objects that it refers to, each in order.
    var values: [StoredValue] = []
    var objects: [StoredValue] = []
    /// Its room in the store, of which so much is for its result.
    var claim: ClaimID?
    var resultBytes = 0
    var handle: AttemptHandle?

    /// Drops the bytes, and returns what else has to be released.
    mutating func release() -> (claim: ClaimID?, function: FunctionRow) {
        frame = nil
        if !values.isEmpty { values = [] }
        if !objects.isEmpty { objects = [] }
        return (claim.take(), function)
    }
}

/// The single thread of a worker. In each turn it polls the scheduler's connection, the sockets and
/// processes of the executors, and the mailbox; handles everything that is waiting; lets the core decide;
/// performs its actions; and writes.
final class WorkerLoop {
    /// The state of the worker.
    enum Stage {
        /// Executors are being started. The worker has not contacted the scheduler yet.
        case warming
        case serving
        /// Drained: waits until the scheduler has confirmed that, and other stores keep its objects.
        case handingOver
        /// Drained: waits until everything sent is acknowledged and the executors have ended by themselves.
        case leaving(deadline: Instant)
        case ended
    }

    let configuration: WorkerConfiguration
    let context: Context
    let logger: Logger
    let mailbox: Mailbox<WorkerCommand>
    let joined: @Sendable () -> Void

    var core: WorkerStateMachine
    var poller: Poller
    var connector: Connector?
    var commandLines: [ExecutorKind: ExecutorCommandLine] = [:]
    var processes: [ExecutorProcess?]
    var generations: UInt32 = 0
    /// Identifies this process across sessions, so that the scheduler recognises a worker that rejoins.
    let processToken: UInt64
    var payloads: [AttemptPayload] = []
    var definitions: Definitions
    var keptDefinitions = KeptDefinitions()
    var needs: [Definitions.Need] = []
    var removals: [Definitions.Removal] = []
    var heldValues = HeldValues()
    let store: LocalStore
    /// Whether the scheduler takes references to objects.
    var storesValues = false
    /// Begins at random, so that two workers that run the same task name their results differently.
    var lastObjectNumber = UInt32(truncatingIfNeeded: randomUInt64())
    var waiting: [ClaimID: WaitingAttempt] = [:]
    var waitingClaims: [AttemptID: ClaimID] = [:]
    var heldBackGuests = HeldBackGuests()
    var resultSizes = ResultSizes()
    var actions: [Action] = []
    var commands: [WorkerCommand] = []
    var stage = Stage.warming
    var failure: WorkerError?
    var isPaused = false
    var isWelcome = false
    /// Whether the scheduler has said that it sends no more attempts in this session.
    var isDrainConfirmed = false
    var isWaitForStoreLogged = false
    /// The epoch of the last welcome, and that of the last scheduler which knew all attempts that are here.
    var epoch = Epoch(0)
    var adoptedIn = Epoch(0)
    /// Whether the scheduler has not yet answered which attempts of an earlier one it adopts.
    var awaitsAdoption = false
    /// The attempts that it has not adopted. Their outcomes are not repeated for the next one.
    var disowned: Set<AttemptID> = []
    /// The last reason for a missing connection that was logged.
    var loggedTrouble: String?
    var troubleLogAt = Instant.origin
    var isDraining = false
    var drainDeadline = Instant.distantFuture
    var restartAt = Instant.distantFuture
    var giveUpAt = Instant.distantFuture
    var reportAt = Instant.distantFuture
    var memoryAt = Instant.distantFuture
    let selfWatch: SelfWatch
    let parts: RunningParts
    var access: ExecutorAccess
    var restarts = ExecutorRestarts()
    let packages = PackageEnvironments()
    var busy: [ExecutorIndex] = []
    var now = MonotonicClock.now

    let finishedCounter = Counter(label: "isthmus_worker_attempts_finished")
    let executorsLostCounter = Counter(label: "isthmus_worker_executors_lost")
    let executorStart = Metrics.Timer(label: "isthmus_worker_executor_start")

    init(
        configuration: WorkerConfiguration, context: Context, logger: Logger,
        mailbox: Mailbox<WorkerCommand>, joined: @escaping @Sendable () -> Void
    ) throws(WorkerError) {
        guard configuration.slots > 0, configuration.slots <= Limits.slotsPerWorkerMax else {
            throw WorkerError(
                "A worker has 1 to \(Limits.slotsPerWorkerMax) slots, not \(configuration.slots).")
        }
        guard configuration.python != nil || configuration.swift != nil || configuration.commands else {
            throw WorkerError(
                "A worker needs a python or a Swift executable: give --python or --swift, or --commands.")
        }
        guard configuration.devices.count <= Limits.devicesPerWorkerMax else {
            throw WorkerError("A worker has at most \(Limits.devicesPerWorkerMax) gpus.")
        }
        access = try ExecutorAccess(configuration)
        self.configuration = configuration
        self.context = context
        self.logger = logger
        self.mailbox = mailbox
        self.joined = joined
        processToken = configuration.processToken ?? randomUInt64()
        selfWatch = SelfWatch(configuration, logger: logger)
        parts = RunningParts(configuration.parts, mailbox: mailbox)
        core = WorkerStateMachine(configuration.shape)
        processes = Array(repeating: nil, count: core.executorCount)
        definitions = Definitions(executors: core.executorCount)
        do {
            store = try LocalStore(configuration.objects, cachesCopies: true)
            poller = try Poller()
            try poller.watch(store.pollDescriptor, token: Token.store)
            try poller.watch(mailbox.pollDescriptor, token: Token.mailbox)
        } catch {
            throw WorkerError("The worker cannot wait for its sockets: \(error)")
        }
    }

    /// Runs until the worker has left.
    func run() throws(WorkerError) {
        defer { endProcesses() }
        adoptOrphans()
        try listenForTransfers()
        for part in configuration.parts { try part.openPorts(host: parts.host) }
        try prepareExecutors()
        core.absorb(.workerStarted, now: now, into: &actions)
        runActions()
        flushExecutors()
        while true {
            if case .ended = stage { break }
            turn()
            if let failure { throw failure }
        }
        runExitHandlers()
    }

    private func turn() {
        let ready: [Poller.Ready]
        do {
            ready = try poller.wait(until: wakeUp(), now: now)
        } catch {
            failure = WorkerError("The worker cannot wait for its sockets: \(error)")
            return
        }
        now = MonotonicClock.now
        for event in ready { take(event) }
        takeCommands()
        takeSchedulerEvents()
        noteTrouble()
        runPeriodicChecks()
        if now >= store.wakeUp { tendStore() }
        writeRemovals()
        core.decide(now: now, into: &actions)
        runActions()
        writeRemovals()
        joinWhenWarm()
        flushExecutors()
        connector?.flush(now: now)
        pauseOrResume()
        endWhenLeft()
    }

    private func wakeUp() -> Instant {
        var wakeUp = min(min(core.wakeUp, restartAt), min(reportAt, drainDeadline), giveUpAt, store.wakeUp)
        if core.attemptCount > 0 { wakeUp = min(wakeUp, min(memoryAt, selfWatch.output.dueAt)) }
        if let connector { wakeUp = min(wakeUp, connector.wakeUp) }
        for case let process? in processes { wakeUp = min(wakeUp, process.closeDeadline) }
        if case .leaving(let deadline) = stage { wakeUp = min(wakeUp, deadline) }
        return min(wakeUp, packages.wakeUp)
    }

    private func take(_ event: Poller.Ready) {
        if event.token == Token.store { return store.noteInput() }
        if event.token == Token.packages { return packages.readKeepers(self) }
        // The connector and the mailbox are checked in every turn anyway.
        if event.token >= Token.firstOfLoop { return }
        let place = Token.place(event.token)
        guard let process = processes[place], process.generation == Token.generation(event.token) else {
            return
        }
        if Token.isEnd(event.token) {
            absorbEnd(of: process)
        } else {
            if event.readiness.contains(.writable) { flush(process) }
            if event.readiness != .writable { absorbInput(of: process) }
        }
    }

    func takeCommands() {
        mailbox.takeAll(into: &commands)
        for command in commands {
            switch command {
            case .drain:
                logger.info("draining", metadata: ["attempts": "\(core.attemptCount)"])
                drain()
                if case .warming = stage { leave() }
            case .stop:
                connector?.close(now: now)
                connector?.flush(now: now)
                stage = .ended
            case .send(let message):
                if isWelcome, parts.isExpected(message) { connector?.link.write(message) }
            }
        }
        commands.removeAll(keepingCapacity: true)
    }

    // MARK: Leaving

    private static let leaveTimeout = Interval.seconds(2)

    func drain(withTimeout: Bool = true) {
        isDraining = true
        parts.drain()
        if withTimeout { drainDeadline = now + configuration.drainTimeout }
        core.absorb(.drainRequested, now: now, into: &actions)
        for attempt in dropAllWaiting() { writeAttempt(.returned, attempt) }
        // The report tells the scheduler that other workers have to take over.
        if isWelcome { reportAt = now }
    }

    /// Asks all executors to end by themselves, so that exit handlers of their libraries run.
    func leave() {
        stage = .leaving(deadline: now + Self.leaveTimeout)
        drainDeadline = .distantFuture
        for case let process? in processes where !process.isClosed {
            let body = process.output.tail.beginRecord(.shutdown)
            process.output.tail.endRecord(body)
        }
    }

    private func endWhenLeft() {
        if case .handingOver = stage, !isWelcome || (isDrainConfirmed && !store.keepsObjects && parts.mayStop)
        {
            if !waitsForStore() { leave() }
        }
        if now >= drainDeadline {
            logger.warning(
                "running attempts are killed and objects are dropped: the drain has timed out",
                metadata: ["option": "--drain-timeout"]
            )
            leave()
        }
        guard case .leaving(let deadline) = stage else { return }
        // Attempts may also follow a welcome that is still on its way.
        let isDrained = connector.map { $0.link.isDrained && (isDrainConfirmed || $0.trouble != nil) } ?? true
        let isAlone = !processes.contains { $0 != nil && $0?.status == nil }
        guard now >= deadline || (isDrained && isAlone) else { return }
        connector?.close(now: now)
        connector?.flush(now: now)
        stage = .ended
    }

    /// Makes sure that no executor, and no process started by one, outlives the loop.
    private func endProcesses() {
        for case let process? in processes { process.kill(because: "its worker ends") }
        processes.removeAll()
        endAllOrphans()
        parts.stop()
        mailbox.close()
    }
}

/// The poller's tokens: the process that an event belongs to, and whether it is about its socket or its end.
enum Token {
    static let mailbox = UInt64.max
    static let connector = UInt64.max - 1
    static let store = UInt64.max - 2
    static let packages = UInt64.max - 3
    static let firstOfLoop = UInt64.max - 3

    static func socket(_ process: ExecutorProcess) -> UInt64 {
        UInt64(process.generation) << 20 | UInt64(process.index.rawValue) << 1
    }
    static func end(_ process: ExecutorProcess) -> UInt64 { socket(process) | 1 }
    static func place(_ token: UInt64) -> Int { Int(token >> 1 & 0xffff) }
    static func generation(_ token: UInt64) -> UInt32 { UInt32(truncatingIfNeeded: token >> 20) }
    static func isEnd(_ token: UInt64) -> Bool { token & 1 == 1 }
}
