// Explains the state of a task in words, for `isthmus explain`.

import ObjectCore
import ObjectStore
import SchedulerCore
import TaskModel
import Wire

final class Explainer: Part {
    let tables: Tables
    private let telemetry: Telemetry
    private let objects: ObjectTables
    private let inspector: Inspector
    private let catalog: Catalog
    private let ledger: TaskLedger
    private let attempts: Attempts

    init(_ basics: Basics, inspector: Inspector, catalog: Catalog, ledger: TaskLedger, attempts: Attempts) {
        tables = basics.tables
        telemetry = basics.telemetry
        objects = basics.objects
        self.inspector = inspector
        self.catalog = catalog
        self.ledger = ledger
        self.attempts = attempts
    }

    func explanation(of id: TaskID) -> TaskExplanation? {
        guard let summary = inspector.summary(of: id) else { return nil }
        guard let handle = core.task(id), let explanation = core.explain(handle) else {
            return TaskExplanation(
                task: summary, summary: describeEnd(summary), details: lastOutput(of: id), dependencies: [],
                parent: nil)
        }
        let (dependencies, parent) = family(of: handle)
        var details: [String] = []
        for dependency in dependencies.prefix(Self.dependenciesShownMax) {
            details.append("depends on \(dependency), which \(describeState(dependency))")
        }
        if dependencies.count > Self.dependenciesShownMax {
            details.append("and on \(dependencies.count - Self.dependenciesShownMax) further tasks")
        }
        if let parent { details.append("was submitted by task \(parent)") }
        for child in children(of: id) {
            details.append("submitted task \(child), which \(describeState(child))")
        }
        details += backendDetails(of: handle) + recomputationDetails(of: handle) + objectDetails(of: handle)
        details += catalog.placements.pools.details(of: handle, core)
        if let holders = ledger.actors.describe(actorsHoldingUp: handle) { details.append(holders) }
        if let trouble = leadership.trouble { details.append("nothing can be recorded for now: \(trouble)") }
        if tasks.holds(handle), let made = tasks.made(handle) { details.append(made.detail) }
        if tasks.holds(handle), !tasks[handle].isMade, let detail = tasks[handle].outcome?.detail(),
            !detail.isEmpty
        {
            details.append(detail)
        }
        details += lastOutput(of: id)
        return TaskExplanation(
            task: summary, summary: describe(explanation), details: details, dependencies: dependencies,
            parent: parent)
    }

    func describePools(for id: TaskID) -> [String] {
        guard let handle = core.task(id) else { return [] }
        return catalog.placements.pools.details(of: handle, core)
    }

    private static var dependenciesShownMax: Int { 10 }

    /// What holds up the lost value that a task has or waits for. Its recomputation may wait for another one.
    private func recomputationDetails(of task: TaskHandle) -> [String] {
        var (lost, details) = (task, [String]())
        if case .waitsForLostValue(let awaited)? = core.explain(task) { lost = awaited }
        while let recomputation = core.recomputation(of: lost), let state = core.explain(recomputation) {
            details = [
                "the value of task \(core.id(of: lost)) is computed again by task "
                    + "\(core.id(of: recomputation)), which \(describe(state))"
            ]
            guard case .waitsForLostValue(let input) = state else { break }
            lost = input
        }
        return details
    }

    private func describeLostValue(of task: TaskID) -> String {
        "waits for the value of task \(task), which was lost and is being computed again"
    }

