import TaskModel

/// What the tasks of this process have sent to services and is not confirmed yet. The outcome of a task
/// waits for it: otherwise the end of the attempt could overtake an acknowledgement, and a task that has
/// succeeded could lose its puts with its executor.
enum AttemptWork {
    private struct Work {
        /// The session through which the slot is lent.
        let session: ClientSession
        var count = 0
        /// Those among them that may wait for room, which only other tasks can make.
        var additions = 0
        var idle: Promise<Void>?
        /// For each put that has failed: its error, unless the task has awaited it.
        var failures: [@Sendable () -> (any Error)?] = []
    }

    private static let attempts = ClientMutex<[AttemptID: Work]>([:])
    private static let endings = ClientMutex<[AttemptID: [String: @Sendable () -> Void]]>([:])

    /// Makes the outcome of `attempt` wait for `promise`. Does nothing outside of tasks.
    ///
    /// - Parameter failsTask: whether the task fails with a failure that it has not awaited. That holds for
    ///   what it adds to the cluster: messages and tasks.
    static func add<Value>(
        _ promise: Promise<Value>, of attempt: AttemptID?, _ session: ClientSession, failsTask: Bool = false
    ) {
        guard let attempt else { return }
        let additions = failsTask ? 1 : 0
        attempts.withLock {
            $0[attempt, default: Work(session: session)].count += 1
            $0[attempt, default: Work(session: session)].additions += additions
        }
        promise.whenDone { result in
            let idle = attempts.withLock { attempts -> Promise<Void>? in
                guard var work = attempts.removeValue(forKey: attempt) else { return nil }
                work.count -= 1
                work.additions -= additions
                if failsTask, case .failure = result { work.failures.append { promise.unseenFailure } }
                let idle = work.count == 0 ? work.idle.take() : nil
                if work.count > 0 || !work.failures.isEmpty { attempts[attempt] = work }
                return idle
            }
            idle?.resolve(.success(()))
        }
    }

    /// Calls `action` when the function of `attempt` has ended. It replaces an earlier one with this key.
    static func whenEnded(_ attempt: AttemptID, key: String, _ action: @escaping @Sendable () -> Void) {
        endings.withLock { $0[attempt, default: [:]][key] = action }
    }

    /// Whether the attempt holds a lock, or has sent something that is not confirmed.
    static func isBusy(_ attempt: AttemptID) -> Bool {
        let holdsLock = endings.withLock { $0[attempt]?.keys.contains { $0.hasPrefix("lock ") } ?? false }
        return holdsLock || attempts.withLock { $0[attempt] != nil }
    }

    static func forgetEnding(of attempt: AttemptID, key: String) {
        endings.withLock { $0[attempt]?[key] = nil }
    }

    /// Runs the function of the current task, and then waits for what it has sent.
    static func confirming<Value>(_ body: () async throws -> Value) async throws -> Value {
        guard let attempt = TaskContext.current?.attemptID else { return try await body() }
        let value: Value
        do {
            value = try await body()
        } catch {
            // A full queue must not hide the error for long.
            _ = await finish(attempt, within: .nanoseconds(Limits.confirmationTimeout.nanoseconds))
            throw error
        }
        if let failure = await finish(attempt) { throw failure }
        return value
    }

    private static func finish(_ attempt: AttemptID, within timeout: Duration? = nil) async -> (any Error)? {
        let actions = endings.withLock { $0.removeValue(forKey: attempt) }
        for ending in actions ?? [:] { ending.value() }
        if attempts.withLock({ $0.isEmpty }) { return nil }
        let idle = Promise<Void>()
        let open = attempts.withLock { attempts -> Work? in
            guard let work = attempts[attempt], work.count > 0 else { return nil }
            attempts[attempt]?.idle = idle
            return work
        }
        if let open, open.additions > 0 {
            await open.session.wait(for: idle, within: timeout)
        } else if open != nil {
            // A release or an acknowledgement needs no other task, and a lent slot gets another process.
            await idle.wait(within: timeout)
        }
        let work = attempts.withLock { $0.removeValue(forKey: attempt) }
        if open != nil, !idle.isDone { return CancellationError() }
        return work?.failures.lazy.compactMap { $0() }.first
    }
}

extension ClientSession {
    /// Like `Promise.wait`. A task of the cluster lends its slot, unless the result comes soon.
    func wait<Value>(for promise: Promise<Value>, within timeout: Duration? = nil) async {
        let delay = Limits.slotLendingDelay
        guard TaskContext.current != nil, timeout.map({ $0 > delay }) ?? true else {
            return await promise.wait(within: timeout)
        }
        await promise.wait(within: delay)
        if promise.isDone || Task.isCancelled { return }
        await lendingSlot { await promise.wait(within: timeout.map { $0 - delay }) }
    }
}
