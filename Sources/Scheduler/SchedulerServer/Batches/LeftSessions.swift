// The sessions that clients have left to their batches. They do not count as clients, and keep less and less:
//
//     left ──────────────▶ resting ───────────────────────────▶ closed
//          all tasks ended         last result gone, or more than `leftSessionsMax`
//
// After a goodbye, a function goes with its last task. A resting session keeps its results and its hello, and
// workers know nothing of it.

import Logging
import SchedulerCore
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
}

/// The sessions that can give way, oldest first.
struct RestingSessions {
    /// Those without an unread result, which go first.
    var read = LazyQueue<SessionHandle>()
    var all = LazyQueue<SessionHandle>()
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

extension SchedulerLoop {
    /// Refuses a client of a batch if it would take a place that readers need, or could not be kept.
    mutating func checkRoomForBatch() throws(HelloRefusal) {
        guard peers.presentCount < Limits.sessionsMax - Limits.sessionsBesideBatches else {
            throw HelloRefusal(
                code: .limit, field: "batch",
                message: "\(peers.presentCount) clients are connected, so no further one may have a batch; "
                    + "close some of them")
        }
        guard peers.directory.leftCount >= configuration.leftSessionsMax, nextToGiveWay() == nil else {
            return
        }
        throw HelloRefusal(
            code: .limit, field: "batch",
            message: "batches keep \(peers.directory.leftCount) sessions that are not done; try again when "
                + "tasks have ended, use `isthmus results NAME --forget`, or raise --results-sessions")
    }

    /// Lets the next turn look at a session whose client has left.
    mutating func review(_ client: ClientPeer) {
        if client.hasLeft, batches.changed.last !== client { batches.changed.append(client) }
    }

    mutating func tendLeftSessions() {
        guard !batches.changed.isEmpty else { return }
        // The submissions that came with a goodbye have to be stored before their functions are forgotten.
        runActions()
        let changed = batches.changed.sorted { $0.about.connectedAt < $1.about.connectedAt }
        batches.changed.removeAll()
        for client in changed where client.hasLeft && !client.isClosed {
            guard core.hasTasks(client.handle) else {
                close(client, .closed)
                continue
            }
            if client.membership.saidGoodbye { forgetFunctions(of: client) }
            if !client.membership.isResting { restIfDone(client) }
            let membership = client.membership
            if membership.isResting, membership.unreadResults == 0, !membership.isListedAsRead {
                client.membership.isListedAsRead = true
                batches.resting.read.append(client.handle)
            }
        }
        closeSurplusSessions()
        if batches.resting.all.wantsSweep || batches.resting.read.wantsSweep { sweepRestingSessions() }
    }

    mutating func sweepRestingSessions() {
        batches.resting.all = batches.resting.all.swept { resting($0) != nil }
        batches.resting.read = batches.resting.read.swept { resting($0) != nil }
    }

    /// Forgets all functions as the client could have done, so that standbys drop them too.
    private mutating func forgetFunctions(of client: ClientPeer) {
        let isStored = state.sessions.contains(client.about.session)
        for (definition, _) in client.unstored where isStored { state.writer.write(definition, of: client) }
        client.unstored = []
        for number in client.functions.keys.sorted() {
            forgetFunction(number, of: client)
            guard isStored, client.functions[number] == nil else { continue }
            state.writer.write(.forgetFunction, of: client.about.session) { [writer = state.writer] in
                writer.bytes.uint32(number)
            }
        }
    }

    private mutating func restIfDone(_ client: ClientPeer) {
        guard core.snapshot(of: client.handle)?.unfinished == 0 else { return }
        let kept = core.tasks(of: client.handle)
        guard kept.allSatisfy({ core.snapshot(of: $0)?.phase == .settled }) else { return }
        client.membership.isResting = true
        // A release that has stored a session has promised to keep its results until they are fetched.
        if !client.isOfEarlierRelease { batches.resting.all.append(client.handle) }
        for task in kept { tasks[task].separateOutcome() }
        client.refused = BoundedTable(capacity: Limits.refusedTasksKeptMax)
        if client.membership.saidGoodbye {
            client.setups = []
            forgetFunctions(of: client)
            (client.functions, client.forgottenFunctions, client.refinements) = ([:], [:], [:])
        } else if client.batch?.kind != .detached {
            // If it returns, it finds its executors as it has left them.
            return
        }
        guard core.withdraw(client.handle, into: &actions) else { return }
        for key in client.functions.values { functions[key].knownBy = WorkerSet() }
        if let key = client.conversion { functions[key].knownBy = WorkerSet() }
        for setup in client.setups.indices { client.setups[setup].sentTo = WorkerSet() }
    }

    private func resting(_ session: SessionHandle) -> ClientPeer? {
        peers.client(session).flatMap { $0.membership.isResting && !$0.isClosed ? $0 : nil }
    }

    private mutating func nextToGiveWay() -> ClientPeer? {
        while let session = batches.resting.read.first {
            if let client = resting(session) { return client }
            _ = batches.resting.read.popFirst()
        }
        while let session = batches.resting.all.first {
            if let client = resting(session) { return client }
            _ = batches.resting.all.popFirst()
        }
        return nil
    }

    private mutating func closeSurplusSessions() {
        while peers.directory.leftCount > configuration.leftSessionsMax, let client = nextToGiveWay() {
            if client.membership.unreadResults > 0, now >= batches.resting.warnsAt {
                batches.resting.warnsAt = now + Limits.givingWayWarningInterval
                logger.warning(
                    """
                    the oldest results that nobody has fetched are dropped, because batches keep too many \
                    sessions; let clients discard results that nobody reads, or raise --results-sessions
                    """, metadata: ["batch": "\(client.batch?.name ?? "")"])
            }
            close(client, .closed)
        }
    }
}
