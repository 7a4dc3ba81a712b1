// Decides which calls of a pool go to which actor; see docs/internals/pools.md. It sends nothing itself.

import TaskModel

extension Limits {
    /// A call that has not started by then is probably behind a constructor or another program's call. A
    /// start is reported after 5 ms.
    static let poolRecallDelay = Interval.milliseconds(20)
    /// The calls of other kinds that are passed over in search of a batch.
    static let batchSearchMax = 1_024
    /// After a batch has waited for its actor, so many batches take turns. That spreads the programs that
    /// share a pool over its actors.
    static let batchesInTurn = 8
}

struct PoolQueue {
    enum Next {
        case send([PooledCall], to: Replica)
        /// Nothing can be sent before something has happened, or before this time.
        case wait(until: Instant)
    }

    let concurrency: Int
    let serving: ServingOptions?
    var replicas: [Replica] = []
    /// The unfinished tasks, by their entries.
    var tasks: [ObjectIdentifier: PoolTask] = [:]
    var blocked: [ObjectIdentifier: PooledCall] = [:]
    /// The calls that were sent before; the next one is last. Both lists may have calls that have left.
    private var again: [PooledCall] = []
    private var fresh: ArraySlice<PooledCall> = []
    private(set) var queuedCount = 0
    var expected = ExpectedCalls()
    /// Equally busy actors take turns. Each process begins with another one.
    private var turn = Int.random(in: 0..<Limits.poolSizeMax)
    /// The batches that still take turns. Others go to the actor that had the last one, unless another is
    /// less busy, because its model is in the processor's caches.
    private var batchesInTurn = 0
    /// By the methods that take batches.
    private var smallBatches: [String: SmallBatches] = [:]

    init(concurrency: Int, serving: ServingOptions?) {
        (self.concurrency, self.serving) = (concurrency, serving)
    }

    var members: [Replica] { replicas.filter { $0.role == .member } }
    var waitingCount: Int { queuedCount + blocked.count }
    var isIdle: Bool { waitingCount == 0 && tasks.isEmpty }

    /// The calls that no actor has, in their order. One may be listed twice.
    var waiting: [PooledCall] {
        (again.reversed() + fresh).filter(\.isQueued) + blocked.values.sorted { $0.since < $1.since }
    }

    var openCalls: [PooledCall] { waiting + tasks.values.flatMap { $0.calls.map(\.call) } }

    // MARK: Entering and leaving

    mutating func append(_ call: PooledCall) {
        call.place = .queued
        fresh.append(call)
        queuedCount += 1
    }

    /// Puts calls back at the front.
    mutating func prepend(_ calls: [PooledCall]) {
        for call in calls { call.place = .queued }
        again += calls.reversed()
        queuedCount += calls.count
    }

    /// Takes a call out of the queue if it is there. The caller gives it its next place.
    mutating func remove(_ call: PooledCall) {
        switch exchange(&call.place, with: .fetching) {
        case .blocked: blocked[ObjectIdentifier(call)] = nil
        case .queued: queuedCount -= 1
        case .sent, .fetching, .over: return
        }
        while fresh.first?.isQueued == false { fresh.removeFirst() }
        while again.last?.isQueued == false { again.removeLast() }
        // A slice keeps its whole array.
        if fresh.startIndex + fresh.count > 2 * queuedCount + 32 {
            fresh = Array(fresh.filter(\.isQueued))[...]
        }
    }

    // MARK: Choosing

    /// Whether a new call would have to wait although the most do so already.
    func isFull(for call: PooledCall) -> Bool {
        guard let limit = serving?.maximumWaiting, !call.isOfMap, waitingCount >= limit else { return false }
        // A free actor has queued calls before it only while these wait to fill a batch.
        let isBlocked = call.request?.dependencies.contains { $0.entry.end == nil } == true
        return isBlocked || hasLivingMember && !replicas.contains(where: isFree)
    }

    var hasLivingMember: Bool { replicas.contains { $0.role == .member && $0.end == nil } }

    private func isFree(_ replica: Replica) -> Bool {
        replica.role == .member && replica.isReady && replica.load < concurrency
    }

    /// The member with the fewest tasks. One that is not ready comes after its equals, and one that has ended
    /// comes last.
    mutating func leastBusy() -> Replica {
        choose { $0.end != nil ? .max : 2 * $0.load + ($0.isReady ? 0 : 1) } ?? replicas[0]
    }

    mutating func batchEnded(_ task: PoolTask, ran: Interval, now: Instant) {
        let waited = task.replica.lastWait
        batchesInTurn = waited + waited > ran ? Limits.batchesInTurn : max(batchesInTurn - 1, 0)
        guard task.isAlone, task.calls.allSatisfy({ $0.rows == 1 }) else { return }
        smallBatches[task.calls[0].call.kind.method, default: SmallBatches()]
            .note(size: task.calls.count, took: now - task.sentAt)
    }