    private func describe(_ explanation: Explanation) -> String {
        switch explanation {
        case .waitsForDependencies(let missing, let first):
            return describeDependencies(missing: missing, first: core.id(of: first))
        case .waitsForLostValue(let task): return describeLostValue(of: core.id(of: task))
        case .waitsForUpload: return "waits for its large arguments, which its client is still sending"
        case .waitsForItsWorker:
            return "waits for the workers of the previous scheduler to return, because one of them may run it"
        case .waitsForOriginal: return "waits for the task of a batch to which it is attached"
        case .waitsForClient: return "is suspended while its client cancels many tasks"
        case .waitsAtGate: return "waits in line: others of its function wait for a lock, a queue or an event"
        case .waitsForActor(let host): return ledger.actors.describe(waitForActor: host)
        case .waitsForSeat(let executors, let concurrency):
            return "waits for a seat: \(executors) executors run up to \(concurrency) such tasks each"
        case .waitsForRoom(let worker):
            return
                "waits for room: the object store of worker \(name(worker)) could not take its arguments and "
                + "its result; it is tried again every second"
        case .waitsForRetry(let attempt, let until):
            return
                "waits \(seconds(until: until)) before attempt \(attempt): attempt \(attempt - 1) raised an "
                + "exception, and its backoff is not over"
        case .noWorkerProvides(let requirement, let workers, let draining, let refusedAt):
            let refusal =
                refusedAt.map { "; it is refused in \(wholeSeconds(until: $0)) s unless one joins" } ?? ""
            return describeMissingWorker(requirements[requirement], workers: workers, draining: draining)
                + refusal
        case .waitsForExpectedWorker(let requirement): return describeExpectedWorker(requirement)
        case .waitsForBackend(let requirement, let since, let until, let mayFallBack):
            return catalog.shortages.describeAbsence(
                requirement, since: since, until: until, mayFallBack: mayFallBack)
        case .waitsForPausedWorker(let worker, let paused, let workers):
            return core.pauses(of: worker).explanation(worker: name(worker), paused: paused, workers: workers)
        case .waitsForSlot(let requirement, let wait): return describe(wait) + unfitWorkers(requirement)
        case .waitsForResources(let requirement, let workers, let keptFree):
            return describeResourceWait(requirement, workers: workers, keptFree: keptFree)
        case .recordsDispatch(let worker):
            return
                "is about to go to worker \(name(worker)): its dispatch is being recorded first, because "
                + "it was submitted with idempotent=False"
        case .held(let worker, let attempt, let since):
            return
                "is held by worker \(name(worker)) as attempt \(attempt) for \(seconds(since)): it waits "
                + "there for an executor, or has just started"
        case .running(let worker, let attempt, let since):
            return
                "runs on worker \(name(worker)) as attempt \(attempt); the worker has it for "
                + "\(seconds(since))"
        case .blocked(let worker, let attempt, let since, let awaited, let isLent):
            let what = awaited.map { "task \(core.id(of: $0)), which \(describeState(core.id(of: $0)))" }
            return
                "runs on worker \(name(worker)) as attempt \(attempt) for \(seconds(since)), and waits for "
                + "\(what ?? "tasks that it submitted")\(isLent ? "; others use its slot meanwhile" : "")"
        case .inside(let parent, let attempt, let since):
            let what = core.isCurrent(parent) ? "task \(core.id(of: parent))" : "another task"
            return "runs inside \(what), which waits for it, as attempt \(attempt) for \(seconds(since))"
        case .stopping(let worker, let attempt, let since):
            return
                "is being stopped on worker \(name(worker)) (attempt \(attempt), there for "
                + "\(seconds(since))): cancellation was requested"
        case .expiring(let worker, let attempt, let since):
            return
                "is being stopped on worker \(name(worker)) (attempt \(attempt), there for "
                + "\(seconds(since))): its deadline has passed"
        case .ended(let status, let reason, let cause):
            let because = cause.map { ", because of task \(core.id(of: $0))" } ?? ""
            return "ended: \(describe(status, reason))\(because)"
        }
    }

    private func unfitWorkers(_ requirement: RequirementID) -> String {
        guard case .refined(let demand) = requirements[requirement], let unfit = demand.unfit else {
            return ""
        }
        return
            "; it needs a package or something else that is missing on "
            + counted(UInt32(unfit.workers.count), "other worker")
    }

    private func describeExpectedWorker(_ requirement: RequirementID) -> String {
        let source =
            catalog.placements.pools.fitting(requirement, core).isEmpty
            ? "that was announced with --expect" : "of the autoscaler"
        return
            "waits for a worker with \(requirements.describe(requirements[requirement])): one \(source) "
            + "has not joined yet"
    }

    private func describeDependencies(missing: UInt32, first: TaskID) -> String {
        missing == 1
            ? "waits for task \(first), which it depends on and which \(describeState(first))"
            : "waits for \(missing) tasks that it depends on, among them \(first), which "
                + describeState(first)
    }

    private func describeResourceWait(
        _ requirement: RequirementID, workers: UInt32, keptFree: WorkerHandle?
    ) -> String {
        let kept = keptFree.map { "; worker \(name($0)) is kept free for it" } ?? ""
        if case .refined(let demand) = requirements[requirement],
            let gpus = catalog.shortages.describeGpusInUse(demand)
        {
            return "waits for \(requirements.describe(requirements[requirement])): \(gpus)\(kept)"
        }
        return
            "waits for \(requirements.describe(requirements[requirement])): "
            + "\(counted(workers, "worker")) \(workers == 1 ? "has" : "have") as much, and other tasks "
            + "take it now\(kept)"
    }

    private func describe(_ wait: SlotWait) -> String {
        let (them, hold) = wait.workers == 1 ? ("it", "holds") : ("they", "hold")
        var ahead: [String] = []
        if wait.ahead > 0 { ahead.append("at most \(counted(wait.ahead, "task")) of its session") }
        if wait.moreUrgent > 0 { ahead.append("\(wait.moreUrgent) with a higher priority") }
        let queue =
            ahead.isEmpty
            ? "it is the next one of its session" : "ahead of it are \(ahead.joined(separator: " and "))"
        let sharing = wait.sessions > 1 ? "; \(wait.sessions) sessions take turns" : ""
        return
            "waits for a free slot: \(counted(wait.workers, "worker")) can run it, with "
            + "\(counted(wait.slots, "slot")) in all, and \(hold) \(counted(wait.held, "task")), as many as "
            + "\(them) may; \(queue)\(sharing)"
    }

