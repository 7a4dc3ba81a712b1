// When the results of batches are dropped:
//
//     fetched                  after `resultsRetention`, or earlier if room is needed
//     unread                   after `resultsExpiry`
//     of a discarding client   as soon as that client is done with it
//     inner nodes of graphs    like others, but they give way after the fetched ones. Large ones also go when
//                              a later result of their session is read, which is what they were needed for
//
// Dropping releases a task in the core, which keeps it for as long as others depend on it.

import SchedulerCore
import SessionTransport
import TaskModel
import Wire

/// The results that nobody has fetched.
struct UnreadResults {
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

extension SchedulerLoop {
    /// Whether the task is a node of a graph whose value is only for other nodes.
    func isInner(_ task: TaskHandle, of client: ClientPeer) -> Bool {
        let options = tasks[task].options
        return options != 0 && client.options.usable(options).quiet
    }

    mutating func setUnread(_ isUnread: Bool, _ task: TaskHandle) {
        guard isUnread != tasks[task].result.contains(.unread) else { return }
        tasks[task].result.formSymmetricDifference(.unread)
        guard let client = peers.client(tasks[task].client) else { return }
        client.membership.unreadResults += isUnread ? 1 : -1
        if client.membership.unreadResults == 0 { review(client) }
        if isUnread, isLeader { listUnread(task, since: now, of: client) }
    }

    /// A new leader knows when a task has ended, but not when a client that held its result has left.
    mutating func listRestored(_ task: TaskHandle, of client: ClientPeer) {
        guard tasks[task].result.contains(.unread) else { return }
        let countsFromEnd = client.batch?.kind == .detached && !client.isOfEarlierRelease
        listUnread(task, since: countsFromEnd ? core.facts(of: task).ended ?? now : now, of: client)
        batches.unread.needsSorting = true
    }

    private mutating func listUnread(_ task: TaskHandle, since: Instant, of client: ClientPeer) {
        batches.unread.all.append(RetainedResult(task: task, since: since))
        if isInner(task, of: client) { batches.unread.inner.append(task) }
    }

    private func isUnread(_ task: TaskHandle) -> Bool {
        !core.isReleased(task) && tasks[task].result.contains(.unread)
    }

    mutating func sweepUnreadResults() {
        batches.unread.all = batches.unread.all.swept { isUnread($0.task) }
        batches.unread.inner = batches.unread.inner.swept { isUnread($0) }
    }

    /// The value of a task in a batch has been sent to its own client or to a reader.
    mutating func noteRead(_ task: TaskHandle, of client: ClientPeer) {
        let (first, sequence) = (client.membership.readUpTo + 1, tasks[task].id.sequence)
        guard sequence >= first, !isInner(task, of: client) else { return }
        client.membership.readUpTo = sequence
        guard client.membership.hasInnerValues else { return }
        for earlier in core.tasks(of: client.handle, first: first, count: sequence - first)
        where isUnwanted(earlier, of: client) {
            batches.unwanted.append(earlier)
        }
    }

    /// Whether the result is to be dropped at once.
    func isUnwanted(_ task: TaskHandle, of client: ClientPeer) -> Bool {
        let flags = tasks[task].result
        guard flags.contains(.ended), !flags.contains(.attached), batches.attached[task] == nil,
            flags.contains(.releasedByClient) || client.hasLeft
        else { return false }
        if client.batch?.discardsResults == true { return true }
        return client.batch?.kind == .detached && tasks[task].id.sequence < client.membership.readUpTo
            && resultBytes(of: task) > Limits.innerResultBytesKeptMax && isInner(task, of: client)
    }

    /// Whether there may be results that make room by themselves.
    var hasSpareResults: Bool {
        !(batches.retained.isEmpty && batches.unread.inner.isEmpty && batches.unwanted.isEmpty)
    }

    var batchesDue: Instant {
        guard batches.changed.isEmpty, batches.unwanted.isEmpty, !batches.unread.needsSorting else {
            return .origin
        }
        var inner = Instant.distantFuture
        if hasSpareResults, surplusBytes > 0 {
            guard batches.retained.isEmpty, keepsInnerValues else { return .origin }
            inner = batches.unread.innerPromisedUntil
        }
        let fetched = batches.retained.first.map { $0.since + configuration.resultsRetention }
        let unread = batches.unread.all.first.flatMap { expiry(of: $0) }
        return min(inner, fetched ?? .distantFuture, unread ?? .distantFuture)
    }

    /// Readers that come again and again must not fill the scheduler's memory.
    private var keepsInnerValues: Bool {
        now < batches.unread.innerPromisedUntil && keptBytes <= configuration.admittedBytesMax
    }

    private func expiry(of result: RetainedResult) -> Instant? {
        configuration.resultsExpiry.map { result.since + $0 }
    }

    /// By how much the results of batches, or all that the scheduler keeps, are too large.
    private var surplusBytes: Int {
        max(batches.bytes - configuration.resultsBytesMax, keptBytes - configuration.admittedBytesMax)
    }

    /// Releases the results whose time is over, and closes the sessions that have nothing left.
    mutating func tendBatches() {
        tendLeftSessions()
        if batches.unread.needsSorting {
            batches.unread.all = batches.unread.all.sorted { $0.since < $1.since }
            batches.unread.needsSorting = false
        }
        // The memory of a result is only free after the actions of this turn.
        var surplus = surplusBytes
        for _ in 0..<Limits.dropsPerTurnMax {
            guard let task = nextToDrop(needsRoom: surplus > 0) else { break }
            let before = batches.bytes
            // A task that depends on it may keep it for longer, and it must not be counted again.
            tasks[task].result.remove(.ended)
            uncount(task)
            surplus -= before - batches.bytes
            absorb(.released(tasks[task].client, first: tasks[task].id.sequence, count: 1))
        }
        if batches.unread.all.wantsSweep || batches.unread.inner.wantsSweep { sweepUnreadResults() }
    }

    private mutating func nextToDrop(needsRoom: Bool) -> TaskHandle? {
        while let task = batches.unwanted.popFirst() {
            guard !core.isReleased(task), let client = peers.client(tasks[task].client) else { continue }
            if isUnwanted(task, of: client) { return task }
        }
        while let result = batches.retained.first {
            let isKept = isRetained(result)
            if isKept, !needsRoom, now < result.since + configuration.resultsRetention { break }
            batches.retained.removeFirst()
            if isKept { return result.task }
        }
        while needsRoom, !keepsInnerValues, let task = batches.unread.inner.popFirst() {
            if isUnread(task) { return task }
        }
        while let result = batches.unread.all.first {
            let isKept = isUnread(result.task)
            if isKept, now < expiry(of: result) ?? .distantFuture { break }
            _ = batches.unread.all.popFirst()
            if isKept { return result.task }
        }
        return nil
    }

    /// A standby drops nothing by itself. It learns from the store what the leader has dropped.
    mutating func followBatches() {
        batches.changed.removeAll()
        while let result = batches.retained.first, !isRetained(result) { batches.retained.removeFirst() }
    }
}
