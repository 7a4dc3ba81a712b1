// The sessions that clients have left to their batches. They do not count as clients, and keep less and less:
//
//     left ──────────────▶ resting ───────────────────────────▶ closed
//          all tasks ended         last result gone, or more than `leftSessionsMax`
//
// After a goodbye, a function goes with its last task. A resting session keeps its results and its hello, and
// workers know nothing of it. Only the sessions of the `Crowd` give way with unread results.

import Logging
import SchedulerCore
import Services
import SessionTransport
import TaskModel
import Wire

/// What a batch knows about one of its sessions.
struct BatchMembership {
    /// A client that has said goodbye submits nothing more. A lost one may return.
    var saidGoodbye = false
    var isResting = false
    /// Whether it is in `RestingSessions.read`.
    var isListedAsRead = false
    /// Whether an inner node of a graph has ended in it.
    var hasInnerValues = false
    var unreadResults = 0
    /// The last task whose value has been sent to anybody.
    var readUpTo: UInt64 = 0
    /// Set when its client leaves.
    var traits = SessionTraits.zero
}

/// The sessions that can give way, oldest first.
private struct RestingSessions {
    /// Those without an unread result, which go first.
    var read = LazyQueue<SessionHandle>()
    var all = LazyQueue<SessionHandle>()
    /// Who fills the room, and those of `all` that belong to them.
    var crowd = Crowd(among: [])
    var ofCrowd = LazyQueue<SessionHandle>()
    /// The number of sessions that were left, came to rest or gave way since the crowd was found.
    var changes = 0
    /// When the log may say again that unread results have given way.
    var warnsAt = Instant.origin
}

extension SchedulerConfiguration {
    /// By default, they take at most a quarter as much memory as the scheduler may keep for tasks.
    var leftSessionsMax: Int {
        let affordable = max(Limits.sessionsMax, keptBytesMax / 4 / Limits.leftSessionBytes)
        return askedLeftSessionsMax ?? min(Limits.leftSessionsMax, affordable)
    }
}

final class LeftSessions: Part {
    let tables: Tables
    private let acceptor: Acceptor
    private let telemetry: Telemetry
    private let catalog: Catalog
    private let hosting: ServiceHosting
    private let results: Results
    private let runner: ActionRunner
    private let departures: Departures

    private var resting = RestingSessions()

    init(
        _ basics: Basics, catalog: Catalog, hosting: ServiceHosting, results: Results, runner: ActionRunner,
        departures: Departures
    ) {
        tables = basics.tables
        acceptor = basics.acceptor
        telemetry = basics.telemetry
        self.catalog = catalog
        self.hosting = hosting
        self.results = results
        self.runner = runner
        self.departures = departures
    }

    /// Refuses a client of a batch if it would take a place that readers need, or could not be kept.
    func checkRoomForBatch(_ hello: Hello) throws(HelloRefusal) {
        guard peers.presentCount < Limits.sessionsMax - Limits.sessionsBesideBatches else {
            throw HelloRefusal(
                code: .limit, field: "batch",
                message: "\(peers.presentCount) clients are connected, so no further one may have a batch; "
                    + "close some of them")
        }
        guard peers.directory.leftCount >= configuration.leftSessionsMax, nextToGiveWay() == nil else {
            return
        }
        // Other programs may exceed the limit, up to twice its size, until the crowd's sessions can give way.
        let hasReserve = peers.directory.leftCount / 2 < configuration.leftSessionsMax
        if hasReserve, !resting.crowd.containsProgram(of: hello.traits) { return }
        throw HelloRefusal(
            code: .limit, field: "batch",
            message: "batches keep \(peers.directory.leftCount) sessions that are not done; try again when "
                + "tasks have ended, use `isthmus results NAME --forget`, or raise --results-sessions")
    }

    func tendLeftSessions() {
        guard results.batches.hasChangedSessions else { return }
        // The submissions that came with a goodbye have to be stored before their functions are forgotten.
        runner.runActions()
        for client in results.batches.takeChangedSessions() where client.hasLeft && !client.isClosed {
            guard core.hasTasks(client.handle) else {
                departures.close(client, .closed)
                continue
            }
            if client.membership.saidGoodbye { forgetFunctions(of: client) }
            if !client.membership.isResting { restIfDone(client) }
            let membership = client.membership
            if membership.isResting, membership.unreadResults == 0, !membership.isListedAsRead {
                client.membership.isListedAsRead = true
                resting.read.append(client.handle)
            }
        }
        closeSurplusSessions()
        if resting.all.wantsSweep || resting.read.wantsSweep { sweepRestingSessions() }
    }

