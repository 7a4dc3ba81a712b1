/// A *stranger* is a connection to a TCP port that has not yet shown a key or a token.
extension Limits {
    /// A stranger is closed after this time, so that a busy process still does it within 5 s.
    package static let strangerTimeMax = Interval.milliseconds(4_750)
    /// All that a stranger may send to a port with ZMTP. A handshake has about 600 bytes.
    package static let strangerBytesMax = 8 << 10
    /// The strangers of one such port. A thousand workers may return to a new leader at once.
    package static let strangersMax = 1_024
    /// They take at most one in so many of the descriptors that the process may have.
    package static let strangerDescriptorShare = 16
}

/// The strangers of one port, whose number is bounded.
///
/// A newcomer is never refused, or idle connections could keep out a peer that has a key. It displaces the
/// oldest stranger of the origin that has the most, so a flood from some machines displaces only itself.
package struct Strangers<Connection: Hashable, Origin: Hashable> {
    private let capacity: Int
    private var arrivals = 0
    private var origins: [Connection: Origin] = [:]
    /// Oldest first, and never empty.
    private var queues: [Origin: [(connection: Connection, arrival: Int)]] = [:]

    package init(atMost count: Int = Limits.strangersMax, descriptorsMax: Int) {
        capacity = max(1, min(count, descriptorsMax / Limits.strangerDescriptorShare))
    }

    /// Returns the stranger that has to be closed to make room. It has been removed.
    package mutating func add(_ connection: Connection, from origin: Origin) -> Connection? {
        remove(connection)
        arrivals += 1
        origins[connection] = origin
        queues[origin, default: []].append((connection, arrivals))
        guard origins.count > capacity,
            let oldest = queues.values.max(by: { ($0.count, $1[0].arrival) < ($1.count, $0[0].arrival) })?[0]
        else { return nil }
        remove(oldest.connection)
        return oldest.connection
    }

    /// The connection has shown a key, or has ended.
    package mutating func remove(_ connection: Connection) {
        guard let origin = origins.removeValue(forKey: connection),
            var queue = queues.removeValue(forKey: origin)
        else { return }
        if let place = queue.firstIndex(where: { $0.connection == connection }) { queue.remove(at: place) }
        if !queue.isEmpty { queues[origin] = queue }
    }
}

extension Strangers: Sendable where Connection: Sendable, Origin: Sendable {}
