import Wire

/// One worker of a cluster, as `Client.nodes` lists it.
public struct NodeInfo: Hashable, Sendable, Codable {
    /// The name of the worker; empty if it has none.
    public let name: String
    /// Its session id, as in `TaskOutcome.worker`.
    public let session: String
    /// The name of its machine.
    public let host: String
    /// "connected"; "silent" if its heartbeats are late; "draining" if it takes no more tasks.
    public let state: String
    /// "native", or the name of the backend to which it passes its tasks.
    public let backend: String
    /// How many tasks it can run at once.
    public let slots: Int
    /// How many it has reported as running.
    public let running: Int
    /// What it offers. Memory is in bytes.
    public let resources: [String: Double]
    /// Its labels.
    public let labels: [String: String]
    /// Its version of Python, such as "3.12"; nil if it has none.
    public let python: String?
    /// The names of its Swift functions.
    public let swiftFunctions: [String]

    private enum CodingKeys: String, CodingKey {
        case name, session, host, state, backend, slots, running, resources, labels, python
        case swiftFunctions = "swift_functions"
    }
}

private struct NodeListing: Decodable, Sendable {
    let nodes: [NodeInfo]
    let expectsMore: Bool

    private enum CodingKeys: String, CodingKey {
        case nodes
        case expectsMore = "expects_more"
    }
}

extension Client {
    /// The workers that are in the cluster now.
    ///
    /// - Throws: `IsthmusError.closed` or `sessionLost`.
    public func nodes() async throws -> [NodeInfo] { try await nodeListing().nodes }

    /// Whether the scheduler has an autoscaler that may add workers, or was started with `--expect`.
    public func expectsNodes() async throws -> Bool { try await nodeListing().expectsMore }

    private func nodeListing() async throws -> NodeListing {
        try await ServiceEndpoint(self, "nodes", "all").call("list").decoded()
    }
}
