// The times and limits of a session. They are parameters, so that tests can use small ones.

package import TaskModel

package struct SessionPolicy: Hashable, Sendable, BitwiseCopyable {
    /// The longest time without sending a frame to the peer.
    package var heartbeat = Limits.heartbeatInterval
    /// The longest time without receiving a frame from the peer.
    package var lease = Limits.workerLease
    /// Connecting side: the longest silence that it tolerates, however long the lease of the welcome is.
    package var silenceMax = Limits.workerLease
    /// Accepting side: whether the transport reliably reports the end of the peer. If so, silence over an
    /// existing connection is tolerated, for example from a suspended process, and the lease only counts
    /// from the loss of the connection.
    package var isPatient = false
    /// How long the acknowledgement of a received frame may be delayed, and for how many frames.
    package var acknowledgeDelay = Limits.acknowledgeDelay
    package var acknowledgeFrames = Limits.acknowledgeFrames
    /// If no welcome arrives within this time, the connecting side opens a new connection.
    package var handshakeTimeout = Limits.handshakeTimeout
    package var reconnectDelayMin = Limits.reconnectDelayMin
    package var reconnectDelayMax = Limits.reconnectDelayMax
    package var unacknowledgedFramesMax = Limits.unacknowledgedFramesMax
    package var unacknowledgedBytesMax = Limits.unacknowledgedBytesMax

    package init() {}
}
