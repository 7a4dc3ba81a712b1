// Decides which actor of a pool gets which calls, and when; see docs/internals/pools.md.
//
// A call waits in the queue until it is part of a flight: one call or one batch, from the choice of its actor
// to the end of its task. python/src/isthmus/_actors/queueing/core.py makes the same decisions, and both pass
// the scenarios in Tests/Swift/Libraries/PoolCoreTests.

package import TaskModel

extension Limits {
    /// With so many unfinished calls for each actor, sending short ones ahead is faster than direct calls.
    package static let poolBacklogMin = 64
    /// The work that is then sent ahead. It hides the way there and back, and a slow actor holds back little.
    package static let poolAheadTime = Interval.milliseconds(5)
    fileprivate static let poolAheadCallsMax = 256
    /// Longer calls are not sent ahead, because the gap between two of them is a small part of their time.
    fileprivate static let poolShortTime = Interval.milliseconds(10)
    /// With a distant cluster, calls of up to so many round trips are short too, for the same reason.
    fileprivate static let poolShortRoundTrips: Int64 = 20
    /// The first calls may have waited for other reasons, so a longer round trip is not believed.
    fileprivate static let poolRoundTripMax = Interval.milliseconds(500)
    /// The methods that a pool keeps facts about. A class with `__getattr__` has any number.
    package static let poolMethodsKeptMax = 256
}

/// What the queue needs to know of a call.
package struct QueuedCall: Sendable {
    package let id: Int
    let method: String
    let arrived: Instant
    /// 0 if its method takes no batches.
    package var batchSize = 0
    /// Only calls of one group share a batch. Groups from 0 are open to all; see `CallQueue.closedGroup`.
    package var group = 0
    package var rows = 1
    package var bytes = 0
    package var priority = 0
    /// Whether it belongs to a map.
    package var isBulk = false
    package var isStream = false
    /// Whether the pool repeats it if its actor dies.
    package var isRepeatable = false
    var losses = 0
    /// Whether it was alone in an actor that it has probably crashed.
    var hasCrashed = false

    package init(_ id: Int, method: String, arrived: Instant) {
        self.id = id
        self.method = method
        self.arrived = arrived
    }
}

package struct Flight: Sendable {
    package let id: Int
    package let member: Int
    package let calls: [QueuedCall]
    package let sentAt: Instant
    /// Whether its actor had no free place.
    package let isAhead: Bool
    /// Whether its call was in this actor when that crashed.
    var isSuspect = false
    var isRecalled = false
}

