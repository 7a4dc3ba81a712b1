import Posix
import Synchronization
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

/// The socket file of a listener, which is removed with the last reference.
private final class ClaimedPath: Sendable {
    /// Those that stay until the process ends, and whose files stay after that.
    static let kept = Mutex<[ClaimedPath]>([])

    private let path: ListeningPath

    init(_ file: String) throws(PosixError) { path = try ListeningPath(claiming: file) }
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
    private let path: ClaimedPath?
    private let streams: StreamChannel?
    private var failures: [AdmissionFailure] = []

    init(
        at address: Address, _ configuration: AcceptorConfiguration, context: Context
    ) throws(TransportError) {
        var claimed: ClaimedPath?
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
                claimed = try ClaimedPath(file)
                let access = PortRules.Access.sameUser(
                    connectionsMax: configuration.sessionsMax * Limits.connectionsPerSessionMax,
                    stallTimeout: configuration.stallTimeout)
                let made = try Self.channel(access, pieces: 0, configuration)
                try made.listen(path: file)
                channel = made
                isKeyed = false
                isLocal = true
                self.address = address
            case .tcp(let host, let port):
                guard let keys = configuration.keys else {
                    throw TransportError("\(address) needs keys: make a folder of them with `isthmus keys`")
                }
                let pieces = (Limits.unacknowledgedBytesMax + Limits.messageBytesMax) / Limits.pieceBytesMax
                let made = try Self.channel(.curve(keys.curve), pieces: pieces, configuration)
                channel = made
                isKeyed = true
                isLocal = false
                self.address = try made.listen(host: host, port: port)
            }
        } catch let error as TransportError {
            throw error
        } catch {
            throw TransportError("cannot listen at \(address): \(error)")
        }
        path = claimed
        if configuration.leavesSockets, let claimed { ClaimedPath.kept.withLock { $0.append(claimed) } }
        streams = channel as? StreamChannel
        guard let streams else { return }
        streams.whenRefused = { [unowned self] fault, host in
            failures.append(
                fault == .unknownKey ? .unknownKey(from: host) : .handshakeFailed(at: "\(self.address)"))
        }
    }

    /// Wraps a channel of the caller, for example a simulated network.
    init(over channel: any Channel, isLocal: Bool) {
        self.channel = channel
        self.isLocal = isLocal
        isKeyed = false
        address = .inproc(name: "")
        path = nil
        streams = nil
    }

    /// Ends the turn, and reports who could not connect since the last one.
    func endTurn(now: Instant, _ reserve: DescriptorReserve, _ tell: (AdmissionFailure) -> Void) {
        isQuiet = false
        while let failure = failures.popLast() { tell(failure) }
        channel.endTurn(now: now)
        if let streams, streams.releaseReserveIfNeeded(reserve) {
            tell(.noDescriptors(at: address.description))
        }
    }

    func use(_ keys: CurveKeys, revoking revoked: Set<String>, now: Instant) {
        if isKeyed { streams?.use(keys, revoking: revoked, now: now) }
    }

    /// The connection of a peer that has shown a key; nil for other transports.
    func keyedStream(of peer: UInt32) -> ZmtpStream? { isKeyed ? streams?.stream(of: peer) : nil }

    private static func channel(
        _ access: PortRules.Access, pieces: Int, _ configuration: AcceptorConfiguration
    ) throws(PosixError) -> StreamChannel {
        // Twice the number of frames that a session may have unacknowledged, and the pieces of their
        // attachments. Only a peer that never reads can reach it, and its session ends before that. Nothing
        // is lost, because sessions keep what they send.
        var rules = PortRules(
            access, messageBytesMax: Limits.messageBytesMax,
            unsentMessagesMax: Limits.unacknowledgedFramesMax * 2 + pieces)
        rules.handshakeTimeout = configuration.handshakeTimeout
        return try StreamChannel(rules)
    }
}
