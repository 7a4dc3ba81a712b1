internal import ArgumentParser
internal import ControlAPI
internal import LocalCluster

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
        let backends = BackendReport.all(in: status.metrics)
        if json { return try JSONOutput.show(BackendsReport(backends: backends)) }
        try show(backends)
    }

    private func show(_ backends: [BackendReport]) throws {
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
                backend.name, backend.state.rawValue, "\(backend.workers)", "\(backend.slots)",
                "\(backend.running)", "\(backend.tasks)", Pretty.percent(backend.share),
                "\(backend.failures)", backend.overheadUs.map(Pretty.duration(microseconds:)) ?? "",
            ])
        }
        try table.show()
    }
}

/// The output of `--json`.
struct BackendsReport: Encodable {
    let backends: [BackendReport]
}
