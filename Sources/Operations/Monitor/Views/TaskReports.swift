// Lists of tasks, and the story of one. They join what the scheduler still knows with what the ledger keeps.

internal import Inspection
package import MonitorState
internal import SchedulerServer
internal import TaskModel

/// A task, or one attempt of it.
package struct TaskRow: Codable, Sendable {
    package let id, name, state: String
    package let attempt: UInt32
    package var worker, workerName: String?
    package var status, reason, message: String?
    /// For a task that is running, `ranUs` is the time so far.
    package var waitedUs, ranUs, endedUs: Microseconds?
}

package struct TaskList: Codable, Sendable {
    package let tasks: [TaskRow]
    package let more: Bool
}

struct TaskStory: Encodable, Sendable {
    struct Output: Encodable {
        let stream, text: String
    }

    var task: TaskRow
    var summary: String
    var details: [String] = []
    var dependencies: [String] = []
    var parent: String?
    /// The failed ones that are still known, and the latest.
    var attempts: [TaskRow] = []
    var output: [Output] = []
}

extension ClusterMonitor {
    func tasks(_ arguments: ViewArguments) async throws -> TaskList {
        let limit = try arguments.limit
        try await takeNews()
        func isWanted(_ function: String) -> Bool { [nil, function].contains(arguments["function"]) }
        func list(_ rows: some Sequence<TaskRow>) -> TaskList {
            var found: [TaskRow] = []
            for row in rows
            where arguments.finds([row.id, row.name, row.workerName ?? "", row.message ?? ""]) {
                if found.count == limit { return TaskList(tasks: found, more: true) }
                found.append(row)
            }
            return TaskList(tasks: found, more: false)
        }
        func longestFirst(_ rows: [TaskRow]) -> TaskList {
            list(rows.sorted { $0.ranUs ?? 0 > $1.ranUs ?? 0 })
        }
        let accounts = ledger.accounts.filter { isWanted($0.name) }
        let running = ledger.running.filter { isWanted($0.account.name) }.map { row($0.attempt) }
        switch arguments["which"] ?? "running" {
        case "running": return longestFirst(running)
        case "slowest": return longestFirst(running + accounts.flatMap(\.slowest).map(row))
        case "failed":
            return list(accounts.flatMap(\.failures).filter(\.isLast).sorted { $0.at > $1.at }.map(row))
        case let which where which == "waiting" || which == "recent":
            let filter = TaskFilter(states: which == "recent" ? [.ended] : [.waiting, .ready, .assigned])
            let isFiltered = arguments["function"] != nil || arguments["search"]?.isEmpty == false
            let page = try await control.tasks(filter, limit: isFiltered ? .max : limit, after: nil)
            let found = list(page.tasks.filter { isWanted(functionName(ofTask: $0.name)) }.map(row))
            return TaskList(tasks: found.tasks, more: found.more || page.next != nil)
        default: throw ViewFailure(.invalid, "`which` must be running, waiting, recent, slowest or failed")
        }
    }

    func story(of id: TaskID) async throws -> TaskStory {
        let told = try await scheduledStory(of: id)
        try await takeNews()
        let ends = ledger.accounts.flatMap { ($0.failures + $0.slowest).filter { $0.attempt.task == id } }
        let last = ends.first(where: \.isLast)
        let remembered = last.map {
            TaskStory(
                task: row($0), summary: "ended: \($0.status.text)",
                details: [$0.failure?.message].compactMap(\.self))
        }
        guard var story = told ?? remembered else { throw ControlError.unknownTask(id) }
        if let last { story.task = row(last) }
        if let running = ledger.running.first(where: { $0.attempt.attempt.task == id }) {
            story.task = row(running.attempt)
        }
        let attempts = Dictionary((ends.map(row) + [story.task]).map { ($0.attempt, $0) }) { first, _ in first
        }
        story.attempts = attempts.values.filter { $0.attempt > 0 }.sorted { $0.attempt < $1.attempt }
        if story.task.status != OutcomeStatus.value.text,
            !story.output.contains(where: { $0.stream == "traceback" }),
            let traceback = ends.compactMap(\.failure?.traceback).last(where: { !$0.isEmpty })
        {
            story.output.append(TaskStory.Output(stream: "traceback", text: traceback))
        }
        return story
    }

    /// Nil if the scheduler has forgotten the task.
    private func scheduledStory(of id: TaskID) async throws -> TaskStory? {
        let streams: [OutcomePart: String] = [
            .standardOutput: "stdout", .standardError: "stderr", .log: "log", .traceback: "traceback",
        ]
        do {
            let told = try await control.explain(id)
            let output = try await control.output(of: id).parts.compactMap { part in
                streams[part.kind].map {
                    TaskStory.Output(stream: $0, text: String(decoding: part.bytes, as: UTF8.self))
                }
            }
            return TaskStory(
                task: row(told.task), summary: told.summary, details: told.details,
                dependencies: told.dependencies.prefix(Limits.controlPageDefault).map(\.description),
                parent: told.parent?.description, output: output)
        } catch {
            // A pattern after `catch` crashes Swift 6.3.1 here.
            guard case .unknownTask = error else { throw error }
            return nil
        }
    }

    private func row(_ attempt: AttemptID, _ name: String, _ state: TaskState, on worker: SessionID?)
        -> TaskRow
    {
        TaskRow(
            id: attempt.task.description, name: name, state: state.rawValue, attempt: attempt.number,
            worker: worker?.description, workerName: worker.flatMap { ledger.stream.workers[$0]?.name })
    }

    private func row(_ running: RunningAttempt) -> TaskRow {
        var row = row(running.attempt, running.name, .running, on: running.worker)
        row.ranUs = clock.now - clock[running.since]
        return row
    }

    private func row(_ end: AttemptEnd) -> TaskRow {
        var row = row(end.attempt, end.name, .ended, on: end.worker)
        (row.status, row.reason, row.message) = (end.status.text, end.reason.text, end.failure?.message)
        (row.ranUs, row.endedUs) = (end.ran?.microseconds, clock[end.at])
        if end.isLast, end.ran != nil { row.waitedUs = end.waited.microseconds }
        return row
    }

    private func row(_ task: TaskSummary) -> TaskRow {
        var row = row(AttemptID(task: task.id, number: task.attempt), task.name, task.state, on: task.worker)
        (row.status, row.reason, row.ranUs) = (task.status?.text, task.reason?.text, task.ran?.microseconds)
        if task.state != .ended, task.state != .running { row.waitedUs = task.age.microseconds }
        return row
    }
}
