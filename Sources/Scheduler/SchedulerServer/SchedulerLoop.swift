// The loop of the scheduler. Each turn takes all waiting frames and passes them to the core, lets the core
// decide once, runs the resulting actions, and flushes. Then the loop sleeps. The core makes the decisions,
// and the acceptor moves the bytes. Everything between them is done by parts (see `Part`), in the folders:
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

import ChunkTransport
import Logging
import ObjectCore
package import ObjectStore
import Posix
package import SchedulerCore
import Services
package import SessionTransport
package import StateStore
package import TaskModel

/// Makes the parts, and gives them their turns. It is only used on one thread.
package struct SchedulerLoop: ~Copyable {
    private let tables: Tables
    private let acceptor: Acceptor
    private let leadership: Leadership
    private let recovery: Recovery
    private let input: PeerInput
    private let outcomes: OutcomeWriter
    private let outbox: Outbox
    private let results: BatchResults
    private let hosting: ServiceHosting
    private let jobs: JobSessions
    private let objects: ObjectTables
    private let traffic: StoreTraffic
    private let shutdown: Shutdown
    private let telemetry: Telemetry
    private let desk: ControlDesk

    init(
        configuration: SchedulerConfiguration, acceptor: Acceptor, mailbox: Mailbox<ControlRequest>,
        signal: StopSignal, logger: Logger, store: any CommitStore, trouble: String?, now: Instant
    ) {
        let state = StateLog(store, CommitWriter(configuration))
        tables = Tables(configuration, logger, keepsFacts: state.isDurable, now: now)
        (self.acceptor, leadership, objects) = (acceptor, Leadership(trouble: trouble), ObjectTables(tables))
        let (requirements, backends, history) = (RequirementTable(), BackendTable(), TaskHistory(tables))
        let (losses, suspensions) = (WorkerLosses(tables), SuspendRequests(tables, state))
        telemetry = Telemetry(tables, acceptor, backends, history)
        outbox = Outbox(tables, backends, telemetry)
        let placements = Placements(tables, leadership, requirements, backends)
        let definitions = Definitions(tables, leadership, requirements)
        let (causes, tickets) = (Causes(tables, objects, losses), Tickets(tables, objects, telemetry))
        let (chunks, actors) = (ChunkSender(tables, objects, outbox, tickets), ActorDirectory(tables, causes))
        let payloads = Payloads(tables, objects, telemetry, definitions, actors)
        let lineages = Lineages(tables, objects, outbox, definitions, causes)
        results = BatchResults(tables, state, leadership, objects, payloads)
        let readers = BatchReaders(tables, objects, outbox, definitions, causes, payloads, results)
        let inspector = Inspector(
            tables, acceptor, state, leadership, requirements, backends, objects, history, telemetry)
        hosting = ServiceHosting(tables, state, objects, causes, actors, inspector)
        outcomes = OutcomeWriter(tables, objects, outbox, causes, results, readers, chunks, hosting)
        let values = ClientValues(tables, objects, payloads, lineages, tickets, chunks, outcomes)
        let assigner = AssignWriter(tables, objects, telemetry, outbox, definitions, payloads, lineages)
        let staging = Staging(tables, objects, placements, definitions, assigner)
        let ends = AttemptEnds(
            tables, leadership, requirements, objects, history, telemetry, placements, payloads, lineages,
            results, staging, DirectCalls(tables, leadership, outbox, assigner))
        traffic = StoreTraffic(
            tables, state, objects, telemetry, readers, chunks, outcomes, values, staging, ends)
        let shortages = Shortages(tables, requirements, backends, placements)
        let explainer = Explainer(
            tables, leadership, requirements, backends, objects, history, placements, actors, ends, shortages,
            inspector)
        let recorder = Recorder(tables, state, leadership, backends, objects, results, hosting)
        let runner = ActionRunner(
            tables, objects, history, telemetry, losses, outbox, definitions, causes, actors, payloads,
            lineages, results, readers, outcomes, assigner, staging, ends, traffic, shortages, recorder,
            hosting)
        let departures = Departures(tables, state, objects, telemetry, losses, definitions, chunks, hosting)
        let batches = LeftSessions(
            tables, acceptor, state, telemetry, definitions, results, hosting, runner, departures)
        let returning = ReturningWorkers(
            tables, acceptor, state, leadership, objects, outbox, ends, departures, batches)
        let watch = WorkerWatch(tables, acceptor, state, leadership)
        let joining = Joining(
            tables, acceptor, state, leadership, objects, telemetry, losses, outbox, placements, results,
            hosting, departures, batches, returning, watch)
        let batchRequests = BatchRequests(tables, state, results, departures)
        let clientRecords = ClientRecords(
            tables, leadership, objects, outbox, placements, definitions, actors, payloads, results, readers,
            chunks, outcomes, values, ends, shortages, hosting, batchRequests, suspensions)
        let workerRecords = WorkerRecords(
            tables, history, telemetry, outbox, ends, traffic, hosting, batches, returning, watch)
        input = PeerInput(
            tables, acceptor, telemetry, outcomes, departures, batches, returning, watch, joining,
            clientRecords, workerRecords, ends.direct)
        jobs = JobSessions(tables, state, hosting, departures, clientRecords)
        let restorer = Restorer(
            tables, state, leadership, requirements, backends, objects, placements, definitions, payloads,
            results, values, hosting, recorder, runner, departures, batches)
        recovery = Recovery(
            tables, acceptor, state, leadership, objects, telemetry, readers, values, hosting, recorder,
            runner, departures, batches, batchRequests, returning, joining, jobs, restorer, suspensions)
        shutdown = Shutdown(
            tables, acceptor, signal, state, leadership, objects, telemetry, results, chunks, returning)
        desk = ControlDesk(
            tables, mailbox, leadership, objects, telemetry, placements, inspector, explainer, hosting, watch)
    }

    /// Gives the scheduler a store for objects. Call it before the first turn.
    package func use(_ store: LocalStore) { objects.use(store) }

    package var isLeader: Bool { leadership.isLeader }
    /// Whether this scheduler has to be replaced by a new one.
    package var isRetired: Bool { leadership.isRetired }
    /// Why the store cannot be used. No new scheduler can go on from it.
    package var failure: String? { recovery.failure }
    var unusableCommit: Int? { recovery.unusableCommit }
    var trouble: String? { leadership.trouble }

    /// What stands for the descriptors of the loop in the result of `Acceptor.wait`.
    static var mailboxBit: Int { 0 }
    private static var storeBit: Int { 1 }
    static var stateBit: Int { 2 }

    /// Runs until a requested stop is complete, or this scheduler is retired. The caller has let the acceptor
    /// watch the mailbox and the store of the state, which outlive it.
    /// - Parameter ready: called once, when the state has turned out to be usable.
    mutating func run(ready: () -> Void) throws(PosixError) {
        var (isReady, mayHaveRequests) = (false, true)
        if let store = objects.ownStore { try acceptor.watch(store.pollDescriptor, bit: Self.storeBit) }
        while !shutdown.stop.isDone, !isRetired {
            turn(at: MonotonicClock.now, mayHaveRequests: mayHaveRequests)
            if !isReady, !isRetired, !recovery.isReadingJournal {
                isReady = true
                ready()
            }
            let (now, wakeUp) = (MonotonicClock.now, wakeUp)
            if wakeUp > now {
                let readable = try acceptor.wait(until: wakeUp, now: now)
                mayHaveRequests = readable & 1 << Self.mailboxBit != 0
                tendPort(hasInput: readable & 1 << Self.storeBit != 0, now: now)
            } else {
                mayHaveRequests = true
                tendPort(hasInput: true, now: now)
            }
        }
        telemetry.finishWatchers()
        for guest in hosting.guests.values { guest.finish() }
    }

    /// The store has no turns in a standby, or before the first object. Strangers at its port still need
    /// them.
    private func tendPort(hasInput: Bool, now: Instant) {
        if objects.isInUse, hasInput { objects.store.noteInput() }
        guard !objects.isInUse || !isLeader, let port = objects.ownStore?.port else { return }
        if hasInput || now >= port.wakeUp { port.turn(now: now) }
    }

    /// Runs one turn, without sleeping.
    package mutating func turn(at now: Instant, mayHaveRequests: Bool = true) {
        tables.beginTurn(at: now)
        recovery.takeStateEvents()
        guard recovery.offered == nil else { return }
        input.takeEvents()
        guard isLeader else {
            if mayHaveRequests, !isRetired { desk.takeRequests() }
            results.followBatches()
            shutdown.proceedWithStop()
            return acceptor.flush(now: now)
        }
        outcomes.deliverDeferred()
        if mayHaveRequests { desk.takeRequests() }
        recovery.tendAbsentPeers()
        if results.isInUse { results.dropResults() }
        recovery.settle()
        if hosting.isInUse, !isRetired { tendServices() }
        tendObjects()
        guard !isRetired else { return }
        input.removeClosedPeers()
        tables.decide()
        recovery.settle()
        tendObjects()
        guard !isRetired else { return }
        recovery.endTurn()
        if tables.hasDirectOffers { input.direct.endTurn() }
        outbox.sendLists()
        shutdown.proceedWithStop()
        acceptor.flush(now: now)
        telemetry.observe()
    }

    private func tendServices() {
        hosting.decide(awaitsWorkers: recovery.isWaitingForWorkers)
        recovery.settle()
        guard !isRetired else { return }
        jobs.performEffects()
        recovery.settle()
    }

    /// Lets directory and store work until neither has anything more to do in this turn.
    private func tendObjects() {
        while objects.isInUse, tables.now >= traffic.objectsDue {
            traffic.tend()
            recovery.settle()
        }
    }

    /// When the next turn is due.
    package var wakeUp: Instant {
        if recovery.hasNews || isRetired { return .origin }
        var wakeUp = min(
            acceptor.wakeUp, shutdown.stop.wakeUp, objects.ownStore?.port?.wakeUp ?? .distantFuture)
        guard isLeader else { return wakeUp }
        if tables.hasNews { return .origin }
        wakeUp = min(wakeUp, tables.core.wakeUp ?? .distantFuture, telemetry.reportDue)
        wakeUp = min(wakeUp, outbox.acceptDue, recovery.absenceDue, input.direct.offers.reviewDue)
        if hosting.isInUse { wakeUp = min(wakeUp, hosting.servicesDue) }
        if results.isInUse { wakeUp = min(wakeUp, results.batchesDue) }
        return objects.isInUse ? min(wakeUp, traffic.objectsDue) : wakeUp
    }

    // MARK: For the simulator

    /// A scheduler without a thread, operators or a log. The caller runs its turns.
    package init(
        _ configuration: SchedulerConfiguration, acceptor: Acceptor, store: any CommitStore, now: Instant
    ) throws(TransportError) {
        self.init(
            configuration: configuration, acceptor: acceptor, mailbox: try Mailbox(capacity: 1),
            signal: StopSignal(), logger: Logger(label: "", factory: { _ in SwiftLogNoOpLogHandler() }),
            store: store, trouble: nil, now: now)
    }

    package func limitNewSessions(toTasks count: Int) { tables.sessionTasks = count }

    package var core: Scheduler {
        _read { yield tables.core }
        _modify { yield &tables.core }
    }

    package var observer: (any SchedulerObserver)? {
        get { tables.observer }
        set { tables.observer = newValue }
    }

    package func drain(worker: SessionID) { _ = desk.inspector.drain(worker) }

    package func snapshot() -> [[UInt8]] { recovery.snapshotCommits() }

    /// The number of tasks whose payloads are kept.
    package var tasksKept: Int { tables.tasks.count }
    package var resultBytes: Int { results.bytes }
    package var argumentBytes: Int { tables.peers.argumentBytes }
    package var serviceBytes: Int { hosting.host.bytes }

    /// The number of objects in the cluster, that of the tasks that refer to any, and `lastingPutBytes`.
    package var objectCounts: (objects: Int, tasks: Int, lastingPutBytes: Int) {
        (objects.directory.objectCount, objects.entries.count, objects.lastingPutBytes)
    }
}
