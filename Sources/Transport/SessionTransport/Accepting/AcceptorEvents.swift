package import SessionCore
package import TaskModel

package struct AcceptorConfiguration: Sendable {
    package var addresses: [Address]
    /// Required for tcp addresses.
    package var keys: SchedulerKeys?
    /// Reports the changes of their allow-list.
    package var keyWatch: AllowListWatch?
    /// Whether the files of Unix sockets outlast the process, as they do after a crash.
    package var leavesSockets = false
    package var epoch: Epoch
    /// The limits of all sessions. Their heartbeats and leases are set below.
    package var policy = SessionPolicy()
    /// The lease of a client that asks for none, and the longest lease that a client may ask for.
    package var clientLease = Limits.clientLease
    package var clientLeaseMax = Limits.clientLeaseMax
    /// The lease of a client on `ipc`, which starts when its connection is lost.
    package var detachedClientLease = Limits.detachedClientLease
    package var workerLease = Limits.workerLease
    /// The bound of `OutageWatch`; nil for the default.
    package var outageMax: Interval?
    package var heartbeat = Limits.heartbeatInterval
    package var sessionsMax = Limits.sessionsMax
    /// How long a connection may take for the handshake of ZMTP.
    package var handshakeTimeout = Limits.strangerTimeMax
    /// How long a peer on `ipc` may leave pending data unread before its connection is closed.
    package var stallTimeout = Limits.connectionStallMax

    package init(addresses: [Address], keys: SchedulerKeys? = nil, epoch: Epoch) {
        self.addresses = addresses
        self.keys = keys
        self.epoch = epoch
    }
}

/// A session of an `Acceptor`: its index in a table whose places are reused, and the generation of that
/// place.
package struct TransportHandle: Hashable, Sendable, BitwiseCopyable {
    package let index: UInt32
    package let generation: UInt32

    package init(index: UInt32, generation: UInt32) {
        self.index = index
        self.generation = generation
    }
}

package enum AcceptorEvent {
    /// A peer sent a hello. Answer with `welcome` or `refuse`. None of its frames is delivered before that.
    case opened(TransportHandle, Hello)
    case received(TransportHandle, ReceivedFrame)
    /// The session continues over a new connection. Nothing was lost.
    case resumed(TransportHandle)
    /// Enough has been acknowledged, so the link's `isBlocked` is false again.
    case unblocked(TransportHandle)
    /// The peer was silent for longer than its lease, or violated the protocol. The handle is invalid.
    case lost(TransportHandle)
    /// The peer's connection was closed without a goodbye, and it did not reconnect. The handle is invalid.
    case gone(TransportHandle)
    /// The peer sent a goodbye. The handle is invalid.
    case closed(TransportHandle)
    /// A peer could not be admitted.
    case troubled(AdmissionFailure)
}

package struct AcceptorCounters: Hashable, Sendable, BitwiseCopyable {
    package var framesReceived: UInt64 = 0
    package var framesSent: UInt64 = 0
    /// Data frames that were not delivered: repeated ones, and those after a gap.
    package var framesIgnored: UInt64 = 0
    /// Messages that violate the protocol.
    package var malformed: UInt64 = 0
    package var refused: UInt64 = 0
    /// Connections whose key was not on the allow-list, or that used a wrong key for this scheduler.
    package var unauthorised: UInt64 = 0
}
