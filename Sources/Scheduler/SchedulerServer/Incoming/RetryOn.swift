// Which exceptions let a task run again: by its option `retry_on`, or on another worker. Only their summaries
// are read, so nothing is unpickled here.

import SchedulerCore
import SessionTransport
import TaskModel
import Wire

extension SchedulerLoop {
    /// False for an exception that the task's `retry_on` does not include.
    func isRetryable(
        _ head: OutcomeHead, _ record: Record, of frame: ReceivedFrame, _ task: TaskHandle
    ) -> Bool {
        guard head.status == .exception, tasks.holds(task) else { return true }
        let entry = tasks[task]
        // A late report may be about a task that has ended, and has released its function.
        guard entry.isCharged, let client = peers.client(entry.client) else { return true }
        let wanted = client.options.usable(entry.options).retryOn
        if wanted.isEmpty { return true }
        var names = Self.exceptionNames(of: StoredRecord(record, of: frame))
        if head.reason == .functionNotLoadable || head.reason == .argumentsNotLoadable {
            // The summary is that of the cause. Users name the class that the Python client raises.
            let own =
                ["TaskNotLoadable"] + (names.contains("ModuleNotFoundError") ? ["TaskModuleNotFound"] : [])
            names += own.flatMap { ["isthmus.errors.\($0)", "isthmus.\($0)"] }
        }
        if functions[entry.function].kind == .command {
            if names == ["CommandFailed"] { names += Self.namesOfFailedCommand }
            names += ["Exception", "BaseException"]
        }
        return names.contains { wanted.contains($0) }
    }

    /// What the task requires from now on, if its executor blames its own environment and another worker
    /// can be tried. The summary may also be that of a call in a chunk of `map`.
    @inline(never) mutating func requirement(avoidingWorkerOf ended: EndedAttempt) -> RequirementID? {
        guard let cause = Self.lack(of: ended) else { return nil }
        makeRoomForRequirements()
        guard let demand = core.noteLack(String(cause.prefix(256)), of: ended.report, now: now) else {
            return nil
        }
        // The last quarter of the table is left to what users ask for.
        let hasRoom = requirements.refinements < Limits.refinementsMax / 4 * 3
        return hasRoom ? try? intern(demand) : requirements.known(demand)
    }

    private static func lack(of ended: EndedAttempt) -> String? {
        if ended.head.reason == .initializerFailed {
            // The words of `PackageEnvironments`, and those of a worker whose release has no `packages`.
            let words = ended.outcome.detail()
            let isOlder = words.hasSuffix("'packages_need_a_newer_worker'")
            if isOlder || words.hasPrefix("the packages cannot be installed") { return "packages" }
        }
        return ended.outcome.exceptionSummary()?["lack"]?.string
    }

    /// The class that the Python client raises for an exit status, and its base classes in that package.
    private static let namesOfFailedCommand = [
        "isthmus.CommandFailed", "isthmus._command_outcomes.CommandFailed", "isthmus.RemoteError",
        "isthmus.errors.RemoteError", "isthmus.IsthmusError", "isthmus.errors.IsthmusError",
    ]

    /// The names of the exception's class and its base classes, from the executor's summary; empty if there
    /// is none.
    private static func exceptionNames(of outcome: StoredRecord) -> [String] {
        guard let summary = outcome.exceptionSummary() else { return [] }
        var names: [String] = []
        if let name = summary["class"]?.string { names.append(name) }
        if case .array(let bases) = summary["bases"] { names += bases.compactMap(\.string) }
        return names
    }
}
