// Attempts that need a Python with other variables, code or packages than the worker's.
//
// A process is started in one environment, and keeps it. If no idle slot has a process of the environment
// that the next attempt needs, one of them exchanges its executor. The previous one is not ended, but stays
// without a slot for a while. So clients with different settings take turns without a start for each task.

import TaskModel

extension Limits {
    /// Longer than a pause between two cells of a notebook, whose imports may have taken seconds.
    static let exchangedExecutorKept = Interval.seconds(300)
    /// Each takes memory. With this many, three environments can use all slots in turns.
    static func exchangedExecutorsMax(slots: Int) -> Int { max(8, 2 * slots) }
}

/// The server's number for such a set of settings. It is never used again for another one.
package struct EnvironmentID: Hashable, Sendable, BitwiseCopyable {
    /// The worker's own environment.
    package static var own: EnvironmentID { EnvironmentID(rawValue: 0) }

    private let rawValue: UInt32

    package var next: EnvironmentID { EnvironmentID(rawValue: rawValue + 1) }
}

extension WorkerStateMachine {
    /// Where the process runs, or is to be started.
    package func environment(of executor: ExecutorIndex) -> EnvironmentID {
        executors[executor.int].environment
    }

    /// The attempts that wait for a process of this environment.
    package func queued(for environment: EnvironmentID) -> [AttemptHandle] {
        var (found, index) = ([AttemptHandle](), queues[.python].head)
        while index != .none {
            if attempts[index].affinity.environment == environment { found.append(attempts.handle(index)) }
            index = attempts[index].next
        }
        return found
    }

    /// Gives the idle slots processes, ready or not, of the environments that the next attempts need.
    mutating func provideEnvironments(now: Instant, into actions: inout [Action]) {
        guard lacksEnvironment else { return }
        var idle = slots.filter { $0.pipeline.isEmpty && !$0.isAside }.compactMap { $0.executor(.python) }
        var (lacking, index) = ([EnvironmentID](), queues[.python].head)
        while index != .none, lacking.count < idle.count {
            let wanted = attempts[index].affinity.environment
            if let place = idle.firstIndex(where: { executors[$0.int].environment == wanted }) {
                idle.remove(at: place)
            } else {
                lacking.append(wanted)
            }
            index = attempts[index].next
        }
        for (wanted, previous) in zip(lacking, idle) {
            let number = Int(executors[previous.int].slot)
            let next = executorWithoutSlot(in: wanted, now: now, into: &actions)
            giveUpSeat(.python, of: number)
            take(Seat(next, 0), for: number)
            executors[previous.int].surplusUntil = now + Limits.exchangedExecutorKept
        }
        if !lacking.isEmpty { limitExchanged(into: &actions) }
    }

    /// Mostly false, and then found out without an allocation.
    private var lacksEnvironment: Bool {
        var index = queues[.python].head
        for slot in slots where index != .none && slot.pipeline.isEmpty && !slot.isAside {
            guard let executor = slot.executor(.python) else { continue }
            if executors[executor.int].environment != attempts[index].affinity.environment { return true }
            index = attempts[index].next
        }
        return false
    }

    private var placesWithoutSlot: [Int] {
        executors.indices.filter { executors[$0].kind == .python && executors[$0].served == 0 }
    }

    private mutating func executorWithoutSlot(
        in environment: EnvironmentID, now: Instant, into actions: inout [Action]
    ) -> ExecutorIndex {
        let fitting = placesWithoutSlot.filter { place in
            switch executors[place].phase {
            case .starting, .ready:
                executors[place].environment == environment && !executors[place].isOutdated
            // It is started again by itself, in the worker's own environment.
            case .dead: environment == .own && executors[place].environment == .own
            case .absent, .killed: false
            }
        }
        // One that has served attempts has their imports.
        let used = fitting.first { executors[$0].affinity != nil }
        if let best = used ?? fitting.first(where: { executors[$0].isReady }) ?? fitting.first {
            return ExecutorIndex(best)
        }
        let unused = placesWithoutSlot.first { executors[$0].isAbsent }
        let executor = unused.map { ExecutorIndex($0) } ?? addExecutor(.python)
        startProcess(executor, now: now, into: &actions)
        executors[executor.int].environment = environment
        return executor
    }

    private mutating func limitExchanged(into actions: inout [Action]) {
        let kept = placesWithoutSlot.filter { executors[$0].isReady }
            .sorted { executors[$0].surplusUntil < executors[$1].surplusUntil }
        let most = Limits.exchangedExecutorsMax(slots: shape.slots) + (shape.kinds[.python]?.spares ?? 0)
        for place in kept.dropLast(most) { retire(ExecutorIndex(place), into: &actions) }
    }
}
