package import TaskModel

/// The limits of the gRPC services beside `Control`.
extension Limits {
    /// Maximum size of a request to `Broker` or `Services`. It is twice what the values of a call may have,
    /// because JSON text is longer than its neutral form.
    package static let brokerRequestBytesMax = 16 << 20
    /// Maximum size of a response that the command line tool accepts. Protocol buffers allow no more.
    package static let brokerResponseBytesMax = Int(Int32.max)
    /// The largest prefetch of a gRPC consumer. It covers a round trip of 0.5 s at 100,000 messages a second.
    package static let brokerPrefetchMax = 65_536
    /// Ids in acks and nacks of one consumer whose confirmations it has not read.
    package static let brokerUnconfirmedIdsMax = 1 << 20
    /// Items that a gRPC subscriber is given ahead of what its connection has taken. They may be large.
    package static let brokerStreamWindow: UInt64 = 64
    /// The pause before a call is offered again to a scheduler whose mailbox was full.
    package static let brokerBusyPause = Interval.milliseconds(2)
    /// A service's error is cut after so many characters, because it is sent in a header.
    package static let brokerErrorLengthMax = 600
    /// How old the status that a health probe gets may be. Probes need no token, so their number must not
    /// decide how often the scheduler is asked.
    package static let healthInterval = Interval.milliseconds(200)
    /// What a connection may send before its first valid token: the TLS handshake, and two full TLS records,
    /// over which the largest headers may be spread.
    static let tokenlessControlBytesMax = 40 << 10
    /// Its open calls. That is enough to watch the health of every service, and to check it meanwhile.
    static let tokenlessCallsMax = 8
    /// Such a call counts once more for each so many bytes of headers.
    static let tokenlessHeaderBytesPerCall = 2 << 10
    /// The least time between two lines about refused calls, so that strangers cannot fill the disk.
    static let refusalLogInterval = Duration.seconds(1)
    /// Calls that run at once on one connection. The caller's library makes further ones wait.
    package static let controlCallsPerConnectionMax = 1_024
    /// The window of a call, which is renewed when half of it is used. No single request gets that far. If a
    /// renewal waits behind a full socket until its request has ended, NIO fails the whole connection.
    package static let controlWindowBytes = 2 * brokerRequestBytesMax + 1 << 20
    /// What `ConnectionWindow` adds to NIO's window of a connection: half of the most that HTTP/2 allows.
    static let controlConnectionWindowBytes = 1 << 30
    /// gRPC closes the connection of a caller that keeps sending pings more often than this.
    package static let controlPingIntervalMin = Interval.seconds(1)
    /// How long a graceful stop waits for callers that do not read the end of their calls.
    package static let controlStopPatience = Interval.seconds(5)
}
