// A scheduler begins as a standby: it reads the commits of its store, and sends peers elsewhere. When the
// store gives it the lead, it goes on from what it has read.
//
//     standby ──▶ leader ──▶ retired
//        └────────────────────▲
//
// A leader that is deposed has changed its tables in ways that the store may not have. So it is retired: its
// service drops it, and starts a new standby on the same store.

import Logging
import SchedulerCore
import Services
import SessionTransport
import StateStore
import TaskModel
import Wire

/// The role of this scheduler, for the parts that depend on it.
final class Leadership {
    enum Role { case standby, leader, retired }

    fileprivate(set) var role = Role.standby
    /// Its own epoch, which is 0 for a standby, and that of the last leader that has written to the store.
    fileprivate(set) var epoch = Epoch(0)
    private(set) var previousEpoch = Epoch(0)
    /// A temporary error of the store.
    fileprivate(set) var trouble: String?
    /// No snapshot is taken before this time. Its pause would delay the peers that look for this leader.
    fileprivate(set) var settlesAt = Instant.origin
    private(set) var isStopping = false

    /// - Parameter trouble: what the store has told the last scheduler. It does so only once.
    init(trouble: String?) { self.trouble = trouble }

    var isLeader: Bool { role == .leader }
    var isRetired: Bool { role == .retired }

    func follow(_ epoch: Epoch) { previousEpoch = epoch }
    func beginStop() { isStopping = true }
}

final class Recovery: Part {
    let tables: Tables
    private let acceptor: Acceptor
    private let state: StateLog
    private let leadership: Leadership
    private let objects: ObjectTables
    private let telemetry: Telemetry
    private let readers: BatchReaders
    private let values: ClientValues
    private let hosting: ServiceHosting
    private let recorder: Recorder
    private let runner: ActionRunner
    private let departures: Departures
    private let batches: LeftSessions
    private let batchRequests: BatchRequests
    private let returning: ReturningWorkers
    private let joining: Joining
    private let jobs: JobSessions
    private let restorer: Restorer
    private let suspensions: SuspendRequests

    /// A permanent error of the store, and the hash of the commit that is its reason, if any.
    private(set) var failure: String?
    private(set) var unusableCommit: Int?
    /// The epoch that the store has granted. The next turn begins to lead with it.
    private(set) var offered: Epoch?
    /// Whether the store may have further events.
    private(set) var hasNews = true
    private var troubledAt = Instant.origin

    init(
        _ tables: Tables, _ acceptor: Acceptor, _ state: StateLog, _ leadership: Leadership,
        _ objects: ObjectTables, _ telemetry: Telemetry, _ readers: BatchReaders, _ values: ClientValues,
        _ hosting: ServiceHosting, _ recorder: Recorder, _ runner: ActionRunner, _ departures: Departures,
        _ batches: LeftSessions, _ batchRequests: BatchRequests, _ returning: ReturningWorkers,
        _ joining: Joining, _ jobs: JobSessions, _ restorer: Restorer, _ suspensions: SuspendRequests
    ) {
        (self.tables, self.acceptor, self.state, self.leadership) = (tables, acceptor, state, leadership)
        (self.objects, self.telemetry, self.readers, self.values) = (objects, telemetry, readers, values)
        (self.hosting, self.recorder, self.runner, self.departures) = (hosting, recorder, runner, departures)
        (self.batches, self.batchRequests, self.returning) = (batches, batchRequests, returning)
        (self.joining, self.jobs, self.restorer, self.suspensions) = (joining, jobs, restorer, suspensions)
        acceptor.standBy(now: now)
    }

    /// Whether the journal may still turn out to be damaged. A standby reads nothing; its trouble says so.
    var isReadingJournal: Bool {
        state.store.durability == .journal && !leadership.isLeader && leadership.trouble == nil
    }

    func takeStateEvents() {
        if let epoch = offered.take() { lead(epoch) }
        var bytesRead = 0
        // A standby answers peers and operators between large parts of the state.
        while !leadership.isRetired, bytesRead < Limits.commitBytesPerTurnMax {
            guard let event = state.store.next(now: now) else {
                hasNews = false
                return
            }
            if case .read(let commit) = event { bytesRead += commit.count }
            if case .leads(let epoch) = event, bytesRead > 0 {
                // Reading took time, and the time that peers have to return counts from `now`.
                offered = epoch
                break
            }
            take(event)
        }
        hasNews = true
    }

