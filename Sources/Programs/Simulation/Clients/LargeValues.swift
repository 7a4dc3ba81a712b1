// Large values. Some clients are only sent them on request. Others send one to many tasks and keep no
// reference to it, as when a model is trained in rounds.

import TaskModel

extension Setting {
    /// Larger values are only sent to the client of this session when it asks for them; nil if it gets all.
    func valueBytesUnasked(_ session: SessionID) -> UInt32? {
        has(.largeValues) && session.rawValue & 16 != 0 ? 50_000 : nil
    }
}

extension ClientNode {
    /// Handles an outcome without its value, and the answer to a request that came too late.
    /// - Returns: whether the client is still waiting for the outcome, or never was.
    func awaitsMore(than outcome: Outcome) -> Bool {
        let id = outcome.attempt.task
        let place = Int(id.sequence) - 1
        guard tasks.indices.contains(place) else { return false }
        if outcome.isWithoutTask {
            if !tasks[place].isReleased, !tasks[place].hasOutcome {
                world.complain("a client is told that the value of its task is gone", id)
            }
            return true
        }
        guard outcome.isLeft, !tasks[place].isReleased else { return false }
        if wanted.contains(id.sequence) { return true }
        guard world.random.happens(700) else { return false }
        want(id.sequence)
        return true
    }

    /// Asks for a value, however large it is.
    func want(_ sequence: UInt64) {
        wanted.insert(sequence)
        send(.want(sequence))
    }

    func broadcast(_ session: SessionID, atMost room: Int) {
        var spec = Workload.spec(world.setting, world.faults, &world.random)
        // A worker has room for one such value, and not for two.
        spec.valueBytes = UInt32(min(world.setting.heldValuesBytesMax * 3 / 10, 3_000_000))
        submit(spec, needing: [], session)
        let first = UInt64(tasks.count)
        for _ in 0..<min(room, 8) {
            submit(Workload.spec(world.setting, world.faults, &world.random), needing: [first], session)
        }
        release(Int(first) - 1, of: session)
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
        let isLarge = world.setting.valueBytesUnasked(id.session).map { task.spec.valueBytes > $0 } ?? false
        let isOwed = !isLarge || task.isWanted
        if outcome.isLeft == isOwed {
            complain(isOwed ? "a value is left out of an outcome" : "a large value is sent unasked", id)
        }
        if isLarge { world.coverage.count(task.isWanted ? .valueWanted : .valueLeft) }
    }
}
