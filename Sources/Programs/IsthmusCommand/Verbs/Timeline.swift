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

/// An event of Chrome's trace format, in which a worker is a process and a track is a thread.
private struct TraceEvent: Encodable {
    struct Arguments: Encodable {
        var name, task: String?
        var attempts, failed: Int?
    }

    let name, ph: String
    let pid: Int
    var tid: Int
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
            let slices = worker.lanes.flatMap { lane in
                lane.task.indices.map { bar in
                    let state = bar >= lane.task.count - lane.running ? "running" : "ended"
                    return Self(
                        name: stream.functions[lane.function[bar]], ph: "X", pid: pid, tid: pid,
                        cat: lane.failed[bar] > 0 ? "failed" : state, ts: stream.startUs + lane.startUs[bar],
                        dur: lane.lengthUs[bar],
                        args: .init(task: lane.task[bar], attempts: lane.count[bar], failed: lane.failed[bar])
                    )
                }
            }
            for (number, track) in zip(1..., tracks(of: slices, slots: worker.slots)) {
                tid += 1
                let name = number <= worker.slots ? "slot \(number)" : "extra \(number - worker.slots)"
                events.append(Self(name: "thread_name", ph: "M", pid: pid, tid: tid, args: .init(name: name)))
                for var slice in track {
                    slice.tid = tid
                    events.append(slice)
                }
            }
        }
        return events
    }

    /// As many tracks as slices overlap, because those of one thread must not. The lanes of the stream do not
    /// ensure that: their number is bounded, and any number of coroutines, calls and waiting tasks may run.
    private static func tracks(of slices: [TraceEvent], slots: Int) -> [[TraceEvent]] {
        let starts: [Int64] = slices.map { $0.ts ?? 0 }
        let ends: [Int64] = zip(starts, slices).map { $0 + ($1.dur ?? 0) }
        var ending = slices.indices.sorted { (ends[$0], starts[$0]) < (ends[$1], starts[$1]) }[...]
        var tracks: [[TraceEvent]] = []
        var places = [Int?](repeating: nil, count: slices.count)
        var (freeSlots, freeExtras) = ([Int](), [Int]())
        for slice in slices.indices.sorted(by: { (starts[$0], ends[$0]) < (starts[$1], ends[$1]) }) {
            while let ended = ending.first, ends[ended] <= starts[slice], let track = places[ended] {
                if track < slots { freeSlots.append(track) } else { freeExtras.append(track) }
                ending.removeFirst()
            }
            let track = freeSlots.popLast() ?? freeExtras.popLast() ?? tracks.count
            if track == tracks.count { tracks.append([]) }
            tracks[track].append(slices[slice])
            places[slice] = track
        }
        return tracks
    }
}