    private func take(_ event: StateEvent) {
        switch event {
        case .written(let count): state.confirm(commits: count)
        case .read(let commit):
            do throws(WireError) {
                try restorer.restore(commit)
            } catch {
                unusableCommit = commit.hashValue
                take(.failed("the stored state cannot be read: \(error)"))
            }
        case .leads(let epoch): lead(epoch)
        case .troubled(let trouble):
            leadership.trouble = trouble
            if let trouble {
                troubledAt = now
                logger.warning("the store of the state says: \(trouble)")
            } else if now > troubledAt {
                // A trouble that is over at once was a warning, which must not seem to be taken back.
                logger.notice("the store of the state works")
            }
        case .deposed(let reason):
            logger.warning("scheduler is deposed and becomes a standby", metadata: ["why": "\(reason)"])
            retire()
        case .reset: retire()
        case .failed(let failure):
            self.failure = failure
            retire()
        }
    }

    private func lead(_ epoch: Epoch) {
        (leadership.role, leadership.epoch) = (.leader, epoch)
        acceptor.lead(epoch)
        if configuration.isWatched { telemetry.openFeed() }
        // Without stored entries, the services only note that they lead.
        if !hosting.isInUse { hosting.host.leads(isOpen: { _ in true }, isAwaited: { _ in true }) }
        guard state.isDurable else { return }
        leadership.settlesAt = now + (state.store.lease ?? .zero)
        returning.awaitWorkers()
        absorb(.leadTaken(awaitsWorkers: returning.isWaiting))
        if !state.knowsAllWorkers { absorb(.attemptsUnknown) }
        // Tasks that end now need their outcomes before others are attached to them.
        runner.runActions()
        state.record(knowsAllWorkers: true)
        for client in peers.allClients() {
            departures.awaitReturn(of: client)
            if objects.isInUse { values.storeRestoredPuts(of: client) }
            readers.attachRestored(of: client)
            // The last leader may have stored that the client has left, and not what follows from it.
            batches.endWhatNeeds(client)
        }
        if hosting.isInUse {
            hosting.leadServices(awaiting: departures.absentClients.map(\.client))
            jobs.dropLeftovers(besides: hosting.host.jobs)
        }
        if !returning.isWaiting { returning.dismissClientsOfLostAttempts() }
        // A hello of this very turn may need the room of a session that is done.
        batches.tendLeftSessions()
        let status = core.status()
        logger.notice(
            "scheduler leads",
            metadata: [
                "epoch": "\(epoch.rawValue)", "sessions": "\(status.sessions)",
                "unfinished": "\(status.waiting + status.ready)", "results": "\(status.kept)",
            ])
    }

    private func retire() {
        leadership.role = .retired
        actions.removeAll()
        acceptor.standBy(now: now)
    }

    /// Runs all actions of the core, and tells it which records are stored, until neither leads to further
    /// actions.
    func settle() {
        while true {
            runner.runActions()
            if state.commit() { takeStateEvents() }
            guard !leadership.isRetired, let number = state.takeRecorded() else { return }
            absorb(.recorded(upTo: number))
        }
    }

    /// Does what has waited for the store. Call it after all actions of a turn.
    func endTurn() {
        if state.isDurable {
            if actions.isEmpty { recorder.storeSnapshotIfWanted() }
            if actions.isEmpty { joining.welcomeRecordedClients() }
            returning.confirmOutcomes()
            returning.admitRecordedWorkers()
        }
        batchRequests.sendDelayedAnswers()
        if actions.isEmpty { suspensions.answerRecorded() }
    }

    /// Gives up the peers that have not returned in time, and the sessions that have nothing left.
    func tendAbsentPeers() {
        batches.dismissAbsentClients()
        returning.endWaitIfDue()
        batches.tendLeftSessions()
    }

    var absenceDue: Instant { min(departures.returnDue, returning.due) }

    var isWaitingForWorkers: Bool { returning.isWaiting }

    func snapshotCommits() -> [[UInt8]] { recorder.snapshot() }
}
