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
//     BatchReaders.swift     other clients read the results
//     BatchRequests.swift    they list and drop batches
//     BatchDirectory.swift   the sessions of each name
//     JobTasks.swift         the tasks that jobs submit
//     LeftSessions.swift     what a session keeps without its client, and how many do

import ObjectStore
import SchedulerCore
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
    /// Its size is part of `BatchResults.bytes`.
    static let counted = ResultFlags(rawValue: 1 << 5)
    /// It is only kept for a reader who has not come yet.
    static let unread = ResultFlags(rawValue: 1 << 6)
}

struct RetainedResult {
    let task: TaskHandle
    let since: Instant
}

/// The results that nobody has fetched.
private struct UnreadResults {
    /// Oldest first, unless `needsSorting`.
    var all = LazyQueue<RetainedResult>()
    var needsSorting = false
    /// Those of inner nodes.
    var inner = LazyQueue<TaskHandle>()
    /// A reader that was told of them attaches to them next, so they do not give way before this time.
    var innerPromisedUntil = Instant.origin
}

extension Hello {
    /// Marks the stored sessions whose results may expire. Earlier releases ignore the field.
    fileprivate static let expiresField = "expires"

    var withExpiry: Hello {
        guard fields["batch"] != nil, fields.count < Limits.fieldsMax else { return self }
        let fields = fields + [Field(Self.expiresField, .flag(true))]
        return Hello(role: role, session: session, fields: fields, keyName: keyName)
    }
}

extension ClientPeer {
    /// Whether it has asked a release for its batch that kept unread results for ever.
    var isOfEarlierRelease: Bool { batch?.kind != .abandoned && hello.fields[Hello.expiresField] == nil }
}

final class BatchResults: Part {
    let tables: Tables
    private let objects: ObjectTables
    private let ledger: TaskLedger

    /// Whether any batch or attached task has ever existed.
    private(set) var isInUse = false
    /// The size of the results, without those that a client still uses and would keep without a batch too.
    private(set) var bytes = 0
    /// The tasks that are attached to each original that has not ended.
    private(set) var attached: [TaskHandle: [TaskHandle]] = [:]
    /// Oldest first. A result that has gone in another way stays until it is the first.
    private var retained: ArraySlice<RetainedResult> = []
    private var unread = UnreadResults()
    /// Results that the next turn drops.
    private var unwanted = LazyQueue<TaskHandle>()
    /// Sessions without a client whose last task may have ended, been fetched, or gone.
    private var changed: [ClientPeer] = []
    let dropped = DroppedSessions()

    init(_ basics: Basics, ledger: TaskLedger) {
        tables = basics.tables
        objects = basics.objects
        self.ledger = ledger
    }

    /// Handles a `release` of a client whose session belongs to a batch.
    func release(first: UInt64, count: UInt64, inBatchOf client: ClientPeer) {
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
        guard client.batch?.kind == .detached, bytes > configuration.resultsBytesMax,
            client.batch?.discardsResults == false, !hasSpareResults
        else { return }
        throw SubmitRefusal(
            reason: .limitExceeded,
            message: "batches keep \(sizeText(bytes)) of results that nobody has fetched; fetch "
                + "them, drop some with `isthmus results NAME --forget`, or raise --results-max. They go by "
                + "themselves after --results-expiry. A detached client that discards its results is not "
                + "refused")
    }

    func addResult(of task: TaskHandle, _ client: ClientPeer) {
        tasks[task].result.insert(.ended)
        if isInner(task, of: client) { client.membership.hasInnerValues = true }
        beginUse()
        recount(task, of: client)
    }

    private func recount(_ task: TaskHandle, of client: ClientPeer) {
        let flags = tasks[task].result
        // A released task only stays for the lineage of others, or for those that depend on it.
        guard flags.contains(.ended), flags.contains(.retained) || !isHeld(task, by: client),
            !core.isReleased(task)
        else { return uncount(task) }
        setUnread(isOwed(flags, by: client), task)
        guard tasks[task].result.insert(.counted).inserted else { return }
        bytes += resultBytes(of: task) + Limits.resultOverheadBytes
    }

    func uncount(_ task: TaskHandle) {
        setUnread(false, task)
        guard tasks[task].result.remove(.counted) != nil else { return }
        bytes -= resultBytes(of: task) + Limits.resultOverheadBytes
    }

