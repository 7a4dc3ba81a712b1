// The ready tasks of one session in one queue. Tasks that are tried again go first, then those that need
// large values, then the others. Within each group, they are in the order of submission.
//
// A task that needs large values usually frees them. So a graph runs depth first: the consumer of a new
// value goes before the next producer. The order of submission applies regardless of when the dependencies
// of a task ended.
//
// Most tasks become ready in the order of their submission. These are appended to a list, in O(1). The
// others are nodes of a treap, a search tree that is balanced by a hash of each node, in O(log n). A task is
// in only one of the two, so both use the same two links, and no other data is needed per task. Tasks that
// are tried again are added to the front of the list.

import TaskModel

typealias LaneRow = Row<Lane>

struct Lane: BitwiseCopyable {
    var queue: QueueRow
    var session: SessionRow
    /// Tasks that are tried again, followed by those that became ready in the order of submission.
    var list = TaskList()
    /// Tasks that became ready in another order, or that need large values.
    var tree = TaskTree()
    /// When the session was last served in this queue.
    var served = Instant.origin
    /// When the lane last got a task while it was empty.
    var filled = Instant.origin
    /// Whether the lane has an entry in the heap of its queue.
    var isInHeap = false
    /// The ring of the queue's lanes that have tasks.
    var next = LaneRow.none
    var previous = LaneRow.none
    /// The list of the session's lanes. For unused lanes, the free list.
    var nextOfSession = LaneRow.none

    var count: UInt32 { list.count + tree.count }
}

/// A treap that uses the links of its tasks: `next` is the subtree of the tasks before this one, `previous`
/// that of the tasks after it.
struct TaskTree: BitwiseCopyable {
    var root = TaskRow.none
    /// The first task in order.
    var first = TaskRow.none
    var count: UInt32 = 0
}

/// The position of a ready task among the others of its lane.
struct ReadyKey: Comparable, BitwiseCopyable {
    /// 0 for tasks that need large values, otherwise 1.
    var rank: UInt8
    var sequence: UInt64
    var task: TaskRow

    static func < (left: ReadyKey, right: ReadyKey) -> Bool {
        (left.rank, left.sequence, left.task) < (right.rank, right.sequence, right.task)
    }
}

extension TaskTable {
    /// The next task of the lane, or none.
    func front(_ lane: Lane) -> TaskRow {
        let (head, first) = (lane.list.head, lane.tree.first)
        if first == .none { return head }
        if head == .none { return first }
        if self[head].flags.contains(.triedAgain) { return head }
        return readyKey(head) < readyKey(first) ? head : first
    }

    /// A conversion has the position of the task whose value it converts.
    private func readyKey(_ task: TaskRow) -> ReadyKey {
        let source = self[task].source
        return ReadyKey(
            rank: self[task].flags.contains(.needsLargeValues) ? 0 : 1,
            sequence: source == .none ? self[task].sequence : self[source].sequence, task: task)
    }

    /// Adds a task at the position that its key determines.
    mutating func enqueue(_ task: TaskRow, in lane: inout Lane) {
        self[task].flags.subtract(.ofQueue)
        let tail = lane.list.tail
        let isInOrder =
            !self[task].flags.contains(.needsLargeValues)
            && (tail == .none || self[tail].flags.contains(.triedAgain) || readyKey(tail) < readyKey(task))
        if isInOrder {
            append(task, to: &lane.list)
        } else {
            self[task].flags.insert(.inTree)
            insert(task, in: &lane.tree)
        }
    }

    /// Adds a task before all others.
    mutating func enqueueAgain(_ task: TaskRow, in lane: inout Lane) {
        self[task].flags.subtract(.ofQueue)
        self[task].flags.insert(.triedAgain)
        prepend(task, to: &lane.list)
    }

    mutating func dequeue(_ task: TaskRow, from lane: inout Lane) {
        if self[task].flags.contains(.inTree) {
            remove(task, from: &lane.tree)
        } else {
            unlink(task, from: &lane.list)
        }
        self[task].flags.subtract(.ofQueue)
    }

    // MARK: The treap

    /// Each node has at least the weight of its children.
    private func weight(_ task: TaskRow) -> UInt64 {
        mix(self[task].sequence &+ UInt64(task.rawValue) &* SplitMix64.step)
    }

    /// A link to a subtree: the root of the tree, or one of the two links of a task.
    private struct Link {
        var parent = TaskRow.none
        var isNext = false
    }

