internal import ArgumentParser
internal import ControlAPI
internal import Inspection
internal import LocalCluster
internal import Posix
internal import SwiftProtobuf

/// `isthmus output TASK`
struct Output: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Print what a task wrote.",
        discussion: """
            What the task wrote to its standard output goes to standard output, everything else (standard \
            error, log, traceback) to standard error. Of a running task, it prints what there is so far.
            """)

    enum Stream: String, ExpressibleByArgument, CaseIterable {
        case stdout, stderr, log, traceback
    }

    @OptionGroup var cluster: ControlOptions
    @Flag(help: "Print JSON.") var json = false
    @Flag(name: .shortAndLong, help: "Go on printing until the task has ended.") var follow = false
    @Option(help: "Only this stream; may be repeated.") var stream: [Stream] = []
    @Argument(help: "The id of a task or a job, as `isthmus tasks` or `isthmus jobs` prints it.") var task:
        String

    func validate() throws {
        if follow, json { throw ValidationError("--follow prints text as it comes; leave --json out") }
    }

    func run() async throws {
        guard var job = try await cluster.job(ifNamed: task) else { return try await show(task) }
        while follow, job.text("task") == nil, job.number("ended") == nil {
            try await Task.sleep(for: Self.jobInterval)
            job = try await cluster.job(task)
        }
        // The scheduler forgets the output of tasks, but a failed job keeps its own.
        let kept = Stream.allCases.map { (name: $0, content: Array((job.text($0.rawValue) ?? "").utf8)) }
            .filter { !$0.content.isEmpty }
        guard kept.isEmpty, let own = job.text("task") else {
            return try show(kept, of: task, job.number("ended") == nil ? .waiting : .ended)
        }
        try await show(own)
    }

    /// How often `--follow` asks whether a job has got a task.
    private static let jobInterval = Duration.milliseconds(500)

    private func show(_ task: String) async throws {
        if follow {
            return try await cluster.withCluster { [stream] calls in
                var follower = OutputFollower(task: task, streams: stream)
                try await follower.follow(calls)
            }
        }
        let output = try await cluster.withCluster {
            try await $0.calls.taskOutput(
                .with { $0.task = task }, metadata: $0.metadata, options: $0.options)
        }
        let parts = output.parts.compactMap { part in
            part.stream.name.map { (name: $0, content: Array(part.content)) }
        }
        try show(parts, of: task, output.state)
    }

    private func show(
        _ all: [(name: Stream, content: [UInt8])], of task: String, _ state: Isthmus_Control_V1_TaskState
    ) throws {
        let parts = all.filter { part in stream.isEmpty || stream.contains(part.name) }
        if json {
            let texts = parts.map {
                ["stream": $0.name.rawValue, "text": String(decoding: $0.content, as: UTF8.self)]
            }
            let report: JSONObject = ["task": task, "state": state.text, "parts": texts]
            return try JSONOutput.show(report)
        }
        for part in parts {
            try Screen.show(part.content, on: part.name == .stdout ? .output : .error)
        }
        if parts.isEmpty {
            let reason =
                state == .ended
                ? "it wrote nothing, or that is no longer kept"
                : "it is \(state.text); --follow waits for its output"
            StandardStream.error.write("no output of task \(task): \(reason)\n")
        }
    }
}

extension Isthmus_Control_V1_OutputPart.Stream {
    /// Nil for parts that are not text.
    var name: Output.Stream? {
        switch self {
        case .standardOutput: .stdout
        case .standardError: .stderr
        case .log: .log
        case .traceback: .traceback
        case .exceptionSummary, .unspecified, .UNRECOGNIZED: nil
        }
    }
}
