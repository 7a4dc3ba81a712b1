// Tasks that run inside the task that waits for them, in its process. The client runs one of them at a time,
// and reports its outcome. What arrives when nothing waits for it any more is given back.

import TaskModel
import Wire

extension TaskClient {
    /// The scheduler asks the client to run this attempt.
    /// - worker: the session of the worker that has the waiting task.
    func take(_ inner: Assignment, on worker: SessionID) {
        let sequence = inner.attempt.task.sequence
        guard !tasks[Int(sequence) - 1].hasOutcome else { return }
        guard let place = parents.firstIndex(where: { $0.waits(for: sequence) && $0.run.isRunning }) else {
            return giveBack(inner)
        }
        let parent = parents[place]
        if parent.assignment.holder != worker {
            auditor.complain("a task is to run inside one that another worker has", inner.attempt.task)
        }
        if auditor.task(parent.attempt.task)?.crashes ?? 0 > 0 {
            auditor.complain("a task runs inside one whose process has died before", inner.attempt.task)
        }
        parents[place].received.append(inner)
        if parent.levels.last?.isWaiting ?? false { beginNext(place) }
    }

    /// Begins with the next task that was received. Returns false if there is none.
    @discardableResult private func beginNext(_ place: Int) -> Bool {
        while !parents[place].received.isEmpty {
            let inner = parents[place].received.removeFirst()
            guard !tasks[Int(inner.attempt.task.sequence) - 1].hasOutcome else { continue }
            reportResumed(parents[place].attempt)
            parents[place].reportsAt = .distantFuture
            let level = ParentRun.Level(inner: inner, rest: inner.spec.duration, isWaiting: false)
            parents[place].levels.append(level)
            world.note(inner.attempt.task) {
                "attempt \(inner.attempt.number) runs inside \(parents[place].attempt)"
            }
            auditor.innerStarted(inner)
            if inner.spec.behaviour == .parent, parents[place].levels.count < 6 {
                waitForChildren(of: place)
            } else {
                planEnd(of: inner, after: min(inner.spec.duration, inner.spec.timeout ?? .distant))
            }
            return true
        }
        return false
    }

    func planEnd(of inner: Assignment, after rest: Interval) {
        world.plan(after: rest) { [self] in innerEnds(inner.attempt) }
    }

    /// The function of an inner task ends.
    func innerEnds(_ attempt: AttemptID) {
        guard let place = parents.firstIndex(where: { $0.levels.last?.inner?.attempt == attempt }),
            let inner = parents[place].levels.last?.inner
        else { return }
        guard parents[place].run.isRunning, var (status, reason) = owner.call(inner, in: parents[place].run)
        else {
            return giveUp(place)
        }
        parents[place].levels.removeLast()
        if inner.spec.timeout ?? .distant < inner.spec.duration {
            (status, reason) = (.timedOut, .executionTimeout)
        }
        let value = status == .value ? owner.payloads.value(of: inner) : nil
        write(.workerFinished, AttemptEnd(attempt, status, reason, value, ran: inner.spec.duration).write)
        if beginNext(place) { return }
        if parents[place].levels.last?.children.isEmpty ?? true {
            goOn(place)
        } else {
            parents[place].pause = .milliseconds(20)
            reportWait(of: place)
        }
        wake()
    }

    private func giveBack(_ inner: Assignment) {
        world.coverage.count(.innerGivenBack)
        write(.workerFinished, AttemptEnd(inner.attempt, .lost, .workerLost).write)
    }

    /// The run has ended, or its process has. What was to run inside it has to run elsewhere.
    func giveUp(_ place: Int) {
        let parent = parents.remove(at: place)
        for inner in parent.levels.compactMap(\.inner) + parent.received { giveBack(inner) }
    }
}
