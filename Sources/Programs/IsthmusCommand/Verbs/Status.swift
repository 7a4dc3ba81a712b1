internal import ArgumentParser
internal import ControlAPI
internal import Inspection
internal import LocalCluster

/// `isthmus status`
struct Status: AsyncParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Show the state of the cluster.")

    @OptionGroup var cluster: ControlOptions
    @Flag(help: "Print JSON.") var json = false
    @Flag(help: "Show every metric of the scheduler's process as well.") var metrics = false
    @OptionGroup var watch: WatchOptions

    func run() async throws { try await watch.repeating(show) }

    private func show() async throws {
        let status = try await cluster.withCluster {
            try await $0.calls.status(.init(), metadata: $0.metadata, options: $0.options)
        }
        if json { return try JSONOutput.show(status.json) }
        try Screen.show(text(status))
    }

    private func kept(_ status: Isthmus_Control_V1_StatusResponse) -> UInt64 {
        let metric = status.metrics.first { $0.name == "isthmus_output_bytes_kept" }
        return UInt64(max(0, metric?.value ?? 0))
    }

    /// Empty while no service is in use.
    private func serviceLines(_ status: Isthmus_Control_V1_StatusResponse) -> [(String, String)] {
        func sum(_ name: String, state: String? = nil) -> UInt64 {
            let found = status.metrics.filter {
                $0.name == name && (state == nil || $0.labels["state"] == state)
            }
            return UInt64(max(0, found.reduce(0.0) { $0 + $1.value }))
        }
        var lines: [(String, String)] = []
        if sum("isthmus_jobs") > 0 {
            let states = JobFilterOptions.State.allCases.map(\.rawValue)
            lines.append(
                ("jobs", states.map { "\(sum("isthmus_jobs", state: $0)) \($0)" }.joined(separator: ", ")))
        }
        let (used, dropped) = (sum("isthmus_broker_bytes"), sum("isthmus_jobs_dropped_total"))
        guard used > 0 else { return lines }
        let (most, finished) = (sum("isthmus_broker_max_bytes"), sum("isthmus_broker_finished_job_bytes"))
        var text = "\(Pretty.bytes(used)) of \(Pretty.bytes(most)) (--broker-memory)"
        text += ", of which finished jobs \(Pretty.bytes(finished))"
        if dropped > 0 { text += "; \(Pretty.count(dropped, "finished job")) dropped for lack of room" }
        return lines + [("services", text)]
    }

    private func text(_ status: Isthmus_Control_V1_StatusResponse) -> String {
        let counts = status.tasks
        let totals = status.totals
        var lines = [
            ("cluster", status.name + (status.stopping ? " (stopping)" : "")),
            ("version", "\(status.version), " + (status.epoch == 0 ? "standby" : "epoch \(status.epoch)")),
            ("up for", "\(Pretty.duration(microseconds: status.uptimeUs)), pid \(status.pid)"),
            ("address", status.addresses.joined(separator: ", ")),
            ("workers", "\(status.workers) with \(Pretty.count(status.slots, "slot"))"),
            ("in use", status.resources.isEmpty ? "-" : Pretty.resources(status.resources)),
            ("clients", "\(status.clients)"),
            (
                "tasks now",
                "\(counts.waiting) waiting, \(counts.ready) ready, \(counts.assigned) assigned, "
                    + "\(counts.running) running, \(counts.kept) kept"
            ),
            (
                "tasks ended",
                "\(totals.values) with a value, \(totals.exceptions) with an exception, "
                    + "\(totals.cancelled) cancelled, \(totals.timedOut) timed out, \(totals.lost) lost, "
                    + "\(totals.refused) refused; \(totals.submitted) submitted"
            ),
            (
                "memory",
                "\(Pretty.bytes(status.residentBytes)), of which payloads "
                    + "\(Pretty.bytes(status.payloadBytes))"
                    + ", output of ended tasks \(Pretty.bytes(kept(status)))"
            ),
        ]
        if !status.stateTrouble.isEmpty {
            lines.insert(("state", "nothing can be recorded for now: \(status.stateTrouble)"), at: 2)
        }
        lines += serviceLines(status) + Pretty.storeLines(status)
        if metrics { lines += status.metrics.map { ($0.title, $0.number) } }
        lines = lines.map { (Pretty.escaped($0), Pretty.escaped($1)) }
        let width = lines.map(\.0.count).max() ?? 0
        return lines.map { name, value in
            name + String(repeating: " ", count: width - name.count) + "  " + value + "\n"
        }.joined()
    }
}

extension Isthmus_Control_V1_Metric {
    fileprivate var title: String {
        if labels.isEmpty { return name }
        return name + "{"
            + labels.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }
            .joined(separator: ",") + "}"
    }

    /// Formats whole numbers without ".0".
    fileprivate var number: String { Int64(exactly: value).map(String.init) ?? String(value) }
}
