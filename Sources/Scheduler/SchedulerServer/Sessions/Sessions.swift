import SchedulerCore
import TaskModel

/// Admits clients and workers, waits for those that may return, and keeps or closes the sessions of those
/// that have left.
final class Sessions: Part {
    let tables: Tables
    private let results: Results
    private let runner: ActionRunner
    private let departures: Departures
    private let left: LeftSessions
    let returning: ReturningWorkers
    let watch: WorkerWatch
    let joining: Joining

    init(
        _ basics: Basics, catalog: Catalog, ledger: TaskLedger, hosting: ServiceHosting, results: Results,
        attempts: Attempts, runner: ActionRunner
    ) {
        tables = basics.tables
        self.results = results
        self.runner = runner
        departures = Departures(basics, catalog: catalog, ledger: ledger, hosting: hosting, results: results)
        left = LeftSessions(
            basics, catalog: catalog, hosting: hosting, results: results, runner: runner,
            departures: departures)
        returning = ReturningWorkers(basics, attempts: attempts, departures: departures, left: left)
        watch = WorkerWatch(basics)
        joining = Joining(
            basics, catalog: catalog, ledger: ledger, hosting: hosting, results: results,
            departures: departures, left: left, returning: returning, watch: watch)
    }

    /// The link of a peer has ended.
    func leave(_ peer: Peer, _ departure: Departure) {
        observer?.lost(peer.about.session, departure)
        switch peer {
        case .client(let client):
            // It does not know yet that its session was restored, and may return once more.
            if client.arrival == .returning, departure == .closed {
                return departures.awaitReturn(of: client)
            }
            left.dismiss(client, departure)
        case .worker(let worker):
            departures.close(worker, departure)
            left.expel(TaskAccess.clients(of: worker, in: peers))
        }
    }

    func expel(_ clients: [ClientPeer]) { left.expel(clients) }

    func close(_ client: ClientPeer) { departures.close(client, .closed) }

    /// Call it when no actions are pending.
    func removeClosedPeers() { departures.removeClosedPeers() }

    /// Gives up the peers that have not returned in time, and the sessions that have nothing left.
    func tendAbsentPeers() {
        left.dismissAbsentClients()
        returning.endWaitIfDue()
        left.tendLeftSessions()
    }

    var absenceDue: Instant { min(departures.returnDue, returning.due) }

    /// Tells peers what a durable store has confirmed. Call it after all actions of a turn.
    func confirmRecorded() {
        if actions.isEmpty { joining.welcomeRecordedClients() }
        returning.confirmOutcomes()
        returning.admitRecordedWorkers()
    }

    // MARK: A standby, and a new leader

    func replayLeaving(of client: ClientPeer) { left.leaveToBatch(client) }

    func replayReturn(of client: ClientPeer) { left.takeFromBatch(client) }

    func replayClosing(of client: ClientPeer) { departures.remove(client) }

    /// Begins to wait for the peers of the previous leader. Returns the clients that are awaited.
    func awaitRestoredPeers() -> [ClientPeer] {
        returning.awaitWorkers()
        absorb(.leadTaken(awaitsWorkers: returning.isWaiting))
        if !state.knowsAllWorkers { absorb(.attemptsUnknown) }
        // Tasks that end now need their outcomes before others are attached to them.
        runner.runActions()
        state.record(knowsAllWorkers: true)
        for client in peers.allClients() {
            departures.awaitReturn(of: client, isRestored: true)
            results.resume(restored: client)
            // The last leader may have stored that the client has left, and not what follows from it.
            left.endWhatNeeds(client)
        }
        return departures.absentClients.map(\.client)
    }

    /// Ends the restored sessions that have no purpose any more.
    func dropLeftovers() {
        if !returning.isWaiting { returning.dismissClientsOfLostAttempts() }
        // A hello of this very turn may need the room of a session that is done.
        left.tendLeftSessions()
    }
}
