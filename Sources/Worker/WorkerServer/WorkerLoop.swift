import Logging
import ObjectStore
import Posix
import SessionTransport
import TaskModel
import Wire
package import WorkerCore
import ZeroMQ

/// A command from another thread to the loop.
enum WorkerCommand: Sendable {
    /// Return the attempts that have not started, finish the others, then leave.
    case drain
    /// Kill what runs, let idle executors end, and leave.
    case stop
    /// Pass a message of a part on to its service, if there is a scheduler.
    case send(ServiceMessage)
}

/// The single thread of a worker. In each turn it polls the scheduler's connection, the sockets and
/// processes of the executors, and the mailbox; handles everything that is waiting; lets the core decide;
/// performs its actions; and writes.
package final class WorkerLoop {
    /// The state of the worker.
    enum Stage {
        /// Executors are being started. The worker has not contacted the scheduler yet.
        case warming
        case serving
        /// Finishes the attempts that run. They are killed at the deadline.
        case draining(deadline: Instant)
        /// Drained: waits until the scheduler has confirmed that, and other stores keep its objects.
        case handingOver(deadline: Instant, isWaitLogged: Bool = false)
        /// Drained: waits until everything sent is acknowledged and the executors have ended by themselves.
        case leaving(deadline: Instant)
        case ended(wasDraining: Bool)

        var isDraining: Bool {
            switch self {
            case .warming, .serving, .ended(wasDraining: false): false
            case .draining, .handingOver, .leaving, .ended(wasDraining: true): true
            }
        }

        var deadline: Instant {
            switch self {
            case .draining(let deadline), .handingOver(let deadline, _), .leaving(let deadline): deadline
            case .warming, .serving, .ended: .distantFuture
            }
        }
    }

    let configuration: WorkerConfiguration
    let context: Context
    let logger: Logger
    /// A simulated worker has a simulation and no mailbox.
    private let mailbox: Mailbox<WorkerCommand>?
    unowned let simulation: (any WorkerSimulation)?
    let joined: @Sendable () -> Void

    package internal(set) var core: WorkerStateMachine
    var poller: Poller
    var connector: Connector?
    package let link = SchedulerLink()
    let executors: ExecutorPool
    var definitions: KeptDefinitions
    package let values: AttemptValues
    var actions: [Action] = []
    var stage = Stage.warming
    package internal(set) var failure: WorkerError?
    let selfWatch: SelfWatch
    let parts: RunningParts
    let environments: SessionEnvironments
    var now = MonotonicClock.now

    init(
        configuration: WorkerConfiguration, context: Context, logger: Logger,
        mailbox: Mailbox<WorkerCommand>?, simulation: (any WorkerSimulation)? = nil,
        joined: @escaping @Sendable () -> Void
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
        if let why = Devices.whyUnusable(together: configuration.devices) {
            logger.warning("tasks that get gpus of both forms will fail: \(why)")
        }
        executors = try ExecutorPool(configuration, logger: logger, simulation: simulation)
        self.simulation = simulation
        self.configuration = configuration
        self.context = context
        self.logger = logger
        self.mailbox = mailbox
        self.joined = joined
        selfWatch = SelfWatch(configuration, logger: logger)
        parts = RunningParts(configuration.parts, mailbox: mailbox)
        environments = SessionEnvironments(configuration, link: link, logger: logger)
        core = WorkerStateMachine(simulation?.shape ?? configuration.shape)
        definitions = KeptDefinitions(executors: core.executorCount)
        do {
            let store = try simulation?.localStore ?? LocalStore(configuration.objects, cachesCopies: true)
            values = AttemptValues(
                store, link: link, configuration,
                lastObjectNumber: UInt32(truncatingIfNeeded: simulation?.randomNumber() ?? randomUInt64()))
            poller = try Poller(isSimulated: simulation != nil)
            try poller.watch(store.pollDescriptor, token: Token.store)
            if let mailbox { try poller.watch(mailbox.pollDescriptor, token: Token.mailbox) }
        } catch {
            throw WorkerError("The worker cannot wait for its sockets: \(error)")
        }
    }

    var store: LocalStore { values.store }
    var packages: PackageEnvironments { environments.packages }

    /// Runs until the worker has left.
    func run() throws(WorkerError) {
        defer {
            executors.killAll()
            environments.removeFolders()
            parts.stop()
            mailbox?.close()
        }
        try parts.openPorts(of: store, configuration.transfers, scheduler: configuration.scheduler, logger)
        try executors.prepare(poller, adding: parts.adding)
        absorb(.workerStarted)
        runActions()
        executors.flush(poller)
        while true {
            if case .ended = stage { break }
            turn()
            if let failure { throw failure }
        }
        executors.askAllToEnd(core, now: now)
        do { try awaitExecutors() } catch {
            logger.error(
                "executors are killed before they have ended: the worker cannot wait for them",
                metadata: ["why": "\(error)"])
        }
    }

    /// Waits for the executors that end by themselves, and kills the others. Tracers and the like send their
    /// last batch in an exit handler, and for a short program with an embedded cluster, that is all that
    /// they have.
    private func awaitExecutors() throws(PosixError) {
        var waiting = executors.livingWithDetached
        for process in waiting where process.closeDeadline == .distantFuture {
            process.kill(because: "its worker ends")
        }
        waiting.removeAll { $0.closeDeadline == .distantFuture }
        executors.flush(poller)
        executors.endTemplates()
        for process in waiting {
            try executors.ends.watch(process.child.descriptors.end, token: Token.end(process))
            if process.isClosed { continue }
            try executors.ends.watch(process.child.descriptors.socket, token: Token.socket(process))
        }
        while !waiting.isEmpty, !OrderlyEnd.isGivenUp {
            let deadline = waiting.reduce(now + Limits.exitLookInterval) { min($0, $1.closeDeadline) }
            let ready = try executors.ends.wait(until: deadline, now: now)
            now = MonotonicClock.now
            for event in ready {
                guard let process = executors.process(of: event.token), process.status == nil else {
                    continue
                }
                let wasClosed = process.isClosed
                if Token.isEnd(event.token) {
                    _ = executors.reap(process, poller, now: now) { absorbRecords(of: process) }
                } else {
                    executors.read(process, poller, now: now) { absorbRecords(of: process) }
                }
                if process.isClosed, !wasClosed {
                    try executors.ends.unwatch(process.child.descriptors.socket)
                }
                if process.status != nil { try executors.ends.unwatch(process.child.descriptors.end) }
            }
            waiting.removeAll { $0.status != nil }
            for process in waiting where process.closeDeadline <= now { executors.killOverdue(process) }
        }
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
        completeTurn()
    }

    /// The rest of a turn, after the executors have been read.
    func completeTurn() {
        takeCommands()
        takeSchedulerEvents()
        runPeriodicChecks()
        if now >= store.wakeUp { tendStore() }
        writeRemovals()
        core.decide(now: now, into: &actions)
        runActions()
        writeRemovals()
        joinWhenWarm()
        executors.limitSpareSegments(to: store.spareBytesOfExecutors)
        executors.flush(poller)
        connector?.flush(now: now)
        executors.pause(link.outgoing.isBlocked, poller)
        if core.attemptCount > 0 { selfWatch.output.wasBusy = true }
        endWhenLeft()
    }

    func absorb(_ event: Event) {
        core.absorb(event, now: now, into: &actions)
        simulation?.notes(.absorbed(event))
    }

    func wakeUp() -> Instant {
        var wakeUp = min(min(core.wakeUp, link.wakeUp), min(link.reportAt, stage.deadline), store.wakeUp)
        if core.attemptCount > 0 { wakeUp = min(wakeUp, min(executors.memoryAt, selfWatch.output.dueAt)) }
        if selfWatch.output.wasBusy { wakeUp = min(wakeUp, selfWatch.output.dueAt) }
        if let connector { wakeUp = min(wakeUp, connector.wakeUp) }
        return min(
            wakeUp, min(executors.wakeUp, packages.wakeUp, environments.wakeUp), selfWatch.stacks.wakeUp)
    }

    private func take(_ event: Poller.Ready) {
        if event.token == Token.store { return store.noteInput() }
        if event.token == Token.templates { return executors.tendTemplates(now: now) }
        if event.token == Token.packages {
            packages.readKeepers(poller, now: now)
            return tendPackages()
        }
        // The connector and the mailbox are checked in every turn anyway.
        if event.token >= Token.firstOfLoop { return }
        guard let process = executors.process(of: event.token) else { return }
        if Token.isEnd(event.token) {
            absorbEnd(of: process)
        } else {
            if event.readiness.contains(.writable) { executors.flush(process, poller) }
            if event.readiness != .writable {
                executors.read(process, poller, now: now) { absorbRecords(of: process) }
            }
        }
    }

    func takeCommands() {
        var commands: [WorkerCommand] = []
        mailbox?.takeAll(into: &commands)
        for command in commands {
            switch command {
            case .drain:
                logger.info("draining", metadata: ["attempts": "\(core.attemptCount)"])
                drain()
            case .stop:
                end()
            case .send(let message):
                if link.isWelcome, parts.isExpected(message) { link.outgoing.write(message) }
            }
        }
    }

    private func runPeriodicChecks() {
        restartWhenDue()
        for event in executors.enforceLimits(core, now: now) { absorb(event) }
        for executor in executors.detachSlow(core, now: now) where !isLeaving {
            absorb(.executorDied(executor))
        }
        if now >= environments.wakeUp { replaceExecutors(of: environments.takeEnded(now: now)) }
        if now >= packages.wakeUp {
            let unused = packages.endUnused(now: now).flatMap(environments.environments)
            replaceExecutors(of: SessionEnvironments.Unused(environments: Set(unused)))
        }
        if now >= selfWatch.stacks.wakeUp { selfWatch.stacks.advance(now: now, link: link, find: process) }
        if link.takeDueReport(every: configuration.reportInterval, now: now) { report() }
        if now >= selfWatch.output.dueAt {
            selfWatch.output.relay(executors.processes, over: core.attemptCount > 0 ? link : nil, now: now)
        }
    }

    private func report() {
        executors.tendTemplates(now: now)
        executors.endOrphans()
        guard link.takesReports else { return }
        let (snapshot, living) = (core.snapshot(), executors.living)
        let resident = living.reduce(0) { $0 + $1.residentBytes }
        let state = [Field("rss", .unsigned(resident)), Field("draining", .flag(snapshot.isDraining))]
        let usage = simulation == nil ? selfWatch.fields(living, now: now) : []
        link.report(load(snapshot) + state + usage)
    }

    func load(_ snapshot: WorkerSnapshot) -> [Field] {
        let queued = UInt64(snapshot.queued + snapshot.waitingInPipelines + values.waitingCount)
        return [
            Field("running", .unsigned(UInt64(snapshot.running.count))), Field("queued", .unsigned(queued)),
        ]
    }

    // MARK: Leaving

    private static let leaveTimeout = Interval.seconds(2)

    var isLeaving: Bool { if case .leaving = stage { true } else { false } }

    func drain(withTimeout: Bool = true) {
        let deadline = withTimeout ? now + configuration.drainTimeout : stage.deadline
        switch stage {
        case .warming: leave()
        case .serving, .draining: stage = .draining(deadline: deadline)
        case .handingOver(_, let isLogged): stage = .handingOver(deadline: deadline, isWaitLogged: isLogged)
        case .leaving, .ended: break
        }
        parts.drain()
        absorb(.drainRequested)
        for attempt in dropAllWaiting() { link.giveBack(attempt) }
        // The report tells the scheduler that other workers have to take over.
        link.reportSoon(now: now)
    }

    /// Asks all executors to end by themselves, so that exit handlers of their libraries run.
    private func leave() {
        stage = .leaving(deadline: now + Self.leaveTimeout)
        executors.askAllToEnd(core, now: now)
        // This turn may have flushed already, and the next one may only come at the deadline.
        executors.flush(poller)
    }

    private func endWhenLeft() {
        if case .handingOver(let deadline, let isWaitLogged) = stage,
            !link.isWelcome || (link.isDrainConfirmed && !store.keepsObjects && parts.mayStop)
        {
            // It may have to repeat outcomes to the next scheduler.
            if !link.outgoing.retains(.workerFinished) {
                leave()
            } else if !link.isWelcome, !isWaitLogged {
                logger.notice("waiting for a scheduler, because outcomes are not stored yet")
                stage = .handingOver(deadline: deadline, isWaitLogged: true)
            }
        }
        if !isLeaving, now >= stage.deadline {
            logger.warning(
                "running attempts are killed and objects are dropped: the drain has timed out",
                metadata: ["option": "--drain-timeout"]
            )
            leave()
        }
        guard isLeaving else { return }
        // Attempts may also follow a welcome that is still on its way.
        let isDrained =
            connector.map { $0.link.isDrained && (link.isDrainConfirmed || $0.trouble != nil) } ?? true
        if now >= stage.deadline || (isDrained && executors.living.isEmpty) { end() }
    }

    private func end() {
        connector?.close(now: now)
        connector?.flush(now: now)
        stage = .ended(wasDraining: stage.isDraining)
    }
}

/// The poller's tokens: the process that an event belongs to, and whether it is about its socket or its end.
enum Token {
    static let mailbox = UInt64.max
    static let connector = UInt64.max - 1
    static let store = UInt64.max - 2
    static let packages = UInt64.max - 3
    static let templates = UInt64.max - 4
    static let firstOfLoop = UInt64.max - 4

    static func socket(_ process: ExecutorProcess) -> UInt64 {
        UInt64(process.generation) << 20 | UInt64(process.index.rawValue) << 1
    }
    static func end(_ process: ExecutorProcess) -> UInt64 { socket(process) | 1 }
    static func place(_ token: UInt64) -> ExecutorIndex { ExecutorIndex(Int(token >> 1 & 0xffff)) }
    static func generation(_ token: UInt64) -> UInt32 { UInt32(truncatingIfNeeded: token >> 20) }
    static func isEnd(_ token: UInt64) -> Bool { token & 1 == 1 }
}
