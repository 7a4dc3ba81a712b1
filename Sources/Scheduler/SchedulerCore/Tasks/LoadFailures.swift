// Retries of tasks whose function or arguments could not be loaded.
//
// The usual cause is a deployment: a module is missing for some seconds, or on some workers. Such an attempt
// fails within a millisecond, so without a delay all retries would be gone at once. And its worker is idle
// again, so it would get the next attempt too. Therefore these retries always have a backoff, and go to a
// worker where the task has not failed. If all of those are busy, the task waits for a limited time. It
// does so outside of its queue, where it would hold up other tasks.

package import TaskModel

extension Limits {
    /// The first delay after a load error if the task has no backoff. Five retries then take 8 to 16 s.
    package static let loadBackoff = Interval.milliseconds(500)
    /// How long such a retry waits for a worker that is busy, before it returns to one where it has failed.
    static let untriedWorkerPatience = Interval.seconds(10)
    /// How often it looks for room meanwhile.
    static let untriedWorkerDelay = Interval.milliseconds(200)
}

/// The load errors of a task since its function was last called.
struct LoadFailures {
    var count: UInt32 = 0
    /// The workers to avoid, the latest last.
    var workers: [WorkerHandle] = []
    var patienceEnd = Instant.origin
    /// The attempts since its last retry that were dropped; see `UnfitWorkers.swift`.
    var unfit: [SessionID] = []
    var unfitMicroseconds: Int64 = 0
    /// When each worker first had no executor for it, and those that have been tried for long enough.
    var withoutExecutor: [SessionID: Instant] = [:]
    var givenUp: Set<SessionID> = []
}

extension AttemptReport {
    var isLoadError: Bool { reason == .functionNotLoadable || reason == .argumentsNotLoadable }

    /// Whether `retries` apply to its failure. A timeout, a crash or a result that cannot be sent would most
    /// likely be the same next time, so they apply to those only if `retry_on` says so.
    package var allowsRetry: Bool {
        isNamed || status == .exception && (reason == .none || isLoadError) && isRetryable
    }
}

extension Scheduler {
    /// Delays the retry after a load error, and notes the worker.
    @inline(never) mutating func retryLoading(_ task: TaskRow, after worker: WorkerHandle, now: Instant) {
        let (row, id) = (tasks[task], taskID(task))
        var failures = loadFailures[id] ?? LoadFailures()
        failures.count += 1
        loadFailures[id] = failures
        var (policy, number) = (RetryPolicy.afterLoadErrors, failures.count)
        if row.policy != .none {
            policy = policies[row.policy]
            number = UInt32(policy.retries - row.retriesLeft)
        }
        let due = now + policy.delay(retry: number, of: id)
        avoid(worker, for: task, from: due)
        delay(task, until: due)
    }

    /// - Parameter due: when the next attempt may be placed.
    mutating func avoid(_ worker: WorkerHandle, for task: TaskRow, from due: Instant) {
        let id = taskID(task)
        var failures = loadFailures[id] ?? LoadFailures()
        let known = failures.workers.filter { $0 != worker } + [worker]
        failures.workers = known.filter { workers.isCurrent($0) }.suffix(Limits.placementProbesMax / 2)
        // If it has failed everywhere, the workers take turns.
        if failures.workers.count >= placement.providerCount(tasks[task].requirement) {
            failures.workers = failures.workers.suffix(1)
        }
        failures.patienceEnd = due + Limits.untriedWorkerPatience
        loadFailures[id] = failures
    }

    /// Of the workers with room where the task has not failed, the one with the fewest attempts.
    @inline(never) mutating func untriedWorker(for task: TaskRecord, _ limit: LoadLimit) -> WorkerRow? {
        let open = untriedWorkers(for: task, in: placement.usable).filter { mayHold($0, task, limit) }
        guard let worker = open.min(by: { workers[$0].held.count < workers[$1].held.count }) else {
            return nil
        }
        placement.endReservation(of: task.requirement, servedBy: worker)
        return worker
    }

    /// Takes a ready task out of its queue if it has failed on this worker, and another one may get room in
    /// time. Returns whether it did.
    @inline(never) mutating func waitIfTried(_ task: TaskRow, on worker: WorkerRow, now: Instant) -> Bool {
        guard let failures = loadFailures[taskID(task)], now < failures.patienceEnd,
            failures.workers.contains(workers.handle(worker)),
            !untriedWorkers(for: tasks[task], in: BackendSet(workers[worker].backend)).isEmpty
        else { return false }
        queues.remove(task, &tasks)
        delay(task, until: now + Limits.untriedWorkerDelay)
        return true
    }

    /// A limited number of them; none for a task without load errors.
    private func untriedWorkers(for task: TaskRecord, in backends: BackendSet) -> [WorkerRow] {
        guard let tried = loadFailures[taskID(task)]?.workers, !tried.isEmpty,
            placement.isServed(task.requirement)
        else { return [] }
        var found: [WorkerRow] = []
        for group in placement.providers[Int(task.requirement)]
        where backends.contains(placement.groups[group].backend) {
            var worker = placement.groupWorkers.first(BucketRow(group.rawValue))
            while worker != .none, found.count < Limits.placementProbesMax {
                if !tried.contains(workers.handle(worker)) { found.append(worker) }
                worker = placement.groupWorkers.next(worker)
            }
        }
        return found
    }
}

extension RetryPolicy {
    static var afterLoadErrors: RetryPolicy {
        RetryPolicy(
            retries: 0, firstMilliseconds: Limits.loadBackoff.wireMicroseconds / 1_000,
            maxMilliseconds: Limits.backoffMax.wireMicroseconds / 1_000)
    }
}