    private func sweepRestingSessions() {
        resting.all = resting.all.swept { restingClient($0) != nil }
        resting.read = resting.read.swept { restingClient($0) != nil }
    }

    /// Forgets all functions as the client could have done, so that standbys drop them too.
    private func forgetFunctions(of client: ClientPeer) {
        let isStored = state.sessions.contains(client.about.session)
        client.storeDefinitions(isStored ? state.writer : nil)
        for number in client.defined.functions.keys.sorted() {
            catalog.definitions.forgetFunction(number, of: client)
            guard isStored, client.defined.functions[number] == nil else { continue }
            state.writer.write(.forgetFunction, of: client.about.session) { [writer = state.writer] in
                writer.bytes.uint32(number)
            }
        }
    }

    private func restIfDone(_ client: ClientPeer) {
        guard core.snapshot(of: client.handle)?.unfinished == 0 else { return }
        let kept = core.tasks(of: client.handle)
        guard kept.allSatisfy({ core.snapshot(of: $0)?.phase == .settled }) else { return }
        client.membership.isResting = true
        resting.changes += 1
        // A release that has stored a session has promised to keep its results until they are fetched.
        if !client.isOfEarlierRelease { resting.all.append(client.handle) }
        for task in kept { tasks[task].separateOutcome() }
        client.refused = BoundedTable(capacity: Limits.refusedTasksKeptMax)
        if client.membership.saidGoodbye {
            client.defined.dropSetups()
            forgetFunctions(of: client)
            client.defined.freeTables()
            client.refinements = [:]
        } else if client.batch?.kind != .detached {
            // If it returns, it finds its executors as it has left them.
            return
        }
        if core.withdraw(client.handle, into: &actions) { catalog.definitions.noteWithdrawal(of: client) }
    }

    private func restingClient(_ session: SessionHandle) -> ClientPeer? {
        peers.client(session).flatMap { $0.membership.isResting && !$0.isClosed ? $0 : nil }
    }

    private func nextToGiveWay() -> ClientPeer? {
        while let session = resting.read.first {
            if let client = restingClient(session) { return client }
            _ = resting.read.popFirst()
        }
        if resting.changes > peers.directory.leftCount / Limits.crowdSearchesPerTurnover { findCrowd() }
        while let session = resting.ofCrowd.first {
            if let client = restingClient(session) { return client }
            _ = resting.ofCrowd.popFirst()
        }
        return nil
    }

    /// O(sessions). Those with unfinished tasks count too, because they also take room.
    private func findCrowd() {
        let left = peers.allClients().filter(\.hasLeft)
        let latest = left.max { $0.about.connectedAt < $1.about.connectedAt }
        let crowd = Crowd(among: left.map(\.membership.traits), latest: latest?.membership.traits)
        let members = resting.all.swept { session in
            restingClient(session).map { crowd.contains($0.membership.traits) } ?? false
        }
        resting.crowd = crowd
        resting.ofCrowd = members
        resting.changes = 0
    }

    private func closeSurplusSessions() {
        while peers.directory.leftCount > configuration.leftSessionsMax, let client = nextToGiveWay() {
            let kept = core.tasks(of: client.handle).filter {
                !core.isReleased($0) && !tasks[$0].result.contains(.attached)
            }
            peers.directory.noteDropped(kept.count, of: client)
            if client.membership.unreadResults > 0 { noteLoss(of: kept, client) }
            resting.changes += 1
            departures.close(client, .closed)
        }
    }

    private func noteLoss(of kept: [TaskHandle], _ client: ClientPeer) {
        let name = client.batch?.name ?? ""
        let runs = kept.map { tasks[$0].id.sequence }.runs
        let user = client.hello.fields["user"]?.string ?? ""
        results.batches.dropped.add(.init(batch: name, user: user, about: client.about, runs: runs))
        guard now >= resting.warnsAt else { return }
        resting.warnsAt = now + Limits.givingWayWarningInterval
        logger.warning(
            """
            batches keep too many sessions, so the program that has left the most loses its oldest unread \
            results; let it discard results that nobody reads, or raise --results-sessions
            """, metadata: ["batch": "\(name)", "host": "\(client.about.host)"])
    }

    /// Ends the links of clients inside tasks, because their workers or executors have ended.
    func expel(_ clients: [ClientPeer]) {
        for client in clients {
            if let transport = client.transport {
                let message = "the worker or the executor of this client has ended"
                acceptor.refuse(transport, .session, field: "session", message: message, now: now)
            }
            departures.stopAwaiting(client)
            dismiss(client, .gone)
        }
    }

