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
//     Attaching.swift        other clients read the results
//     BatchRequests.swift    they list and drop batches
//     BatchDirectory.swift   the sessions of each name
//     DroppingResults.swift  when results go, also unread ones
//     JobTasks.swift         the tasks that jobs submit
//     LeftSessions.swift     what a session keeps without its client, and how many do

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
    /// Whether its client has said that nobody else will read its results.
    var discardsResults = false
}

extension Batch {
    /// The batch that a client asks for; nil if it gets none.
    init?(_ hello: Hello, isDurable: Bool) {
        let isDetached = hello.fields["detached"]?.flag == true
        guard let name = hello.fields["batch"]?.string, isDurable || isDetached else { return nil }
        let discards = isDetached && hello.fields["discard"]?.flag == true
        self.init(name: name, kind: isDetached ? .detached : .named, discardsResults: discards)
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
    /// It is only kept for a reader who has not come yet.
    static let unread = ResultFlags(rawValue: 1 << 6)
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
    var unread = UnreadResults()
    /// Results that the next turn drops.
    var unwanted = LazyQueue<TaskHandle>()
    /// Sessions without a client whose last task may have ended, been fetched, or gone.
    var changed: [ClientPeer] = []
    var resting = RestingSessions()
    var answers: [DelayedAnswer] = []

    /// Whether any batch or attached task has ever existed.
    var isInUse = false
}

extension SchedulerLoop {
    // MARK: Clients

    /// The link of a client has ended, and nobody waits for its return. Its session is kept or closed.
    mutating func dismiss(_ client: ClientPeer, _ departure: Departure) {
        if hosting.isInUse { services.left(client.about.session) }
        // Unless it is a job, the task that owns a nested client runs again, and submits everything anew.
        let isAbandoned =
            client.isInsideTask
            ? !client.jobTasks.isEmpty
            : client.isDurable && departure != .closed && configuration.resultsRetention > .zero
        guard client.batch != nil || isAbandoned, core.hasTasks(client.handle) else {
            return close(client, departure)
        }
        leaveToBatch(client)
        client.membership.saidGoodbye = departure == .closed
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
        endWhatNeeds(client)
        var details = metadata(client.about)
        details["batch"] = "\(client.batch?.name ?? "")"
        logger.info("client is gone, and its tasks go on", metadata: details)
        publish(.clientClosed(client.about.session, lost: departure != .closed))
    }

