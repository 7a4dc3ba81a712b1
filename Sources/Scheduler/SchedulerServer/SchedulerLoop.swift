// The loop of the scheduler. Each turn takes all waiting frames and passes them to the core, lets the core
// decide once, runs the resulting actions, and flushes. Then the loop sleeps. The core makes the decisions,
// and the acceptor moves the bytes. Everything between them is in extensions of this type, in the folders:
//
//     Incoming/  converts records of peers to events of the core, and stores their payloads in the tables
//     Tables/    what the server stores in addition to the core, by the core's handles
//     Actions/   converts actions of the core to records for peers
//     Objects/   large values, which stay in the stores of workers
//     State/     what the store keeps, and how a standby takes over with it
//     Batches/   sessions that are kept without their clients
//     Hosting/   the hook for the services, which stand beside the scheduler
//     Control/   answers the requests of operators
//     Watching/  the hook for the monitor
//     Scaling/   the hook for the autoscaler

import Logging
import ObjectStore
import Posix
package import SchedulerCore
package import SessionTransport
package import StateStore
package import TaskModel
import Wire

/// The state of the loop. It is only used on the loop's thread.
package struct SchedulerLoop: ~Copyable {
    package var configuration: SchedulerConfiguration
    let acceptor: Acceptor
    let mailbox: Mailbox<ControlRequest>
    let signal: StopSignal
    let logger: Logger
    let startedAt: Instant

    package var core: Scheduler
    let state: StateLog
    var leadership = Leadership()
    package weak var observer: (any SchedulerObserver)?
    var recordedUpTo: UInt64 = 0
    /// The actions that are pending, in order. `running` contains those that are being performed.
    var actions: [Action] = []
    var running: [Action] = []

    var peers = PeerTable()
    /// Clients that may have deferred outcomes, and whose links may accept records again.
    var unblockedClients: [ClientPeer] = []
    /// Peers that have left in this turn.
    var closedPeers: [Peer] = []
    var returning = ReturningPeers()
    var batches = BatchTable()
    let hosting: ServiceHosting
    var tasks = TaskSlab()
    var arguments: KeptArguments
    var functions: FunctionTable
    var requirements = RequirementTable()
    var backends = BackendTable()
    var outputs = OutputHistory()
    /// Nil for a scheduler without a store. `hasObjects` is true from the first object on.
    var objects: ObjectTables?
    var hasObjects = false
    let objectBytesMin: Int
    /// The workers that died while a task was running on them, or may have been running. There are at most
    /// `Limits.workerLossesMax` per task.
    var blames: [TaskID: [Blame]] = [:]
    /// Workers that are considered dead, by the id of their process, in case they rejoin.
    var departed = BoundedTable<UInt64, WorkerHandle>(capacity: Limits.departedWorkersKeptMax)
    /// The names that ended tasks were given by an option. They are kept as long as the core's history,
    /// which contains only the numbers of functions. The options themselves are dropped with their session.
    var endedNames = BoundedTable<TaskID, String>(capacity: Limits.endedTasksKeptMax)
    /// Peers for which batched records are written at the end of the turn.
    var dirtyClients: [ClientPeer] = []
    var dirtyWorkers: [WorkerPeer] = []
    /// When the delayed `accepted` records are sent, even if there is no other record to send them with.
    var acceptDue = Instant.distantFuture
    /// Whether the mailbox may contain requests.
    private var mayHaveRequests = true

    var counters = ServerCounters()
    var meters = SchedulerMeters()
    var backendMeters = BackendMeters()
    var admissionLog = AdmissionLog()
    var watchers = Watchers()
    var feed: TaskFeed?
    var watch = WorkerWatch()
    var pools = PoolNotes()
    var requests: [ControlRequest] = []
    var stop = StopProgress.serving
    /// The number of frames in both directions at the last turn. If it has changed, there is something to
    /// report.
    var framesSeen: UInt64 = 0
    var now: Instant

    /// These buffers are reused, so that the loop does not allocate.
    var sequences: [UInt64] = []
    /// The values for the next `assign`, in order.
    var supplied: [SuppliedValue] = []

    init(
        configuration: SchedulerConfiguration, acceptor: Acceptor, mailbox: Mailbox<ControlRequest>,
        signal: StopSignal, logger: Logger, store: any CommitStore, now: Instant
    ) {
        state = StateLog(store, CommitWriter(configuration))
        hosting = ServiceHosting(configuration, state)
        var settings = configuration.core
        settings.keepsFacts = state.isDurable
        settings.lineageBytesMax = min(
            settings.lineageBytesMax, configuration.objects.memoryMax / Limits.lineageShare)
        objectBytesMin = configuration.objects.objectBytesMin
        arguments = KeptArguments(objectBytesMin: objectBytesMin)
        core = Scheduler(settings)
        functions = FunctionTable(freedMin: configuration.functionsRemovedMin)
        self.configuration = configuration
        self.acceptor = acceptor
        self.mailbox = mailbox
        self.signal = signal
        self.logger = logger
        self.now = now
        startedAt = now
        acceptor.standBy(now: now)
        for offer in configuration.expected { expect(offer) }
    }

    /// What stands for the descriptors of the loop in the result of `Acceptor.wait`.
    static var mailboxBit: Int { 0 }
    private static var storeBit: Int { 1 }
    static var stateBit: Int { 2 }

    /// Runs until a requested stop is complete, or this scheduler is retired. The caller has let the acceptor
    /// watch the mailbox and the store of the state, which outlive it.
    /// - Parameter ready: called once, when the state has turned out to be usable.
    mutating func run(ready: () -> Void) throws(PosixError) {
        var isReady = false
        if let objects { try acceptor.watch(objects.store.pollDescriptor, bit: Self.storeBit) }
        while !stop.isDone, !isRetired {
            turn(at: MonotonicClock.now)
            if !isReady, !isRetired, !isReadingJournal {
                isReady = true
                ready()
            }
            now = MonotonicClock.now
            let wakeUp = wakeUp
            if wakeUp > now {
                let readable = try acceptor.wait(until: wakeUp, now: now)
                mayHaveRequests = readable & 1 << Self.mailboxBit != 0
                if readable & 1 << Self.storeBit != 0 {
                    objectsInUse?.store.noteInput()
                    if !hasObjects || !isLeader { objects?.store.dropSealedRequests() }
                }
            } else {
                mayHaveRequests = true
                objectsInUse?.store.noteInput()
            }
        }
        watchers.finish()
        for guest in hosting.guests.values { guest.finish() }
    }

    /// Closes the mailbox, and lets all unanswered requests fail.
    static func close(_ mailbox: Mailbox<ControlRequest>) {
        mailbox.close()
        var unanswered: [ControlRequest] = []
        mailbox.takeAll(into: &unanswered)
        for request in unanswered { request.abandon() }
    }

    /// Runs one turn, without sleeping.
    package mutating func turn(at now: Instant) {
        self.now = now
        counters.turns &+= 1
        takeStateEvents()
        guard leadership.offered == nil else { return }
        while let event = acceptor.next(now: now) { take(event) }
        Outages.follow(in: &self)
        guard isLeader else { return endTurnOfStandby() }
        deliverDeferred()
        if mayHaveRequests { takeRequests() }
        dismissAbsentClients()
        if now >= returning.workersDue { endWaitForWorkers() }
        if batches.isInUse { tendBatches() }
        returning.hasNews = false
        settle()
        if hosting.isInUse, !isRetired { tendServices() }
        if hasObjects { tendObjects() }
        guard !isRetired else { return }
        removeClosedPeers()
        if let objects = objectsInUse { objects.hasNews = false }
        core.decide(now: now, into: &actions)
        settle()
        if hasObjects { tendObjects() }
        if state.isDurable {
            guard !isRetired else { return }
            if actions.isEmpty { storeSnapshotIfWanted() }
            if actions.isEmpty { welcomeRecordedClients() }
            if now >= returning.confirmationDue { confirmOutcomes() }
        }
        if !batches.answers.isEmpty { sendDelayedAnswers() }
        sendLists()
        proceedWithStop()
        acceptor.flush(now: now)
        if core.backendChanges != backendMeters.changesSeen { logBackends() }
        observe()
    }

    private mutating func endTurnOfStandby() {
        if mayHaveRequests, !isRetired { takeRequests() }
        followBatches()
        if signal.isRaised { stop = .done }
        acceptor.flush(now: now)
    }

    /// When the next turn is due.
    package var wakeUp: Instant {
        if leadership.hasNews || isRetired { return .origin }
        guard isLeader else { return min(acceptor.wakeUp, stop.wakeUp) }
        var wakeUp = min(acceptor.wakeUp, core.wakeUp ?? .distantFuture)
        wakeUp = min(wakeUp, stop.wakeUp, meters.wakeUp, min(acceptDue, returning.wakeUp))
        if hosting.isInUse { wakeUp = min(wakeUp, servicesDue) }
        if batches.isInUse { wakeUp = min(wakeUp, batchesDue) }
        return min(wakeUp, objectsInUse?.wakeUp ?? .distantFuture)
    }

    /// Runs all actions of the core, and tells it which records are stored, until neither leads to further
    /// actions.
    mutating func settle() {
        while true {
            runActions()
            if state.commit() { takeStateEvents() }
            guard state.recordedUpTo > recordedUpTo, !isRetired else { return }
            recordedUpTo = state.recordedUpTo
            absorb(.recorded(upTo: recordedUpTo))
        }
    }

    mutating func absorb(_ event: Event) {
        observer?.absorbs(event)
        core.absorb(event, now: now, into: &actions)
    }

    private mutating func take(_ event: AcceptorEvent) {
        switch event {
        case .opened(let transport, let hello):
            open(transport, hello)
        case .received(let transport, let frame):
            receive(frame, from: transport)
        case .resumed(let transport):
            heard(transport)
        case .unblocked(let transport):
            if case .client(let client) = peers[transport] { unblockedClients.append(client) }
        case .lost(let transport):
            leave(transport, .silent)
        case .gone(let transport):
            leave(transport, .gone)
        case .closed(let transport):
            leave(transport, .closed)
        case .troubled(let failure):
            admissionLog.note(failure, logger, now)
        }
    }
}

extension SchedulerLoop {
    /// A scheduler without a thread, operators or a log. The caller runs its turns.
    package init(
        _ configuration: SchedulerConfiguration, acceptor: Acceptor, store: any CommitStore, now: Instant
    ) throws(TransportError) {
        self.init(
            configuration: configuration, acceptor: acceptor, mailbox: try Mailbox(capacity: 1),
            signal: StopSignal(), logger: Logger(label: "", factory: { _ in SwiftLogNoOpLogHandler() }),
            store: store, now: now)
    }

    package mutating func drain(worker: SessionID) { _ = drain(worker) }

    /// The number of tasks whose payloads are kept.
    package var tasksKept: Int { tasks.count }

    /// The size of the results of all batches.
    package var resultBytes: Int { batches.bytes }

    /// The size of the arguments of all unfinished tasks.
    package var argumentBytes: Int { peers.allClients().reduce(0) { $0 + $1.payloadBytes } }
}