    private mutating func set(_ link: Link, _ task: TaskRow, in tree: inout TaskTree) {
        if link.parent == .none {
            tree.root = task
        } else if link.isNext {
            self[link.parent].next = task
        } else {
            self[link.parent].previous = task
        }
    }

    private mutating func insert(_ task: TaskRow, in tree: inout TaskTree) {
        let (key, weight) = (readyKey(task), weight(task))
        var link = Link()
        var below = tree.root
        while below != .none, self.weight(below) >= weight {
            let goesBefore = key < readyKey(below)
            link = Link(parent: below, isNext: goesBefore)
            below = goesBefore ? self[below].next : self[below].previous
        }
        set(link, task, in: &tree)
        split(below, at: key, under: task, in: &tree)
        if tree.first == .none || key < readyKey(tree.first) { tree.first = task }
        tree.count += 1
    }

    /// Attaches the tasks of a subtree to `task`, on the side that their keys determine.
    private mutating func split(
        _ subtree: TaskRow, at key: ReadyKey, under task: TaskRow, in tree: inout TaskTree
    ) {
        var before = Link(parent: task, isNext: true)
        var after = Link(parent: task, isNext: false)
        var below = subtree
        while below != .none {
            if readyKey(below) < key {
                set(before, below, in: &tree)
                before = Link(parent: below, isNext: false)
                below = self[below].previous
            } else {
                set(after, below, in: &tree)
                after = Link(parent: below, isNext: true)
                below = self[below].next
            }
        }
        set(before, .none, in: &tree)
        set(after, .none, in: &tree)
    }

    private mutating func remove(_ task: TaskRow, from tree: inout TaskTree) {
        let key = readyKey(task)
        var link = Link()
        var below = tree.root
        while below != task {
            precondition(below != .none, "a task is found by its key")
            let goesBefore = key < readyKey(below)
            link = Link(parent: below, isNext: goesBefore)
            below = goesBefore ? self[below].next : self[below].previous
        }
        join(self[task].next, self[task].previous, at: link, in: &tree)
        tree.count -= 1
        guard tree.first == task else { return }
        tree.first = tree.root
        while tree.first != .none, self[tree.first].next != .none { tree.first = self[tree.first].next }
    }

    /// Merges two subtrees and attaches them to a link. All tasks of the left one precede those of the right
    /// one.
    private mutating func join(_ left: TaskRow, _ right: TaskRow, at start: Link, in tree: inout TaskTree) {
        var (before, after, link) = (left, right, start)
        while before != .none, after != .none {
            if weight(before) >= weight(after) {
                set(link, before, in: &tree)
                link = Link(parent: before, isNext: false)
                before = self[before].previous
            } else {
                set(link, after, in: &tree)
                link = Link(parent: after, isNext: true)
                after = self[after].next
            }
        }
        set(link, before == .none ? after : before, in: &tree)
    }

    // MARK: For the invariants

    /// The tasks of a lane in order.
    func inOrder(_ lane: Lane) -> [TaskRow] {
        var (list, tree, path): ([TaskRow], [TaskRow], [TaskRow]) = ([], [], [])
        var task = lane.list.head
        while task != .none, list.count <= rows.count {
            list.append(task)
            task = self[task].next
        }
        var below = lane.tree.root
        while (below != .none || !path.isEmpty) && tree.count <= rows.count {
            while below != .none {
                path.append(below)
                below = self[below].next
            }
            let node = path.removeLast()
            tree.append(node)
            below = self[node].previous
        }
        let again = list.prefix { self[$0].flags.contains(.triedAgain) }
        let others = list.dropFirst(again.count) + tree
        return again + others.sorted { readyKey($0) < readyKey($1) }
    }

    /// Whether the tree of a lane is valid, including its first task.
    func isSound(_ lane: Lane) -> Bool {
        var (path, seen): ([TaskRow], [TaskRow]) = ([], [])
        var below = lane.tree.root
        while below != .none || !path.isEmpty {
            while below != .none {
                if !self[below].flags.contains(.inTree) || path.count > rows.count { return false }
                for child in [self[below].next, self[below].previous] where child != .none {
                    if weight(child) > weight(below) { return false }
                }
                path.append(below)
                below = self[below].next
            }
            let node = path.removeLast()
            if let last = seen.last, !(readyKey(last) < readyKey(node)) { return false }
            seen.append(node)
            below = self[node].previous
        }
        return seen.count == Int(lane.tree.count) && (seen.first ?? .none) == lane.tree.first
    }
}
