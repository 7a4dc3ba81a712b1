// A *batch* is a name under which sessions are kept without their clients. Their tasks go on, and a result
// stays until it has been fetched and its own client is done with it. It is then *retained* for some time,
// in case the one who fetched it fails and asks again.
//
//     unfinished ──▶ ended ──▶ retained ──▶ released in the core
//                      fetched, and      retention time over,
//                      not in use        or results too large
//
// A session whose client has left ends with its last result. The other files of this folder:
//
//     Attaching.swift      other clients read the results
//     BatchRequests.swift  they list and drop batches

import Logging
import ObjectStore
import SchedulerCore
import Services
import SessionTransport
import TaskModel
import Wire

/// Why a session is kept, and under which name.
struct Batch {
    enum Kind {
        /// Its client reads its own results, and they count as fetched when it releases them.
        case named
        /// Only other clients fetch its results.
        case detached
        /// Its client is lost, and gave no name. Nobody may ever ask, so results are retained from their end.
        case abandoned
    }

    let name: String
    let kind: Kind
}

extension Batch {
    /// The batch that a client asks for; nil if it gets none.
    init?(_ hello: Hello, isDurable: Bool) {
        let isDetached = hello.fields["detached"]?.flag == true
        guard let name = hello.fields["batch"]?.string, isDurable || isDetached else { return nil }
        self.init(name: name, kind: isDetached ? .detached : .named)
    }
}

/// What has happened to the result of a task in a batch.
struct ResultFlags: OptionSet {
    let rawValue: UInt8

    /// The task has ended in a session that is a batch.
    static let ended = ResultFlags(rawValue: 1 << 0)
    static let fetched = ResultFlags(rawValue: 1 << 1)
    static let releasedByClient = ResultFlags(rawValue: 1 << 2)
    static let retained = ResultFlags(rawValue: 1 << 3)
    /// The task only reads another one. It is no part of its own session's batch.
    static let attached = ResultFlags(rawValue: 1 << 4)
    /// Its size is part of `BatchTable.bytes`.
    static let counted = ResultFlags(rawValue: 1 << 5)
}

struct RetainedResult {
    let task: TaskHandle
    let since: Instant
}

struct BatchTable {
    /// Oldest first. A result that has gone in another way stays until it is the first.
    var retained: ArraySlice<RetainedResult> = []
    /// The size of the results, without those that a client still uses and would keep without a batch too.
    var bytes = 0
    /// The tasks that are attached to each original that has not ended.
    var attached: [TaskHandle: [TaskHandle]] = [:]
    /// The original of each attached task that has ended, until its value is sent.
    var unsentCopies: [TaskHandle: TaskHandle] = [:]
    /// Sessions without a client that may have lost their last task.
    var shrunk: [ClientPeer] = []
    var answers: [DelayedAnswer] = []

    /// Whether any batch or attached task has ever existed.
    var isInUse = false
}

extension SchedulerLoop {
    // MARK: Clients

    /// The link of a client has ended, and nobody waits for its return. Its session is kept or closed.
    mutating func dismiss(_ client: ClientPeer, _ departure: Departure) {
        if hosting.isInUse { services.left(client.about.session) }
        // The task that owns a nested client runs again, and submits everything anew.
        let isAbandoned =
            client.isDurable && departure != .closed && client.hello.fields["parent"] == nil
            && configuration.resultsRetention > .zero
        guard client.batch != nil || isAbandoned, core.hasTasks(client.handle) else {
            return close(client, departure)
        }
        leaveToBatch(client)
        // If the session's opening is not stored yet, that entry will contain the change.
        let session = client.about.session
        if state.sessions.contains(session) { state.writer.write(.clientLeft, session) }
        awaitReturn(of: client)
        let hasRead = departure == .closed && client.batch?.kind == .named
        for task in core.tasks(of: client.handle) {
            let entry = tasks[task]
            if entry.result.contains(.attached), departure == .closed {
                absorb(.released(client.handle, first: entry.id.sequence, count: 1))
            } else if entry.result.contains(.ended) {
                if hasRead { tasks[task].result.insert(.fetched) }
                retainIfDone(task, of: client)
            }
        }
        var details = metadata(client.about)
        details["batch"] = "\(client.batch?.name ?? "")"
        logger.info("client is gone, and its tasks go on", metadata: details)
        publish(.clientClosed(client.about.session, lost: departure != .closed))
    }

