// After a restart of a scheduler with a durable store, a client returns with the same session. If the
// welcome names the incarnation that the client knows, its acknowledged tasks still exist. The client then
// repeats everything that the store may lack, in the original order.

import TaskModel

/// The session with which a client returns.
struct ReturningSession {
    let id: SessionID
    let incarnation: UInt64
}

extension ClientNode {
    /// Prepares the return after the transport session has ended. Returns false if there is no session to
    /// return to.
    func prepareReturn(_ now: Instant) -> Bool {
        guard world.setting.has(.durable), let connector else { return false }
        if returning == nil {
            guard let incarnation = connector.incarnation else { return false }
            returning = ReturningSession(id: connector.id, incarnation: incarnation)
        }
        self.connector = nil
        restartAt = now + .milliseconds(50)
        return true
    }

    func rejoin(_ session: ReturningSession, _ now: Instant) {
        restartAt = .distantFuture
        world.scheduler.returns(session.id)
        world.note(nil, at: index) { "client \(index) comes back with session \(session.id)" }
        connector = Connector(
            session.id, node: index, generation: generation, policy: world.setting.policy, now: now)
    }

    /// The scheduler has sent a welcome.
    func welcomed() {
        guard let session = returning, let connector else { return }
        returning = nil
        guard connector.incarnation == session.incarnation else {
            world.note(nil, at: index) { "client \(index): its session is not the one that it was" }
            return startNewSession()
        }
        world.coverage.count(.clientReturned)
        resendAll()
    }

    private func resendAll() {
        wanted.removeAll()
        for place in tasks.indices {
            let sequence = UInt64(place) + 1
            if tasks[place].isRefused {
                // Refusals are not stored. If the last acknowledged submission was refused, there is a gap.
                send(.skip(sequence))
            } else if sequence > accepted {
                var submission = tasks[place].submission
                submission.isRepeated = true
                send(.submit(submission))
            }
        }
        for place in tasks.indices {
            let (task, sequence) = (tasks[place], UInt64(place) + 1)
            if !task.hasOutcome, !task.isReleased { send(.expect(sequence)) }
            if !task.hasOutcome, task.isCancelled { send(.cancel(sequence, alsoRunning: true)) }
            if task.isReleased { send(.release(first: sequence, count: 1)) }
        }
        // The release may never have arrived.
        hasReleasedAll = false
        for place in parents.indices where parents[place].levels.last?.isWaiting ?? false {
            reportWait(of: place)
        }
    }
}
