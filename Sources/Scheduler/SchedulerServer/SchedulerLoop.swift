// The loop of the scheduler. Each turn takes all waiting frames and passes them to the core, lets the core
// decide once, runs the resulting actions, and flushes. Then the loop sleeps. The core makes the decisions,
// and the acceptor moves the bytes. Everything between them is done by parts. Each folder has one part, which
// makes the folder's other classes, and can call only the parts that `init` makes before it. See "The parts
// of the scheduler" in docs/internals/architecture.md.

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
package import Wire

/// Makes the parts, and gives them their turns. It is only used on one thread.
package struct SchedulerLoop: ~Copyable {
    private let tables: Tables
    private let acceptor: Acceptor
    private let telemetry: Telemetry
    private let objects: ObjectTables
    private let outbox: Outbox
    private let hosting: ServiceHosting
    private let results: Results
    private let attempts: Attempts
    private let sessions: Sessions
    private let input: PeerInput
    private let recovery: Recovery
    private let shutdown: Shutdown
    private let desk: ControlDesk

    init(
        configuration: SchedulerConfiguration, acceptor: Acceptor, mailbox: Mailbox<ControlRequest>,
        signal: StopSignal, logger: Logger, store: any CommitStore, trouble: String?, now: Instant
    ) {
        let state = StateLog(store, configuration: configuration)
        tables = Tables(configuration, logger: logger, state: state, trouble: trouble, now: now)
        self.acceptor = acceptor
        telemetry = Telemetry(tables, acceptor: acceptor)
        let basics = Basics(tables, acceptor: acceptor, telemetry: telemetry)
        objects = basics.objects
        outbox = basics.outbox
        let inspector = Inspector(basics)
        let catalog = Catalog(tables)
        let ledger = TaskLedger(basics, catalog: catalog)
        hosting = ServiceHosting(basics, inspector: inspector, ledger: ledger)
        results = Results(basics, catalog: catalog, ledger: ledger, hosting: hosting)
        attempts = Attempts(basics, catalog: catalog, ledger: ledger, results: results)
        let runner = ActionRunner(
            basics, ledger: ledger, hosting: hosting, results: results, attempts: attempts)
        sessions = Sessions(
            basics, catalog: catalog, ledger: ledger, hosting: hosting, results: results, attempts: attempts,
            runner: runner)
        input = PeerInput(
            basics, catalog: catalog, ledger: ledger, hosting: hosting, results: results, attempts: attempts,
            sessions: sessions)
        recovery = Recovery(
            basics, catalog: catalog, ledger: ledger, hosting: hosting, results: results, runner: runner,
            sessions: sessions, input: input)
        shutdown = Shutdown(basics, results: results, sessions: sessions, signal: signal)
        desk = ControlDesk(
            basics, inspector: inspector, catalog: catalog, ledger: ledger, hosting: hosting,
            attempts: attempts, sessions: sessions, mailbox: mailbox)
    }

    /// Gives the scheduler a store for objects. Call it before the first turn.
    package func use(_ store: LocalStore) { objects.use(store) }

    package var isLeader: Bool { tables.leadership.isLeader }
    /// Whether this scheduler has to be replaced by a new one.
    package var isRetired: Bool { tables.leadership.isRetired }
    /// Why the store cannot be used. No new scheduler can go on from it.
    package var failure: String? { recovery.failure }
    var unusableCommit: Int? { recovery.unusableCommit }
    var trouble: String? { tables.leadership.trouble }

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
        if isLeader { recovery.stalls.tend() }
        input.takeEvents()
        if shutdown.stopsWithProgram() { return }
        guard isLeader else {
            if mayHaveRequests, !isRetired { desk.takeRequests() }
            results.batches.followBatches()
            shutdown.proceedWithStop()
            return acceptor.flush(now: now)
        }
        results.outcomes.deliverDeferred()
        if mayHaveRequests { desk.takeRequests() }
        sessions.tendAbsentPeers()
        if results.batches.isInUse { results.batches.dropResults() }
        recovery.settle()
        if hosting.isInUse, !isRetired { tendServices() }
        tendObjects()
        guard !isRetired else { return }
        sessions.removeClosedPeers()
        tables.decide()
        recovery.settle()
        tendObjects()
        guard !isRetired else { return }
        recovery.endTurn()
        input.endTurn()
        outbox.sendLists()
        shutdown.proceedWithStop()
        acceptor.flush(now: now)
        recovery.recordKeys()
        if hosting.isInUse { hosting.tendDelayedEntries() }
        telemetry.observe()
    }

    private func tendServices() {
        hosting.decide(awaitsWorkers: sessions.returning.isWaiting)
        recovery.settle()
        guard !isRetired else { return }
        input.jobs.performEffects()
        recovery.settle()
    }

    /// Lets directory and store work until neither has anything more to do in this turn.
    private func tendObjects() {
        while objects.isInUse, tables.now >= attempts.traffic.objectsDue {
            attempts.traffic.tend()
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
        wakeUp = min(wakeUp, tables.core.wakeUp ?? .distantFuture, telemetry.reportDue, recovery.stalls.due)
        wakeUp = min(wakeUp, outbox.acceptDue, sessions.absenceDue, attempts.direct.offers.reviewDue)
        if hosting.isInUse { wakeUp = min(wakeUp, hosting.servicesDue) }
        if results.batches.isInUse { wakeUp = min(wakeUp, results.batches.batchesDue) }
        return objects.isInUse ? min(wakeUp, attempts.traffic.objectsDue) : wakeUp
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

    package func openPermits(with connect: @escaping (DirectAddress, SessionID) throws -> any PermitSocket) {
        attempts.direct.offers.openPermits(with: connect)
    }

    package func drain(worker: SessionID) { _ = desk.inspector.drain(worker) }

    package func snapshot() -> [[UInt8]] { recovery.snapshotCommits() }

    package var hasDelayedEntries: Bool { tables.state.isDelayed }

    /// The number of tasks whose payloads are kept.
    package var tasksKept: Int { tables.tasks.count }
    package var resultBytes: Int { results.batches.bytes }
    package var argumentBytes: Int { tables.peers.argumentBytes }
    package var serviceBytes: Int { hosting.host.bytes }

    /// The number of objects in the cluster, that of the tasks that refer to any, and `lastingPutBytes`.
    package var objectCounts: (objects: Int, tasks: Int, lastingPutBytes: Int) {
        (objects.directory.objectCount, objects.entries.count, objects.lastingPutBytes)
    }
}
