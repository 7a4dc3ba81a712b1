internal import Glibc
internal import NIOCore
internal import Synchronization
internal import TaskModel

/// The `Strangers` of one port, for all of its event loops. A stream of HTTP/2 takes nearly as much memory as
/// a connection, so it takes a place too.
package final class StrangerTable: Sendable {
    private struct Place: Hashable {
        let channel: any Channel
        let connection: any Channel

        static func == (first: Self, second: Self) -> Bool { first.channel === second.channel }
        func hash(into hasher: inout Hasher) { hasher.combine(ObjectIdentifier(channel)) }
    }

    private let strangers = Mutex(
        Strangers<Place, String>(
            atMost: Limits.tokenlessConnectionsMax, descriptorsMax: sysconf(Int32(_SC_OPEN_MAX))))

    package init() {}

    /// Returns the connection that has to make room.
    func add(_ channel: any Channel, of connection: any Channel) -> (any Channel)? {
        let host = connection.remoteAddress?.ipAddress ?? ""
        return strangers.withLock { $0.add(Place(channel: channel, connection: connection), from: host) }?
            .connection
    }

    func remove(_ channel: any Channel) {
        strangers.withLock { $0.remove(Place(channel: channel, connection: channel)) }
    }
}
