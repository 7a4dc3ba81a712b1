internal import Wire

/// The format of ZMTP 3.0 with the NULL mechanism (https://rfc.zeromq.org/spec/23). Each side sends a
/// greeting and a READY command without waiting for the other; after that, frames follow. A frame is
/// `u8 flags, u8 or u64 length (big-endian), bytes`. It contains a command or a part of a message.
///
/// An `ipc` address is protected by the mode of its folder, and a chunk port carries only sealed bytes. Other
/// ports use the mechanism CURVE, whose commands are in `CurveServer`.
enum Zmtp {
    static let more: UInt8 = 1
    static let long: UInt8 = 2
    static let command: UInt8 = 4
    /// Our extension: a segment is passed with the header, and no bytes follow. It is only sent to a peer
    /// whose READY has `segmentsProperty`.
    static let segment: UInt8 = 8
    static let segmentsProperty = "X-Segments"

    /// The socket type of a peer, and the type that it may talk to.
    enum Kind: String {
        case router = "ROUTER"
        case dealer = "DEALER"

        var partner: Kind {
            switch self {
            case .router: .dealer
            case .dealer: .router
            }
        }

        func requirePartner(in properties: [UInt8]) throws(ZmtpFault) {
            let type = try Zmtp.property("Socket-Type", in: properties)
            guard type == partner.rawValue else {
                throw ZmtpFault("a ZMTP peer that is a \(type ?? "nobody"), not a \(partner.rawValue)")
            }
        }
    }

    // MARK: The greeting

    static let greetingBytes = 64
    static let plainGreeting = greeting("NULL", isServer: false)
    static let curveGreeting = greeting("CURVE", isServer: true)

    /// Signature, version, mechanism, the server flag, and zeros to the end.
    private static func greeting(_ mechanism: String, isServer: Bool) -> [UInt8] {
        var bytes: [UInt8] = [0xff, 0, 0, 0, 0, 0, 0, 0, 0, 0x7f, 3, 0] + Array(mechanism.utf8)
        bytes += repeatElement(0, count: greetingBytes - bytes.count)
        bytes[32] = isServer ? 1 : 0
        return bytes
    }

    /// Whether this byte is valid at this position of a greeting. Each byte is checked when it arrives,
    /// because a program that does not speak ZMTP may never send all 64.
    static func isGreeting(_ byte: UInt8, at place: Int, like own: [UInt8]) -> Bool {
        switch place {
        case 0: byte == 0xff
        case 9: byte & 1 == 1
        case 10: byte >= 3
        case 12..<32: byte == own[place]
        default: true
        }
    }

    // MARK: Frames

    static func writeHead(flags: UInt8, count: Int, to writer: inout ByteWriter) {
        if count < 256 {
            writer.uint8(flags)
            writer.uint8(UInt8(count))
        } else {
            writer.uint8(flags | long)
            writer.uint64(UInt64(count).byteSwapped)
        }
    }

    // MARK: Commands

    static func ready(_ kind: Kind, takesSegments: Bool) -> [UInt8] {
        let segments = property(segmentsProperty, [])
        return command("READY", properties(kind) + (takesSegments ? segments : []))
    }

    static func properties(_ kind: Kind) -> [UInt8] {
        property("Socket-Type", Array(kind.rawValue.utf8)) + property("Identity", [])
    }

    /// What libzmq understands as the refusal of its key (https://rfc.zeromq.org/spec/27).
    static let keyRefusal = command("ERROR", [3] + Array("400".utf8))

    /// The content of the frame that answers a PING. It repeats the context, which follows the time to live.
    static func pong(to ping: [UInt8]) -> [UInt8] { [4] + Array("PONG".utf8) + ping.dropFirst(2).prefix(16) }

    static func command(_ name: String, _ body: [UInt8]) -> [UInt8] {
        var writer = ByteWriter()
        writeHead(flags: command, count: 1 + name.utf8.count + body.count, to: &writer)
        writer.uint8(UInt8(name.utf8.count))
        writer.text(name)
        writer.raw(body)
        return writer.bytes
    }

    private static func property(_ name: String, _ value: [UInt8]) -> [UInt8] {
        var writer = ByteWriter()
        writer.uint8(UInt8(name.utf8.count))
        writer.text(name)
        writer.uint32(UInt32(value.count).byteSwapped)
        writer.raw(value)
        return writer.bytes
    }
}

/// A received command.
struct ZmtpCommand {
    let name: String
    let body: [UInt8]

    /// The bytes are the length of the name, the name, and the body.
    init(_ bytes: [UInt8]) throws(ZmtpFault) {
        guard let count = bytes.first, bytes.count > count else {
            throw ZmtpFault("a ZMTP command whose name is cut off")
        }
        name = String(decoding: bytes[1..<1 + Int(count)], as: UTF8.self)
        body = Array(bytes[(1 + Int(count))...])
    }
}

extension Zmtp {
    /// One of the properties that end a handshake; nil if it is not there.
    static func property(_ wanted: String, in body: [UInt8]) throws(ZmtpFault) -> String? {
        do {
            var reader = unsafe ByteReader(body.span.bytes)
            var found: String?
            while reader.remaining > 0 {
                let name = try reader.string(Int(try reader.uint8("name")), "name of a property")
                let count = Int(try reader.uint32("value").byteSwapped)
                let value = try reader.range(count, "value of a property")
                if name.lowercased() == wanted.lowercased() {
                    found = String(decoding: body[value], as: UTF8.self)
                }
            }
            return found
        } catch {
            throw ZmtpFault("a READY of ZMTP that cannot be read: \(error)")
        }
    }
}

/// A violation of ZMTP, or something that this side does not accept. The connection is closed.
struct ZmtpFault: Error, Hashable, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }
}
