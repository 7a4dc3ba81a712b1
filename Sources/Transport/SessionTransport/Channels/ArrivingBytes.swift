// Progress is a sign of life. libzmq hands over only whole messages, and on a slow link one of them takes
// longer than a lease, with the heartbeats behind it. So when a heartbeat is overdue, the kernel is asked
// whether bytes are still arriving.

internal import SessionCore
import TaskModel
internal import ZeroMQ

extension Limits {
    /// How long one message may take to reach the scheduler: the largest frame at 256 kbit/s.
    static let messageTimeMax = Interval.seconds(600)
    /// Less between two looks may be libzmq's pings, which its thread exchanges even for a loop that hangs.
    fileprivate static let progressBytesMin: UInt64 = 512
    fileprivate static let progressSegmentsMin: UInt32 = 3
}

final class ArrivingBytes {
    let connection: SourceConnection
    /// Whether the descriptor has turned out to belong to another connection.
    var isOutdated = false
    private var last: (at: Instant, bytes: UInt64, segments: UInt32)?

    init(over connection: SourceConnection) { self.connection = connection }

    /// What the session has to absorb before it decides, if a message is on its way in.
    func signOfLife(for session: borrowing Session, now: Instant) -> SessionEvent? {
        guard now > session.lastHeard + session.policy.heartbeat, session.isEstablished, !isOutdated else {
            return nil
        }
        // What came before the last message says nothing about the time since.
        let heard = session.lastHeard
        let before = last.flatMap { $0.at >= heard ? $0 : nil }
        if let before, now < min(before.at + session.policy.heartbeat, session.leaseEnd) { return nil }
        guard let (bytes, segments) = connection.received else { return nil }
        last = (now, bytes, segments)
        guard let before,
            bytes &- before.bytes >= Limits.progressBytesMin
                || segments &- before.segments >= Limits.progressSegmentsMin
        else { return nil }
        return .acknowledgeReceived(number: 0, acknowledged: 0, epoch: session.epoch)
    }
}

/// The connections of a listening socket. A hello may be read when its connection is gone and another one has
/// the descriptor. The bytes of that one must not keep a dead peer alive.
struct AcceptedConnections {
    private var latest: [Int32: (peer: UInt32, bytes: ArrivingBytes)] = [:]

    mutating func watch(_ hello: borrowing Message, of peer: UInt32, at address: Address) -> ArrivingBytes? {
        guard case .tcp(_, let port) = address, let connection = SourceConnection(of: hello),
            connection.localPort == Int(port)
        else { return nil }
        if let known = latest[connection.descriptor] {
            if known.peer == peer { return known.bytes }
            // libzmq numbers its peers in the order of their connections.
            guard Int32(bitPattern: peer &- known.peer) > 0 else { return nil }
            known.bytes.isOutdated = true
        }
        let bytes = ArrivingBytes(over: connection)
        latest[connection.descriptor] = (peer, bytes)
        return bytes
    }
}
