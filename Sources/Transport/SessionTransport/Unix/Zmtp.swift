internal import Wire

/// The format of ZMTP 3.0 with the NULL mechanism (https://rfc.zeromq.org/spec/23). Each side sends a
/// greeting and a READY command without waiting for the other; after that, frames follow. A frame is
/// `u8 flags, u8 or u64 length (big-endian), bytes`. It contains a command or a part of a message.
///
/// An `ipc` address is protected by the mode of its folder, so nothing is encrypted.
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
    }

    // MARK: The greeting

    static let greetingBytes = 64
    private static let mechanism = Array("NULL".utf8) + [UInt8](repeating: 0, count: 16)

    /// Signature, version, mechanism, the server flag (0 for NULL), and zeros to the end.
    static let greeting: [UInt8] =
        [0xff, 0, 0, 0, 0, 0, 0, 0, 0, 0x7f, 3, 0] + mechanism + [UInt8](repeating: 0, count: 32)

    /// Whether this byte is valid at this position of a greeting. Each byte is checked when it arrives,
    /// because a program that does not speak ZMTP may never send all 64.
    static func isGreeting(_ byte: UInt8, at place: Int) -> Bool {
        switch place {
        case 0: byte == 0xff
        case 9: byte & 1 == 1
        case 10: byte >= 3
        case 12..<32: byte == mechanism[place - 12]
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

    static func ready(_ kind: Kind) -> [UInt8] {
        let type = property("Socket-Type", Array(kind.rawValue.utf8))
        return command("READY", type + property("Identity", []) + property(segmentsProperty, []))
    }

    /// The answer to a PING. It repeats the context of the PING, which follows the time to live.
    static func pong(to ping: [UInt8]) -> [UInt8] { command("PONG", Array(ping.dropFirst(2).prefix(16))) }

    private static func command(_ name: String, _ body: [UInt8]) -> [UInt8] {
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
        name = String(decoding: bytes[1...Int(count)], as: UTF8.self)
        body = Array(bytes[(1 + Int(count))...])
    }

    /// A property in a READY command; nil if it is not there.
    func property(_ wanted: String) throws(ZmtpFault) -> String? {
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
