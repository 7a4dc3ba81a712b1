// Progress is a sign of life. A channel hands over only whole messages, and on a slow link one of them takes
// longer than a lease, with the heartbeats behind it. So when a heartbeat is overdue, the kernel is asked
// whether bytes are still arriving.

internal import SessionCore
import TaskModel
internal import ZeroMQ

extension Limits {
    /// Less between two looks may be keepalive probes, which a system also sends for a process that hangs.
    fileprivate static let progressBytesMin: UInt64 = 512
    fileprivate static let progressSegmentsMin: UInt32 = 3
}

final class ArrivingBytes {
    let connection: SourceConnection
    private var last: (at: Instant, bytes: UInt64, segments: UInt32)?

    init(over connection: SourceConnection) { self.connection = connection }

    /// What the session has to absorb before it decides, if a message is on its way in.
    func signOfLife(for session: borrowing Session, now: Instant) -> SessionEvent? {
        guard now > session.lastHeard + session.policy.heartbeat, session.isEstablished else {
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
