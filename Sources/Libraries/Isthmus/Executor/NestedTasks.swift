// Support for tasks that submit tasks and wait for them. While a task waits, its slot is available to other
// tasks. Otherwise tasks that occupy all slots would wait forever for the tasks that they submitted.

import Posix
import TaskModel

extension TaskContext {
    /// A client of the cluster that runs this task. It has the files, packages, environment and initializer
    /// of this task's client. The tasks in this process that have
    /// the same share it. While a task awaits others, its slot is available, so tasks nest to any depth.
    ///
    /// - Throws: `IsthmusError.connection` if the scheduler cannot be reached from this process;
    ///   `IsthmusError.sessionRefused` if it runs with `--no-task-access`.
    public var client: Client {
        get async throws { try await ClientsOfTasks.client(for: (actor ?? attemptID).task.session) }
    }
}

extension ClientSession {
    var isOver: Bool {
        state.withLock { state in
            if case .over = state.phase { true } else { false }
        }
    }

    /// Lets the outcome of an attempt wait until the scheduler has what it has submitted. Otherwise these
    /// tasks could be lost with the process, after their job has succeeded.
    func handOver(upTo last: TaskID, atEndOf attempt: AttemptID) {
        AttemptWork.whenEnded(attempt, key: "tasks of \(last.session)") { [self] in
            guard state.withLock({ $0.accepted < last.sequence }), !isOver else { return }
            let accepted = Promise<Void>()
            AttemptWork.add(accepted, of: attempt, self, failsTask: true)
            Task.detached { [self] in
                do {
                    try await flush()
                    accepted.resolve(.success(()))
                } catch {
                    accepted.resolve(.failure(error))
                }
            }
        }
    }

    /// Awaits something of this session. If the caller is a task of the cluster, its slot is released
    /// meanwhile.
    func lendingSlot<Result: Sendable>(_ wait: () async -> Result) async -> Result {
        guard let context = TaskContext.current else { return await wait() }
        let attempt = context.host ?? context.attemptID
        change(attempt, by: 1)
        defer { change(attempt, by: -1) }
        return await wait()
    }

    /// Counts the concurrent waits of an attempt, and tells the scheduler when the first begins and the
    /// last ends.
    private func change(_ attempt: AttemptID, by step: Int) {
        let mustWake = state.withLock { state in
            let before = state.waits[attempt] ?? 0
            state.waits[attempt] = before + step == 0 ? nil : before + step
            guard before == 0 || before + step == 0, case .open = state.phase else { return false }
            state.outbox.append(.blocked(attempt, goesOn: step < 0))
            return state.mustWake()
        }
        if mustWake { wake.signal() }
    }
}
