// Joins the core of a pool, which knows calls and actors by numbers, to the objects that these stand for.

import PoolCore
import TaskModel

extension Limits {
    /// After so many short lone calls in a row that were not direct, a pool takes its actors to be far away.
    fileprivate static let indirectCallsMin = 8
}

struct PoolQueue {
    var core: CallQueue
    var replicas: [Replica] = [] {
        didSet {
            let (before, now) = (Set(oldValue.map(\.id)), Set(replicas.map(\.id)))
            for id in before.subtracting(now) { core.removeMember(id) }
            // The processes of a server should not all begin with the same member.
            for new in replicas where !before.contains(new.id) {
                core.addMember(new.id, turn: .random(in: 0..<Limits.poolSizeMax))
            }
        }
    }
    /// The unfinished tasks, by the ids of their flights.
    var tasks: [Int: PoolTask] = [:]
    /// The calls that are blocked or queued, by their ids.
    private(set) var unsent: [Int: PooledCall] = [:]
    /// The latest ones, with the latest last. Without its group, a call only misses a batch.
    var groups: [(number: Int, kind: CallKind, shape: BatchRows)] = []
    private var indirectCalls = 0
    private var turn = Int.random(in: 0..<Limits.poolSizeMax)

    init(_ settings: CallQueue.Settings) { core = CallQueue(settings) }

    var members: [Replica] { replicas.filter { $0.role == .member } }
    var waitingCount: Int { unsent.count }
    var isIdle: Bool { unsent.isEmpty && tasks.isEmpty }
    var isDirect: Bool { indirectCalls < Limits.indirectCallsMin }

    /// The calls that no actor has, in the order in which they were made.
    var waiting: [PooledCall] { unsent.values.sorted { $0.id < $1.id } }
    var openCalls: [PooledCall] { waiting + tasks.values.flatMap(\.calls) }

    func replica(_ id: Int) -> Replica { replicas.first { $0.id == id } ?? replicas[0] }

    /// The membership changes the roles and the health of actors, and the core learns of it here.
    mutating func noteMembers() {
        for replica in replicas {
            let state: CallQueue.MemberState =
                replica.role != .member
                ? .outside : replica.isReady ? .ready : replica.end == nil ? .unready : .ended
            if exchange(&replica.noted, with: state) != state { core.setState(state, of: replica.id) }
        }
    }

    /// For calls that pass the queue by: the member with the fewest tasks. One that is not ready comes after
    /// its equals, and one that has ended comes last. Equal ones take turns.
    mutating func leastBusy() -> Replica {
        func cost(_ replica: Replica) -> Int {
            replica.end != nil ? .max : 2 * replica.load + (replica.isReady ? 0 : 1)
        }
        let all = members
        turn = (turn + 1) % max(all.count, 1)
        return (all[turn...] + all[..<turn]).min { cost($0) < cost($1) } ?? replicas[0]
    }

    mutating func ended(_ task: PoolTask, ran: Interval, isLocal: Bool, now: Instant) {
        core.ended(task.flight, ran: ran, now: now)
        // A long call is not direct on this machine either.
        guard !task.flight.isAhead, task.isDirect || ran < Limits.poolAheadTime || !isLocal else { return }
        indirectCalls = task.isDirect ? 0 : indirectCalls + 1
    }

    // MARK: Entering and leaving

    /// Gives a call the state `blocked` or `queued`. The core has to be told of the latter.
    mutating func keep(_ call: PooledCall, as place: PooledCall.Place) {
        call.place = place
        unsent[call.id] = call
    }

    /// Takes a call out of the queue if it is there. The caller gives it its next place.
    mutating func remove(_ call: PooledCall) {
        if unsent.removeValue(forKey: call.id) != nil { core.remove(call.id) }
        call.place = .fetching
    }

    /// A call as the core sees it.
    mutating func facts(of call: PooledCall) -> QueuedCall {
        let options = call.kind.call.options
        var facts = QueuedCall(call.id, method: call.kind.method, arrived: call.since)
        facts.priority = options.priority
        facts.isBulk = call.isOfMap
        facts.isStream = options.isStream
        facts.isRepeatable = call.isRepeatable
        guard let size = call.kind.batchSize, let request = call.request, let rows = request.rows else {
            return facts
        }
        facts.batchSize = size
        facts.rows = rows.count
        facts.bytes = call.bytes
        // The places of tasks among the arguments are numbered for each call.
        facts.group = request.dependencies.isEmpty ? group(of: call.kind, rows) : core.closedGroup()
        return facts
    }

    private mutating func group(of kind: CallKind, _ rows: BatchRows) -> Int {
        if let known = groups.last(where: { $0.kind.sharesBatches(with: kind) && $0.shape.fits(rows) }) {
            return known.number
        }
        if groups.count >= Limits.poolMethodsKeptMax { groups.removeFirst() }
        let number = -core.closedGroup()
        groups.append((number, kind, rows.shape))
        return number
    }
}
