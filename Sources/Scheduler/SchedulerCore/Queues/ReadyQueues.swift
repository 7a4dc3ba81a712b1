// The ready tasks, in the order in which they are placed.
//
// A *queue* contains the ready tasks of one requirement and one priority. A *lane* is the part of a queue
// that belongs to one session; see `ReadyLane.swift` for its order. The first lane is that of the session
// that has used the least worker time (`FairShares`), which a heap finds. Passes only grow, so an entry of
// the heap can only be too small. It is corrected when it gets to the front, and lanes that have become
// empty are removed then. The lanes of a queue that have tasks also form a ring, which starts with the lane
// that was served longest ago, so that none is forgotten. The queues of one priority that have tasks form a
// ring as well.
//
// The lane of a task is determined when it is submitted, so it never has to be searched for.

import TaskModel

typealias QueueRow = Row<ReadyQueue>

struct ReadyQueue: BitwiseCopyable {
    /// The lane that was served longest ago; none if no task is ready.
    var turn = LaneRow.none
    /// The number of the last placement from this queue.
    var served: UInt64 = 0
    var lanes: UInt32 = 0
    var tasks: UInt32 = 0
    /// The ring of the queues with this priority that have tasks.
    var next = QueueRow.none
    var previous = QueueRow.none
}

/// The entry of a lane in the heap of its queue, with the pass that its session had.
struct LaneEntry: Comparable, BitwiseCopyable {
    var pass: Int64
    var lane: LaneRow

    static func < (left: LaneEntry, right: LaneEntry) -> Bool {
        (left.pass, left.lane) < (right.pass, right.lane)
    }
}

/// The entry of a queue among those of its priority level. Queues are ordered by the pass of their first
/// session, then by how long ago they were served.
struct QueueEntry: Comparable, BitwiseCopyable {
    var pass: Int64
    var served: UInt64
    var queue: QueueRow

    static func < (left: QueueEntry, right: QueueEntry) -> Bool {
        (left.pass, left.served, left.queue) < (right.pass, right.served, right.queue)
    }
}

struct ReadyQueues: ~Copyable {
    static let levels = Int(Priority.range.upperBound - Priority.range.lowerBound) + 1

    private(set) var lanes: [Lane] = []
    private var freeLane = LaneRow.none
    private var laneOf: [LaneKey: LaneRow] = [:]
    private(set) var queues: [ReadyQueue] = []
    private var heaps: [MinHeap<LaneEntry>] = []
    private var placements: UInt64 = 0
    var shares = FairShares()
    /// For each level, from the least to the most urgent, one of the queues that have tasks.
    private(set) var turns = [QueueRow](repeating: .none, count: levels)
    private(set) var tasksReady = 0
    /// The number of placements since the last one of an aged task.
    var agedTurn = 0

    private struct LaneKey: Hashable {
        var queue: QueueRow
        var session: SessionRow
    }

    static func queue(_ requirement: RequirementID, priority: Int8) -> QueueRow {
        precondition(Priority.range.contains(priority), "a priority within Priority.range")
        return QueueRow(Int(requirement) * levels + level(priority))
    }

    static func level(_ priority: Int8) -> Int { Int(priority - Priority.range.lowerBound) }

    static func requirement(of queue: QueueRow) -> RequirementID { RequirementID(Int(queue) / levels) }
    static func level(of queue: QueueRow) -> Int { Int(queue) % levels }

    /// The queues of a requirement, from the least to the most urgent.
    static func queues(of requirement: RequirementID) -> LazyMapSequence<Range<Int>, QueueRow> {
        let first = Int(requirement) * levels
        return (first..<first + levels).lazy.map { QueueRow($0) }
    }

    /// The number of ready tasks in a queue, which need not exist.
    func count(_ queue: QueueRow) -> UInt32 { queue < queues.count ? queues[queue].tasks : 0 }

    func readyCount(_ requirement: RequirementID) -> Int {
        var ready = 0
        for queue in Self.queues(of: requirement) { ready += Int(count(queue)) }
        return ready
    }

    /// The lane of a session in a queue. It is created on first use.
    mutating func lane(_ queue: QueueRow, session: SessionRow, firstOfSession: inout LaneRow) -> LaneRow {
        // Most sessions submit many similar tasks in a row, so the last used lane is kept first in the list.
        if firstOfSession != .none, lanes[firstOfSession].queue == queue { return firstOfSession }
        let key = LaneKey(queue: queue, session: session)
        if let lane = laneOf[key] { return lane }
        while queues.count <= Int(queue) {
            queues.append(ReadyQueue())
            heaps.append(MinHeap())
        }
        let fresh = Lane(queue: queue, session: session, nextOfSession: firstOfSession)
        let lane: LaneRow
        if freeLane != .none {
            lane = freeLane
            freeLane = lanes[lane].nextOfSession
            lanes[lane] = fresh
        } else {
            lane = LaneRow(lanes.count)
            lanes.append(fresh)
        }
        laneOf[key] = lane
        firstOfSession = lane
        return lane
    }

    /// Removes the lanes of a session, with all their tasks.
    mutating func dropLanes(session: SessionRow, firstOfSession: inout LaneRow) {
        while firstOfSession != .none {
            let lane = firstOfSession
            if lanes[lane].isInHeap { leaveHeap(lane) }
            empty(lane)
            firstOfSession = lanes[lane].nextOfSession
            laneOf[LaneKey(queue: lanes[lane].queue, session: session)] = nil
            lanes[lane].nextOfSession = freeLane
            lanes[lane].session = .none
            freeLane = lane
        }
    }

