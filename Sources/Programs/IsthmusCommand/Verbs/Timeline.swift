internal import ArgumentParser
internal import FoundationEssentials
internal import LocalCluster
internal import Monitor
internal import MonitorState
internal import Posix
internal import SettingsFile
internal import TaskModel

/// `isthmus timeline`
struct Timeline: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Write what ran when on each worker, as a trace for Perfetto.",
        discussion:
            "Beyond about \(Limits.streamBarsMax) tasks, short ones that followed each other are one slice.")

    @Option(name: .shortAndLong, help: ArgumentHelp("Default: standard output.", valueName: "file"))
    var output: String?
    @Option(help: ArgumentHelp("How far back, such as 90s or 10m. At most a day.", valueName: "time"))
    var last = "1d"
    @OptionGroup var cluster: ControlOptions

    private var seconds: Int64 { (Interval(typed: last) ?? .zero).nanoseconds / 1_000_000_000 }

    func validate() throws {
        try OptionChecks.text(output, "--output", "a file")
        guard (1...Limits.streamSpan / .second).contains(seconds) else {
            throw ValidationError(
                "--last \(OptionChecks.quoted(last)): give a time from 1s to 1d, such as 10m")
        }
    }

    func run() async throws {
        let arguments = ["seconds": "\(seconds)", "columns": "0"]
        let stream = try await cluster.withCluster {
            try await $0.view("stream", arguments, as: StreamReport.self)
        }
        let text =
            try JSONOutput.text(["traceEvents": TraceEvent.all(in: stream)], on: .one, keepsKeys: true) + "\n"
        guard let output, output != "-" else { return try Screen.show(text) }
        do {
            try Data(text.utf8).write(to: URL(filePath: output))
        } catch {
            throw CommandFailure("cannot write \(output); check that its folder exists and may be written to")
        }
        let attempts = stream.workers.flatMap(\.lanes).flatMap(\.count).reduce(0, +)
        try Screen.show(
            "wrote \(Pretty.count(attempts, "attempt")) to \(output); open it at https://ui.perfetto.dev\n")
    }
}

/// An event of Chrome's trace format, in which a worker is a process and a lane is a thread.
private struct TraceEvent: Encodable {
    struct Arguments: Encodable {
        var name, task: String?
        var attempts, failed: Int?
    }

    let name, ph: String
    let pid, tid: Int
    var cat: String?
    var ts, dur: Int64?
    let args: Arguments

    static func all(in stream: StreamReport) -> [TraceEvent] {
        var events: [TraceEvent] = []
        // Processes and threads share one range of numbers, as in Linux.
        var tid = 0
        for worker in stream.workers {
            tid += 1
            let pid = tid
            events.append(
                Self(name: "process_name", ph: "M", pid: pid, tid: pid, args: .init(name: worker.name)))
            for (slot, lane) in zip(1..., worker.lanes) {
                tid += 1
                events.append(
                    Self(name: "thread_name", ph: "M", pid: pid, tid: tid, args: .init(name: "slot \(slot)")))
                events += lane.task.indices.map { bar in
                    let state = bar >= lane.task.count - lane.running ? "running" : "ended"
                    return Self(
                        name: stream.functions[lane.function[bar]], ph: "X", pid: pid, tid: tid,
                        cat: lane.failed[bar] > 0 ? "failed" : state, ts: stream.startUs + lane.startUs[bar],
                        dur: lane.lengthUs[bar],
                        args: .init(task: lane.task[bar], attempts: lane.count[bar], failed: lane.failed[bar])
                    )
                }
            }
        }
        return events
    }
}
