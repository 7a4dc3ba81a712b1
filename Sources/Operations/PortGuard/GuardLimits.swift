internal import NIOCore
package import TaskModel

/// The limits for connections to an HTTP or gRPC port that have not shown a token.
extension Limits {
    /// At one port, with their open calls. Honest peers are among them only for a few round trips.
    static let tokenlessConnectionsMax = 256
    /// Then the peer is asked to leave.
    static let tokenlessTime = TimeAmount.seconds(4)
    /// The time for a last round trip. The sum stays below 5 s even if a timer is a little late.
    static let tokenlessGraceTime = TimeAmount.milliseconds(800)
    /// NIO's own buffers for reading would grow to 256 KiB.
    static let tokenlessReadBytes = 4 << 10
    /// What a parser gets at once. Ten bytes can start a request, which takes thousands in memory.
    static let tokenlessStepBytes = 64
    /// After requests of this size in all, the peer is asked to leave, while there is room for one more.
    static let tokenlessAnsweredBytesMax = 4 << 10
    /// Connections that wait in the kernel. A peer that finds no room there loses a second.
    package static let guardedPortBacklog = 1_024
}
