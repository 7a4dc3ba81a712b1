// A paused worker gets no new tasks, and returns those that have not started. Unlike a draining one, it still
// serves its requirements, so tasks that only it can run wait and are not refused.
//
// A lack of memory may never end: another program may have the memory, or tasks that wait for other tasks.
// So such a worker is still the *last resort*, for one task at a time:
//   - if it runs nothing but blocked tasks, and all other workers for the task are paused too;
//   - if it is stalled, because its tasks may wait for a ready one in a way that the scheduler does not see.

import TaskModel

/// Why a worker is paused. It resumes when no reason is left.
package struct PauseReasons: OptionSet, Hashable, Sendable, BitwiseCopyable {
    package let rawValue: UInt8

    package init(rawValue: UInt8) { self.rawValue = rawValue }

    package static let shortOfMemory = PauseReasons(rawValue: 1 << 0)
    /// Other nodes cannot reach it.
    package static let suspected = PauseReasons(rawValue: 1 << 1)
    /// It is kept beyond its lease, because the network may be down.
    package static let silent = PauseReasons(rawValue: 1 << 2)
    /// It has no executors for tasks of some kind, and still gets the others; see `FailingWorkers.swift`.
    package static let failing = PauseReasons(rawValue: 1 << 3)
    /// The store does not know it yet, so the next scheduler would not ask it what it has run.
    package static let joining = PauseReasons(rawValue: 1 << 4)
    /// The autoscaler will drain it when its tasks have ended, unless it is needed again before.
    package static let surplus = PauseReasons(rawValue: 1 << 5)
}

package enum PauseEvent: Sendable, BitwiseCopyable {
    case began(PauseReasons)
    case ended(PauseReasons)
    /// The worker is short of memory, and has done no work for a long time. This holds for one turn.
    case stalled
}

/// A worker that is paused only because it is short of memory, or surplus.
struct LastResort: BitwiseCopyable {
    let worker: WorkerRow
    var isStalled = false
}

extension Placement {
    mutating func setPauses(_ pauses: PauseReasons, of worker: WorkerRow) {
        let member = members[Int(worker)]
        if !member.pauses.isEmpty { groups[member.group].paused -= 1 }
        if !pauses.isEmpty { groups[member.group].paused += 1 }
        members[Int(worker)].pauses = pauses
        cancelReservation(of: worker)
        update(worker, member.load)
    }

    /// Whether none of the cluster's own workers takes such tasks. Engines may not be chosen for them.
    fileprivate func isPausedEverywhere(_ requirement: RequirementID) -> Bool {
        for group in providers[Int(requirement)] where groups[group].backend == Backends.native {
            if groups[group].paused < groups[group].workers { return false }
        }
        return true
    }
}

extension Scheduler {
    mutating func absorb(_ event: PauseEvent, of handle: WorkerHandle, into actions: inout [Action]) {
        guard workers.isCurrent(handle), !workers[handle.row].isDraining else { return }
        let (worker, before) = (handle.row, placement.members[Int(handle.row)].pauses)
        var (reasons, resort) = (before, LastResort(worker: worker))
        switch event {
        case .began(let more): reasons.formUnion(more)
        case .ended(let over): reasons.subtract(over)
        case .stalled: resort.isStalled = true
        }
        placement.lastResorts.removeAll { $0.worker == worker }
        if !reasons.isEmpty, reasons.isSubset(of: [.shortOfMemory, .surplus]) {
            placement.lastResorts.append(resort)
        }
        if reasons != before { placement.setPauses(reasons, of: worker) }
        guard before.isEmpty, !reasons.isEmpty else { return }
        var task = workers[worker].held.tail
        while task != .none {
            if isStealable(tasks[task]) { retract(task, from: worker, into: &actions) }
            task = tasks[task].previous
        }
    }

    /// O(workers that are short of memory × queues with tasks).
    mutating func placeAtLastResorts(now: Instant, into actions: inout [Action]) {
        for position in placement.lastResorts.indices {
            let resort = placement.lastResorts[position]
            placement.lastResorts[position].isStalled = false
            let row = workers[resort.worker]
            guard row.held.count < row.slots, resort.isStalled || row.held.count == row.lent else { continue }
            for level in (0..<ReadyQueues.levels).reversed() where queues.turns[level] != .none {
                if placeOne(level: level, at: resort, now: now, into: &actions) { break }
            }
        }
        scratch.heldUp.removeAll(keepingCapacity: true)
    }

    private mutating func placeOne(
        level: Int, at resort: LastResort, now: Instant, into actions: inout [Action]
    ) -> Bool {
        collectCandidates(level: level)
        while let candidate = scratch.candidates.first {
            _ = scratch.candidates.popFirst()
            let lane = queues.frontLane(candidate.queue)
            let requirement = tasks[tasks.front(queues.lanes[lane])].requirement
            guard placement.canRun(requirement, ofGroup: placement.members[Int(resort.worker)].group),
                resort.isStalled || placement.isPausedEverywhere(requirement)
            else { continue }
            // No other worker has had room in this turn, so the usual rules choose this one or none.
            let reasons = placement.members[Int(resort.worker)].pauses
            placement.setPauses([], of: resort.worker)
            let isPlaced = placeOne(lane, now: now, into: &actions)
            placement.setPauses(reasons, of: resort.worker)
            if isPlaced { return true }
        }
        return false
    }

    /// Empty for a worker that drains or has left.
    package func pauses(of worker: WorkerHandle) -> PauseReasons {
        guard workers.isCurrent(worker), !workers[worker.row].isDraining else { return [] }
        return placement.members[Int(worker.row)].pauses.union(isPausedAsFailing(worker) ? .failing : [])
    }

    /// Nil unless a paused worker could run such a task. O(workers).
    func explainPauses(_ requirement: RequirementID) -> Explanation? {
        var (first, count): (WorkerRow, UInt32) = (.none, 0)
        let withoutExecutors = Set(workersPaused(for: requirement))
        for (index, member) in placement.members.enumerated()
        where !member.pauses.isEmpty || withoutExecutors.contains(WorkerRow(index)) {
            guard placement.canRun(requirement, ofGroup: member.group) else { continue }
            if count == 0 { first = WorkerRow(index) }
            count += 1
        }
        if count == 0 { return nil }
        return .waitsForPausedWorker(
            workers.handle(first), paused: count, workers: placement.providerCount(requirement))
    }
}