    private mutating func choose(keepingTurn: Bool = false, _ cost: (Replica) -> Int?) -> Replica? {
        var best: (place: Int, cost: Int)?
        for step in replicas.indices where best?.cost != 0 {
            let place = (turn + step + (keepingTurn ? 0 : 1)) % replicas.count
            guard replicas[place].role == .member, let cost = cost(replicas[place]) else { continue }
            if best.map({ cost < $0.cost }) ?? true { best = (place, cost) }
        }
        turn = best?.place ?? turn
        return best.map { replicas[$0.place] }
    }

    /// Takes the calls of the next task out of the queue.
    mutating func next(now: Instant) -> Next {
        guard queuedCount > 0, let first = again.last(where: \.isQueued) ?? fresh.first(where: \.isQueued)
        else {
            return .wait(until: .distantFuture)
        }
        let mayGoAhead = serving?.maximumWaiting == nil && first.kind.batchSize == nil && !first.isStream
        let hasBacklog = queuedCount >= Limits.poolBacklogMin * replicas.count
        let keepsTurn = first.kind.batchSize != nil && batchesInTurn == 0
        let free = choose(keepingTurn: keepsTurn) { [concurrency] replica in
            let ahead = mayGoAhead ? replica.callsAhead(of: first.kind, hasBacklog: hasBacklog) : 0
            return replica.isReady && replica.load < concurrency + ahead ? replica.load : nil
        }
        // Only the scheduler can say why an actor has ended, so it gets the calls of a pool without actors.
        guard let replica = free ?? (hasLivingMember ? nil : leastBusy()) else {
            return .wait(until: .distantFuture)
        }
        var most = first.companyMax
        if let size = first.kind.batchSize, most == .max, serving?.batchWait == .zero, free != nil {
            most = share(of: queuedCount + expected.awaited(now: now), first.kind)
            let times = first.rowCount == 1 ? smallBatches[first.kind.method] : nil
            if times?.goesAlone(insteadOf: min(most, size)) == true { most = 1 }
            if queuedCount < min(most, size) { return .wait(until: expected.until) }
        }
        let (calls, hasRoom) = batch(beginningWith: first, of: most)
        if hasRoom, let wait = serving?.batchWait, now < first.since + Interval(wait) {
            return .wait(until: first.since + Interval(wait))
        }
        for call in calls { remove(call) }
        return .send(calls, to: replica)
    }

    /// How many of these calls one actor takes. A model may need twice as long for twice as much, so they are
    /// spread evenly over the free actors, and those whose batches are smaller than a share.
    private func share(of calls: Int, _ kind: CallKind) -> Int {
        let free = replicas.count(where: isFree)
        var (total, actors) = (calls, free)
        for task in tasks.values where concurrency == 1 && task.replica.role == .member {
            guard task.calls.count * free < calls, task.calls[0].call.kind.matches(kind) else { continue }
            (total, actors) = (total + task.calls.count, actors + 1)
        }
        return min(calls, (total + actors - 1) / actors)
    }

    private func batch(beginningWith first: PooledCall, of most: Int) -> (calls: [PooledCall], hasRoom: Bool)
    {
        guard let size = first.kind.batchSize, let shape = first.request?.rows else {
            return ([first], false)
        }
        var (calls, rows, bytes, company) = ([first], first.rowCount, first.bytes, most)
        var (seen, misses) = (Set([ObjectIdentifier(first)]), 0)
        for call in [again.reversed()[...], fresh].joined() where call.isQueued {
            if rows >= size || calls.count >= company || misses >= Limits.batchSearchMax { break }
            guard seen.insert(ObjectIdentifier(call)).inserted else { continue }
            guard call.kind.matches(first.kind), call.request?.rows?.fits(shape) == true,
                calls.count < call.companyMax, rows + call.rowCount <= size,
                bytes + call.bytes <= Limits.batchBytesMax
            else {
                misses += 1
                continue
            }
            calls.append(call)
            (rows, bytes, company) = (rows + call.rowCount, bytes + call.bytes, min(company, call.companyMax))
        }
        return (calls, rows < size && company == .max)
    }

    /// Whether another actor has just started a task much sooner than this one has waited. Without that
    /// proof, the calls of programs that share busy actors would change their places for ever.
    func hasBetterActor(than task: PoolTask, now: Instant) -> Bool {
        replicas.contains { other in
            other !== task.replica && other.role == .member && other.isReady
                && now - other.lastEnd <= Limits.poolRecallDelay
                && now - task.sentAt >= Limits.poolRecallDelay + other.lastWait + other.lastWait
        }
    }

    func freeActor(besides replica: Replica) -> Replica? {
        replicas.filter { $0 !== replica && isFree($0) }.min { $0.lastEnd < $1.lastEnd }
    }
}