    mutating func leaveToBatch(_ client: ClientPeer) {
        (client.hasLeft, client.hasEverLeft) = (true, true)
        batches.isInUse = true
        batches.shrunk.append(client)
        guard client.batch == nil else { return }
        client.batch = Batch(name: "\(client.about.session)", kind: .abandoned)
        for task in core.tasks(of: client.handle) where core.snapshot(of: task)?.phase == .settled {
            addResult(of: task, client)
        }
    }

    mutating func takeFromBatch(_ client: ClientPeer) {
        client.hasLeft = false
        for task in core.tasks(of: client.handle) {
            if client.batch?.kind != .detached { tasks[task].result.remove(.retained) }
            if client.batch?.kind == .abandoned { tasks[task].result.remove(.ended) }
            recount(task, of: client)
        }
        batches.retained = batches.retained.filter { isRetained($0) }[...]
        if client.batch?.kind == .abandoned { client.batch = nil }
    }

    /// Handles a `release` of a client whose session belongs to a batch.
    mutating func release(first: UInt64, count: UInt64, inBatchOf client: ClientPeer) {
        for task in core.tasks(of: client.handle, first: first, count: count) {
            if tasks[task].result.contains(.attached) {
                absorb(.released(client.handle, first: tasks[task].id.sequence, count: 1))
                continue
            }
            tasks[task].result.insert(.releasedByClient)
            guard tasks[task].result.contains(.ended) else { continue }
            if client.batch?.kind == .named { tasks[task].result.insert(.fetched) }
            retainIfDone(task, of: client)
        }
    }

    /// Fetched results make room by themselves, so only others can reach the limit.
    func checkRoom(inBatchOf client: ClientPeer) throws(SubmitRefusal) {
        guard client.batch?.kind == .detached, batches.bytes > configuration.resultsBytesMax,
            batches.retained.isEmpty
        else { return }
        throw SubmitRefusal(
            reason: .limitExceeded,
            message: "batches keep \(sizeText(batches.bytes)) of results that nobody has fetched; fetch "
                + "them, drop some with `isthmus results NAME --forget`, or raise --results-max")
    }

    /// Batches must not take the sessions that are needed to fetch or drop them. Those whose results are all
    /// fetched make room. Returns whether there is room for another one.
    mutating func makeRoomForBatch() -> Bool {
        let limit = Limits.sessionsMax - Limits.sessionsBesideBatches
        guard peers.clientCount >= limit else { return true }
        var clients = peers.allClients()
        clients.sort { $0.about.connectedAt < $1.about.connectedAt }
        var excess = clients.count - limit + 1
        for client in clients where excess > 0 && client.hasLeft {
            guard core.tasks(of: client.handle).allSatisfy({ tasks[$0].result.contains(.retained) }) else {
                continue
            }
            close(client, .closed)
            excess -= 1
        }
        return excess <= 0
    }

    // MARK: Results

    /// The outcome of a task has been recorded. It may have attached tasks even if its client has returned,
    /// so that its session is no batch any more.
    mutating func keepResult(of task: TaskHandle, _ client: ClientPeer) {
        if client.batch != nil { addResult(of: task, client) }
        serveAttached(to: task)
        retainIfDone(task, of: client)
    }

    mutating func addResult(of task: TaskHandle, _ client: ClientPeer) {
        tasks[task].result.insert(.ended)
        batches.isInUse = true
        recount(task, of: client)
    }

    private mutating func recount(_ task: TaskHandle, of client: ClientPeer) {
        let flags = tasks[task].result
        // A released task only stays for the lineage of others, or for those that depend on it.
        guard flags.contains(.ended), flags.contains(.retained) || !isHeld(flags, by: client),
            !core.isReleased(task)
        else { return uncount(task) }
        guard tasks[task].result.insert(.counted).inserted else { return }
        batches.bytes += resultBytes(of: task) + Limits.resultOverheadBytes
    }

