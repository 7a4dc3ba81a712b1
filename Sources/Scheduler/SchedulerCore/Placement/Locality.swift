// Places a task on a worker that holds the values it depends on, so that they need not be sent.
//
// There are two rules. `nearest` selects the worker that holds most bytes of the task's dependencies.
// `soonest` selects the worker where the task would start first: the task is delayed by each byte that must
// be sent, and by the work that is already waiting there. (Dask decides by the same sum of occupancy and
// bytes over bandwidth.)
//
// Both rules examine a limited number of dependencies with large values, and a limited number of holders of
// each value: the most recent ones. If a value is held by many workers, it hardly matters which one is
// chosen.

import TaskModel

/// The locations of the large values that a task needs.
struct TaskInputs {
    /// A worker, and how many bytes of these values it holds.
    struct Holder: BitwiseCopyable {
        var worker: WorkerRow
        var bytes: UInt64
    }

    var holders: [Holder] = []
    /// The total size of the values.
    var bytes: UInt64 = 0

    mutating func removeAll() {
        holders.removeAll(keepingCapacity: true)
        bytes = 0
    }

    mutating func add(_ bytes: UInt64, at worker: WorkerRow) {
        for position in holders.indices where holders[position].worker == worker {
            holders[position].bytes += bytes
            return
        }
        holders.append(Holder(worker: worker, bytes: bytes))
    }
}

extension PlacementView where Self: ~Copyable {
    /// The worker that holds most bytes of the task's values, among those that may get the task; none if
    /// there is none. If several hold the same amount, the one with fewer attempts.
    func nearest(_ task: TaskRecord, _ inputs: TaskInputs, _ limit: LoadLimit) -> WorkerRow {
        var best = TaskInputs.Holder(worker: .none, bytes: 0)
        for holder in inputs.holders where holder.bytes >= best.bytes && mayHold(holder.worker, task, limit) {
            let isBetter =
                best.worker == .none || holder.bytes > best.bytes
                || workers[holder.worker].held.count < workers[best.worker].held.count
            if isBetter { best = holder }
        }
        return best.worker
    }

    /// The worker where a plain task would start first, and the number of bytes that must be sent there;
    /// none if all workers are too full. The least loaded worker is also considered. While the run time of
    /// the function is unknown, the task goes to the worker that holds its values, because the first results
    /// then arrive soonest.
    func soonest(
        _ task: TaskRecord, _ inputs: TaskInputs, _ limit: LoadLimit
    ) -> (worker: WorkerRow, moved: UInt64) {
        let idlest = placement.leastLoaded(task.requirement, limit)
        if inputs.holders.isEmpty { return (idlest, 0) }
        let isKnown = estimates.isKnown(task.function)
        let near = isKnown ? .none : nearest(task, inputs, limit)
        if near != .none { return (near, 0) }
        var best = TaskInputs.Holder(worker: idlest, bytes: 0)
        for holder in inputs.holders where holder.worker == idlest { best = holder }
        var delay = idlest == .none ? Int64.max : delay(at: best, inputs)
        for holder in inputs.holders where isKnown && mayHold(holder.worker, task, limit) {
            let other = self.delay(at: holder, inputs)
            if other < delay { (best, delay) = (holder, other) }
        }
        return (best.worker, best.worker == .none ? 0 : inputs.bytes - best.bytes)
    }

    /// Whether a waiting task should stay at the worker that holds its values instead of being stolen,
    /// because the values would have to be sent too.
    func staysWithValues(_ task: TaskRecord, _ inputs: TaskInputs, at worker: WorkerRow) -> Bool {
        if isOverdue(worker) { return false }
        for holder in inputs.holders where holder.worker == worker {
            return !estimates.isKnown(task.function) || moving(holder.bytes) > wait(at: worker)
        }
        return false
    }

    // MARK: Times

    /// The expected time until the task could start there, in nanoseconds.
    private func delay(at holder: TaskInputs.Holder, _ inputs: TaskInputs) -> Int64 {
        let missing = inputs.bytes - holder.bytes
        return wait(at: holder.worker) + (missing == 0 ? 0 : moving(missing))
    }

    /// The time until this many bytes have been sent, including those that the scheduler is already sending.
    private func moving(_ bytes: UInt64) -> Int64 {
        max(0, (sendingUntil - now).nanoseconds) + TaskInputs.nanoseconds(ofMoving: bytes)
    }

    /// The time until the attempts of a worker have ended, in nanoseconds; 0 if it has a free slot.
    private func wait(at worker: WorkerRow) -> Int64 {
        let row = workers[worker]
        return row.held.count < row.slots ? 0 : Int64(clamping: row.expected) * 1_000 / Int64(row.slots)
    }

    /// Whether all slots of the worker are busy and the oldest attempt has been running for longer than
    /// expected, so that its end cannot be predicted.
    func isOverdue(_ worker: WorkerRow) -> Bool {
        let row = workers[worker]
        guard row.started >= row.slots, let oldest = tasks[row.held.head].phase.holding else { return false }
        return (now - oldest.since).nanoseconds > 2_000 * Int64(oldest.charged)
    }

    func mayHold(_ worker: WorkerRow, _ task: TaskRecord, _ limit: LoadLimit) -> Bool {
        let requirement = task.requirement
        guard placement.canRun(requirement, ofGroup: placement.members[Int(worker)].group),
            placement.usable.contains(workers[worker].backend)
        else { return false }
        if strategy == .combined, isOverdue(worker) { return false }
        return demands.isPlain(requirement)
            ? placement.mayHold(worker, limit)
            : placement.isOpen(worker, for: requirement, demands.resources(requirement))
    }

    // MARK: Holders

    func findInputs(of task: TaskRecord, into inputs: inout TaskInputs) {
        inputs.removeAll()
        // A conversion depends on its source, for which there is no edge.
        if task.source != .none { addHolders(of: task.source, to: &inputs) }
        var (edge, left) = (task.producers, Limits.localityDependenciesMax)
        while edge != .none, left > 0 {
            left -= 1
            addHolders(of: supplier(edges[edge].producer, of: task), to: &inputs)
            edge = edges[edge].nextOfConsumer
        }
    }

    /// The task that provides the value of this dependency: the producer itself, or the conversion of its
    /// value.
    func supplier(_ producer: TaskRow, of consumer: TaskRecord) -> TaskRow {
        let conversion = tasks[producer].phase.ending?.conversion ?? .none
        return consumer.flags.contains(.needsNeutral) && conversion != .none ? conversion : producer
    }

    private func addHolders(of task: TaskRow, to inputs: inout TaskInputs) {
        guard let row = tasks[task].phase.ending?.value, row != .none else { return }
        let value = heldValues[row]
        inputs.bytes += UInt64(value.bytes)
        var (next, left) = (value.first, Limits.localityHoldersMax)
        while next != .none, left > 0 {
            left -= 1
            let holder = heldValues.holder(next)
            inputs.add(UInt64(value.bytes), at: holder.worker)
            next = holder.nextOfValue
        }
    }
}

extension TaskInputs {
    static func nanoseconds(ofMoving bytes: UInt64) -> Int64 {
        Int64(clamping: bytes) * 1_000 / Limits.valueBytesPerMicrosecond
    }
}
