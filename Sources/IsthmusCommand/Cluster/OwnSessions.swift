internal import ControlAPI
internal import FoundationEssentials
internal import Isthmus
internal import Posix
internal import TaskModel
internal import Wire

/// Finds the sessions of this user on this machine, for `isthmus tasks --mine`.
enum OwnSessions {
    /// The ids of their batches and their connected clients.
    static func ids(_ cluster: ControlOptions, _ options: ClientOptions) async throws -> [String] {
        let host = hostName()
        let batches = try await options.withClient(of: cluster) { try await $0.sessions(.list, "") }
            .filter { $0.user == Client.user && $0.host == host }
        let clients = try await cluster.withCluster {
            try await $0.calls.listNodes(.init(), metadata: $0.metadata, options: $0.options).nodes
        }.filter { $0.kind == .client && $0.host == host && isOwn(process: $0.pid) }
        return Set(batches.map { SessionID($0.session).description } + clients.map(\.id)).sorted()
    }

    /// The control API does not name the user of a client, but its process is on this machine.
    private static func isOwn(process: UInt64) -> Bool {
        // A process that has ended has no attributes.
        let attributes = try? FileManager.default.attributesOfItem(atPath: "/proc/\(process)")
        return attributes?[.ownerAccountID] as? UInt == UInt(CurrentUser.id)
    }
}