    private mutating func empty(_ lane: LaneRow) {
        let (queue, count) = (lanes[lane].queue, lanes[lane].count)
        guard count > 0 else { return }
        lanes[lane].list = TaskList()
        lanes[lane].tree = TaskTree()
        tasksReady -= Int(count)
        queues[queue].tasks -= count
        leaveRing(lane, queue)
        if queues[queue].tasks == 0 { leaveRing(queue) }
    }

    mutating func add(_ task: TaskRow, now: Instant, _ tasks: inout TaskTable) {
        let lane = tasks[task].lane
        tasks.enqueue(task, in: &lanes[lane])
        added(lane, now)
    }

    /// Adds a task before the other tasks of its session, because it has already had its turn.
    mutating func addAgain(_ task: TaskRow, now: Instant, _ tasks: inout TaskTable) {
        let lane = tasks[task].lane
        tasks.enqueueAgain(task, in: &lanes[lane])
        added(lane, now)
    }

    mutating func remove(_ task: TaskRow, _ tasks: inout TaskTable) {
        let lane = tasks[task].lane
        // The queues of guests drop their entries when they get to them.
        if tasks[task].isGuest { return }
        tasks.dequeue(task, from: &lanes[lane])
        removed(lane)
    }

    /// The lane whose session has used the least time; none if the queue is empty.
    mutating func frontLane(_ queue: QueueRow) -> LaneRow {
        while let entry = heaps[Int(queue)].first {
            if lanes[entry.lane].count == 0 {
                lanes[entry.lane].isInHeap = false
                _ = heaps[Int(queue)].popFirst()
                continue
            }
            let pass = shares.pass(lanes[entry.lane].session)
            if pass <= entry.pass { return entry.lane }
            heaps[Int(queue)].replaceFirst(LaneEntry(pass: pass, lane: entry.lane))
        }
        return .none
    }

    /// The entry of a queue for the comparison with others of its level; nil if it is empty.
    mutating func entry(_ queue: QueueRow) -> QueueEntry? {
        let lane = frontLane(queue)
        if lane == .none { return nil }
        let pass = shares.pass(lanes[lane].session)
        return QueueEntry(pass: pass, served: queues[queue].served, queue: queue)
    }

    /// Removes the first task of the lane, and charges its session.
    mutating func take(_ task: TaskRow, charge: Interval, now: Instant, _ tasks: inout TaskTable) {
        let lane = tasks[task].lane
        let queue = lanes[lane].queue
        placements += 1
        queues[queue].served = placements
        shares.charge(lanes[lane].session, charge)
        lanes[lane].served = now
        leaveRing(lane, queue)
        if lanes[lane].count > 1 { enterRing(lane, queue) }
        tasks.dequeue(task, from: &lanes[lane])
        tasksReady -= 1
        queues[queue].tasks -= 1
        if queues[queue].tasks == 0 { leaveRing(queue) }
    }

    /// The number of entries in all heaps.
    var heapEntries: Int {
        var entries = 0
        for heap in heaps { entries += heap.count }
        return entries
    }

    private mutating func enterHeap(_ lane: LaneRow) {
        let session = lanes[lane].session
        shares.join(session)
        if lanes[lane].isInHeap { return }
        lanes[lane].isInHeap = true
        heaps[Int(lanes[lane].queue)].push(LaneEntry(pass: shares.pass(session), lane: lane))
    }

    private mutating func leaveHeap(_ lane: LaneRow) {
        let queue = Int(lanes[lane].queue)
        for position in 0..<heaps[queue].count where heaps[queue][position].lane == lane {
            heaps[queue].remove(at: position)
            break
        }
        lanes[lane].isInHeap = false
    }

    private mutating func added(_ lane: LaneRow, _ now: Instant) {
        let queue = lanes[lane].queue
        tasksReady += 1
        queues[queue].tasks += 1
        if lanes[lane].count == 1 {
            lanes[lane].filled = now
            enterRing(lane, queue)
            enterHeap(lane)
        }
        if queues[queue].tasks == 1 { enterRing(queue) }
    }

    private mutating func removed(_ lane: LaneRow) {
        let queue = lanes[lane].queue
        tasksReady -= 1
        queues[queue].tasks -= 1
        if lanes[lane].count == 0 { leaveRing(lane, queue) }
        if queues[queue].tasks == 0 { leaveRing(queue) }
    }

    /// Adds a lane at the end of the ring, which is before the first one.
    private mutating func enterRing(_ lane: LaneRow, _ queue: QueueRow) {
        queues[queue].lanes += 1
        let turn = queues[queue].turn
        guard turn != .none else {
            lanes[lane].next = lane
            lanes[lane].previous = lane
            queues[queue].turn = lane
            return
        }
        let last = lanes[turn].previous
        lanes[lane].next = turn
        lanes[lane].previous = last
        lanes[last].next = lane
        lanes[turn].previous = lane
    }

    private mutating func leaveRing(_ lane: LaneRow, _ queue: QueueRow) {
        queues[queue].lanes -= 1
        let (next, previous) = (lanes[lane].next, lanes[lane].previous)
        lanes[previous].next = next
        lanes[next].previous = previous
        if queues[queue].turn == lane { queues[queue].turn = next == lane ? .none : next }
    }

    private mutating func enterRing(_ queue: QueueRow) {
        let level = Self.level(of: queue)
        let turn = turns[level]
        guard turn != .none else {
            queues[queue].next = queue
            queues[queue].previous = queue
            turns[level] = queue
            return
        }
        let last = queues[turn].previous
        queues[queue].next = turn
        queues[queue].previous = last
        queues[last].next = queue
        queues[turn].previous = queue
    }

    private mutating func leaveRing(_ queue: QueueRow) {
        let level = Self.level(of: queue)
        let (next, previous) = (queues[queue].next, queues[queue].previous)
        queues[previous].next = next
        queues[next].previous = previous
        if turns[level] == queue { turns[level] = next == queue ? .none : next }
    }
}
