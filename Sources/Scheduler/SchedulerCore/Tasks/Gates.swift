// A function may have a *gate*. Its tasks then stop on their way to a worker, and wait as they do for a
// dependency until the server admits them. `WaitingLines.swift` of the server says why and for how long.
// Nothing of this is stored: the next scheduler finds these tasks ready.

import TaskModel

package enum GateEvent: Sendable, BitwiseCopyable {
    case closed(FunctionKey)
    /// Tasks that have stopped at the gate still have to be admitted.
    case opened(FunctionKey)
    case taskAdmitted(TaskHandle)
}

struct Gates {
    var closed: Set<FunctionKey> = []
    /// Ready tasks that may pass once.
    var admitted: Set<TaskHandle> = []
    /// Tasks that have stopped, and of which the server does not know yet.
    var arrivals: [(task: TaskHandle, priority: Int8)] = []
}

extension Scheduler {
    mutating func absorb(_ event: GateEvent, now: Instant, into actions: inout [Action]) {
        switch event {
        case .closed(let function):
            gates.closed.insert(function)
            retractPrefetched(function, into: &actions)
        case .opened(let function):
            gates.closed.remove(function)
            if gates.closed.isEmpty { gates.admitted = [] }
        case .taskAdmitted(let task):
            guard isAtGate(task) else { return }
            pauses[task] = nil
            if gates.closed.contains(tasks[task.row].function) { gates.admitted.insert(task) }
            requeue(task.row, now: now)
        }
    }

    package var hasArrivalsAtGates: Bool { !gates.arrivals.isEmpty }

    package mutating func takeArrivalsAtGates() -> [(task: TaskHandle, priority: Int8)] {
        defer { gates.arrivals = [] }
        return gates.arrivals
    }

    package func isAtGate(_ task: TaskHandle) -> Bool { isLive(task) && pause(of: task.row) == .atGate }

    /// Only tasks with a process of their own do.
    package func stopsAtGates(_ task: TaskHandle) -> Bool {
        isLive(task) && !tasks[task.row].isInternal && (!shared.isInUse || shared[task.row].kind == .none)
    }

    /// The slots of all workers, without those that waiting tasks have added.
    package var ownSlots: Int { workers.rows.reduce(0) { $0 + ($1.isOpen ? Int($1.slots - $1.lent) : 0) } }

    @inline(never) mutating func waitIfGateIsClosed(_ task: TaskRow) -> Bool {
        let handle = tasks.handle(task)
        guard !gates.admitted.contains(handle), gates.closed.contains(tasks[task].function),
            stopsAtGates(handle)
        else { return false }
        queues.remove(task, &tasks)
        tasks.enter(.waiting(missing: 1), task)
        pauses[handle] = .atGate
        gates.arrivals.append((handle, tasks[task].priority))
        return true
    }

    /// A worker may hold hundreds of tasks of a function that has been short so far.
    private mutating func retractPrefetched(_ function: FunctionKey, into actions: inout [Action]) {
        for number in workers.rows.indices where workers.rows[number].isOpen {
            var task = workers.rows[number].held.head
            while task != .none {
                let row = tasks[task]
                if row.function == function, row.phase.name == .assigned, row.flags.contains(.idempotent),
                    row.flags.isDisjoint(with: [.started, .retracting]), stopsAtGates(tasks.handle(task))
                {
                    retract(task, from: WorkerRow(number), into: &actions)
                }
                task = row.next
            }
        }
    }
}
