internal import ArgumentParser
internal import LocalCluster
internal import Monitor
internal import MonitorState
internal import Posix

/// `isthmus top`
struct Top: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Show what the cluster is doing, each second until Ctrl-C.",
        discussion: "Outside of a terminal, it is shown once.")

    @Flag(help: "Show it once.") var once = false
    @Flag(help: "Print JSON, once.") var json = false
    @OptionGroup var cluster: ControlOptions

    func run() async throws {
        let (once, json) = (once, json)
        try await cluster.withCluster { calls in
            while true {
                let report = try await TopReport(calls)
                if json { return try JSONOutput.show(report) }
                guard !once, let size = StandardStream.output.terminalSize else {
                    return try Screen.show(report.lines(height: .max).joined(separator: "\n") + "\n")
                }
                // Each line overwrites the old one, because clearing the screen first would flicker.
                let lines = report.lines(height: size.rows - 1).map {
                    $0.prefix(size.columns - 1) + "\u{1B}[K\n"
                }
                try Screen.draw("\u{1B}[H" + lines.joined() + "\u{1B}[J")
                try await Task.sleep(for: .seconds(1))
            }
        }
    }
}

private struct TopReport: Encodable {
    let overview: OverviewReport
    let workers: [WorkersReport.Worker]
    let lost: [LostWorker]
    let functions: [FunctionsReport.Function]
    let running, failed: [TaskRow]

    init(_ cluster: ClusterCalls) async throws {
        running = try await cluster.view("tasks", ["which": "running", "limit": "20"], as: TaskList.self)
            .tasks
        failed = try await cluster.view("tasks", ["which": "failed", "limit": "5"], as: TaskList.self).tasks
        overview = try await cluster.view("overview", as: OverviewReport.self)
        let all = try await cluster.view("workers", as: WorkersReport.self)
        (workers, lost) = (all.workers, all.lost)
        functions = try await cluster.view("functions", as: FunctionsReport.self).functions
    }

    /// The longest tables lose rows until all fit.
    func lines(height: Int) -> [String] {
        var tables = [workerTable, functionTable, runningTable, failureTable].map { [""] + $0.lines }
            .filter { $0.count > 2 }
        let head = head.map(Pretty.harmless)
        while tables.reduce(head.count, { $0 + $1.count }) > height,
            let longest = tables.indices.max(by: { tables[$0].count < tables[$1].count }),
            tables[longest].count > 3
        {
            tables[longest].removeLast()
        }
        return Array((head + tables.joined()).prefix(height))
    }

    private var head: [String] {
        let all = overview
        // Short tasks have a slot, but are not reported as running.
        let waiting = max(0, all.waiting + all.ready + all.assigned - max(0, all.busySlots - all.running))
        return [
            "\(all.name)\(all.isLeader ? "" : " (standby)"), up \(time(all.uptimeUs)): "
                + "\(Pretty.count(all.workers, "worker")), \(all.busySlots) of \(all.slots) slots busy, "
                + Pretty.count(all.clients, "client"),
            "tasks: \(short(all.tasksPerSecond))/s, \(waiting) waiting, \(all.succeeded) succeeded, "
                + "\(all.failed) failed, \(all.cancelled) cancelled",
        ] + all.alerts.map { "ALERT \($0.why)" }
    }

    private var workerTable: Table {
        var table = Table(
            [.text("WORKER"), .text("STATE"), .number("SLOTS"), .number("MEMORY")] + Pretty.usageColumns)
        for worker in workers {
            let cells = [
                worker.name, Pretty.state(worker.state, paused: worker.paused),
                "\(worker.busySlots)/\(worker.slots)",
                Pretty.bytes(worker.residentBytes),
            ]
            table.add(cells + Pretty.usageCells(worker.usage))
        }
        for worker in lost where overview.nowUs - worker.lostUs < .hour {
            let state = "lost \(time(overview.nowUs - worker.lostUs)) ago"
            table.add([worker.name, state, "", ""] + Pretty.usageCells(nil))
        }
        return table
    }

    private var functionTable: Table {
        let numbers = ["LEFT", "DONE", "FAILED", "PER S", "WAIT P50", "RUN P50", "RUN P99"]
        var table = Table([.text("FUNCTION")] + numbers.map(Table.Column.number))
        for row in functions {
            let times = [row.waitSeconds?.p50, row.runSeconds?.p50, row.runSeconds?.p99]
            table.add(
                [
                    shortened(row.name), "\(row.unfinished)", "\(row.succeeded)", "\(row.failed)",
                    short(row.tasksPerSecond),
                ]
                    + times.map { time($0.map { Int64($0 * 1e6) }) })
        }
        return table
    }

    private var runningTable: Table {
        var table = Table([.text("RUNNING"), .text("NAME"), .number("FOR"), .text("WORKER")])
        for task in running {
            table.add([task.id, shortened(task.name), time(task.ranUs), task.workerName ?? ""])
        }
        return table
    }

    private var failureTable: Table {
        var table = Table([.text("FAILED"), .text("NAME"), .number("AGO"), .text("WHY")])
        for task in failed {
            let why = Pretty.escaped(String((task.message ?? "").prefix(200)))
            table.add([task.id, shortened(task.name), time(task.endedUs.map { overview.nowUs - $0 }), why])
        }
        return table
    }

    /// The end of a name says the most.
    private func shortened(_ name: String) -> String { name.count > 40 ? "…" + name.suffix(39) : name }

    private func time(_ microseconds: Int64?) -> String {
        microseconds.map { Pretty.duration(microseconds: UInt64(clamping: $0)) } ?? ""
    }
}
