// How a node reaches those on other machines. A *pipe* is a stream of units in one direction, cut into pieces
// and held back by a window. Its pieces go over ZeroMQ with CURVE, or through the scheduler.
//
// A pipe begins through the scheduler, and goes the direct way once a probe has come back over that. It
// repeats nothing: if it makes no progress, it drops what it has, and begins anew. The core sends again what
// it still needs.

import CacheCore
import CacheWire
import Logging
import Posix
import TaskModel
import Wire

extension Limits {
    /// What a pipe may have on its way. Through the scheduler it is less, because tasks wait behind it.
    fileprivate static let cacheDirectWindowBytes: UInt64 = 8 << 20
    fileprivate static let cacheRelayWindowBytes: UInt64 = 1 << 20
    /// A receiver confirms after this time, or at once after a whole piece.
    fileprivate static let cacheConfirmationDelay = Interval.milliseconds(100)
    /// A pipe without progress for so long is given up.
    fileprivate static let cachePipeSilenceMax = Interval.milliseconds(1_500)
    /// How often a pipe that is in use probes the direct way.
    fileprivate static let cacheProbeInterval = Interval.seconds(1)
    /// How long the stream of a node that the master does not list is remembered. It may be back after a
    /// failover.
    fileprivate static let cachePipeMemory = Interval.seconds(60)
}

final class Pipes {
    enum Input {
        case message(PeerMessage)
        case progress
    }

    private struct Piece {
        var isConfirmation = false
        /// On a direct connection, the secret of the node that listens.
        var secret: (UInt64, UInt64) = (0, 0)
        let sender: NodeID
        /// 0 in a probe, and in its confirmation.
        let stream: UInt64
        /// Where its bytes begin, or how many have arrived.
        let offset: UInt64
        var units: [UInt8] = []
    }

    private enum Route {
        case relayed
        /// It waits until all has arrived that went through the scheduler, or its pieces would overtake.
        case changing
        case direct
    }

    private final class Outgoing {
        var queue = UnitQueue()
        var endpoint: StoreEndpoint?
        var secret: (UInt64, UInt64) = (0, 0)
        var route = Route.relayed
        var probeAt = Instant.origin
        var stream: UInt64 = 1
        var sent: UInt64 = 0
        var confirmed: UInt64 = 0
        var progressAt = Instant.origin
    }

    private final class Incoming {
        var reader = UnitReader()
        var stream: UInt64 = 0
        var offset: UInt64 = 0
        var confirmed: UInt64 = 0
        /// The direct connection over which the stream comes.
        var connection: UInt32?
        var usedAt = Instant.origin
    }

    private let me: NodeID
    private let secret = (randomUInt64(), randomUInt64())
    private let logger: Logger
    private let tell: (ServiceNote) -> Void
    private let port: NodePort?
    private var outgoing: [NodeID: Outgoing] = [:]
    private var incoming: [NodeID: Incoming] = [:]
    /// The pipes with something to send.
    private var active: Set<NodeID> = []
    private var checkAt = Instant.distantFuture
    var hasInput = false

    init(of node: NodeID, port: NodePort?, logger: Logger, tell: @escaping (ServiceNote) -> Void) {
        (me, self.port, self.logger, self.tell) = (node, port, logger, tell)
    }

    var descriptor: Int32? { port?.descriptor }

    /// What other nodes need to connect. The scheduler gives it only to workers.
    var contact: String { (port?.endpoint).map { "\($0.address) \($0.key) \(secret.0) \(secret.1)" } ?? "" }

    var wakeUp: Instant { min(port?.wakeUp ?? .distantFuture, checkAt) }

