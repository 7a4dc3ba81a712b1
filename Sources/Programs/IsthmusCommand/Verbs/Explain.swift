internal import ArgumentParser
internal import ControlAPI
internal import Inspection
internal import LocalCluster
internal import SwiftProtobuf

/// `isthmus explain TASK`
struct Explain: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Say why a task waits, or what became of it.")

    @OptionGroup var cluster: ControlOptions
    @Flag(help: "Print JSON.") var json = false
    @Argument(help: "The id of a task or a job, as `isthmus tasks` or `isthmus jobs` prints it.") var task:
        String

    func run() async throws {
        guard let job = try await cluster.job(ifNamed: task) else { return try await explain(task) }
        if json { return try JSONOutput.show(["job": job.omitting("stdout", "stderr", "log", "traceback")]) }
        try Screen.show(ShowJob.story(of: job))
        if job.number("ended") == nil, let task = job.text("task") { try await explain(task) }
    }

    private func explain(_ task: String) async throws {
        let explanation = try await cluster.withCluster {
            try await $0.calls.explainTask(
                .with { $0.task = task }, metadata: $0.metadata, options: $0.options)
        }
        if json { return try JSONOutput.show(explanation.json) }
        let summary = explanation.task
        let name = summary.name.isEmpty ? "" : " (\(summary.name))"
        var lines = ["Task \(summary.task)\(name) \(explanation.summary)"]
        lines += explanation.details.map { "  \($0)" }
        try Screen.show(lines.map { Pretty.harmless($0) + "\n" }.joined())
    }
}
