import Posix
import SessionTransport
import TaskModel
import Wire
import ZeroMQ

/// The direct connections between one node of the cache and others, encrypted with CURVE.
///
/// The keys are made for this process, and the scheduler passes the public one only to workers. A message
/// that cannot be sent is lost, and its pipe then goes through the scheduler.
final class NodePort {
    /// The nodes to which this one has connected have their own IO thread, so they hold up no session.
    private let context = Context()
    private let keys: (publicKey: String, secretKey: String)
    private let poller: Poller
    private let accepted: StreamChannel
    private var connected: [StoreEndpoint: SocketChannel] = [:]
    let endpoint: StoreEndpoint

    private static let messageBytesMax = Limits.pieceBytesMax + Limits.storeRequestBytesMax

    /// - Parameter port: 0 lets the system choose.
    init(host: String, port: UInt16) throws {
        keys = try makeCurveKeyPair()
        accepted = try StreamChannel(
            PortRules(
                .curve(CurveKeys(publicKey: keys.publicKey, secretKey: keys.secretKey, allowed: nil)),
                messageBytesMax: Self.messageBytesMax, unsentMessagesMax: Limits.directQueueMessages))
        endpoint = StoreEndpoint(
            address: "\(try accepted.listen(host: host, port: port))", key: keys.publicKey)
        poller = try Poller()
        try poller.watch(accepted.descriptor, token: 0)
    }

    var descriptor: Int32 { poller.rawValue }

    var wakeUp: Instant { connected.values.contains(where: \.hasInput) ? .origin : accepted.wakeUp }

    /// Throws if no connection can be made at all.
    func send(_ bytes: [UInt8], to node: StoreEndpoint) throws {
        _ = try (connected[node] ?? connect(node)).send(Message(copying: bytes), [], to: nil)
    }

    func reply(_ bytes: [UInt8], to connection: UInt32) {
        _ = accepted.send(Message(copying: bytes), [], to: connection)
    }

    func disconnect(_ node: StoreEndpoint) {
        guard let channel = connected.removeValue(forKey: node) else { return }
        // This only fails for a descriptor that is not watched.
        try? poller.unwatch(channel.descriptor)
    }

    /// The messages that have arrived. Those over a connection that the other node has made have its number.
    func receive(now: Instant) -> [(bytes: [UInt8], connection: UInt32?)] {
        var received: [(bytes: [UInt8], connection: UInt32?)] = []
        for channel in [accepted as any Channel] + Array(connected.values) {
            while let message = channel.receive() { received.append((message.frame.bytes, message.peer)) }
            channel.endTurn(now: now)
        }
        return received
    }

    private func connect(_ node: StoreEndpoint) throws -> SocketChannel {
        guard case .tcp(let host, _) = try Address(node.address) else {
            throw TransportError("\(node.address) is not a tcp address")
        }
        let channel = try SocketChannel(in: context)
        try channel.socket.set(.linger, 0)
        try channel.socket.set(.handshakeInterval, Int32(Limits.handshakeTimeout.nanoseconds / 1_000_000))
        try channel.socket.set(.sendHighWaterMark, Int32(Limits.directQueueMessages))
        try channel.socket.set(.receiveHighWaterMark, Int32(Limits.receivedMessagesMax))
        try channel.socket.setMessageBytesMax(Self.messageBytesMax)
        try channel.socket.set(.ipv6, host.contains(":") ? 1 : 0)
        try channel.socket.set(.reconnectIntervalMax, Int32(Limits.directRetryDelay.nanoseconds / 1_000_000))
        try channel.socket.set(.curveServerKey, node.key)
        try channel.socket.set(.curvePublicKey, keys.publicKey)
        try channel.socket.set(.curveSecretKey, keys.secretKey)
        try channel.socket.connect(node.address)
        try poller.watch(channel.descriptor, token: 0)
        connected[node] = channel
        return channel
    }
}