    func meet(_ peers: [Peer], now: Instant) {
        let nodes = Set(peers.map(\.id))
        for (node, pipe) in outgoing where !nodes.contains(node) {
            if let endpoint = pipe.endpoint { port?.disconnect(endpoint) }
            outgoing[node] = nil
        }
        incoming = incoming.filter {
            nodes.contains($0.key) || now < $0.value.usedAt + Limits.cachePipeMemory
        }
        for peer in peers where outgoing[peer.id] == nil {
            let (pipe, words) = (Outgoing(), peer.contact.split(separator: " ").map(String.init))
            if port != nil, words.count == 4, let first = UInt64(words[2]), let second = UInt64(words[3]) {
                (pipe.endpoint, pipe.secret) = (
                    StoreEndpoint(address: words[0], key: words[1]), (first, second)
                )
            }
            // Later than any stream that this node has had to that peer.
            pipe.stream = UInt64(now.nanoseconds)
            outgoing[peer.id] = pipe
        }
    }

    // MARK: Sending

    func send(_ message: EncodedMessage, to node: NodeID, now: Instant) {
        guard let pipe = outgoing[node], pipe.queue.backlog < Limits.cacheBacklogBytesMax else { return }
        if pipe.queue.isEmpty, pipe.confirmed == pipe.sent { pipe.progressAt = now }
        if pipe.route == .relayed, now >= pipe.probeAt, pipe.endpoint != nil {
            pipe.probeAt = now + Limits.cacheProbeInterval
            sendDirectly(Piece(sender: me, stream: 0, offset: 0), pipe)
        }
        pipe.queue.append(message)
        active.insert(node)
    }

    func flush(now: Instant) {
        for node in active {
            guard let pipe = outgoing[node] else { continue }
            if pipe.route == .changing {
                guard pipe.confirmed == pipe.sent else { continue }
                pipe.route = .direct
            }
            let isDirect = pipe.route == .direct
            let window = isDirect ? Limits.cacheDirectWindowBytes : Limits.cacheRelayWindowBytes
            while !pipe.queue.isEmpty, pipe.sent - pipe.confirmed < window {
                var piece = Piece(sender: me, stream: pipe.stream, offset: pipe.sent)
                piece.units = pipe.queue.take(atMost: Limits.pieceBytesMax)
                pipe.sent += UInt64(piece.units.count)
                if isDirect {
                    sendDirectly(piece, pipe)
                } else {
                    tell(.piece(Self.encode(piece), node: node))
                }
            }
            checkAt = min(checkAt, now + Limits.cacheConfirmationDelay)
        }
        active.removeAll(keepingCapacity: true)
        if now >= checkAt { check(now) }
    }

    private func sendDirectly(_ piece: Piece, _ pipe: Outgoing) {
        guard let endpoint = pipe.endpoint else { return }
        var piece = piece
        piece.secret = pipe.secret
        // Without a connection, the pipe makes no progress, and goes through the scheduler.
        try? port?.send(Self.encode(piece), to: endpoint)
    }

    private func check(_ now: Instant) {
        checkAt = .distantFuture
        for (node, pipe) in incoming where pipe.confirmed < pipe.offset { confirm(pipe, to: node) }
        for pipe in outgoing.values where pipe.confirmed < pipe.sent {
            if now >= pipe.progressAt + Limits.cachePipeSilenceMax {
                restart(pipe)
            } else {
                checkAt = now + Limits.cacheConfirmationDelay
            }
        }
    }

    private func restart(_ pipe: Outgoing) {
        (pipe.queue, pipe.stream, pipe.sent, pipe.confirmed) = (UnitQueue(), pipe.stream + 1, 0, 0)
        guard pipe.route == .direct, let endpoint = pipe.endpoint else { return }
        pipe.route = .relayed
        port?.disconnect(endpoint)
        logger.debug("a node of the cache does not answer directly", metadata: ["at": "\(endpoint.address)"])
    }

    // MARK: Receiving

