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
        let clients = try await cluster.withCluster {
            try await $0.calls.listNodes(.init(), metadata: $0.metadata, options: $0.options).nodes
        }.filter { $0.kind == .client && $0.host == host && isOwn(process: $0.pid) }
        var isMine = Dictionary(clients.map { ($0.id, true) }) { first, _ in first }
        // A batch names its user, and the id of its process may have been used again.
        for batch in batches {
            isMine[SessionID(batch.session).description] = batch.user == Client.user && batch.host == host
        }
        return isMine.filter(\.value).keys.sorted()
    }

    /// The control API does not name the user of a client, but its process is on this machine.
    private static func isOwn(process: UInt64) -> Bool {
        // A process that has ended has no attributes.
        let attributes = try? FileManager.default.attributesOfItem(atPath: "/proc/\(process)")
        return attributes?[.ownerAccountID] as? UInt == UInt(CurrentUser.id)
    }
}
