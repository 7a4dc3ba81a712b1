// Explains in words why a task runs in its backend, or waits for one.

import SchedulerCore
import TaskModel

extension SchedulerLoop {
    /// The alternatives with their expected times, and why the present backend was chosen.
    func backendDetails(of task: TaskHandle) -> [String] {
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
            : describe(Interval.microseconds(Int64(clamping: microseconds)))
    }

    /// The engine that a requirement names.
    private func engine(_ requirement: RequirementID) -> String {
        if case .backend(let name, _) = requirements.base(requirements[requirement]) { return name }
        return "?"
    }

    func describeAbsence(
        _ requirement: RequirementID, since: Instant, until: Instant, mayFallBack: Bool
    ) -> String {
        let left = describe(max(until - now, .zero))
        return
            "waits for the backend \(engine(requirement)), which has been away for \(describe(now - since)); "
            + (mayFallBack ? "it runs elsewhere in \(left)" : "it is refused in \(left) unless it returns")
            + (problem(of: engine(requirement)).map { "; \($0)" } ?? "")
    }

    /// Why a task is refused whose engine is away.
    func absenceText(_ requirement: RequirementID, since: Instant) -> String {
        let name = engine(requirement)
        return
            "it asks for the backend \(name), which has been away for \(describe(now - since)), and may not "
            + "run elsewhere, because of fallback=False or backend_options. If the engine was lost while it "
            + "had the task, the task may have run; \(remedy(forBackend: name))"
    }

    func remedy(forBackend name: String) -> String {
        problem(of: name)
            ?? "start it with `isthmus worker --backend \(name)`, or leave the option backend out"
    }

    private func problem(of name: String) -> String? {
        backends.problems[name].map { "the backend reports: \($0)" }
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