    /// The link of a client has ended, and nobody waits for its return. Its session is kept or closed.
    func dismiss(_ client: ClientPeer, _ departure: Departure) {
        if hosting.isInUse { hosting.services.left(client.about.session) }
        // A plain task that is lost with its nested client runs again, and submits everything anew.
        let isAbandoned =
            client.isInsideTask
            ? !client.jobTasks.isEmpty
            : client.isDurable && departure != .closed && configuration.resultsRetention > .zero
        guard client.batch != nil || isAbandoned, core.hasTasks(client.handle) else {
            return departures.close(client, departure)
        }
        leaveToBatch(client)
        client.membership.saidGoodbye = departure == .closed
        // If the session's opening is not stored yet, that entry will contain the change.
        let session = client.about.session
        if state.sessions.contains(session) { state.writer.write(.clientLeft, session) }
        departures.awaitReturn(of: client)
        let hasRead = departure == .closed && client.batch?.kind == .named
        for task in core.tasks(of: client.handle) {
            let entry = tasks[task]
            if entry.result.contains(.attached), departure == .closed {
                absorb(.released(client.handle, first: entry.id.sequence, count: 1))
            } else if entry.result.contains(.ended) {
                if hasRead { tasks[task].result.insert(.fetched) }
                results.batches.retainIfDone(task, of: client)
            }
        }
        endWhatNeeds(client)
        var details = client.about.metadata
        details["batch"] = "\(client.batch?.name ?? "")"
        logger.info("client is gone, and its tasks go on", metadata: details)
        telemetry.publish(.clientClosed(client.about.session, lost: departure != .closed))
    }

    /// Ends those tasks of a kept session that cannot go on without its client, or are of no use to anybody.
    func endWhatNeeds(_ client: ClientPeer) {
        if client.hasLeft, core.suspendedUpTo(client.handle) > 0 {
            logger.warning(
                "a client was lost while it cancelled many tasks, so all its waiting tasks are cancelled",
                metadata: client.about.metadata)
            absorb(.suspensionAbandoned(client.handle))
        }
        guard client.batch?.kind == .abandoned else { return }
        let incomplete = Set(client.uploads.queue.map(\.task))
        for task in core.tasks(of: client.handle) {
            guard let snapshot = core.snapshot(of: task), snapshot.phase != .ended, snapshot.phase != .settled
            else { continue }
            let isUseless = client.isInsideTask && !goesOnForJob(task, of: client)
            if isUseless || core.actor(task) != nil || incomplete.contains(task) {
                absorb(.cancelRequested(task, .evenIfRunning))
            } else if snapshot.phase == .inside {
                let report = AttemptReport(
                    task: task, attempt: snapshot.attempt, worker: tasks[task].worker, status: .lost,
                    reason: .workerLost, codec: .raw, ranMicroseconds: 0)
                _ = core.finishInside(report, now: now, into: &actions)
            }
        }
    }

    /// A job that is stopped takes its tasks with it, also if its process was killed before it could say so.
    private func goesOnForJob(_ task: TaskHandle, of client: ClientPeer) -> Bool {
        guard client.jobTasks.batch(of: tasks[task].id.sequence) != nil else { return false }
        let parent = family(of: task).parent.flatMap { core.task($0) }.flatMap { core.snapshot(of: $0) }
        return parent?.cancelled != true
    }

    func leaveToBatch(_ client: ClientPeer) {
        let wasBatch = client.batch != nil
        peers.directory.remove(client)
        client.presence = .left
        client.membership.traits = client.hello.traits
        resting.changes += 1
        if !wasBatch {
            let name = "\(client.about.session)"
            client.batch = Batch(name: name, kind: .abandoned, discardsResults: client.isInsideTask)
        }
        peers.directory.insert(client)
        results.batches.beginUse()
        results.batches.review(client)
        if wasBatch { return }
        for task in core.tasks(of: client.handle) where core.snapshot(of: task)?.phase == .settled {
            results.batches.addResult(of: task, client)
        }
    }

    func takeFromBatch(_ client: ClientPeer) {
        peers.directory.remove(client)
        client.presence = .back
        client.membership.saidGoodbye = false
        (client.membership.isResting, client.membership.isListedAsRead) = (false, false)
        results.batches.giveBack(to: client)
        sweepRestingSessions()
        if client.batch?.kind == .abandoned {
            peers.directory.noteEnd(of: client)
            client.batch = nil
        }
        peers.directory.insert(client)
    }

    /// Gives up the clients that have not returned in time.
    func dismissAbsentClients() {
        while let client = departures.nextOverdue() { dismiss(client, .gone) }
    }
}
