import TaskModel
internal import Wire
internal import ZeroMQ

/// The allow-list. libzmq asks it about each CURVE connection (ZAP, RFC 27) before it reads anything else
/// from the connection. Connections with unlisted keys are rejected.
struct Authenticator: ~Copyable {
    private let socket: Socket
    private let authorized: [String: AuthorizedKey]
    private(set) var refused: UInt64 = 0
    /// The origins of the connections that were rejected since this list was last taken.
    private var rejectedOrigins: [String] = []
    private var part = Message()

    init(_ authorized: [AuthorizedKey], context: Context) throws(TransportError) {
        do {
            let socket = try Socket(.reply, in: context)
            try socket.set(.linger, 0)
            try socket.bind("inproc://zeromq.zap.01")
            self.socket = socket
        } catch {
            throw TransportError("the allow-list cannot be installed: \(error)")
        }
        var table: [String: AuthorizedKey] = [:]
        for key in authorized { table[key.publicKey] = key }
        self.authorized = table
    }

    var descriptor: Int32 { socket.descriptor }
    var hasInput: Bool { socket.hasInput }

    /// Answers all waiting requests.
    mutating func answer() {
        while let parts = request() { reply(to: parts) }
    }

    mutating func takeRejectedOrigins() -> [String] {
        defer { rejectedOrigins = [] }
        return rejectedOrigins
    }

    private mutating func request() -> [[UInt8]]? {
        guard socket.receive(into: &part) else { return nil }
        var parts = [part.bytes]
        while part.hasMore, socket.receive(into: &part) { parts.append(part.bytes) }
        return parts
    }

    /// The parts of a request are version, request id, domain, address, identity, mechanism and credentials.
    private mutating func reply(to parts: [[UInt8]]) {
        let known: AuthorizedKey? =
            if parts.count == 7, parts[5] == Array("CURVE".utf8), parts[6].count == 32 {
                authorized[z85(parts[6])]
            } else {
                nil
            }
        if known == nil {
            refused += 1
            let origin = parts.count > 3 ? String(decoding: parts[3].prefix(64), as: UTF8.self) : "?"
            // Rejected peers keep trying, so each origin is listed only once.
            if rejectedOrigins.count < Limits.strangersToldMax, !rejectedOrigins.contains(origin) {
                rejectedOrigins.append(origin)
            }
        }
        let answer = [
            Array("1.0".utf8), parts.count > 1 ? parts[1] : [], Array((known == nil ? "400" : "200").utf8),
            [],
            Array((known.map { "\($0.role) \($0.name)" } ?? "").utf8), [],
        ]
        for (index, bytes) in answer.enumerated() {
            part.refill(bytes)
            _ = socket.send(&part, more: index + 1 < answer.count)
        }
    }
}
