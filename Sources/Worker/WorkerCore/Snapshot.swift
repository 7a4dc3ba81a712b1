package import TaskModel

/// The state of a worker, for reports, listings and tests.
package struct WorkerSnapshot: Sendable, Hashable {
    package struct Running: Sendable, Hashable {
        package let attempt: AttemptID
        package let slot: Int
        package let since: Instant
        package let isStopping: Bool
    }

    /// The running attempts, one per busy slot, in the order of the slots.
    package var running: [Running] = []
    /// Attempts that were sent to an executor and wait there after another one.
    package var waitingInPipelines = 0
    package var queued = 0
    package var readyExecutors = 0
    package var isDraining = false
}

extension WorkerStateMachine {
    package func snapshot() -> WorkerSnapshot {
        var snapshot = WorkerSnapshot()
        for (number, slot) in slots.enumerated() where !slot.pipeline.isEmpty {
            let attempt = attempts[slot.pipeline.head]
            switch attempt.phase {
            case .running(_, let since):
                snapshot.running.append(
                    .init(attempt: attempt.id, slot: number, since: since, isStopping: false))
            case .stopping(_, let since, _):
                snapshot.running.append(
                    .init(attempt: attempt.id, slot: number, since: since, isStopping: true))
            case .killed, .sent, .free, .queued, .following, .guest:
                break
            }
            snapshot.waitingInPipelines += slot.pipeline.count - 1
        }
        snapshot.queued = followers.count
        for kind in ExecutorKind.allCases { snapshot.queued += queues[kind].count }
        for executor in executors where executor.isReady { snapshot.readyExecutors += 1 }
        snapshot.isDraining = draining
        return snapshot
    }

    /// The executors that are running an attempt now, whose memory use should be checked.
    package func busyExecutors(into busy: inout [ExecutorIndex]) {
        busy.removeAll(keepingCapacity: true)
        for place in executors.indices where executors[place].busy > 0 { busy.append(ExecutorIndex(place)) }
    }

    package var attemptCount: Int { attempts.count }

    /// The attempts that will be reported, in the order of their admission, each with its devices.
    package func heldAttempts() -> [(id: AttemptID, devices: UInt64)] {
        attempts.entries.filter { attempt in
            if case .free = attempt.phase { false } else { attempt.request != .drop }
        }
        .sorted { $0.order < $1.order }.map { ($0.id, $0.affinity.devices) }
    }

    /// Whether the attempt has given up its slot, because it waits for other tasks.
    package func isAside(_ handle: AttemptHandle) -> Bool {
        guard let index = attempts.index(handle), let number = pipelineSlot(of: index) else { return false }
        return slots[number].isAside
    }

    /// Whether other attempts have to do without a slot as long as this process lives.
    package func occupiesSlot(_ executor: ExecutorIndex) -> Bool {
        slots.contains { !$0.isAside && $0.executor(kind(of: executor)) == executor }
    }

    /// Whether all executors that must be ready before the worker joins are ready.
    package var isWarm: Bool {
        for kind in ExecutorKind.allCases {
            for number in slotsServedFirst(by: kind) {
                if let executor = slots[number].executor(kind), !executors[executor.int].isReady {
                    return false
                }
            }
        }
        return true
    }

    /// The number of failed starts of this executor since the last successful one.
    package func failures(of executor: ExecutorIndex) -> Int { executors[executor.int].failures }

    /// Traps if the tables contradict each other. For tests only.
    package func checkInvariants() {
        var seen = 0
        for kind in ExecutorKind.allCases { seen += checkQueue(queues[kind], kind) }
        seen += checkFollowers()
        for case let host? in hosts { seen += check(host) }
        var stealing = 0
        var dropping = 0
        for (number, slot) in slots.enumerated() {
            seen += slot.pipeline.count
            let pending = checkPipeline(slot, number)
            stealing += pending.steal
            dropping += pending.drop
        }
        precondition(seen == attempts.count, "every attempt is in exactly one list")
        precondition(stealing == self.stealing, "attempts stolen for idle slots are counted")
        precondition(dropping == self.dropping, "attempts whose room is lent are counted")
        checkPlaces()
    }

    private func checkQueue(_ list: AttemptList, _ kind: ExecutorKind) -> Int {
        var index = list.head
        // The order of the last attempt, per rank.
        var orders = [UInt64](repeating: 0, count: 256)
        var count = 0
        while index != .none {
            let attempt = attempts[index]
            guard case .queued = attempt.phase else { preconditionFailure("queued attempts are queued") }
            precondition(attempt.kind == kind, "a queue holds one kind")
            precondition(attempt.request == .none, "nothing is requested for a queued attempt")
            let rank = Int(attempt.rank) + 128
            precondition(attempt.order > orders[rank], "equals of a queue are in the order of admission")
            orders[rank] = attempt.order
            count += 1
            index = attempt.next
        }
        precondition(count == list.count, "a list's count is its length")
        return count
    }

    private func checkFollowers() -> Int {
        var index = followers.head
        var count = 0
        while index != .none {
            let attempt = attempts[index]
            guard case .following = attempt.phase, attempt.predecessor != nil, attempt.request == .none else {
                preconditionFailure("a follower waits for its predecessor")
            }
            count += 1
            index = attempt.next
        }
        precondition(count == followers.count, "a list's count is its length")
        return count
    }

    private func checkPipeline(_ slot: Slot, _ number: Int) -> (steal: Int, drop: Int) {
        var index = slot.pipeline.head
        var backlog = Interval.zero
        var count = 0
        var pending = (steal: 0, drop: 0)
        while index != .none {
            let attempt = attempts[index]
            precondition(pipelineSlot(of: index) == number, "a pipeline's attempts know their slot")
            precondition(attempt.kind == slot.active, "a pipeline holds one kind")
            precondition(
                attempt.isUnstarted == (count > 0), "the first of a pipeline runs, the others do not")
            if let executor = slot.executor {
                precondition(
                    executors[executor.int].affinity == attempt.affinity,
                    "the attempts of a process have one affinity")
            }
            backlog = backlog + attempt.estimate
            count += 1
            pending.steal += attempt.request == .steal ? 1 : 0
            pending.drop += attempt.request.isOfLentRoom ? 1 : 0
            index = attempt.next
        }
        precondition(count == slot.pipeline.count, "a list's count is its length")
        precondition(backlog == slot.backlog, "a backlog is the sum of its estimates")
        return pending
    }

    private func checkPlaces() {
        for (place, executor) in executors.enumerated() {
            let index = ExecutorIndex(place)
            let served = slots.filter { $0.executor(executor.kind) == index }
            let seats = Set(served.compactMap { $0.seats[executor.kind]?.number })
            precondition(
                served.count == executor.served && seats.count == served.count,
                "each slot has a seat of its own, and executors count them")
            precondition(
                served.count <= shape.kinds[executor.kind]?.capacity ?? 0, "no executor exceeds its capacity")
            if executor.served > 0 {
                precondition(
                    slots[Int(executor.slot)].executor(executor.kind) == index, "an executor knows a slot")
            }
            let busy = served.count { !$0.pipeline.isEmpty && $0.active == executor.kind }
            precondition(busy == executor.busy, "busy slots of an executor are counted")
        }
    }
}
