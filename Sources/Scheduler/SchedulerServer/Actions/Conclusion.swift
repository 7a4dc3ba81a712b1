// Creates the outcomes of tasks that the core ends itself. Their text says what happened, where, and what to
// do.

import Logging
import SchedulerCore
import SessionTransport
import TaskModel
import Wire

extension SchedulerLoop {
    mutating func conclude(
        _ task: TaskHandle, _ status: OutcomeStatus, _ reason: OutcomeReason, cause: TaskHandle?
    ) {
        // An internal task that was never assigned has no entry. Once the core has forgotten it, nobody
        // needs its outcome.
        guard tasks.holds(task) || core.isCurrent(task) else { return }
        ensureEntry(task)
        let watchedName = feed?.name(of: task)
        releaseArguments(of: task)
        let entry = tasks[task]
        keepEndedName(of: entry)
        let detail: String
        var first: FirstCause?
        var payload: StoredRecord?
        if core.sharesExecutors, let told = describe(actorOf: entry, reason, cause: cause) {
            (detail, first) = told
            if let cause, first?.status == .exception { payload = tasks[cause].outcome }
        } else if reason == .valueLost, let cause {
            detail = "task \(entry.id) was not run: \(describeLoss(of: cause))"
        } else if let bytes = objectsInUse?.tasks[task.index]?.lackedBytes {
            detail = "task \(entry.id) was refused: \(SubmitRefusal(lacking: bytes).message)"
        } else if let cause, tasks.holds(cause) {
            let found = firstCause(of: cause)
            detail = describe(of: entry, causedBy: cause, found, status)
            first = found
            // The exception that was raised inside a task in order to stop it is of no use to dependent
            // tasks.
            payload = found.status == .exception ? tasks[cause].outcome : nil
        } else {
            detail =
                reason == .unservable ? unservableText(task, entry) : describe(of: entry, status, reason)
        }
        let outcome = MadeOutcome(
            status: status, reason: reason, attempt: entry.attempt, worker: workerSession(of: entry),
            detail: detail, firstCause: first)
        tasks.make(outcome, payload: payload, for: task)
        if let watchedName { feed?.concluded(entry.id, named: watchedName, outcome, at: now) }
        if status == .lost {
            logger.warning("task lost", metadata: ["task": "\(entry.id)", "reason": "\(reason)"])
        }
        publish(.taskFailed(entry.id, status, reason, detail: detail))
    }

    private func workerSession(of entry: TaskEntry) -> SessionID {
        guard let worker = peers.worker(entry.worker) else { return SessionID(0) }
        return worker.about.session
    }

    private func describe(
        of entry: TaskEntry, causedBy cause: TaskHandle, _ first: FirstCause, _ status: OutcomeStatus
    ) -> String {
        if let source = core.conversionSource(of: cause), core.isCurrent(source) {
            return
                "task \(entry.id) was not run: the pickled value of task \(core.id(of: source)), which it "
                + "depends on, could not be converted to neutral form: \(first.message)"
        }
        if tasks[cause].id == first.task {
            return
                "task \(entry.id) was not run: \(first.name), which it depends on, \(first.how): "
                + first.message
        }
        return
            "task \(entry.id) was not run: task \(tasks[cause].id), which it depends on, was not run either, "
            + "since \(first.name) \(first.how): \(first.message)"
    }

    /// A text for each reason for which the core ends a task itself.
    func describe(of entry: TaskEntry, _ status: OutcomeStatus, _ reason: OutcomeReason) -> String {
        let task = "task \(entry.id)"
        let place = place(of: entry)
        let options = peers.client(entry.client)?.options.usable(entry.options)
        switch reason {
        case .clientRequest:
            return entry.attempt == 0
                ? "\(task) was cancelled on request before it had started"
                : "\(task) was cancelled on request\(place)"
        case .workerLost:
            return describeLostWorker(entry)
        case .notIdempotent:
            return
                "\(task) may have started\(place) when that worker or its executor was lost, and it was "
                + "submitted "
                + "with idempotent=False, so it is not started again; check what it has done, then submit "
                + "it anew"
        case .executorCrashed, .memoryLimit:
            return
                "\(task) was given up\(place): its executor died \(Limits.executorCrashesMax + 1) times "
                + "while it ran; run the function alone to see why"
        case .dependencyFailed:
            return "\(task) was not run: a task that it depends on did not end with a value"
        case .sessionClosed:
            return "\(task) was dropped\(place): its session is closed"
        case .executionTimeout:
            return "\(task) ran longer than its timeout\(allowed(options?.timeoutMilliseconds))\(place)"
        case .deadlineExceeded:
            let deadline = "its deadline\(allowed(options?.deadlineMilliseconds))"
            return entry.attempt == 0
                ? "\(task) was not started before \(deadline); allow it more time, or add workers"
                : "\(task) had not ended when \(deadline) passed\(place); allow it more time, or add workers"
        case .none, .initializerFailed, .notSerializable, .limitExceeded, .unknownOption, .unservable,
            .functionNotLoadable, .malformed, .argumentsNotLoadable, .valueLost:
            return "\(task) ended as \(status)\(place)"
        }
    }

    private func describeLostWorker(_ entry: TaskEntry) -> String {
        let names = (blames[entry.id] ?? []).map(\.name)
        guard names.count >= Limits.workerLossesMax else {
            return
                "task \(entry.id) was lost: its worker fell silent\(place(of: entry)), as others had before, "
                + "more than \(Limits.workerAbsencesMax) times; look at the workers' logs and network, then "
                + "submit it again"
        }
        return
            "task \(entry.id) was given up: it ran on \(names.count) workers when they died "
            + "(\(names.joined(separator: ", "))), so it is likely to be why; it is not tried again. Look "
            + "at the workers' logs and memory, and run the function alone"
    }

    /// For example " of 1.5 s". Empty if the limit is no longer known.
    private func allowed(_ milliseconds: UInt32?) -> String {
        guard let milliseconds, milliseconds > 0 else { return "" }
        return " of \(decimal(thousandths: UInt64(milliseconds))) s"
    }

    private func place(of entry: TaskEntry) -> String {
        guard entry.attempt > 0 else { return "" }
        guard let worker = peers.worker(entry.worker) else { return " (attempt \(entry.attempt))" }
        return " (attempt \(entry.attempt) on worker \(worker.displayName))"
    }
}

extension SchedulerLoop {
    /// Keeps the name that a task was given by an option, because listings need it after the row is removed.
    mutating func keepEndedName(of entry: TaskEntry) {
        guard entry.options != 0, let client = peers.client(entry.client) else { return }
        let name = client.options.usable(entry.options).name
        if !name.isEmpty { endedNames.keep(name, of: entry.id) }
    }
}

extension WorkerPeer {
    var displayName: String { about.name.isEmpty ? "\(about.session)" : "\(about.name) [\(about.session)]" }
}
