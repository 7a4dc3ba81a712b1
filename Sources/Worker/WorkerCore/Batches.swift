// Batches: several attempts of a backlog go to an executor at once, and their outcomes come back together. So
// this worker, and with it the scheduler, wakes once for all of them.
//
// Meanwhile the first attempt of the pipeline may have ended, and a later one runs. That does no harm,
// because the executor sends what it has gathered whenever it is asked anything.

import TaskModel

extension Limits {
    /// The timers of an attempt begin when it is known to run, which in a batch may be `gatheringMax` late.
    /// Attempts with a shorter timeout or grace period than this are sent alone.
    static let batchTimerMin = Interval.seconds(1)
}

extension AttemptOrder {
    var suitsBatch: Bool {
        mayGather && min(timeout ?? grace, grace) >= Limits.batchTimerMin && !isCounted && hosting == nil
    }
}

extension WorkerStateMachine {
    /// Whether the outcome before this attempt may wait for it in the executor.
    package func isBatched(_ handle: AttemptHandle) -> Bool {
        attempts.index(handle).map { attempts[$0].isBatched } == true
    }

    /// A batch only grows in the turn in which it begins. Later, the executor would have to wake to read.
    func joinsBatch(_ index: AttemptRow, of slot: Slot, now: Instant) -> Bool {
        // Another slot may end before the scheduler has sent more, and would have to steal from the batch.
        if shape.slots > 1, queues[slot.active].count == 1 { return false }
        guard attempts[index].suitsBatch, attempts[slot.pipeline.tail].suitsBatch,
            case .running(_, since: now) = attempts[slot.pipeline.head].phase
        else { return false }
        return slot.backlog + estimates.estimate(attempts[index].function) <= Limits.batchWorkMax
    }

    /// When the batch at the front of this pipeline has to be broken up; nil if there is none.
    func batchDue(_ slot: Slot) -> Instant? {
        guard slot.pipeline.count > 1, case .running(_, let since) = attempts[slot.pipeline.head].phase
        else { return nil }
        let second = attempts[attempts[slot.pipeline.head].next]
        return second.isBatched && second.suitsBatch ? since + Limits.gatheringMax : nil
    }

    /// Takes back what has not started of batches that take too long, or that a more urgent attempt would
    /// wait for. These attempts join no other batch, so none is taken back twice.
    mutating func breakUpBatches(now: Instant, into actions: inout [Action]) {
        for slot in slots {
            guard let due = batchDue(slot) else { continue }
            let waiting = queues[slot.active].head
            let isInTheWay = waiting != .none && attempts[waiting].rank > attempts[slot.pipeline.tail].rank
            guard now >= due || isInTheWay else { continue }
            var index = slot.pipeline.head
            while index != .none {
                attempts[index].suitsBatch = false
                if attempts[index].isBatched, attempts[index].isUnstarted, attempts[index].request == .none {
                    retract(index, into: &actions)
                }
                index = attempts[index].next
            }
        }
    }
}
