// Tasks that run inside the task that waits for them, in its process. The client runs one of them at a time,
// and reports its outcome. What arrives when nothing waits for it any more is given back.

import TaskModel

extension ClientNode {
    /// The scheduler asks the client to run this attempt.
    /// - worker: the session of the worker that has the waiting task.
    func take(_ inner: Assignment, on worker: SessionID) {
        let sequence = inner.attempt.task.sequence
        guard !tasks[Int(sequence) - 1].hasOutcome else { return }
        guard let place = parents.firstIndex(where: { $0.waits(for: sequence) && world.isRunning($0) }) else {
            return giveBack(inner)
        }
        let parent = parents[place]
        if parent.assignment.holder != worker {
            world.complain("a task is to run inside one that another worker has", inner.attempt.task)
        }
        if world.auditor.task(parent.attempt.task)?.crashes ?? 0 > 0 {
            world.complain("a task runs inside one whose process has died before", inner.attempt.task)
        }
        parents[place].received.append(inner)
        if parent.levels.last?.isWaiting ?? false { beginNext(place) }
    }

    /// Begins with the next task that was received. Returns false if there is none.
    @discardableResult private func beginNext(_ place: Int) -> Bool {
        while !parents[place].received.isEmpty {
            let inner = parents[place].received.removeFirst()
            guard !tasks[Int(inner.attempt.task.sequence) - 1].hasOutcome else { continue }
            send(.resumed(parents[place].attempt))
            parents[place].reportsAt = .distantFuture
            let level = ParentRun.Level(inner: inner, rest: inner.spec.duration, isWaiting: false)
            parents[place].levels.append(level)
            world.note(inner.attempt.task, at: index) {
                "attempt \(inner.attempt.number) runs inside \(parents[place].attempt)"
            }
            world.auditor.innerStarted(inner)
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
        world.queue.plan(.innerEnds(inner.attempt, client: index), at: world.now + rest)
    }

    /// The function of an inner task ends.
    func innerEnds(_ attempt: AttemptID) {
        guard let place = parents.firstIndex(where: { $0.levels.last?.inner?.attempt == attempt }),
            let inner = parents[place].levels.last?.inner
        else { return }
        guard world.isRunning(parents[place]), !endsProcess(inner, parents[place].executor) else {
            return giveUp(place)
        }
        parents[place].levels.removeLast()
        report(inner)
        if beginNext(place) { return }
        if parents[place].levels.last?.children.isEmpty ?? true {
            goOn(place)
        } else {
            parents[place].pause = .milliseconds(20)
            reportWait(of: place)
        }
        wake()
    }

    /// Whether the function ends the process in which it runs, or its worker.
    private func endsProcess(_ inner: Assignment, _ address: ExecutorAddress) -> Bool {
        guard let worker = world.worker(address.worker) else { return true }
        let ordinal = world.auditor.runs(of: inner.attempt.task)
        switch inner.spec.behaviour {
        case .kills(let times) where ordinal <= times: worker.executor(address)?.die()
        case .killsWorker(let times) where ordinal <= times: worker.crash(closing: true)
        case .exceedsMemory(let times) where ordinal <= times:
            worker.injectFault(isMemory: true, at: address.place)
        case _: return false
        }
        return true
    }

    private func report(_ inner: Assignment) {
        let spec = inner.spec
        var (status, reason) = (OutcomeStatus.value, OutcomeReason.none)
        if let timeout = spec.timeout, timeout < spec.duration {
            (status, reason) = (.timedOut, .executionTimeout)
        } else if case .raises(let times) = spec.behaviour,
            world.auditor.runs(of: inner.attempt.task) <= times
        {
            status = .exception
        } else if case .unloadable(let times) = spec.behaviour,
            world.auditor.runs(of: inner.attempt.task) <= times
        {
            (status, reason) = (.exception, .functionNotLoadable)
        } else if spec.behaviour == .notSerializable {
            (status, reason) = (.exception, .notSerializable)
        }
        let hasValue = status == .value
        send(
            .finished(
                Report(
                    attempt: inner.attempt, status: status, reason: reason,
                    value: hasValue ? Token(of: inner.attempt) : nil, codec: hasValue ? spec.codec : .raw,
                    ran: spec.duration, valueBytes: hasValue ? spec.valueBytes : 0)))
    }

    private func giveBack(_ inner: Assignment) {
        world.coverage.count(.innerGivenBack)
        send(.finished(.lost(inner.attempt, .workerLost)))
        wake()
    }

    /// The run has ended, or its process has. What was to run inside it has to run elsewhere.
    func giveUp(_ place: Int) {
        let parent = parents.remove(at: place)
        for inner in parent.levels.compactMap(\.inner) + parent.received { giveBack(inner) }
    }
}
