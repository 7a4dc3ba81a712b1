// The bytes of a packet, without the cipher; see docs/internals/gossip.md.

import GossipCore
import Wire

/// Why a datagram is not given to the core.
enum Drop: String, Error, CaseIterable {
    case malformed, version, foreign, forged, replayed, misdirected
}

/// The part of a packet that is authenticated, but not encrypted.
struct PacketHeader {
    static let byteCount = 31
    private static let magic: UInt16 = 0x4749
    /// It is not the protocol number: a worker has to find a scheduler that refuses it, to learn why.
    private static let version: UInt8 = 1

    let cluster: UInt32
    let sender: MemberID
    let recipient: MemberID
    /// Counts all packets of the sender, from 1.
    let counter: UInt64

    var encoded: [UInt8] {
        var writer = ByteWriter(capacity: Self.byteCount)
        writer.uint16(Self.magic)
        writer.uint8(Self.version)
        writer.uint32(cluster)
        for number in [sender, recipient, counter] { writer.uint64(number) }
        return writer.bytes
    }

    static func decode(_ bytes: [UInt8]) throws(Drop) -> PacketHeader {
        // Safe: bytes have no padding.
        var reader = unsafe ByteReader(bytes.span.bytes)
        do {
            guard try reader.uint16("magic") == magic else { throw Drop.malformed }
            guard try reader.uint8("version") == version else { throw Drop.version }
            return try PacketHeader(
                cluster: reader.uint32("cluster"), sender: reader.uint64("sender"),
                recipient: reader.uint64("recipient"), counter: reader.uint64("counter"))
        } catch {
            throw error as? Drop ?? .malformed
        }
    }
}

extension Packet {
    var body: [UInt8] {
        var writer = ByteWriter(capacity: bytes)
        let (kind, short, long) = message.fields
        writer.uint8(kind)
        writer.uint32(short)
        writer.uint64(long)
        writer.uint8(UInt8(claims.count))
        for claim in claims { claim.encode(into: &writer) }
        writer.uint8(UInt8(members.count))
        for member in members {
            member.claim.encode(into: &writer)
            member.profile.encode(into: &writer)
        }
        return writer.bytes
    }

    /// Bytes after the members are ignored.
    init(_ header: PacketHeader, body: [UInt8]) throws(Drop) {
        // Safe: bytes have no padding.
        var reader = unsafe ByteReader(body.span.bytes)
        do {
            let message = try Message(reader.uint8("kind"), reader.uint32("number"), reader.uint64("number"))
            guard header.sender != 0, (header.recipient == 0) == (message == .knock) else {
                throw Drop.malformed
            }
            self.init(message, from: header.sender, to: header.recipient)
            for _ in 0..<(try reader.uint8("count")) { claims.append(try Claim(decoding: &reader)) }
            for _ in 0..<(try reader.uint8("count")) {
                members.append(try Member(Claim(decoding: &reader), Profile(decoding: &reader)))
            }
        } catch {
            throw .malformed
        }
    }
}

extension Message {
    fileprivate var fields: (kind: UInt8, short: UInt32, long: UInt64) {
        switch self {
        case .news: (0, 0, 0)
        case .ping(let number): (1, number, 0)
        case .ack(let number): (2, number, 0)
        case .pingRequest(let number, let target): (3, number, target)
        case .nack(let number): (4, number, 0)
        case .knock: (5, 0, 0)
        case .digest(let digest, let isReturn): (6, isReturn ? 1 : 0, digest)
        case .pull(let row): (7, row, 0)
        case .page(let row, let next): (8, row, UInt64(next))
        }
    }

    fileprivate init(_ kind: UInt8, _ short: UInt32, _ long: UInt64) throws(Drop) {
        switch kind {
        case 0: self = .news
        case 1: self = .ping(number: short)
        case 2: self = .ack(number: short)
        case 3: self = .pingRequest(number: short, target: long)
        case 4: self = .nack(number: short)
        case 5: self = .knock
        case 6: self = .digest(long, isReturn: short != 0)
        case 7: self = .pull(row: short)
        case 8 where long <= UInt32.max: self = .page(row: short, next: UInt32(long))
        default: throw .malformed
        }
    }
}

extension Claim {
    fileprivate func encode(into writer: inout ByteWriter) {
        writer.uint64(member)
        writer.uint32(incarnation)
        writer.uint8(state.rawValue)
        if state == .suspected { writer.uint64(accuser) }
    }

    fileprivate init(decoding reader: inout ByteReader) throws {
        let (member, incarnation) = try (reader.uint64("member"), reader.uint32("incarnation"))
        guard member != 0, let state = MemberState(rawValue: try reader.uint8("state")) else {
            throw Drop.malformed
        }
        let accuser = state == .suspected ? try reader.uint64("accuser") : 0
        self.init(member, state, incarnation: incarnation, accuser: accuser)
    }
}

extension Profile {
    fileprivate func encode(into writer: inout ByteWriter) {
        for half in [endpoint.host >> 64, endpoint.host] {
            writer.uint64(UInt64(truncatingIfNeeded: half).byteSwapped)
        }
        writer.uint16(endpoint.port)
        writer.uint32(revision)
        writer.uint64(epoch)
        writer.uint8(role.rawValue)
        for text in [name, version, offer, addresses] {
            writer.uint8(UInt8(text.utf8.count))
            writer.text(text)
        }
    }

    fileprivate init(decoding reader: inout ByteReader) throws {
        let (high, low) = try (reader.uint64("host").byteSwapped, reader.uint64("host").byteSwapped)
        let endpoint = Endpoint(host: UInt128(high) << 64 | UInt128(low), port: try reader.uint16("port"))
        let (revision, epoch) = try (reader.uint32("revision"), reader.uint64("epoch"))
        guard let role = Role(rawValue: try reader.uint8("role")) else { throw Drop.malformed }
        var texts: [String] = []
        for _ in 0..<4 {
            let count = Int(try reader.uint8("length"))
            texts.append(try reader.string(count, "text"))
        }
        self.init(role, at: endpoint, name: texts[0], version: texts[1], offer: texts[2], addresses: texts[3])
        (self.revision, self.epoch) = (revision, epoch)
    }
}
