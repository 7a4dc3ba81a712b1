// Encrypts and authenticates packets with ChaCha20-Poly1305. Each sender has a key of its own, derived from
// the cluster's, so its counter is a nonce that never repeats.
//
// Replays are found without a clock. A packet names the process that it is for, and that process remembers
// which counters it has seen of each sender.

import Ciphers
import GossipCore
import SessionTransport
import TaskModel

extension Limits {
    /// The counters of at least so many of the latest senders are remembered, and of at most twice as many.
    static let rememberedSendersMin = 2 * membersMax
}

struct PacketSeal {
    private struct Window {
        var highest: UInt64 = 0
        /// Bit n stands for the counter `highest - n`.
        var seen: UInt64 = 1

        mutating func admits(_ counter: UInt64) -> Bool {
            if counter > highest { (seen, highest) = (seen << (counter - highest), counter) }
            let bit = UInt64(1) << (highest - counter)
            defer { seen |= bit }
            return bit != 0 && seen & bit == 0
        }
    }

    private let id: MemberID
    private let secret: [UInt8]
    private let ownCipher: AEAD
    private let cluster: UInt32
    private var counter: UInt64
    private var windows: [MemberID: Window] = [:]
    private var olderWindows: [MemberID: Window] = [:]

    /// - Parameter run: how many seals this id has had before. Each has its own range of nonces.
    init(_ key: GossipKey, for id: MemberID, run: UInt64 = 0) {
        self.id = id
        counter = run << 56
        secret = key.bytes
        ownCipher = Self.cipher(of: id, secret)
        let mark = hmacSHA256(of: Array("isthmus gossip cluster".utf8), key: secret)
        cluster = mark[..<4].reversed().reduce(0) { $0 << 8 | UInt32($1) }
    }

    mutating func seal(_ packet: Packet) throws -> [UInt8] {
        counter += 1
        let header = PacketHeader(cluster: cluster, sender: id, recipient: packet.recipient, counter: counter)
            .encoded
        guard let sealed = ownCipher.seal(packet.body, nonce: Self.nonce(counter), associated: header) else {
            throw MembershipError("libcrypto cannot encrypt with ChaCha20-Poly1305")
        }
        return header + sealed
    }

    mutating func open(_ bytes: [UInt8]) throws(Drop) -> Packet {
        let (header, start) = (try PacketHeader.decode(bytes), PacketHeader.byteCount)
        guard bytes.count > start + AEAD.tagBytes, bytes.count <= Limits.gossipPacketBytesMax else {
            throw .malformed
        }
        guard header.cluster == cluster else { throw .foreign }
        guard
            let body = Self.cipher(of: header.sender, secret).open(
                Array(bytes[start...]), nonce: Self.nonce(header.counter), associated: Array(bytes[..<start]))
        else { throw .forged }
        guard header.recipient == id || header.recipient == 0 else { throw .misdirected }
        var window = windows[header.sender] ?? olderWindows[header.sender] ?? Window()
        guard window.admits(header.counter) else { throw .replayed }
        windows[header.sender] = window
        if windows.count == Limits.rememberedSendersMin { (olderWindows, windows) = (windows, [:]) }
        return try Packet(header, body: body)
    }

    private static func cipher(of sender: MemberID, _ secret: [UInt8]) -> AEAD {
        let label = Array("isthmus gossip sender".utf8) + littleEndian(sender, count: 8)
        return AEAD(.chaCha20Poly1305, key: hmacSHA256(of: label, key: secret))
    }

    private static func nonce(_ counter: UInt64) -> [UInt8] { littleEndian(counter, count: AEAD.nonceBytes) }

    private static func littleEndian(_ number: UInt64, count: Int) -> [UInt8] {
        (0..<count).map { UInt8(truncatingIfNeeded: number >> (8 * $0)) }
    }
}
