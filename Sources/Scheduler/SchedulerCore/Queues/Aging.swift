// Aging prevents starvation, at a limited cost for urgent tasks.
//
// Priorities are strict, and sessions are served according to their share. So a task could wait forever
// behind a stream of more urgent ones, and a session behind others that were served on other workers.
// Therefore two kinds of tasks *age*:
//   - the first task of a queue. It gains one priority level for each `Limits.agingInterval` that it waits,
//     until it is as urgent as the most urgent ready tasks. As other tasks of its session may have been put
//     before it, the time since the session's last turn in the queue counts as well.
//   - the first task of a session that has not been served in its queue for that interval.
// After every `Limits.agedPlacementEvery` other placements, one goes to an aged task, in turn. So the first
// task of a queue waits at most for its intervals, and then for one such round per aged queue.
//
// Only the first tasks of queues are examined. The cost per turn depends on the number of levels and queues,
// not of tasks.

import TaskModel

extension Scheduler {
    /// Collects the lanes whose first task has aged.
    mutating func findAged(now: Instant) {
        guard let top = topLevel() else { return }
        for level in 0...top {
            let first = queues.turns[level]
            if first == .none { continue }
            var queue = first
            repeat {
                let front = queues.frontLane(queue)
                let forgotten = queues.queues[queue].turn
                if hasAged(front, top: top, now: now) { scratch.aged.append(front) }
                if forgotten != front, hasAged(forgotten, top: top, now: now) {
                    scratch.aged.append(forgotten)
                }
                queue = queues.queues[queue].next
            } while queue != first
        }
    }

    private func topLevel() -> Int? {
        var level = ReadyQueues.levels - 1
        while level >= 0 {
            if queues.turns[level] != .none { return level }
            level -= 1
        }
        return nil
    }

    private func hasAged(_ lane: LaneRow, top: Int, now: Instant) -> Bool {
        let row = queues.lanes[lane]
        guard row.count > 0 else { return false }
        let unserved = max(row.filled, row.served)
        var since = min(unserved, readySince(tasks.front(row)))
        if row.list.count > 0 { since = min(since, readySince(row.list.head)) }
        let distance = top - ReadyQueues.level(of: row.queue)
        if distance > 0, now - since >= Limits.agingInterval * Int64(distance) { return true }
        return queues.queues[row.queue].lanes > 1 && now - unserved >= Limits.agingInterval
    }

    private func readySince(_ task: TaskRow) -> Instant {
        guard case .ready(let since) = tasks[task].phase else {
            preconditionFailure("a lane has ready tasks")
        }
        return since
    }

    /// Places an aged task if it is the turn of one.
    mutating func placeAged(now: Instant, into actions: inout [Action]) {
        guard queues.agedTurn >= Limits.agedPlacementEvery, !scratch.aged.isEmpty, let top = topLevel() else {
            return
        }
        while let lane = scratch.aged.first {
            scratch.aged.removeFirst()
            guard hasAged(lane, top: top, now: now), placeOne(lane, now: now, into: &actions) else {
                continue
            }
            counters.aged += 1
            queues.agedTurn = 0
            if hasAged(lane, top: top, now: now) { scratch.aged.append(lane) }
            return
        }
    }
}
