import Posix
import TaskModel
internal import ZeroMQ

/// One connection of a connector. After each loss a new one is made, so that no stale messages are left in
/// its queue.
final class Connection {
    let channel: any Channel
    private let kind: Kind
    /// Reports the events of a libzmq socket; nil for other channels.
    private var monitor: SocketMonitor?
    /// Whether the monitor has no pending events. Nothing is ever sent to it, so its descriptor reliably
    /// signals the next event.
    private var isMonitorDrained = false
    private var wasMonitorAsked = false

    private enum Kind {
        /// Within this process, where nothing is lost.
        case local
        case unix(UnixDialingChannel)
        case socket(SocketChannel)
        case simulated(any SimulatedConnection)
    }

    init(_ simulated: any SimulatedConnection) {
        channel = simulated
        kind = .simulated(simulated)
        monitor = nil
    }

    /// - Parameter hasAlternatives: whether the host has other addresses, which a silent one must not delay.
    init(to address: Address, keys: PeerKeys?, context: Context, hasAlternatives: Bool) throws(TransportError)
    {
        do {
            switch address {
            case .inproc(let name):
                channel = try LocalChannel(connectingTo: name, in: context)
                kind = .local
                monitor = nil
            case .ipc(let path):
                guard path.utf8.count <= UnixListener.pathBytesMax else {
                    throw TransportError(
                        "\(address) is too long: a path has at most \(UnixListener.pathBytesMax) bytes")
                }
                let made = try UnixDialingChannel(to: path)
                channel = made
                kind = .unix(made)
                monitor = nil
            case .tcp:
                let made = try SocketChannel(in: context)
                try Self.configure(made.socket, for: address, keys)
                if hasAlternatives {
                    let milliseconds = Limits.namedConnectTimeout.nanoseconds / 1_000_000
                    try made.socket.set(.connectTimeout, Int32(milliseconds))
                }
                let name = "\(randomUInt64())"
                monitor = try SocketMonitor(of: made.socket, name: name, context: context)
                channel = made
                kind = .socket(made)
                try made.socket.connect(address.description)
            }
        } catch let error as TransportError {
            throw error
        } catch {
            throw TransportError("cannot connect to \(address): \(error)")
        }
    }

    deinit {
        if case .socket(let socket) = kind { monitor?.stop(socket.socket) }
    }

    private static func configure(
        _ socket: borrowing Socket, for address: Address, _ keys: PeerKeys?
    ) throws {
        try socket.set(.linger, 0)
        // The session limits what is unacknowledged. The socket itself must not drop anything.
        try socket.set(.sendHighWaterMark, 0)
        try socket.set(.receiveHighWaterMark, Int32(Limits.receivedMessagesMax))
        try socket.set(.handshakeInterval, Int32(Limits.handshakeTimeout.nanoseconds / 1_000_000))
        try socket.set(.reconnectInterval, Int32(Limits.reconnectDelayMin.nanoseconds / 1_000_000))
        try socket.set(.reconnectIntervalMax, Int32(Limits.reconnectDelayMax.nanoseconds / 1_000_000))
        try socket.setMessageBytesMax(Limits.messagePartBytesMax)
        guard case .tcp(let host, _) = address else { return }
        guard let keys else {
            throw TransportError("\(address) needs a key file: tcp is never spoken without keys")
        }
        try socket.set(.ipv6, host.contains(":") ? 1 : 0)
        try socket.set(.curveServerKey, keys.scheduler)
        try socket.set(.curvePublicKey, keys.pair.publicKey)
        try socket.set(.curveSecretKey, keys.pair.secretKey)
    }

    /// The descriptors to poll. They must be removed from the poller before the connection ends.
    var descriptors: [Int32] {
        var descriptors = [channel.descriptor]
        if let descriptor = monitor?.descriptor { descriptors.append(descriptor) }
        return descriptors
    }

    /// Whether input is waiting that the descriptors may not signal.
    var hasInput: Bool {
        if channel.hasInput { return true }
        return !isMonitorDrained && monitor?.hasInput == true
    }

    /// Whether the connection has ended for good. libzmq reconnects by itself, so its connections never do.
    var isOver: Bool {
        switch kind {
        case .local, .socket: false
        case .unix(let channel): channel.isOver
        case .simulated(let channel): channel.isOver
        }
    }

    /// The next change of the connection's state; nil if there was none when this turn last checked.
    func nextReport() -> ConnectionReport? {
        switch kind {
        case .local: nil
        case .unix(let channel): channel.takeReport()
        case .socket: askMonitor()
        case .simulated(let channel): channel.isOver ? .lost : nil
        }
    }

    private func askMonitor() -> ConnectionReport? {
        if wasMonitorAsked { return nil }
        if let event = monitor?.next() {
            switch event {
            case .connected: return .connected
            case .disconnected: return .lost
            case .retried: return .unanswered(nil)
            case .keyRefused: return .keyRefused
            case .handshakeFailed, .handshakeAbandoned: return .handshakeFailed
            }
        }
        isMonitorDrained = true
        wasMonitorAsked = true
        return nil
    }

    func endTurn(now: Instant) {
        wasMonitorAsked = false
        channel.endTurn(now: now)
    }

    /// Gives the last frame time to be sent before the connection is closed.
    func linger() {
        switch kind {
        case .local, .simulated: return
        case .unix(let channel): channel.linger()
        case .socket(let channel):
            // This only fails for a closed socket, and this one is open.
            try? channel.socket.set(.linger, Int32(Limits.goodbyeLinger.nanoseconds / 1_000_000))
        }
    }
}
