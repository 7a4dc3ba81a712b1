package import TaskModel
package import ZeroMQ

/// A transport for frames: a libzmq socket, a Unix socket, memory of this process, or a simulated network.
/// Use it from one thread only.
///
/// In each turn of the loop, call `receive` until it returns nil, call `send` as needed, then call
/// `endTurn`. Check `hasInput` before sleeping on `descriptor`.
package protocol Channel: AnyObject {
    /// Becomes readable when something has arrived.
    var descriptor: Int32 { get }

    /// Whether input is waiting that `descriptor` may not signal.
    var hasInput: Bool { get }

    /// The next message; nil if none was waiting when this turn last checked.
    func receive() -> RawFrame?

    /// Sends a frame and its attachments, all or nothing. Their bytes are shared, not copied. Only the
    /// listening side needs `peer`.
    func send(_ frame: borrowing Message, _ attachments: [MessagePart], to peer: UInt32?) -> Socket.Sent

    /// How many bytes of attachments one message may have. Further attachments are sent before it, in pieces.
    var attachedBytesMax: Int { get }

    /// Sets whether a peer that does not read its pending data may keep its connection. Its session limits
    /// the pending data, and the connection shows that its process is alive.
    func exemptFromStallTimeout(_ peer: UInt32, _ isExempt: Bool)

    /// Whether the process behind a connection that was lost has ended, so that it will not reconnect.
    func hasProcessEnded(_ peer: UInt32) -> Bool

    func endTurn(now: Instant)

    /// When the next turn is due even if nothing arrives.
    var wakeUp: Instant { get }
}

extension Channel {
    package func exemptFromStallTimeout(_ peer: UInt32, _ isExempt: Bool) {}

    package func hasProcessEnded(_ peer: UInt32) -> Bool { false }

    package var wakeUp: Instant { .distantFuture }

    package var attachedBytesMax: Int { .max }
}
