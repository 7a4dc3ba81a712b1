// The events of a session. The core never sees the bytes of a frame, only its number and size.

package import TaskModel

package enum SessionEvent: Hashable, Sendable, BitwiseCopyable {
    /// Connecting side: the owner opens the session.
    case opened
    /// The connection is lost, or the peer cannot be reached over it.
    case connectionLost
    /// Accepting side: the process of the peer has ended. It cannot reconnect, so its lease is over.
    case peerProcessEnded
    /// Accepting side: the network may be down, so the lease does not expire before this time.
    case spared(until: Instant)
    /// Accepting side: a hello for this session arrived, with these fields.
    case helloReceived(epoch: Epoch, received: UInt64)
    /// Accepting side: the owner accepts the session, in answer to `ask`.
    case granted
    /// Connecting side: what a welcome says about times and durability. `welcomeReceived` follows. The peer
    /// tolerates silence for `lease`, and may itself be replaced after `silence`. Zero means not stated.
    case termsReceived(heartbeat: Interval, lease: Interval, silence: Interval, isDurable: Bool)
    /// Connecting side: the owner has another list of addresses, and connects to its first one now.
    case addressesReplaced(count: Int)
    /// Connecting side: a welcome arrived. For `begun`, see `Session.begun`.
    case welcomeReceived(epoch: Epoch, received: UInt64, begun: UInt64)
    /// Connecting side: a refusal arrived. If `hello` is true, the peer only does not recognise this
    /// connection and asks for a new hello; otherwise the session is refused for good.
    case refusalReceived(hello: Bool)
    /// Connecting side: the refusal `standby` arrived, or `epoch` if `isEpochOld`. The session goes on at
    /// the next address.
    case notLeader(isEpochOld: Bool)
    /// The owner has closed a frame of this size. It gets the next number.
    case frameClosed(bytes: Int)
    case dataReceived(number: UInt64, acknowledged: UInt64, epoch: Epoch)
    case acknowledgeReceived(number: UInt64, acknowledged: UInt64, epoch: Epoch)
    case resendReceived(number: UInt64, acknowledged: UInt64, epoch: Epoch)
    case goodbyeReceived(epoch: Epoch)
    /// The owner closes the session, or rejects it. For a rejection, the owner itself notifies the peer.
    case closeRequested
    case turnedAway
}

/// What the owner must do, in this order. Every frame that is sent carries `Session.received` as its
/// acknowledgement, and `Session.epoch`.
package enum SessionAction: Hashable, Sendable, BitwiseCopyable {
    /// Open a new connection, to the address at `search.place`. Ignore everything that still arrives over
    /// an older one.
    case connect
    /// Close the connection.
    case disconnect
    case sendHello(received: UInt64)
    case sendWelcome(received: UInt64, resumed: Bool)
    case sendRefusal(SessionFault)
    /// Send this data frame, for the first time or again.
    case transmit(UInt64)
    case sendAcknowledge(last: UInt64)
    case sendResend(from: UInt64)
    case sendGoodbye
    /// Process the data frame that was just absorbed. Ignore data frames for which this action is missing.
    case deliver
    /// The peer has received every data frame up to this one, so they need not be kept any longer.
    case drop(through: UInt64)
    /// A new session asks for admission. Answer with `granted` or `turnedAway`.
    case ask
    case established(resumed: Bool)
    /// The connection is lost, but the session continues. Frames can still be closed; they are sent later.
    case interrupted
    /// Too much is unacknowledged: stop accepting further work for this peer.
    case blocked
    case unblocked
    /// The session has ended. There are no further actions, and no frame has to be kept.
    case ended(SessionEnding)
}

/// Why a session is refused: the accepting side refuses a hello, or either side refuses a frame.
package enum SessionFault: Hashable, Sendable, BitwiseCopyable {
    /// The session is unknown here, or frames that the peer lacks are no longer kept.
    case session
    /// The peer has seen a newer leader than this one.
    case epoch
    /// The peer acknowledges frames that were never sent.
    case malformed
}

package enum SessionEnding: Hashable, Sendable, BitwiseCopyable {
    /// One side sent a goodbye.
    case closed
    /// The peer was silent for longer than its lease while the connection still existed: the process is
    /// suspended, or its machine or the network is down.
    case lost
    /// The connection was closed, as happens when a process dies, and the peer did not reconnect within its
    /// lease.
    case gone
    /// One side rejected the session.
    case refused
    /// The peer does not remember what it had acknowledged, so it has lost its state.
    case forgotten
    case malformed
}
