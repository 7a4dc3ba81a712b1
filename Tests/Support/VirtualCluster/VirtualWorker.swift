import SchedulerCore
package import TaskModel

struct VirtualAttempt {
    let task: TaskHandle
    let number: UInt32
    var rank: Int8 = 0
    /// The task that it follows, whose value the executor passes on.
    var predecessor: TaskHandle?
    /// The objects that must be in the worker's store before it can start.
    var objects: [ObjectID] = []
    var overtaken: UInt8 = 0

    func isOvertaken(by other: Int8) -> Bool { rank < other && overtaken < Limits.overtakenMax }
}

/// A worker that runs one attempt per slot, ordered by rank and then by arrival.
package struct VirtualWorker {
    let handle: WorkerHandle
    let slots: Int
    /// How long every task runs here; nil if it depends on the task.
    package var run: Interval?
    /// How long an attempt takes to arrive, in addition to the network.
    package var delay = Interval.zero
    /// The number of attempts that have ended here.
    package private(set) var ended = 0
    private var running = 0
    private var queue: [VirtualAttempt] = []
    /// Attempts that follow a task which has not ended here.
    private var followers: [TaskHandle: [VirtualAttempt]] = [:]
    private var present: Set<TaskHandle> = []
    /// The sizes of the values that were produced here and are held.
    private var made: [TaskHandle: UInt64] = [:]
    private var madeBytes: UInt64 = 0
    /// Its store has no bound, and so never spills or evicts.
    var objects: Set<ObjectID> = []
    private var requested: Set<ObjectID> = []

    init(handle: WorkerHandle, slots: Int) {
        self.handle = handle
        self.slots = slots
    }

    /// Returns false if the attempt has to be returned, because the one that it follows is gone.
    mutating func take(_ attempt: VirtualAttempt) -> Bool {
        if let predecessor = attempt.predecessor {
            guard present.contains(predecessor) else { return false }
            present.insert(attempt.task)
            followers[predecessor, default: []].append(attempt)
            return true
        }
        present.insert(attempt.task)
        var place = queue.count
        while place > 0, queue[place - 1].isOvertaken(by: attempt.rank) {
            place -= 1
            queue[place].overtaken += 1
        }
        queue.insert(attempt, at: place)
        return true
    }

    /// The objects of an attempt that the store neither has nor has requested before.
    mutating func request(for attempt: VirtualAttempt) -> [ObjectID] {
        attempt.objects.filter { !objects.contains($0) && requested.insert($0).inserted }
    }

    /// The next attempt that has its objects, if a slot is free.
    mutating func startNext() -> VirtualAttempt? {
        guard running < slots,
            let place = queue.firstIndex(where: { $0.objects.allSatisfy(objects.contains) })
        else { return nil }
        running += 1
        return queue.remove(at: place)
    }

    mutating func end(_ attempt: VirtualAttempt) {
        running -= 1
        ended += 1
        present.remove(attempt.task)
        queue.insert(contentsOf: followers.removeValue(forKey: attempt.task) ?? [], at: 0)
    }

    /// Removes an attempt that has not started, and those that follow it. Returns all of them.
    mutating func giveBack(_ attempt: VirtualAttempt) -> [VirtualAttempt] {
        guard let place = queue.firstIndex(where: { $0.task == attempt.task }) else { return [] }
        var removed = [queue.remove(at: place)]
        var next = 0
        while next < removed.count {
            present.remove(removed[next].task)
            removed += followers.removeValue(forKey: removed[next].task) ?? []
            next += 1
        }
        return removed
    }

    /// Returns whether the worker keeps the value for later tasks.
    mutating func hold(_ task: TaskHandle, _ bytes: UInt64) -> Bool {
        guard bytes >= Limits.heldValueBytesMin, madeBytes + bytes <= UInt64(Limits.heldValuesBytesMax / 2)
        else { return false }
        made[task] = bytes
        madeBytes += bytes
        return true
    }

    mutating func drop(_ task: TaskHandle) { madeBytes -= made.removeValue(forKey: task) ?? 0 }
}
