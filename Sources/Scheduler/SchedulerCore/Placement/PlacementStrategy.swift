// The strategies for choosing the worker of the next task. Each one has its own file in this folder, as a
// function of `PlacementView`, which defines what it can see. Only `chooseWorker` knows all strategies,
// and it records the consequences of a choice. No strategy can give a worker more than the worker may hold.

import TaskModel

/// A strategy for plain tasks. Tasks that ask for resources go where there is room (`RoomSearch`).
package enum PlacementStrategy: String, CaseIterable, Sendable {
    /// The worker where the task starts first, considering the work that waits there and the values that
    /// must be sent. Idle workers steal.
    case combined
    /// The worker with the least load. Tasks are not stolen.
    case leastLoaded = "least_loaded"
    /// The worker that holds most of the values that the task depends on, even if it is busy; otherwise the
    /// one with the least load. Tasks are not stolen.
    case locality
    /// Each worker in turn, whatever its load. Tasks are not stolen.
    case roundRobin = "round_robin"
    /// Each worker in turn. Idle workers steal.
    case workStealing = "work_stealing"

    /// Whether idle workers steal tasks from busy ones.
    var steals: Bool {
        switch self {
        case .combined, .workStealing: true
        case .leastLoaded, .locality, .roundRobin: false
        }
    }

    /// Whether the strategy considers where the values are that a task depends on.
    var followsValues: Bool {
        switch self {
        case .combined, .locality: true
        case .leastLoaded, .roundRobin, .workStealing: false
        }
    }
}

extension Scheduler {
    /// The worker for a ready task, in the usable backends; none if there is no room for it.
    mutating func chooseWorker(_ task: TaskRecord, _ limit: LoadLimit) -> WorkerRow {
        let requirement = task.requirement
        if stored.isInUse, !stored.postponed.isEmpty, let worker = nextWorkerAfterFullStore(of: task, limit) {
            return worker
        }
        if !loadFailures.isEmpty, let worker = untriedWorker(for: task, limit) { return worker }
        if demands.isSpread(requirement) {
            let worker = leastAlike(task, limit)
            if worker != .none {
                placement.endTurn(of: worker)
                return worker
            }
        }
        if strategy.followsValues, task.producers != .none || task.source != .none {
            let worker = chooseByValues(task, limit)
            if worker != .none { return worker }
        }
        guard demands.isPlain(requirement) else {
            return placement.room(for: requirement, demands.resources(requirement))
        }
        switch strategy {
        case .combined, .leastLoaded, .locality:
            break
        case .workStealing where task.steals > 0:
            break  // A stolen task goes to an idle worker, not to the next in turn.
        case .roundRobin, .workStealing:
            let worker = placement.nextInTurn(requirement, limit)
            if worker != .none {
                placement.endTurn(of: worker)
                return worker
            }
        }
        return placement.leastLoaded(requirement, limit)
    }

    /// A task that was returned because a store was full tries all workers in turn. The full one would seem
    /// to be the least loaded every time. O(workers) if few of them can run it.
    private mutating func nextWorkerAfterFullStore(of task: TaskRecord, _ limit: LoadLimit) -> WorkerRow? {
        guard let full = stored.postponed[taskID(task)] else { return nil }
        let count = placement.members.count
        for distance in 1...count {
            let worker = WorkerRow((Int(full.row) + distance) % count)
            guard mayHold(worker, task, limit) else { continue }
            placement.endReservation(of: task.requirement, servedBy: worker)
            return worker
        }
        return nil
    }

    private mutating func chooseByValues(_ task: TaskRecord, _ limit: LoadLimit) -> WorkerRow {
        let inputs = takeInputs(of: task)
        defer { scratch.inputs = inputs }
        if strategy == .combined, demands.isPlain(task.requirement) {
            let (worker, moved) = soonest(task, inputs, limit)
            if moved > 0 {
                let moving = Interval(nanoseconds: TaskInputs.nanoseconds(ofMoving: moved))
                sendingUntil = max(sendingUntil, scratch.now) + moving
            }
            return worker
        }
        let worker = nearest(task, inputs, limit)
        if worker != .none { placement.endReservation(of: task.requirement, servedBy: worker) }
        return worker
    }

    /// The locations of the values that a task needs. The caller must put the result back into `scratch` to
    /// reuse its storage.
    mutating func takeInputs(of task: TaskRecord) -> TaskInputs {
        var inputs = TaskInputs()
        swap(&inputs, &scratch.inputs)
        findInputs(of: task, into: &inputs)
        return inputs
    }
}
