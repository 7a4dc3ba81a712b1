internal import ArgumentParser
internal import ControlAPI
internal import Inspection
internal import LocalCluster
internal import SchedulerServer

/// `isthmus backends`
struct Backends: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "List the backends: the cluster's own workers and other engines.")

    @OptionGroup var cluster: ControlOptions
    @Flag(help: "Print JSON.") var json = false
    @OptionGroup var watch: WatchOptions

    func run() async throws { try await watch.repeating(list) }

    private func list() async throws {
        let status = try await cluster.withCluster {
            try await $0.calls.status(.init(), metadata: $0.metadata, options: $0.options)
        }
        let backends = Self.backends(in: status.metrics)
        let total = backends.reduce(0) { $0 + Double($1.tasks) }
        if json { return try JSONOutput.show(["backends": backends.map { $0.json(total: total) }]) }
        if !backends.contains(where: { $0.name != "native" }) {
            try Screen.show(
                "no other engine has joined, so the cluster's own workers run all tasks; add an engine with "
                    + "`isthmus worker --connect ADDRESS --backend ray://HOST:10001`\n")
            return
        }
        var table = Table([
            .text("BACKEND"), .text("STATE"), .number("WORKERS"), .number("SLOTS"), .number("RUNNING"),
            .number("TASKS"), .number("SHARE"), .number("FAILURES"), .number("OVERHEAD"),
        ])
        for backend in backends {
            table.add([
                backend.name, backend.state, "\(backend.workers)", "\(backend.slots)",
                "\(backend.running)", "\(backend.tasks)", Pretty.percent(backend.share(of: total)),
                "\(backend.failures)", backend.measuredOverhead.map(Pretty.duration(microseconds:)) ?? "",
            ])
        }
        try table.show()
    }

    /// Reads the metrics `isthmus_backend_…{backend}` of a scheduler. The cluster's own workers come first.
    private static func backends(in metrics: [Isthmus_Control_V1_Metric]) -> [BackendStatus] {
        let prefix = "isthmus_backend_"
        var found: [String: [String: Double]] = [:]
        for metric in metrics where metric.name.hasPrefix(prefix) {
            guard let backend = metric.labels["backend"] else { continue }
            found[backend, default: [:]][String(metric.name.dropFirst(prefix.count))] = metric.value
        }
        return found.map { BackendStatus(name: $0.key, figures: $0.value) }
            .sorted { ($0.name == "native" ? "" : $0.name) < ($1.name == "native" ? "" : $1.name) }
    }
}

extension BackendStatus {
    fileprivate var measuredOverhead: UInt64? { overheadUs == 0 ? nil : overheadUs }

    /// The backend's part of all ended tasks, from 0 to 1.
    fileprivate func share(of total: Double) -> Double { total > 0 ? Double(tasks) / total : 0 }

    fileprivate func json(total: Double) -> JSONObject {
        [
            "name": name, "state": state, "workers": workers, "slots": slots, "running": running,
            "tasks": tasks, "share": share(of: total), "failures": failures, "overhead_us": measuredOverhead,
        ]
    }
}
