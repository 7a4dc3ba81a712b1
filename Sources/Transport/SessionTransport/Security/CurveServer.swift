// The listening side of CurveZMQ (https://rfc.zeromq.org/spec/26), without IO. The connecting side is libzmq.
//
//     HELLO ─► WELCOME ─► INITIATE ─► READY or ERROR ─► MESSAGE …
//
// libzmq cannot be the listener, because it lets a peer without a key send as much as one with a key.

internal import Ciphers
internal import Wire
internal import ZeroMQ

/// The keys of a port with CURVE.
package struct CurveKeys: Sendable {
    let publicKey: [UInt8]
    let secretKey: [UInt8]
    /// The public keys that may connect, in Z85. With nil, it is enough to know the public key of the port.
    let allowed: Set<String>?

    /// Both keys are valid Z85.
    package init(publicKey: String, secretKey: String, allowed: Set<String>?) {
        (self.publicKey, self.secretKey) = (keyBytes(ofZ85: publicKey), keyBytes(ofZ85: secretKey))
        self.allowed = allowed
    }
}

/// The state of one connection.
final class CurveServer {
    private enum Phase {
        case awaitsHello
        /// The keys are the short-term ones.
        case awaitsInitiate(clientKey: [UInt8], secretKey: [UInt8], cookie: [UInt8])
        case ready(CryptoBox)
    }

    /// A MESSAGE has its name, a nonce, a tag and the flags before the bytes of its part.
    static let messageOverhead = boxOffset + CryptoBox.tagBytes + 1
    private static let boxOffset = 16
    private static let messageName = [7] + Array("MESSAGE".utf8)
    /// Inside of a box, this flag marks a command.
    private static let commandFlag: UInt8 = 2

    /// The allow-list may change during a handshake.
    var keys: CurveKeys
    private var phase = Phase.awaitsHello
    private var lastSent: UInt64 = 0
    private var lastReceived: UInt64 = 0
    /// The peer's permanent public key in Z85, once it has proved to have the secret one and is allowed.
    private(set) var peerKey: String?

    init(_ keys: CurveKeys) { self.keys = keys }

    // MARK: The handshake

    /// Returns the frame that answers a command of the handshake.
    func answer(_ command: ZmtpCommand) throws(ZmtpFault) -> [UInt8] {
        switch (phase, command.name) {
        case (.awaitsHello, "HELLO"): try welcome(command.body)
        case (.awaitsInitiate(let clientKey, let secretKey, let cookie), "INITIATE"):
            try admit(command.body, clientKey, secretKey, cookie)
        default: throw ZmtpFault("a CURVE command out of its order")
        }
    }

    /// A HELLO has a version, padding, the client's short-term key, a nonce and a box.
    private func welcome(_ hello: [UInt8]) throws(ZmtpFault) -> [UInt8] {
        guard hello.count == 194, hello.starts(with: [1, 0]) else { throw ZmtpFault("a malformed HELLO") }
        let clientKey = Array(hello[74..<106])
        guard let box = CryptoBox(publicKey: clientKey, secretKey: keys.secretKey),
            box.open(hello[114...], nonce: try receivedNonce("CurveZMQHELLO---", hello[106..<114])) != nil
        else { throw ZmtpFault("a HELLO for another key") }
        // A cookie lets a server forget a connection until the INITIATE. This one remembers it instead.
        let (own, cookie, nonce) = (CryptoBox.newKeyPair(), randomBytes(96), randomBytes(16))
        phase = .awaitsInitiate(clientKey: clientKey, secretKey: own.secretKey, cookie: cookie)
        let sealed = box.seal(own.publicKey + cookie, nonce: Array("WELCOME-".utf8) + nonce)
        return Zmtp.command("WELCOME", nonce + sealed)
    }