    /// Ends those tasks of a kept session that cannot go on without its client, or are of no use to anybody.
    mutating func endWhatNeeds(_ client: ClientPeer) {
        guard client.batch?.kind == .abandoned else { return }
        let incomplete = Set(client.uploads.queue.map(\.task))
        for task in core.tasks(of: client.handle) {
            guard let snapshot = core.snapshot(of: task), snapshot.phase != .ended, snapshot.phase != .settled
            else { continue }
            let isUseless = client.isInsideTask && !goesOnForJob(task, of: client)
            if isUseless || core.actor(task) != nil || incomplete.contains(task) {
                absorb(.cancelRequested(task, alsoRunning: true))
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

    /// Call it for each new task that another one has submitted.
    mutating func noteIfOfJob(_ task: TaskHandle, parent: TaskID, of client: ClientPeer) {
        guard client.isInsideTask, client.batch == nil, core.actor(task) == nil,
            let batch = self.client(parent.session)?.batchOfJob(parent.sequence)
        else { return }
        peers.addJobTask(tasks[task].id.sequence, of: client, to: batch)
    }

    mutating func leaveToBatch(_ client: ClientPeer) {
        let wasBatch = client.batch != nil
        peers.directory.remove(client)
        (client.hasLeft, client.hasEverLeft) = (true, true)
        if !wasBatch {
            let name = "\(client.about.session)"
            client.batch = Batch(name: name, kind: .abandoned, discardsResults: client.isInsideTask)
        }
        peers.directory.insert(client)
        batches.isInUse = true
        review(client)
        if wasBatch { return }
        for task in core.tasks(of: client.handle) where core.snapshot(of: task)?.phase == .settled {
            addResult(of: task, client)
        }
    }

    mutating func takeFromBatch(_ client: ClientPeer) {
        peers.directory.remove(client)
        client.hasLeft = false
        client.membership.saidGoodbye = false
        (client.membership.isResting, client.membership.isListedAsRead) = (false, false)
        for task in core.tasks(of: client.handle) {
            if client.batch?.kind != .detached { tasks[task].result.remove(.retained) }
            if client.batch?.kind == .abandoned { tasks[task].result.remove(.ended) }
            recount(task, of: client)
        }
        batches.retained = batches.retained.filter { isRetained($0) }[...]
        sweepUnreadResults()
        sweepRestingSessions()
        if client.batch?.kind == .abandoned { client.batch = nil }
        peers.directory.insert(client)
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

    /// Fetched results and inner values make room by themselves, so only others can reach the limit.
    func checkRoom(inBatchOf client: ClientPeer) throws(SubmitRefusal) {
        guard client.batch?.kind == .detached, batches.bytes > configuration.resultsBytesMax,
            client.batch?.discardsResults == false, !hasSpareResults
        else { return }
        throw SubmitRefusal(
            reason: .limitExceeded,
            message: "batches keep \(sizeText(batches.bytes)) of results that nobody has fetched; fetch "
                + "them, drop some with `isthmus results NAME --forget`, or raise --results-max. They go by "
                + "themselves after --results-expiry. A detached client that discards its results is not "
                + "refused")
    }

    // MARK: Results

    /// The outcome of a task has been recorded. It may have attached tasks even if its client has returned,
    /// so that its session is no batch any more.
    mutating func keepResult(of task: TaskHandle, _ client: ClientPeer) {
        if client.batch != nil { addResult(of: task, client) }
        serveAttached(to: task)
        retainIfDone(task, of: client)
        review(client)
    }

    mutating func addResult(of task: TaskHandle, _ client: ClientPeer) {
        tasks[task].result.insert(.ended)
        if isInner(task, of: client) { client.membership.hasInnerValues = true }
        batches.isInUse = true
        recount(task, of: client)
    }

    private mutating func recount(_ task: TaskHandle, of client: ClientPeer) {
        let flags = tasks[task].result
        // A released task only stays for the lineage of others, or for those that depend on it.
        guard flags.contains(.ended), flags.contains(.retained) || !isHeld(task, by: client),
            !core.isReleased(task)
        else { return uncount(task) }
        setUnread(isOwed(flags, by: client), task)
        guard tasks[task].result.insert(.counted).inserted else { return }
        batches.bytes += resultBytes(of: task) + Limits.resultOverheadBytes
    }

    mutating func uncount(_ task: TaskHandle) {
        setUnread(false, task)
        guard tasks[task].result.remove(.counted) != nil else { return }
        batches.bytes -= resultBytes(of: task) + Limits.resultOverheadBytes
    }

    func resultBytes(of task: TaskHandle) -> Int {
        let object = hasObjects ? tasks[task].outcome?.storedValue()?.object : nil
        return Int(tasks[task].outcomeBytes) + (object?.bytes ?? 0)
    }

    /// Whether the client of a result may still ask for it.
    private func isHeld(_ task: TaskHandle, by client: ClientPeer) -> Bool {
        let flags = tasks[task].result
        if flags.contains(.releasedByClient) || client.hasLeft { return false }
        // A detached client may stay for ever, and its releases do not survive a failover. So it only holds
        // what is not meant for others.
        return client.batch?.kind != .detached || flags.contains(.attached)
            || client.batch?.discardsResults == true || isInner(task, of: client)
    }

    private func isOwed(_ flags: ResultFlags, by client: ClientPeer) -> Bool {
        flags.isDisjoint(with: [.fetched, .attached]) && client.batch?.kind != .abandoned
    }

    mutating func retainIfDone(_ task: TaskHandle, of client: ClientPeer) {
        recount(task, of: client)
        if isUnwanted(task, of: client) { return batches.unwanted.append(task) }
        let flags = tasks[task].result
        guard flags.contains(.ended), !flags.contains(.retained), batches.attached[task] == nil else {
            return
        }
        guard !isOwed(flags, by: client), !isHeld(task, by: client) else { return }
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
        if let client = peers.client(tasks[task].client) { review(client) }
    }
}
