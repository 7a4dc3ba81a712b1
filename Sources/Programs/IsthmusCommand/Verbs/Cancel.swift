internal import ArgumentParser
internal import ControlAPI
internal import Inspection
internal import LocalCluster
internal import SwiftProtobuf

/// `isthmus cancel TASK`
struct Cancel: AsyncParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Cancel a task, running or not.")

    @OptionGroup var cluster: ControlOptions
    @Flag(help: "Print JSON.") var json = false
    @Argument(help: "The id of a task or a job, as `isthmus tasks` or `isthmus jobs` prints it.") var task:
        String

    func run() async throws {
        let task = task
        if let job = try await cluster.job(ifNamed: task) {
            _ = try await cluster.ask("jobs", "cancel_many", task)
            let isOver = job.number("ended") != nil
            if json { return try JSONOutput.show(["job": task, "cancelled": !isOver] as JSONObject) }
            return try Screen.show(
                "job \(task) \(isOver ? "had ended before; nothing changed" : "is being cancelled")\n")
        }
        let cancelled = try await cluster.withCluster {
            try await $0.calls.cancelTask(
                .with { $0.task = task }, metadata: $0.metadata, options: $0.options
            ).cancelled
        }
        if json { return try JSONOutput.show(["task": task, "cancelled": cancelled] as JSONObject) }
        try Screen.show(
            cancelled
                ? "task \(task) is being cancelled\n" : "task \(task) had ended before; nothing changed\n")
    }
}