    /// Explains that no worker which accepts tasks meets the requirement, and what the connected workers
    /// have.
    private func describeMissingWorker(_ requirement: Requirement, workers: UInt32, draining: UInt32)
        -> String
    {
        let wanted = "waits for a worker with \(requirements.describe(requirement))"
        if workers == 0 {
            return "\(wanted): no worker is connected; start one with `isthmus worker --connect ADDRESS`"
        }
        if draining == workers {
            return
                "\(wanted): \(workers == 1 ? "the only worker is" : "all \(workers) workers are") "
                + "draining; start another"
        }
        let none =
            workers == 1
            ? "which the only connected worker does not have"
            : "which none of the \(workers) connected workers has"
        return "\(wanted), \(none); \(catalog.shortages.remedy(requirement))"
    }

    private func describeEnd(_ task: TaskSummary) -> String {
        guard let status = task.status, let reason = task.reason else { return "has ended" }
        return "ended: \(describe(status, reason))"
    }

    /// The last line of the traceback, which names the exception, if it is still kept.
    private func lastOutput(of id: TaskID) -> [String] {
        guard let traceback = telemetry.history.outputs[id]?.first(where: { $0.kind == .traceback }) else {
            return []
        }
        guard let last = traceback.bytes.split(separator: UInt8(ascii: "\n")).last else { return [] }
        return [String(decoding: last.prefix(Limits.fieldValueBytesMax), as: UTF8.self)]
    }

    /// Completes "task …, which …".
    private func describeState(_ id: TaskID) -> String {
        guard let summary = inspector.summary(of: id) else { return "is forgotten" }
        switch summary.state {
        case .waiting: return "waits for its own dependencies or its next attempt"
        case .ready: return "waits for a worker"
        case .assigned: return "is held by worker \(summary.workerName ?? "?")"
        case .running:
            return summary.workerName.map { "runs on worker \($0)" } ?? "runs inside a task that waits for it"
        case .ended: return "has ended"
        }
    }

    private func describe(_ status: OutcomeStatus, _ reason: OutcomeReason) -> String {
        let what =
            switch status {
            case .value: "with a value"
            case .exception: "with an exception"
            case .cancelled: "cancelled"
            case .lost: "lost"
            case .timedOut: "timed out"
            case .refused: "refused"
            }
        return reason == .none ? what : "\(what) (\(reason.text))"
    }

    /// The first unfinished tasks that were submitted by this task.
    private func children(of parent: TaskID) -> [TaskID] {
        var children: [TaskID] = []
        var page: [TaskSnapshot] = []
        var next: UInt32? = 0
        while let row = next, row < Limits.listedRowsMax, children.count < Self.dependenciesShownMax {
            next = core.tasks(from: row, limit: Limits.listedRowsMax, into: &page)
            for task in page where family(of: task.task).parent == parent { children.append(task.id) }
        }
        return Array(children.prefix(Self.dependenciesShownMax))
    }

    private func name(_ handle: WorkerHandle) -> String { peers.worker(handle)?.displayName ?? "?" }

    private func wholeSeconds(until instant: Instant) -> Int64 {
        max(0, (instant - now).nanoseconds + 999_999_999) / 1_000_000_000
    }

    private func seconds(_ since: Instant) -> String { roughText(now - since) }

    private func seconds(until: Instant) -> String { roughText(until - now) }

    /// For `explain`: what the objects of a task wait for, and which stores are in trouble.
    private func objectDetails(of task: TaskHandle) -> [String] {
        guard let snapshot = core.snapshot(of: task) else { return [] }
        var details: [String] = []
        if let original = core.original(of: task) {
            details.append("computes the value of task \(core.id(of: original)) again, which was lost")
        }
        if attempts.ends.isUncommitted(task) {
            details.append("its function has returned; the value is being copied to another store")
        }
        if objects[task].hasValue {
            let size = sizeText(objects[task].valueBytes)
            let holders = objects[task].value.map { objects.directory.holders(of: $0.object.id) } ?? []
            let names = objects.storeReports().filter { holders.contains($0.session) }.map(\.name)
            details.append(
                names.isEmpty
                    ? "no store has its value of \(size) now"
                    : "its value of \(size) is held by \(names.joined(separator: ", "))")
        }
        if snapshot.hasEnded { return details + drainDetails(of: task) }
        for (name, session, report) in objects.storeReports() {
            if !report.trouble.isEmpty {
                details.append("the object store of \(name) cannot make room: \(report.trouble)")
            } else if let delay = report.delayByDisk {
                details.append("the object store of \(name) is busy: \(delay)")
            } else if report.transfers > 0, !snapshot.started, let worker = snapshot.worker,
                worker == core.worker(session)
            {
                details.append(
                    "it may wait for its values: the store of \(name) is in the middle of a transfer")
            } else if report.waiting > 0 {
                details.append(
                    "the object store of \(name) is full: \(report.waiting) attempts and transfers wait, "
                        + "for running tasks or for the disk")
            }
        }
        return details
    }

