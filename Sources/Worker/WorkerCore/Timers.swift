// Handles everything that depends on time. There are no timer objects: each turn checks the slots and
// executors, of which there are few.

import TaskModel

extension WorkerStateMachine {
    mutating func runTimers(now: Instant, into actions: inout [Action]) {
        guard now >= wakeUp else { return }
        for place in executors.indices {
            switch executors[place].phase {
            case .starting(let deadline):
                if now >= deadline { kill(ExecutorIndex(place), .start, into: &actions) }
            case .dead(let restart):
                if now >= restart { startProcess(ExecutorIndex(place), now: now, into: &actions) }
            case .ready:
                guard now >= executors[place].surplusUntil else { continue }
                executors[place].surplusUntil = .distantFuture
                if isSurplus(ExecutorIndex(place)) { retire(ExecutorIndex(place), into: &actions) }
            case .absent, .killed:
                break
            }
        }
        for number in slots.indices where !slots[number].pipeline.isEmpty {
            runTimers(ofSlot: number, now: now, into: &actions)
        }
    }

    /// Reports the attempts that will run for long enough together with an outcome. Each would otherwise wake
    /// this worker, the scheduler and its client once more.
    mutating func reportExpectedStarts(into actions: inout [Action]) {
        hasOutcome = false
        for number in slots.indices where slots[number].backlog >= Limits.startedReportAfter {
            let index = slots[number].pipeline.head
            let expected = batchDue(slots[number]) == nil ? attempts[index].estimate : slots[number].backlog
            guard case .running = attempts[index].phase, !attempts[index].reportedStarted,
                !attempts[index].isHost,
                (Limits.startedReportAfter..<Limits.prefetchRunTimeMax).contains(expected)
            else { continue }
            attempts[index].reportedStarted = true
            actions.append(.reportStarted(attempts.handle(index)))
        }
    }

    private mutating func runTimers(ofSlot number: Int, now: Instant, into actions: inout [Action]) {
        let index = slots[number].pipeline.head
        switch attempts[index].phase {
        case .running(_, let since):
            if !attempts[index].reportedStarted, now >= since + Limits.startedReportAfter {
                attempts[index].reportedStarted = true
                actions.append(.reportStarted(attempts.handle(index)))
            }
            if now >= nextProbe(at: index, since: since) {
                probe(index, in: number, into: &actions)
            }
            if now >= timeoutDue(index, since: since) {
                request(.timeOut, for: index)
                stopRunning(index, now: now, into: &actions)
            }
        case .stopping, .sent, .killed, .free, .queued, .following, .guest:
            break
        }
        switch attempts[index].phase {
        case .stopping(_, _, let deadline):
            guard now >= deadline, let executor = slots[number].executor else { return }
            kill(executor, .stop, because: number, into: &actions)
        case .running, .sent, .killed, .free, .queued, .following, .guest:
            break
        }
    }

    func nextTimer(now: Instant) -> Instant {
        var next = Instant.distantFuture
        for place in executors.indices {
            switch executors[place].phase {
            case .starting(let deadline): next = min(next, deadline)
            case .dead(let restart): next = min(next, restart)
            case .ready: next = min(next, executors[place].surplusUntil)
            case .absent, .killed: break
            }
        }
        for slot in slots where !slot.pipeline.isEmpty {
            let attempt = attempts[slot.pipeline.head]
            switch attempt.phase {
            case .running(_, let since):
                if !attempt.reportedStarted { next = min(next, since + Limits.startedReportAfter) }
                next = min(next, timeoutDue(slot.pipeline.head, since: since))
                next = min(next, nextProbe(at: slot.pipeline.head, since: since), batchDue(slot) ?? next)
            case .stopping(_, _, let deadline):
                next = min(next, deadline)
            case .sent, .killed, .free, .queued, .following, .guest:
                break
            }
        }
        for place in hosts.indices { next = min(next, hosts[place]?.timersDue ?? .distantFuture) }
        return min(next, nextSteal(now: now))
    }

    private func nextSteal(now: Instant) -> Instant {
        var next = Instant.distantFuture
        guard stealing == 0, !draining else { return next }
        for slot in slots where slot.pipeline.count > 1 {
            guard queues[slot.active].isEmpty, hasIdleSlot(slot.active) else { continue }
            let instant = overdue(slot)
            if instant > now { next = min(next, instant) }
        }
        return next
    }
}
