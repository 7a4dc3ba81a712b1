// How scenarios show actions and explanations.

import SchedulerCore
import TaskModel

extension ScenarioWorld {
    mutating func text(_ action: Action) -> String? {
        switch action {
        case .record(let number, let entry):
            guard storeIsManual else { return nil }
            switch entry {
            case .submitted(let task): return "record \(number) submitted \(name(task))"
            case .dispatched(let task): return "record \(number) dispatched \(name(task))"
            case .ended(let task): return "record \(number) ended \(name(task))"
            case .sessionOpened, .sessionClosed, .cancelled, .released, .restarted, .mark: return nil
            }
        case .accept(let session, let sequence): return "accept \(name(session)) up to \(sequence)"
        case .supply(let value, let route, _):
            supplied.append(text(of: value, by: route))
            return nil
        case .assign(let task, let attempt, let worker, let rank, _):
            let values = supplied.isEmpty ? "" : " with \(supplied.joined(separator: ","))"
            supplied = []
            return "assign \(name(task))/\(attempt) to \(name(worker))\(devices(of: task))" + values
                + (rank == 0 ? "" : " rank \(rank)") + choice(of: task)
        case .runInside(let task, let attempt, let worker):
            let values = supplied.isEmpty ? "" : " with \(supplied.joined(separator: ","))"
            supplied = []
            return "run \(name(task))/\(attempt) inside another on \(name(worker))\(values)"
                + choice(of: task)
        case .retract(let task, let attempt, let worker):
            return "retract \(name(task))/\(attempt) from \(name(worker))"
        case .stop(let task, let attempt, let worker):
            return "stop \(name(task))/\(attempt) on \(name(worker))"
        case .freeSlot(let task, let attempt, let worker):
            return "free the slot of \(name(task))/\(attempt) on \(name(worker))"
        case .conclude(let task, let status, let reason, let cause):
            return "conclude \(name(task)) \(status) \(reason)"
                + (cause.map { " because of \(name($0))" } ?? "")
        case .deliver(let task): return "deliver \(name(task))"
        case .notifyStarted(let task): return "notify started \(name(task))"
        case .forget(let task): return "forget \(name(task))"
        case .dropValue(let task, let worker): return "drop value \(name(task)) on \(name(worker))"
        case .recompute(let task, let original):
            let own = "\(name(original))*"
            taskNames = taskNames.filter { $0.value != own }
            taskNames[task] = own
            return "recompute \(name(original))"
        case .discardValue(let task): return "discard value \(name(task))"
        case .deliverLoss(let task): return "deliver the loss of \(name(task))"
        case .blame(let task, let worker): return "blame \(name(task)) for \(name(worker))"
        case .forgetSession(let worker, let session):
            return "forget session \(names[session] ?? "?") on \(name(worker))"
        case .drain(let worker): return "drain \(name(worker))"
        }
    }

    /// Why the task was given to its backend, if there are several.
    private func choice(of task: TaskHandle) -> String {
        let (choice, _) = scheduler.placement(of: task)
        guard choice != .native, let reason = choice.reason else { return "" }
        return ", backend \(choice.backend) \(reason)"
    }

    private func devices(of task: TaskHandle) -> String {
        let devices = scheduler.devices(of: task)
        let names = (0..<64).filter { devices & 1 << UInt64($0) != 0 }.map { "\($0)" }
        return names.isEmpty ? "" : " on \(names.joined(separator: ","))"
    }

    /// Values that the worker holds are marked `there`, those that are sent before the task `ahead`, and
    /// those that its executor will produce `handed on`.
    private mutating func text(of value: TaskHandle, by route: ValueRoute) -> String {
        switch route {
        case .withTask: name(value)
        case .ahead: "\(name(value)) ahead"
        case .reference: "\(name(value)) there"
        case .fromAttempt: "\(name(value)) handed on"
        }
    }

    mutating func text(_ explanation: Explanation) -> String {
        switch explanation {
        case .waitsForDependencies(let missing, let first):
            return "waits for \(missing) dependencies, first \(name(first))"
        case .waitsForLostValue(let task): return "waits for the lost value of \(name(task))"
        case .waitsForClient: return "is suspended"
        case .waitsAtGate: return "waits at a gate"
        case .waitsForRoom(let worker): return "waits because \(name(worker)) had no room"
        case .waitsForItsWorker: return "waits for its worker"
        case .waitsForActor: return "waits for its actor"
        case .waitsForSeat: return "waits for a seat"
        case .waitsForOriginal: return "waits for its original"
        case .waitsForUpload: return "waits for its upload"
        case .waitsForRetry(let attempt, let until):
            return "waits until \(until.nanoseconds / 1_000_000) ms before attempt \(attempt)"
        case .noWorkerProvides(let requirement, let workers, let draining, let refusedAt):
            return "waits for a worker with \(requirements[Int(requirement.rawValue)]); "
                + "\(workers) connected, \(draining) draining"
                + (refusedAt.map { ", refused at \($0.nanoseconds / 1_000_000) ms" } ?? "")
        case .waitsForBackend(let requirement, _, let until, let mayFallBack):
            return "waits for \(requirements[Int(requirement.rawValue)]), then "
                + "\(mayFallBack ? "runs elsewhere" : "is refused") at \(until.nanoseconds / 1_000_000) ms"
        case .waitsForExpectedWorker(let requirement):
            return "waits for an expected worker with \(requirements[Int(requirement.rawValue)])"
        case .waitsForPausedWorker(let worker, let paused, let workers):
            return "waits for \(name(worker)); \(paused) of \(workers) workers are paused"
        case .waitsForSlot(_, let wait):
            return "waits for a slot; \(wait.workers) workers, \(wait.slots) slots, \(wait.held) held, "
                + "\(wait.ahead) ahead, \(wait.moreUrgent) more urgent, \(wait.sessions) sessions"
        case .waitsForResources(let requirement, let workers, let kept):
            let free = kept.map { ", \(name($0)) is kept free" } ?? ""
            return "waits for \(requirements[Int(requirement.rawValue)]); \(workers) workers have it\(free)"
        case .recordsDispatch(let worker): return "records its dispatch to \(name(worker))"
        case .held(let worker, let attempt, let since):
            return "held by \(name(worker)), attempt \(attempt), since \(since.nanoseconds / 1_000_000) ms"
        case .running(let worker, let attempt, let since):
            return "runs on \(name(worker)), attempt \(attempt), since \(since.nanoseconds / 1_000_000) ms"
        case .blocked(let worker, let attempt, let since, let awaited, let isLent):
            return
                "waits for \(awaited.map { name($0) } ?? "others") on \(name(worker)), attempt \(attempt), "
                + "since \(since.nanoseconds / 1_000_000) ms\(isLent ? "" : ", and keeps its slot")"
        case .inside(let parent, let attempt, let since):
            return
                "runs inside \(name(parent)), attempt \(attempt), since \(since.nanoseconds / 1_000_000) ms"
        case .stopping(let worker, let attempt, let since):
            return "stops on \(name(worker)), attempt \(attempt), since \(since.nanoseconds / 1_000_000) ms"
        case .expiring(let worker, let attempt, let since):
            return "expires on \(name(worker)), attempt \(attempt), since \(since.nanoseconds / 1_000_000) ms"
        case .ended(let status, let reason, let cause):
            return "ended as \(status) \(reason)" + (cause.map { " because of \(name($0))" } ?? "")
        }
    }
}
