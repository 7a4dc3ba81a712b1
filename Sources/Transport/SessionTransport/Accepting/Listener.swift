import Posix
import TaskModel
internal import ZeroMQ

/// Why a peer could not connect, as reported to the operator.
package enum AdmissionFailure: Hashable, Sendable {
    /// The peer's key is not on the allow-list.
    case unknownKey(from: String)
    /// The peer does not know this scheduler's key, or does not speak the protocol.
    case handshakeFailed(at: String)
    /// No descriptor is left, so new connections are not accepted for a while.
    case noDescriptors(at: String)
}

/// A listening socket of the scheduler.
final class Listener {
    let channel: any Channel
    let address: Address
    /// Whether every peer was authenticated with a key of the allow-list.
    let isKeyed: Bool
    /// Whether the kernel closes a connection when the process at the other end dies.
    let isLocal: Bool
    /// Whether the channel is known to have had no input when this turn began.
    var isQuiet = false
    var connections = AcceptedConnections()
    private let path: ListeningPath?
    private let unix: UnixAcceptingChannel?
    private let keyed: KeyedListener?

    /// The allow-list must be installed before, because peers may connect immediately.
    init(
        at address: Address, _ configuration: AcceptorConfiguration, context: Context
    ) throws(TransportError) {
        var claimed: ListeningPath?
        var keyed: KeyedListener?
        do {
            switch address {
            case .inproc(let name):
                channel = try LocalChannel(listeningAt: name, in: context)
                isKeyed = false
                isLocal = false
                self.address = address
            case .ipc(let file):
                guard let slash = file.lastIndex(of: "/"), slash > file.startIndex else {
                    throw TransportError("\(address) is not in a directory of its own")
                }
                try makePrivateDirectory(String(file[..<slash]))
                claimed = try ListeningPath(claiming: file)
                channel = try UnixAcceptingChannel(listeningAt: file, configuration)
                isKeyed = false
                isLocal = true
                self.address = address
            case .tcp:
                let made = try SocketChannel(.router, in: context)
                try Self.configure(made.socket, for: address, configuration)
                try made.socket.bind(address.forBinding)
                channel = made
                keyed = try KeyedListener(made, context: context)
                isKeyed = true
                isLocal = false
                self.address = try Address(made.socket.lastEndpoint)
            }
        } catch let error as TransportError {
            throw error
        } catch {
            throw TransportError("cannot listen at \(address): \(error)")
        }
        path = claimed
        unix = channel as? UnixAcceptingChannel
        self.keyed = keyed
    }

    /// Wraps a channel of the caller, for example a simulated network.
    init(over channel: any Channel, isLocal: Bool) {
        self.channel = channel
        self.isLocal = isLocal
        isKeyed = false
        address = .inproc(name: "")
        path = nil
        unix = nil
        keyed = nil
    }

    /// Ends the turn, and reports who could not connect since the last one.
    func endTurn(now: Instant, _ reserve: DescriptorReserve, _ tell: (AdmissionFailure) -> Void) {
        isQuiet = false
        keyed?.endTurn(now: now, reserve, tell)
        channel.endTurn(now: now)
        if let unix, unix.releaseReserveIfNeeded(reserve) {
            tell(.noDescriptors(at: address.description))
        }
    }

    var wakeUp: Instant { min(channel.wakeUp, keyed?.wakeUp ?? .distantFuture) }

    var descriptors: [Int32] { [channel.descriptor] + (keyed.map { [$0.descriptor] } ?? []) }

    private static func configure(
        _ socket: borrowing Socket, for address: Address, _ configuration: AcceptorConfiguration
    ) throws {
        guard let keys = configuration.keys else {
            throw TransportError("\(address) needs keys: make a folder of them with `isthmus keys`")
        }
        try socket.set(.linger, Int32(Limits.goodbyeLinger.nanoseconds / 1_000_000))
        try socket.set(.routerMandatory, 1)
        // Twice the number of frames that a session may have unacknowledged, and the pieces of their
        // attachments. Only a peer that never reads can reach it, and its session ends before that. Nothing
        // is lost, because sessions keep what they send.
        let pieces = (Limits.unacknowledgedBytesMax + Limits.messageBytesMax) / Limits.pieceBytesMax
        try socket.set(.sendHighWaterMark, Int32(Limits.unacknowledgedFramesMax * 2 + pieces))
        // Beyond this, the connection itself slows down its peer.
        try socket.set(.receiveHighWaterMark, Int32(Limits.receivedMessagesMax))
        try socket.set(.handshakeInterval, Int32(configuration.handshakeTimeout.nanoseconds / 1_000_000))
        try socket.set(.heartbeatInterval, Int32(Limits.connectionHeartbeat.nanoseconds / 1_000_000))
        // The answer to a ping may wait behind a large frame, but the peer's kernel acknowledges it at once.
        try socket.set(.retransmitTimeout, Int32(Limits.connectionStallMax.nanoseconds / 1_000_000))
        try socket.set(.heartbeatTimeout, Int32(Limits.messageTimeMax.nanoseconds / 1_000_000))
        try socket.set(.backlog, Int32(Limits.connectionBacklog))
        try socket.setMessageBytesMax(Limits.messagePartBytesMax)
        if case .tcp(let host, _) = address { try socket.set(.ipv6, host.contains(":") ? 1 : 0) }
        try socket.set(.zapDomain, "isthmus")
        try socket.set(.curveServer, 1)
        try socket.set(.curveSecretKey, keys.pair.secretKey)
    }
}