    /// An INITIATE has the cookie, a nonce and a box. The box has the client's permanent key, a vouch of that
    /// key for the short-term one and for this server, and the properties.
    private func admit(
        _ initiate: [UInt8], _ clientKey: [UInt8], _ secretKey: [UInt8], _ cookie: [UInt8]
    ) throws(ZmtpFault) -> [UInt8] {
        guard initiate.count >= 248, initiate.starts(with: cookie),
            let box = CryptoBox(publicKey: clientKey, secretKey: secretKey),
            let content = box.open(
                initiate[104...], nonce: try receivedNonce("CurveZMQINITIATE", initiate[96..<104]))
        else { throw ZmtpFault("an INITIATE of another connection") }
        let permanentKey = Array(content[..<32])
        let vouch = CryptoBox(publicKey: permanentKey, secretKey: secretKey)?
            .open(content[48..<128], nonce: Array("VOUCH---".utf8) + content[32..<48])
        guard vouch == clientKey + keys.publicKey else { throw ZmtpFault("an INITIATE with a false vouch") }
        guard keys.allowed?.contains(z85(permanentKey)) != false else { throw .unknownKey }
        try Zmtp.Kind.router.requirePartner(in: Array(content[128...]))
        (phase, peerKey) = (.ready(box), z85(permanentKey))
        let nonce = nextNonce()
        let sealed = box.seal(Zmtp.properties(.router), nonce: Array("CurveZMQREADY---".utf8) + nonce)
        return Zmtp.command("READY", nonce + sealed)
    }

    // MARK: Messages

    /// The flags of ZMTP and the bytes that a MESSAGE contains.
    func open(_ frame: consuming Message, into part: inout Message) throws(ZmtpFault) -> UInt8 {
        guard case .ready(let box) = phase, frame.count >= Self.messageOverhead else {
            throw ZmtpFault("a frame that is no CURVE message")
        }
        let head = frame.withBytes { $0.copied(0..<Self.boxOffset) }
        let nonce = try receivedNonce("CurveZMQMESSAGEC", head[Self.messageName.count...])
        guard head.starts(with: Self.messageName),
            frame.withMutableBytes({ box.open(&$0, from: Self.boxOffset, nonce: nonce) })
        else { throw ZmtpFault("a CURVE message that was changed") }
        // Arrays are used where they arrive, so the bytes move to aligned memory.
        guard let room = Message(count: frame.count - Self.messageOverhead) else {
            throw ZmtpFault("a CURVE message for which there is no memory")
        }
        part = room
        let flags = frame.withBytes { bytes in
            part.write(bytes.extracting(droppingFirst: Self.messageOverhead), at: 0)
            return bytes.copied(Self.messageOverhead - 1..<Self.messageOverhead)[0]
        }
        return flags & Self.commandFlag == 0 ? flags & Zmtp.more : Zmtp.command
    }

    /// A whole frame with a MESSAGE; nil before the end of the handshake, or if there is no memory for it.
    func seal(_ part: borrowing Message, flags: UInt8) -> Message? {
        var head = ByteWriter(capacity: 9 + Self.messageOverhead)
        Zmtp.writeHead(flags: 0, count: Self.messageOverhead + part.count, to: &head)
        let start = head.count
        guard case .ready(let box) = phase,
            var frame = Message(count: start + Self.messageOverhead + part.count)
        else { return nil }
        let nonce = nextNonce()
        head.raw(Self.messageName)
        head.raw(nonce)
        for _ in 0..<CryptoBox.tagBytes / 8 { head.uint64(0) }
        head.uint8(flags == Zmtp.command ? Self.commandFlag : flags)
        frame.overwrite(with: head.bytes)
        frame.write(part, at: head.count)
        frame.withMutableBytes {
            box.seal(&$0, from: start + Self.boxOffset, nonce: Array("CurveZMQMESSAGES".utf8) + nonce)
        }
        return frame
    }

    private func nextNonce() -> [UInt8] {
        lastSent += 1
        var writer = ByteWriter(capacity: 8)
        writer.uint64(lastSent.byteSwapped)
        return writer.take()
    }

    /// The numbers have to rise, so that nobody can repeat a message.
    private func receivedNonce(_ prefix: String, _ short: ArraySlice<UInt8>) throws(ZmtpFault) -> [UInt8] {
        let number = short.reduce(0) { $0 << 8 | UInt64($1) }
        guard number > lastReceived else { throw ZmtpFault("a CURVE nonce that was used before") }
        lastReceived = number
        return Array(prefix.utf8) + short
    }
}

extension ZmtpFault {
    static let unknownKey = ZmtpFault("a key that is not on the allow-list")
}