package struct CallQueue: Sendable {
    package struct Settings: Sendable {
        /// The tasks that an actor runs at once.
        package var places = 1
        /// Whether calls may pass each other: by their priority, and ahead of those of maps.
        package var reorders = false
        package var maximumWaiting = Int.max
        package var batchWait = Interval.zero
        package var splitsFailedBatches = true
        package var actorsRestart = false
        package var backlogMin = Limits.poolBacklogMin

        package init() {}
    }

    package enum MemberState: Sendable {
        case ready
        case unready
        case ended
        /// It has not joined the pool yet, or only finishes its calls.
        case outside
    }

    struct Member {
        let id: Int
        var state = MemberState.outside
        var usedAt: Instant
        /// When it was last known to start something without delay.
        var promptAt: Instant?
        var flights = OrderedTable<Flight>()
    }

    let settings: Settings
    var members: [Member] = []
    /// The waiting calls by rank, highest first. An even rank has the calls of maps.
    private var lanes: [(rank: Int, calls: OrderedTable<QueuedCall>)] = []
    var batching = Batching()
    /// The flights that had not started in time at the last `look`.
    var overdue: [Flight] = []
    /// How long the calls of each method have run lately. Batches and streams are not measured.
    private var runTimes: [String: Interval] = [:]
    private var shortestDelay: Interval?
    private var lastNumber = 0
    /// When `dispatch` has to be called for a batch that waits to be filled.
    package internal(set) var due = Instant.distantFuture

    package init(_ settings: Settings) { self.settings = settings }

    // MARK: Members

    /// - Parameter turn: the member with the lowest one gets the first call.
    package mutating func addMember(_ id: Int, turn: Int) {
        members.append(Member(id: id, usedAt: Instant(nanoseconds: .min + Int64(turn))))
    }

    package mutating func setState(_ state: MemberState, of member: Int) {
        if let place = place(of: member) { members[place].state = state }
    }

    package mutating func removeMember(_ id: Int) { members.removeAll { $0.id == id } }

    func place(of member: Int) -> Int? { members.firstIndex { $0.id == member } }
    func isFree(_ member: Member) -> Bool { member.state == .ready && member.flights.count < settings.places }
    var livingCount: Int { members.count { $0.state == .ready || $0.state == .unready } }
    /// The shortest time that a task has taken beyond its run.
    var roundTrip: Interval { min(shortestDelay ?? .zero, Limits.poolRoundTripMax) }

    /// The member for a call that cannot wait. One that has ended is chosen only if all have.
    private var leastBusy: Int? {
        func cost(_ member: Member) -> (Int, Int, Instant) {
            if member.state == .ended { return (2, 0, .origin) }
            return (member.state == .ready ? 0 : 1, member.flights.count, member.usedAt)
        }
        return members.filter { $0.state != .outside }.min { cost($0) < cost($1) }?.id
    }

    /// The least busy one. Equally busy ones take turns, unless the one that was used last is preferred.
    private func freeMember(prefersLast: Bool) -> Int? {
        var best: Int?
        for place in members.indices where isFree(members[place]) {
            if let best {
                let (busy, least) = (members[place].flights.count, members[best].flights.count)
                let (used, other) = (members[place].usedAt, members[best].usedAt)
                guard busy == least ? (prefersLast ? used > other : used < other) : busy < least else {
                    continue
                }
            }
            best = place
        }
        return best.map { members[$0].id }
    }

    // MARK: Waiting calls

    package var waitingCount: Int { lanes.reduce(0) { $0 + $1.calls.count } }
    /// The calls that count for `maximumWaiting`. Those of a map are bounded by the map.
    var limitedCount: Int { lanes.reduce(0) { $0 + ($1.rank.isMultiple(of: 2) ? 0 : $1.calls.count) } }
    /// If this is true after `add` and `dispatch`, and the new call still waits, it has to be refused.
    package var isOverLimit: Bool { limitedCount > settings.maximumWaiting }

    /// The first waiting calls.
    package func front(_ count: Int) -> [QueuedCall] {
        var calls: [QueuedCall] = []
        for lane in lanes where calls.count < count { calls += lane.calls.prefix(count - calls.count) }
        return calls
    }

    package mutating func add(_ call: QueuedCall, now: Instant) {
        let lane = lane(of: call)
        lanes[lane].calls.append(call, id: call.id)
        if call.batchSize > 0 { batching.arrived(now: now) }
    }

    package mutating func remove(_ id: Int) {
        for lane in lanes.indices { lanes[lane].calls.remove(id) }
    }

    /// Lets these calls wait again in this order, before all others of their rank.
    mutating func putBack(_ calls: [QueuedCall]) {
        for call in calls.reversed() {
            let lane = lane(of: call)
            lanes[lane].calls.prepend(call, id: call.id)
        }
    }

    private mutating func lane(of call: QueuedCall) -> Int {
        let rank = settings.reorders ? 2 * call.priority + (call.isBulk ? 0 : 1) : 1
        if let known = lanes.firstIndex(where: { $0.rank == rank }) { return known }
        lanes.removeAll { $0.calls.count == 0 }
        let place = lanes.count { $0.rank > rank }
        lanes.insert((rank, OrderedTable()), at: place)
        return place
    }

    /// A group that no later call joins.
    package mutating func closedGroup() -> Int {
        lastNumber += 1
        return -lastNumber
    }

    // MARK: Sending

    /// Gives waiting calls to the members that can take them.
    /// - Parameter isDirect: whether a lone call goes straight to its executor.
    package mutating func dispatch(now: Instant, isDirect: Bool) -> [Flight] {
        var made: [Flight] = []
        due = .distantFuture
        while let first = lanes.lazy.compactMap(\.calls.first).first {
            guard let member = freeMember(prefersLast: first.batchSize > 0 && batching.prefersLast) else {
                // Only the scheduler can say why an actor has ended, so it gets the calls that are left.
                if livingCount == 0 { return made + force(front(.max), now: now) }
                return made + sendAhead(beginningWith: first, now: now, isDirect: isDirect)
            }
            let calls = first.batchSize > 0 ? nextBatch(beginningWith: first, now: now) : [first]
            if calls.isEmpty { break }
            made.append(assign(calls, to: member, now: now, isAhead: false))
        }
        return made
    }

    /// All places are taken. Lets short calls wait behind other short ones, if that is faster.
    private mutating func sendAhead(beginningWith first: QueuedCall, now: Instant, isDirect: Bool) -> [Flight]
    {
        let present = members.lazy.filter { $0.state != .outside }
        let backlog = present.reduce(waitingCount) { $0 + $1.flights.count }
        let isBacklog = backlog >= settings.backlogMin * present.count
        guard isBacklog || !isDirect, runTime(of: first) != nil else { return [] }
        let short = max(Limits.poolShortTime, roundTrip * Limits.poolShortRoundTrips)
        let stock = isBacklog ? Limits.poolAheadTime + roundTrip : roundTrip
        // A member whose oldest call is this late is held up by something.
        let late = Limits.poolStartTime + short + stock * 2
        let takers = members.indices.filter { place in
            let flights = members[place].flights
            guard members[place].state == .ready, let oldest = flights.first, let last = flights.last else {
                return false
            }
            return runTime(of: last.calls[0]) ?? short < short && now - oldest.sentAt < late
        }.sorted { members[$0].flights.count < members[$1].flights.count }
        var made: [Flight] = []
        for (served, place) in takers.enumerated() {
            let share = waitingCount.dividedRoundingUp(by: takers.count - served)
            for _ in 0..<min(share, Limits.poolAheadCallsMax) {
                guard let call = front(1).first, let time = runTime(of: call), time < short else {
                    return made
                }
                let ahead = (settings.places * Int(stock.nanoseconds))
                    .dividedRoundingUp(by: Int(max(time, .microseconds(1)).nanoseconds))
                let most = settings.places + min(ahead, Limits.poolAheadCallsMax)
                if members[place].flights.count >= most { break }
                made.append(assign([call], to: members[place].id, now: now))
            }
        }
        return made
    }

    private func runTime(of call: QueuedCall) -> Interval? {
        call.batchSize > 0 || call.isStream ? nil : runTimes[call.method]
    }

    /// Gives these calls to members although none may be free.
    package mutating func force(_ calls: [QueuedCall], now: Instant) -> [Flight] {
        var (rest, made) = (calls[...], [Flight]())
        while !rest.isEmpty, let member = leastBusy {
            let first = rest[rest.startIndex]
            let run = rest.prefix(max(first.batchSize, 1)).prefix { $0.group == first.group }
            let batch = first.batchSize > 0 ? Self.batch(of: Array(run), most: .max).calls : [first]
            rest.removeFirst(batch.count)
            made.append(assign(batch, to: member, now: now))
        }
        return made
    }

    /// Makes these calls one task of this member.
    package mutating func assign(
        _ calls: [QueuedCall], to member: Int, now: Instant, isAhead: Bool = true, isSuspect: Bool = false
    ) -> Flight {
        lastNumber += 1
        let flight = Flight(
            id: lastNumber, member: member, calls: calls, sentAt: now, isAhead: isAhead, isSuspect: isSuspect)
        for call in calls { remove(call.id) }
        if let place = place(of: member) {
            members[place].flights.append(flight, id: flight.id)
            members[place].usedAt = now
        }
        return flight
    }

    // MARK: Ending

    /// The task has ended with a value or an exception, after a run of this length.
    package mutating func ended(_ flight: Flight, ran: Interval, now: Instant) {
        let delay = Interval(nanoseconds: (now - flight.sentAt).nanoseconds - ran.nanoseconds)
        if !flight.isAhead, delay > .zero { shortestDelay = min(shortestDelay ?? delay, delay) }
        answered(by: flight.member, after: delay, now: now)
        let first = flight.calls[0]
        if first.batchSize > 0 {
            let isAlone = !flight.isAhead && place(of: flight.member).map { members[$0].flights.count } == 1
            let trip = roundTrip
            batching.ended(flight, isAlone: isAlone, ran: ran, delay: delay, roundTrip: trip, now: now)
        } else if !first.isStream {
            // One long call counts at once, and is forgotten gradually.
            let known = max(runTimes[first.method] ?? ran, ran)
            if runTimes.count > Limits.poolMethodsKeptMax { runTimes = [:] }
            runTimes[first.method] = Interval(nanoseconds: (known + ran).nanoseconds / 2)
        }
        drop(flight)
    }

    /// The task has ended without a run to learn from.
    package mutating func drop(_ flight: Flight) {
        if let place = place(of: flight.member) { members[place].flights.remove(flight.id) }
    }
}

extension Int {
    func dividedRoundingUp(by divisor: Int) -> Int { (self + divisor - 1) / divisor }
}
