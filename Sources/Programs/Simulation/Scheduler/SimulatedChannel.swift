import SessionTransport
import TaskModel
import ZeroMQ

/// Connects the production acceptor with the simulated network.
final class SimulatedChannel: Channel {
    weak var node: SchedulerNode?

    /// Nothing polls it: the simulator decides when the scheduler has a turn.
    var descriptor: Int32 { -1 }
    var hasInput: Bool { node?.inbox.isEmpty == false }

    func receive() -> RawFrame? { node?.receive() }

    func send(_ frame: borrowing Message, _ attachments: [MessagePart], to peer: UInt32?) -> Socket.Sent {
        guard let node, let peer else { return .unreachable }
        return node.send(frame, attachments, over: Int(peer)) ? .sent : .unreachable
    }

    func endTurn(now: Instant) {}
}