    /// Says why a draining worker still has the value of an ended task.
    private func drainDetails(of task: TaskHandle) -> [String] {
        let holders = objects[task].value.map { objects.directory.holders(of: $0.object.id) } ?? []
        return objects.directory.stranded.filter { holders.contains($0.store) }.map {
            "the worker that holds it waits: \(describeStranded($0.bytes))"
        }
    }

    // MARK: Backends

    /// The alternatives with their expected times, and why the present backend was chosen.
    private func backendDetails(of task: TaskHandle) -> [String] {
        let options = core.backendOptions(of: task)
        var details: [String] = []
        if !options.isEmpty {
            details.append("backends: " + options.map { describe($0) }.joined(separator: "; "))
        }
        guard let snapshot = core.snapshot(of: task), snapshot.attempt > 0 else { return details }
        let (choice, _) = core.placement(of: task)
        guard let reason = choice.reason, reason != .onlyPossible else { return details }
        details.append(
            "attempt \(snapshot.attempt) was given to \(backends.name(choice.backend)): \(reason.text)")
        return details
    }

    private func describe(_ option: BackendOption) -> String {
        let name = backends.name(option.backend)
        let state = option.isUnfit ? ", cannot load it" : option.isResting ? ", rests or starts slowly" : ""
        guard let run = option.run else { return "\(name): not measured yet\(state)" }
        let total = describe(microseconds: option.total)
        guard option.waiting + option.overhead > 0 else { return "\(name): \(total)\(state)" }
        let parts = [
            "\(describe(microseconds: option.waiting)) waiting",
            "\(describe(microseconds: option.overhead)) overhead and transfer",
            "\(describe(microseconds: run)) run",
        ]
        return "\(name): \(total) (\(parts.joined(separator: " + ")))\(state)"
    }

    private func describe(microseconds: UInt64) -> String {
        if microseconds == 0 { return "0" }
        return microseconds < 10_000
            ? "\(decimal(thousandths: microseconds)) ms"
            : roughText(Interval.microseconds(Int64(clamping: microseconds)))
    }
}

extension BackendReason {
    /// Completes "was given to ray: ".
    var text: String {
        switch self {
        case .onlyPossible: "no other backend can run it"
        case .requested: "its client asks for it"
        case .ruled: "it suits this kind of work, and the function had not been measured yet"
        case .cheapest: "it had the least expected time"
        case .exploration: "to measure how long the function takes there"
        case .fallback: "the backend that its client asks for was away"
        case .othersBusy: "faster ones were full or resting"
        }
    }
}

extension OutcomeReason {
    /// A text for people, which is shown in parentheses after the status.
    var text: String {
        switch self {
        case .none: ""
        case .executorCrashed: "its executor died"
        case .memoryLimit: "its executor was over its memory limit"
        case .workerLost: "its worker was lost"
        case .notIdempotent: "it may have started and was submitted with idempotent=False"
        case .dependencyFailed: "a task that it depends on failed"
        case .initializerFailed: "the session's initializer failed"
        case .notSerializable: "its result could not be serialized"
        case .limitExceeded: "a limit was exceeded"
        case .unknownOption: "unknown option"
        case .unservable: "no worker can run it"
        case .executionTimeout: "it ran longer than its timeout"
        case .clientRequest: "on request"
        case .functionNotLoadable: "its function could not be loaded"
        case .malformed: "malformed"
        case .sessionClosed: "its session was closed"
        case .argumentsNotLoadable: "its arguments could not be unpickled"
        case .deadlineExceeded: "its deadline passed"
        case .valueLost: "a large value was lost"
        }
    }
}

func roughText(_ interval: Interval) -> String {
    let milliseconds = UInt64(max(0, interval.nanoseconds / 1_000_000))
    switch milliseconds {
    case ..<1_000: return "\(milliseconds) ms"
    case ..<10_000: return "\(decimal(thousandths: milliseconds / 100 * 100)) s"
    case ..<120_000: return "\(milliseconds / 1_000) s"
    case ..<7_200_000: return "\(milliseconds / 60_000) min"
    default: return "\(milliseconds / 3_600_000) h"
    }
}

func counted(_ count: UInt32, _ what: String) -> String {
    "\(count) \(what)\(count == 1 ? "" : "s")"
}
