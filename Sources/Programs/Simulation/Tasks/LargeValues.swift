// Large values. Some clients are only sent them on request. Others send one to many tasks and keep no
// reference to it, as when a model is trained in rounds.

import TaskModel

extension TaskClient {
    /// Handles an outcome without its value, and the answer to a request that came too late.
    /// - Returns: whether the client is still waiting for the outcome, or never was.
    func awaitsMore(than outcome: Outcome, of task: ClientTask) -> Bool {
        if outcome.isWithoutTask {
            if task.isReleased || task.hasOutcome { return true }
            auditor.complain("a client is told that the value of its task is gone", task.id)
        }
        guard outcome.isLeft, !task.isReleased, task.isWanted || world.random.happens(700) else {
            return false
        }
        want(task)
        return true
    }

    func broadcast(atMost room: Int) {
        var spec = TaskGenerator.spec(setting, world.faults, &world.random)
        // A worker has room for one such value, and not for two.
        spec.valueBytes = UInt32(min(setting.heldValuesBytesMax * 3 / 10, 3_000_000))
        submit(spec, needing: [])
        let first = UInt64(tasks.count)
        for _ in 0..<min(room, 8) {
            submit(TaskGenerator.spec(setting, world.faults, &world.random), needing: [first])
        }
        release(tasks[Int(first) - 1])
    }
}

extension Outcome {
    /// Whether it answers the request for a value whose task the scheduler does not know.
    var isWithoutTask: Bool { attempt.number == 0 && status == .lost && reason == .sessionClosed }
}

extension Auditor {
    /// The scheduler reads the request for a value.
    func wantArrived(_ id: TaskID) { _ = update(id) { $0.isWanted = true } }

    /// Checks whether an outcome has its value when it leaves.
    func judgeValue(of outcome: Outcome) {
        let id = outcome.attempt.task
        guard outcome.status == .value, let task = task(id) else { return }
        let isLarge = client(id.session)?.valueBytesUnasked.map { task.spec.valueBytes > $0 } ?? false
        let isOwed = !isLarge || task.isWanted
        if outcome.isLeft == isOwed {
            complain(isOwed ? "a value is left out of an outcome" : "a large value is sent unasked", id)
        }
        if isLarge { world.coverage.count(task.isWanted ? .valueWanted : .valueLeft) }
    }
}
