internal import ArgumentParser
internal import ControlAPI
internal import ControlServer
internal import Inspection
internal import LocalCluster
internal import Wire

/// `isthmus nodes`
struct Nodes: AsyncParsableCommand {
    static let configuration = CommandConfiguration(abstract: "List the connected workers and clients.")

    @OptionGroup var cluster: ControlOptions
    @Flag(help: "Print JSON.") var json = false
    @Flag(help: "List the executors of the workers instead, with their cpu and memory.") var executors = false
    @OptionGroup var watch: WatchOptions

    func run() async throws { try await watch.repeating(list) }

    private func list() async throws {
        let all = try await cluster.withCluster {
            try await $0.calls.listNodes(.init(), metadata: $0.metadata, options: $0.options).nodes
        }
        let workers = all.filter { $0.kind == .worker }
        let clients = all.filter { $0.kind == .client }
        if json {
            return try JSONOutput.show([
                "nodes": workers.map(\.workerJSON), "clients": clients.map(\.clientJSON),
            ])
        }
        if executors, !workers.isEmpty { return try show(executorsOf: workers) }
        try show(workers: workers)
        if !clients.isEmpty {
            try Screen.show("\n")
            try show(clients: clients)
        }
    }

    private func show(workers: [Isthmus_Control_V1_Node]) throws {
        if workers.isEmpty {
            try Screen.show(
                "no worker is connected; start one with `isthmus worker --connect ADDRESS`\n")
            return
        }
        let first: [Table.Column] = [
            .text("WORKER"), .text("NAME"), .text("STATE"), .text("HOST"), .number("PID"), .text("PYTHON"),
            .number("SLOTS"), .number("RUNNING"), .number("QUEUED"), .number("MEMORY"),
        ]
        let last: [Table.Column] = [
            .number("STORE"), .number("SPILLED"), .text("TRANSFERS"), .number("JOINED"),
            .text("RESOURCES IN USE"), .text("LABELS"), .text("SWIFT FUNCTIONS"),
        ]
        var table = Table(first + Pretty.usageColumns + last)
        for node in workers {
            let load = [
                node.id, node.name, state(node), node.host, "\(node.pid)", node.python, "\(node.slots)",
                "\(node.running)", "\(node.queued)",
                node.residentBytes == 0 ? "" : Pretty.bytes(node.residentBytes),
            ]
            let offer = [
                Pretty.duration(microseconds: node.connectedUs) + " ago",
                Pretty.resources(node.resources, gpus: node.gpus), Pretty.labels(node.labels),
                node.swiftFunctions.joined(separator: ","),
            ]
            table.add(load + Pretty.usageCells(node.reportedUsage) + Pretty.storeCells(node) + offer)
        }
        try table.show()
    }

    private func show(executorsOf workers: [Isthmus_Control_V1_Node]) throws {
        var table = Table([
            .text("WORKER"), .text("NAME"), .number("PID"), .number("CPU"), .number("MEMORY"),
            .number("PEAK"),
        ])
        for node in workers {
            for executor in node.usage.executors {
                table.add([
                    node.id, node.name, "\(executor.pid)", Pretty.percent(executor.cpu),
                    Pretty.bytes(executor.residentBytes), Pretty.bytes(executor.peakBytes),
                ])
            }
        }
        try table.show()
    }

    private func show(clients: [Isthmus_Control_V1_Node]) throws {
        var table = Table([
            .text("CLIENT"), .text("NAME"), .text("STATE"), .text("HOST"), .number("PID"), .text("PYTHON"),
            .number("UNFINISHED TASKS"), .number("JOINED"),
        ])
        for node in clients {
            table.add([
                node.id, node.name, state(node), node.host, "\(node.pid)", node.python, "\(node.tasks)",
                Pretty.duration(microseconds: node.connectedUs) + " ago",
            ])
        }
        try table.show()
    }

    private func state(_ node: Isthmus_Control_V1_Node) -> String {
        if node.state != .silent { return Pretty.state(node.state.text, paused: node.paused) }
        return "silent for \(Pretty.duration(microseconds: node.silentUs))"
    }
}

extension Isthmus_Control_V1_NodeState {
    var text: String {
        switch self {
        case .connected: "connected"
        case .silent: "silent"
        case .draining: "draining"
        case .unspecified, .UNRECOGNIZED: "unknown"
        }
    }
}