    private mutating func uncount(_ task: TaskHandle) {
        guard tasks[task].result.remove(.counted) != nil else { return }
        batches.bytes -= resultBytes(of: task) + Limits.resultOverheadBytes
    }

    func resultBytes(of task: TaskHandle) -> Int {
        let object = hasObjects ? tasks[task].outcome?.storedValue()?.object : nil
        return Int(tasks[task].outcomeBytes) + (object?.bytes ?? 0)
    }

    /// Whether the client of a result may still ask for it.
    private func isHeld(_ flags: ResultFlags, by client: ClientPeer) -> Bool {
        // A detached client may stay for ever, and its releases do not survive a failover.
        let isForOthers = client.batch?.kind == .detached && !flags.contains(.attached)
        return !(flags.contains(.releasedByClient) || client.hasLeft || isForOthers)
    }

    mutating func retainIfDone(_ task: TaskHandle, of client: ClientPeer) {
        recount(task, of: client)
        let flags = tasks[task].result
        guard flags.contains(.ended), !flags.contains(.retained), batches.attached[task] == nil else {
            return
        }
        let isOwed = flags.isDisjoint(with: [.fetched, .attached]) && client.batch?.kind != .abandoned
        guard !isOwed, !isHeld(flags, by: client) else { return }
        retain(task, from: now)
        if client.isDurable { writeFetch(RetainedResult(task: task, since: now), state.writer) }
    }

    mutating func retain(_ task: TaskHandle, from time: Instant) {
        tasks[task].result.formUnion([.fetched, .retained])
        batches.retained.append(RetainedResult(task: task, since: time))
        if let client = peers.client(tasks[task].client) { recount(task, of: client) }
    }

    func writeFetch(_ result: RetainedResult, _ writer: CommitWriter) {
        let id = tasks[result.task].id
        writer.write(.fetched, id.session) {
            writer.bytes.uint64(id.sequence)
            writer.time(result.since)
        }
    }

    func isRetained(_ result: RetainedResult) -> Bool {
        !core.isReleased(result.task) && tasks[result.task].result.contains(.retained)
    }

    /// Called before the entry of a task is removed.
    mutating func forgetResult(of task: TaskHandle) {
        uncount(task)
        batches.unsentCopies[task] = nil
        for attached in batches.attached.removeValue(forKey: task) ?? [] {
            finishWithoutOriginal(attached, tasks[task].id)
        }
        guard let client = peers.client(tasks[task].client), client.hasLeft else { return }
        if batches.shrunk.last !== client { batches.shrunk.append(client) }
    }

    // MARK: Turns

    var batchesDue: Instant {
        guard batches.shrunk.isEmpty else { return .origin }
        guard let first = batches.retained.first else { return .distantFuture }
        return batches.bytes > configuration.resultsBytesMax
            ? .origin : first.since + configuration.resultsRetention
    }

    /// Releases the results whose time is over, and closes the sessions that have nothing left.
    mutating func tendBatches() {
        for client in batches.shrunk where client.hasLeft && !client.isClosed {
            if !core.hasTasks(client.handle) { close(client, .closed) }
        }
        batches.shrunk.removeAll()
        for _ in 0..<Limits.dropsPerTurnMax {
            guard let result = batches.retained.first else { return }
            let isKept = isRetained(result)
            if isKept, batches.bytes <= configuration.resultsBytesMax,
                now < result.since + configuration.resultsRetention
            {
                return
            }
            batches.retained.removeFirst()
            guard isKept else { continue }
            // A task that depends on it may keep it for longer, and it must not be counted again.
            tasks[result.task].result.remove(.ended)
            uncount(result.task)
            let entry = tasks[result.task]
            absorb(.released(entry.client, first: entry.id.sequence, count: 1))
        }
    }

    /// A standby drops nothing by itself. It learns from the store what the leader has dropped.
    mutating func followBatches() {
        batches.shrunk.removeAll()
        while let result = batches.retained.first, !isRetained(result) { batches.retained.removeFirst() }
    }
}
