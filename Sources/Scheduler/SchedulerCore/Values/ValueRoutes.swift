// Determines how the values that a task depends on get to its worker.
//
// If the worker holds a value, it is sent a reference. Otherwise it is sent the value. If the value will
// probably be needed again and there is space for it, it is sent before the task, and the worker keeps it.
// All other values, including small ones, are sent with the task.

import TaskModel

/// How one value gets to one worker.
package enum ValueRoute: Sendable, BitwiseCopyable {
    /// Send the bytes with the task.
    case withTask
    /// Send the bytes before the task, and let the task refer to them. The worker keeps them.
    case ahead
    /// The worker has the value, or its store fetches it. Let the task refer to it.
    case reference
    /// The value does not exist yet. The task follows the attempt that will produce it.
    case fromAttempt
}

extension Scheduler {
    /// Has the values sent that a task needs. O(number of values).
    mutating func supplyValues(to task: TaskRow, on worker: WorkerRow, into actions: inout [Action]) {
        if tasks[task].producers == .none, tasks[task].source == .none { return }
        var values: [TaskHandle] = []
        swap(&values, &scratch.supplied)
        dependencies(of: tasks.handle(task), into: &values)
        for value in values {
            actions.append(.supply(value, route(value.row, to: worker), to: workers.handle(worker)))
        }
        swap(&values, &scratch.supplied)
    }

    /// The tasks whose values a task needs, in order. A converted value is represented by its conversion.
    /// Replaces the content of `dependencies`.
    package func dependencies(of task: TaskHandle, into dependencies: inout [TaskHandle]) {
        precondition(tasks.isCurrent(task), "a stale task handle has no dependencies")
        dependencies.removeAll(keepingCapacity: true)
        let row = tasks[task.row]
        if row.flags.contains(.conversion) {
            dependencies.append(tasks.handle(row.source))
            return
        }
        var edge = row.producers
        while edge != .none {
            dependencies.append(tasks.handle(supplier(edges[edge].producer, of: row)))
            edge = edges[edge].nextOfConsumer
        }
    }

    private mutating func route(_ value: TaskRow, to worker: WorkerRow) -> ValueRoute {
        guard let ending = tasks[value].phase.ending else { return .fromAttempt }
        if ending.value == .none { return .withTask }
        if heldValues.isHeld(ending.value, by: worker) { return .reference }
        if stored.isInUse, workers[worker].hasStore, stored.rows[value] != nil { return .reference }
        let isSent = isNeededAgain(value) && heldValues.hold(ending.value, bySending: worker)
        return isSent ? .ahead : .withTask
    }

    /// Whether other tasks may need the value as well: there is another edge, or the client can still submit
    /// a dependent task.
    private func isNeededAgain(_ value: TaskRow) -> Bool {
        let source = tasks[value].source
        let owner = source == .none ? value : source
        if !tasks[owner].flags.contains(.released) { return true }
        let edge = tasks[owner].consumers
        return edge != .none && edges[edge].nextOfProducer != .none
    }

    /// Whether the task needs a large value. Only the first dependencies are checked, to limit the cost.
    func hasLargeValues(_ task: TaskRecord) -> Bool {
        if task.source != .none { return isLarge(task.source) }
        var (edge, left) = (task.producers, Limits.localityDependenciesMax)
        while edge != .none, left > 0 {
            if isLarge(edges[edge].producer) { return true }
            left -= 1
            edge = edges[edge].nextOfConsumer
        }
        return false
    }

    private func isLarge(_ producer: TaskRow) -> Bool {
        guard let ending = tasks[producer].phase.ending else { return false }
        return ending.value != .none
    }

    /// The row for a committed value that is large enough; otherwise none.
    mutating func holdValue(of task: TaskRow, _ end: TaskEnd) -> ValueRow {
        guard end.status == .value, end.isHeld || end.valueBytes >= Limits.heldValueBytesMin else {
            return .none
        }
        let row = heldValues.add(task: task, bytes: end.valueBytes)
        if end.isHeld { heldValues.hold(row, byMaker: end.worker) }
        return row
    }

    /// Tells the worker to drop a value that it kept but that was not committed.
    mutating func dropUncommitted(_ report: AttemptReport, into actions: inout [Action]) {
        guard report.isHeld, isLive(report.task), workers.isCurrent(report.worker) else { return }
        // The report was sent twice, and the first one was accepted. The table refers to this copy.
        if let row = tasks[report.task.row].phase.ending?.value, row != .none,
            heldValues.isHeld(row, by: report.worker.row)
        {
            return
        }
        actions.append(.dropValue(report.task, on: report.worker))
    }

    /// Tells workers to drop the value of a task that is about to be forgotten.
    mutating func dropValue(of task: TaskRow, into actions: inout [Action]) {
        guard let row = tasks[task].phase.ending?.value, row != .none else { return }
        dropCopies(of: task, into: &actions)
        heldValues.remove(row)
    }

    mutating func dropCopies(of task: TaskRow, into actions: inout [Action]) {
        guard let row = tasks[task].phase.ending?.value, row != .none else { return }
        var worker = heldValues.removeFirst(of: row)
        while worker != .none {
            actions.append(.dropValue(tasks.handle(task), on: workers.handle(worker)))
            worker = heldValues.removeFirst(of: row)
        }
    }

    /// The same for a closed session. The workers have been told to forget it, including its values.
    mutating func dropValueOfClosed(_ task: TaskRow) {
        guard let row = tasks[task].phase.ending?.value, row != .none else { return }
        while heldValues.removeFirst(of: row) != .none {}
        heldValues.remove(row)
    }

    /// The number of values that workers hold, and the number of their copies.
    package var heldValueCounts: (values: Int, copies: Int) {
        var (values, copies) = (0, 0)
        for value in heldValues.rows where value.task != .none {
            values += 1
            copies += Int(value.holders)
        }
        return (values, copies)
    }
}
