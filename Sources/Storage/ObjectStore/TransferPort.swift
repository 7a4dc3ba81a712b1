import Posix
import SessionTransport
import TaskModel
package import Wire
package import ZeroMQ

/// The direct connections between one store and others, encrypted with CURVE.
///
/// The keys are made for this process. Only the scheduler passes the public key on, to the receiver of a
/// transfer, and a connection gets nothing without the permit of that transfer. The sockets have a context of
/// their own, so encrypting a large value does not hold up the session with the scheduler.
///
/// The nodes of the cache use a port of their own in the same way, with their own messages and secrets. A
/// port without CURVE carries only what a `TransferCipher` has sealed.
package final class TransferPort {
    /// Who gets the answer to a message.
    package enum Sender {
        /// A store that has connected to this one, by the routing id of its connection.
        case receiver([UInt8])
        case holder
    }

    private final class Line {
        let socket: Socket
        /// libzmq's descriptors only signal changes, and a send may consume the signal.
        var mayHaveInput = true

        init(_ kind: Socket.Kind, in context: Context, bytesMax: Int) throws(ZeroMQError) {
            socket = try Socket(kind, in: context)
            try socket.set(.linger, 0)
            try socket.set(.handshakeInterval, Int32(Limits.handshakeTimeout.nanoseconds / 1_000_000))
            try socket.set(.sendHighWaterMark, Int32(Limits.directQueueMessages))
            try socket.set(.receiveHighWaterMark, Int32(Limits.receivedMessagesMax))
            try socket.setMessageBytesMax(bytesMax)
        }
    }

    private let context = Context()
    private let keys: (publicKey: String, secretKey: String)?
    private var poller: Poller
    private var listener: Line?
    private var lines: [StoreEndpoint: Line] = [:]
    private let requestBytesMax: Int
    package private(set) var endpoint: StoreEndpoint?

    /// - Parameter requestBytesMax: the largest message that the listener accepts.
    package init(requestBytesMax: Int, usesCurve: Bool = true) throws {
        self.requestBytesMax = requestBytesMax
        keys = usesCurve ? try makeCurveKeyPair() : nil
        poller = try Poller()
        Heap.reuseBlocks(upTo: Limits.transferHeapBytes)
    }

    package var descriptor: Int32 { poller.rawValue }

    package var mayHaveInput: Bool {
        listener?.mayHaveInput == true || lines.values.contains { $0.mayHaveInput }
    }

    /// - Parameter port: 0 lets the system choose.
    /// - Parameter queuedMax: how many messages of one connection may wait in memory.
    package func listen(host: String, port: UInt16, queuedMax: Int? = nil) throws {
        let line = try Line(.router, in: context, bytesMax: requestBytesMax)
        if let queuedMax { try line.socket.set(.receiveHighWaterMark, Int32(queuedMax)) }
        try line.socket.set(.ipv6, host.contains(":") ? 1 : 0)
        if let keys {
            try line.socket.set(.curveServer, 1)
            try line.socket.set(.curveSecretKey, keys.secretKey)
        }
        // A receiver's machine may vanish without closing its connection.
        try line.socket.set(.heartbeatInterval, Int32(Limits.connectionStallMax.nanoseconds / 1_000_000))
        try line.socket.bind(Address.tcp(host: host, port: port).forBinding)
        try poller.watch(line.socket.descriptor, token: 0)
        listener = line
        endpoint = StoreEndpoint(address: line.socket.lastEndpoint, key: keys?.publicKey ?? "")
    }

    /// Sends a request to a holder. Throws if no connection can be made at all.
    /// - Parameter busy: the holders whose connections must stay open.
    func send(_ message: TransferMessage, to holder: StoreEndpoint, busy: () -> [StoreEndpoint]) throws {
        makeRoom(for: holder, busy: busy)
        try send(message.bytes, to: holder)
    }

    /// For a port without CURVE. It begins to connect if it has to.
    func isConnected(to holder: StoreEndpoint, busy: () -> [StoreEndpoint]) throws -> Bool {
        makeRoom(for: holder, busy: busy)
        let line = try lines[holder] ?? connect(holder)
        line.mayHaveInput = true
        return line.socket.takesOutput
    }

    private func makeRoom(for holder: StoreEndpoint, busy: () -> [StoreEndpoint]) {
        guard lines[holder] == nil, lines.count >= Limits.storeConnectionsMax else { return }
        for idle in Set(lines.keys).subtracting(busy()) { disconnect(idle) }
    }

    package func send(_ bytes: [UInt8], _ attachment: MessagePart? = nil, to holder: StoreEndpoint) throws {
        send([bytes], attachment, over: try lines[holder] ?? connect(holder))
    }

    package func reply(_ bytes: [UInt8], _ attachment: MessagePart? = nil, to receiver: [UInt8]) {
        if let listener { send([receiver, bytes], attachment, over: listener) }
    }

    package func disconnect(_ holder: StoreEndpoint) {
        guard let line = lines.removeValue(forKey: holder) else { return }
        // This only fails for a descriptor that is not watched.
        try? poller.unwatch(line.socket.descriptor)
    }

    /// The messages that have arrived, up to a window from each socket. Malformed ones are dropped.
    func receive() -> [(message: TransferMessage, attachments: [MessagePart], from: Sender)] {
        receiveParts().compactMap { parts, sender in
            parts.first.flatMap(Self.decoded).map { ($0, Array(parts.dropFirst()), sender) }
        }
    }

    package func receiveParts() -> [(parts: [MessagePart], from: Sender)] {
        var received: [(parts: [MessagePart], from: Sender)] = []
        for line in (listener.map { [$0] } ?? []) + lines.values {
            for _ in 0..<Limits.directWindowChunks {
                var parts = Self.receive(from: line.socket)[...]
                line.mayHaveInput = !parts.isEmpty
                if parts.isEmpty { break }
                let sender = line === listener ? Sender.receiver(parts.removeFirst().message.bytes) : .holder
                received.append((Array(parts), sender))
            }
        }
        return received
    }

    private func connect(_ holder: StoreEndpoint) throws -> Line {
        guard case .tcp(let host, _) = try Address(holder.address) else {
            throw TransportError("\(holder.address) is not a tcp address")
        }
        let line = try Line(
            .dealer, in: context, bytesMax: Limits.pieceBytesMax + Limits.storeRequestBytesMax)
        try line.socket.set(.ipv6, host.contains(":") ? 1 : 0)
        try line.socket.set(.reconnectIntervalMax, Int32(Limits.directRetryDelay.nanoseconds / 1_000_000))
        if let keys {
            try line.socket.set(.curveServerKey, holder.key)
            try line.socket.set(.curvePublicKey, keys.publicKey)
            try line.socket.set(.curveSecretKey, keys.secretKey)
        } else {
            try line.socket.set(.immediate, 1)
        }
        try line.socket.connect(holder.address)
        try poller.watch(line.socket.descriptor, token: 0)
        lines[holder] = line
        return line
    }

    /// A message that the socket does not take is lost, and the transfer goes on through the scheduler.
    private func send(_ heads: [[UInt8]], _ bytes: MessagePart?, over line: Line) {
        line.mayHaveInput = true
        var part = Message()
        for (index, head) in heads.enumerated() {
            part.refill(head)
            guard line.socket.send(&part, more: bytes != nil || index + 1 < heads.count) == .sent else {
                return
            }
        }
        guard let bytes else { return }
        part.share(bytes.message)
        _ = line.socket.send(&part, more: false)
    }

    /// The first parts of the next message, which are all that a valid one has.
    private static func receive(from socket: borrowing Socket) -> [MessagePart] {
        var (parts, hasMore) = ([MessagePart](), true)
        while hasMore {
            var part = Message()
            guard socket.receive(into: &part) else { break }
            hasMore = part.hasMore
            if parts.count < 3 { parts.append(MessagePart(part)) }
        }
        return parts
    }

    private static func decoded(_ part: MessagePart) -> TransferMessage? {
        part.message.withBytes { bytes in
            var reader = ByteReader(bytes)
            return try? TransferMessage(decoding: &reader)
        }
    }
}