    func receive(now: Instant, _ deliver: (Input, NodeID) -> Void) {
        guard let port, hasInput || now >= port.wakeUp else { return }
        hasInput = false
        for (bytes, connection) in port.receive(now: now) {
            guard let piece = Self.decode(bytes) else { continue }
            // No early exit, which would tell how much of a guess was right.
            let hasSecret = (piece.secret.0 ^ secret.0) | (piece.secret.1 ^ secret.1) == 0
            if connection == nil ? piece.isConfirmation : hasSecret {
                take(piece, over: connection, now, deliver)
            }
        }
    }

    func takeRelayed(_ bytes: [UInt8], now: Instant, _ deliver: (Input, NodeID) -> Void) {
        if let piece = Self.decode(bytes) { take(piece, over: nil, now, deliver) }
    }

    private func take(
        _ piece: Piece, over connection: UInt32?, _ now: Instant, _ deliver: (Input, NodeID) -> Void
    ) {
        if piece.isConfirmation { return takeConfirmation(piece, now, deliver) }
        if piece.stream == 0, let connection {
            port?.reply(
                Self.encode(Piece(isConfirmation: true, sender: me, stream: 0, offset: 0)), to: connection)
            return
        }
        let pipe = incoming[piece.sender] ?? Incoming()
        (incoming[piece.sender], pipe.usedAt) = (pipe, now)
        if piece.stream > pipe.stream, piece.offset == 0 {
            (pipe.reader, pipe.stream, pipe.offset, pipe.confirmed) = (UnitReader(), piece.stream, 0, 0)
        }
        guard piece.stream == pipe.stream, piece.offset == pipe.offset else { return }
        var messages: [EncodedMessage] = []
        guard (try? pipe.reader.read(piece.units[...], into: &messages)) != nil else {
            return incoming[piece.sender] = nil
        }
        (pipe.offset, pipe.connection) = (pipe.offset + UInt64(piece.units.count), connection)
        if pipe.offset - pipe.confirmed >= Limits.pieceBytesMax { confirm(pipe, to: piece.sender) }
        checkAt = min(checkAt, now + Limits.cacheConfirmationDelay)
        if pipe.reader.isInsideMessage { deliver(.progress, piece.sender) }
        for case .peer(let message, _)? in messages.map(LineMessage.init) {
            deliver(.message(message), piece.sender)
        }
    }

    private func takeConfirmation(_ piece: Piece, _ now: Instant, _ deliver: (Input, NodeID) -> Void) {
        guard let pipe = outgoing[piece.sender] else { return }
        if piece.stream == 0, pipe.route == .relayed { pipe.route = .changing }
        guard piece.stream == pipe.stream, piece.offset > pipe.confirmed, piece.offset <= pipe.sent else {
            return
        }
        let isBusy = piece.offset - pipe.confirmed >= Limits.pieceBytesMax
        (pipe.confirmed, pipe.progressAt) = (piece.offset, now)
        if isBusy { deliver(.progress, piece.sender) }
        active.insert(piece.sender)
    }

    private func confirm(_ pipe: Incoming, to node: NodeID) {
        pipe.confirmed = pipe.offset
        let bytes = Self.encode(
            Piece(isConfirmation: true, sender: me, stream: pipe.stream, offset: pipe.offset))
        if let connection = pipe.connection {
            port?.reply(bytes, to: connection)
        } else {
            tell(.piece(bytes, node: node))
        }
    }

    private static func encode(_ piece: Piece) -> [UInt8] {
        var writer = MessageWriter(kind: piece.isConfirmation ? 2 : 1)
        for value in [piece.secret.0, piece.secret.1, piece.sender, piece.stream, piece.offset] {
            writer.number(value)
        }
        writer.rest(piece.units)
        return writer.message.bytes
    }

    private static func decode(_ bytes: [UInt8]) -> Piece? {
        var reader = MessageReader(EncodedMessage(bytes))
        let piece = Piece(
            isConfirmation: reader.byte() == 2, secret: (reader.number(), reader.number()),
            sender: reader.number(),
            stream: reader.number(), offset: reader.number(), units: reader.rest())
        return reader.isValid ? piece : nil
    }
}