    func resultBytes(of task: TaskHandle) -> Int {
        let object = objects.isInUse ? tasks[task].outcome?.storedValue()?.object : nil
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

    func retainIfDone(_ task: TaskHandle, of client: ClientPeer) {
        recount(task, of: client)
        if isUnwanted(task, of: client) { return unwanted.append(task) }
        let flags = tasks[task].result
        guard flags.contains(.ended), !flags.contains(.retained), attached[task] == nil else { return }
        guard !isOwed(flags, by: client), !isHeld(task, by: client) else { return }
        retain(task, from: now)
        if client.isDurable { writeFetch(RetainedResult(task: task, since: now), state.writer) }
    }

    func retain(_ task: TaskHandle, from time: Instant) {
        tasks[task].result.formUnion([.fetched, .retained])
        retained.append(RetainedResult(task: task, since: time))
        if let client = peers.client(tasks[task].client) { recount(task, of: client) }
    }

    private func writeFetch(_ result: RetainedResult, _ writer: CommitWriter) {
        let id = tasks[result.task].id
        writer.write(.fetched, id.session) {
            writer.bytes.uint64(id.sequence)
            writer.time(result.since)
        }
    }

    private func isRetained(_ result: RetainedResult) -> Bool {
        !core.isReleased(result.task) && tasks[result.task].result.contains(.retained)
    }

    func beginUse() { isInUse = true }

    func addAttached(_ readers: [TaskHandle], to original: TaskHandle) {
        attached[original, default: []] += readers
    }

    func attachedTasks(of original: TaskHandle) -> [TaskHandle] { attached[original] ?? [] }

    func removeAttached(to original: TaskHandle) -> [TaskHandle]? { attached.removeValue(forKey: original) }

    /// The client has returned, and holds its results again.
    func giveBack(to client: ClientPeer) {
        for task in core.tasks(of: client.handle) {
            if client.batch?.kind != .detached { tasks[task].result.remove(.retained) }
            if client.batch?.kind == .abandoned { tasks[task].result.remove(.ended) }
            recount(task, of: client)
        }
        retained = retained.filter { isRetained($0) }[...]
        sweepUnreadResults()
    }

    func writeFetches(_ writer: CommitWriter) {
        for result in retained where isRetained(result) {
            if state.sessions.contains(tasks[result.task].id.session) { writeFetch(result, writer) }
        }
    }

    /// Lets the next turn look at a session whose client has left.
    func review(_ client: ClientPeer) {
        if client.hasLeft, changed.last !== client { changed.append(client) }
    }

    // MARK: Dropping

    // When the results of batches are dropped:
    //
    //     fetched                  after `resultsRetention`, or earlier if room is needed
    //     unread                   after `resultsExpiry`
    //     of a discarding client   as soon as that client is done with it
    //     inner nodes of graphs    like others, but they give way after the fetched ones. Large ones also go
    //                              when a later result of their session is read, for which they were needed
    //
    // Dropping releases a task in the core, which keeps it for as long as others depend on it.
    //
    // For a named client that is not detached, the expiry begins when the client is lost, and again with each
    // new leader. After a failover, inner and discarded results that a connected client had released may stay
    // until that client leaves.

    /// Whether the task is a node of a graph whose value is only for other nodes.
    private func isInner(_ task: TaskHandle, of client: ClientPeer) -> Bool {
        let options = tasks[task].options
        return options != 0 && client.options.usable(options).quiet
    }

    private func setUnread(_ isUnread: Bool, _ task: TaskHandle) {
        guard isUnread != tasks[task].result.contains(.unread) else { return }
        tasks[task].result.formSymmetricDifference(.unread)
        guard let client = peers.client(tasks[task].client) else { return }
        client.membership.unreadResults += isUnread ? 1 : -1
        if client.membership.unreadResults == 0 { review(client) }
        if isUnread, leadership.isLeader { listUnread(task, since: now, of: client) }
    }

    /// A new leader knows when a task has ended, but not when a client that held its result has left.
    func listRestored(_ task: TaskHandle, of client: ClientPeer) {
        guard tasks[task].result.contains(.unread) else { return }
        let countsFromEnd = client.batch?.kind == .detached && !client.isOfEarlierRelease
        listUnread(task, since: countsFromEnd ? core.facts(of: task).ended ?? now : now, of: client)
        unread.needsSorting = true
    }

    private func listUnread(_ task: TaskHandle, since: Instant, of client: ClientPeer) {
        unread.all.append(RetainedResult(task: task, since: since))
        if isInner(task, of: client) { unread.inner.append(task) }
    }

    private func isUnread(_ task: TaskHandle) -> Bool {
        !core.isReleased(task) && tasks[task].result.contains(.unread)
    }

    private func sweepUnreadResults() {
        unread.all = unread.all.swept { isUnread($0.task) }
        unread.inner = unread.inner.swept { isUnread($0) }
    }

    /// The value of a task in a batch has been sent to its own client or to a reader.
    func noteRead(_ task: TaskHandle, of client: ClientPeer) {
        let (first, sequence) = (client.membership.readUpTo + 1, tasks[task].id.sequence)
        guard sequence >= first, !isInner(task, of: client) else { return }
        client.membership.readUpTo = sequence
        guard client.membership.hasInnerValues else { return }
        for earlier in core.tasks(of: client.handle, first: first, count: sequence - first)
        where isUnwanted(earlier, of: client) {
            unwanted.append(earlier)
        }
    }

    /// Whether the result is to be dropped at once.
    private func isUnwanted(_ task: TaskHandle, of client: ClientPeer) -> Bool {
        let flags = tasks[task].result
        guard flags.contains(.ended), !flags.contains(.attached), attached[task] == nil,
            flags.contains(.releasedByClient) || client.hasLeft
        else { return false }
        if client.batch?.discardsResults == true { return true }
        return client.batch?.kind == .detached && tasks[task].id.sequence < client.membership.readUpTo
            && resultBytes(of: task) > Limits.innerResultBytesKeptMax && isInner(task, of: client)
    }

    /// Whether there may be results that make room by themselves.
    private var hasSpareResults: Bool {
        !(retained.isEmpty && unread.inner.isEmpty && unwanted.isEmpty)
    }

    var batchesDue: Instant {
        guard changed.isEmpty, unwanted.isEmpty, !unread.needsSorting else { return .origin }
        var inner = Instant.distantFuture
        if hasSpareResults, surplusBytes > 0 {
            guard retained.isEmpty, keepsInnerValues else { return .origin }
            inner = unread.innerPromisedUntil
        }
        let fetched = retained.first.map { $0.since + configuration.resultsRetention }
        let expired = unread.all.first.flatMap { expiry(of: $0) }
        return min(inner, fetched ?? .distantFuture, expired ?? .distantFuture)
    }

    /// Readers that come again and again must not fill the scheduler's memory.
    private var keepsInnerValues: Bool {
        now < unread.innerPromisedUntil && ledger.keptBytes <= configuration.admittedBytesMax
    }

    private func expiry(of result: RetainedResult) -> Instant? {
        configuration.resultsExpiry.map { result.since + $0 }
    }

    /// By how much the results of batches, or all that the scheduler keeps, are too large.
    private var surplusBytes: Int {
        max(bytes - configuration.resultsBytesMax, ledger.keptBytes - configuration.admittedBytesMax)
    }

    /// Releases the results whose time is over.
    func dropResults() {
        if unread.needsSorting {
            unread.all = unread.all.sorted { $0.since < $1.since }
            unread.needsSorting = false
        }
        // The memory of a result is only free after the actions of this turn.
        var surplus = surplusBytes
        for _ in 0..<Limits.dropsPerTurnMax {
            guard let task = nextToDrop(needsRoom: surplus > 0) else { break }
            let before = bytes
            if let client = peers.client(tasks[task].client), !tasks[task].result.contains(.attached),
                !isInner(task, of: client)
            {
                peers.directory.noteDropped(1, of: client)
            }
            // A task that depends on it may keep it for longer, and it must not be counted again.
            tasks[task].result.remove(.ended)
            uncount(task)
            surplus -= before - bytes
            absorb(.released(tasks[task].client, first: tasks[task].id.sequence, count: 1))
        }
        if unread.all.wantsSweep || unread.inner.wantsSweep { sweepUnreadResults() }
    }

    private func nextToDrop(needsRoom: Bool) -> TaskHandle? {
        while let task = unwanted.popFirst() {
            guard !core.isReleased(task), let client = peers.client(tasks[task].client) else { continue }
            if isUnwanted(task, of: client) { return task }
        }
        while let result = retained.first {
            let isKept = isRetained(result)
            if isKept, !needsRoom, now < result.since + configuration.resultsRetention { break }
            retained.removeFirst()
            if isKept { return result.task }
        }
        while needsRoom, !keepsInnerValues, let task = unread.inner.popFirst() {
            if isUnread(task) { return task }
        }
        while let result = unread.all.first {
            let isKept = isUnread(result.task)
            if isKept, now < expiry(of: result) ?? .distantFuture { break }
            _ = unread.all.popFirst()
            if isKept { return result.task }
        }
        return nil
    }

    /// A standby drops nothing by itself. It learns from the store what the leader has dropped.
    func followBatches() {
        changed.removeAll()
        while let result = retained.first, !isRetained(result) { retained.removeFirst() }
    }

    /// The size of the results that the next turn may drop for room.
    var spareBytes: Int { hasSpareResults ? bytes : 0 }

    var hasChangedSessions: Bool { !changed.isEmpty }

    func takeChangedSessions() -> [ClientPeer] {
        defer { changed.removeAll() }
        return changed.sorted { $0.about.connectedAt < $1.about.connectedAt }
    }

    func promiseInnerValues() { unread.innerPromisedUntil = now + Limits.attachTime }
}
