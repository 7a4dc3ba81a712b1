import GossipCore
import Posix
import SessionTransport
import TaskModel

/// Finds out whether members listen at some addresses, without joining them. A knock changes no table.
struct Knocker {
    private let id: MemberID
    private var seal: PacketSeal
    /// By the address of their interface.
    private var sockets: [UInt128: DatagramSocket] = [:]

    init(key: GossipKey) {
        id = max(1, randomUInt64())
        seal = PacketSeal(key, for: id)
    }

    mutating func knock(at seeds: [Endpoint]) throws {
        for seed in seeds {
            // An interface that cannot be bound leads to no member.
            guard let host = seed.ownHost,
                let socket = sockets[host] ?? (try? DatagramSocket(boundTo: (host, 0)))
            else { continue }
            sockets[host] = socket
            _ = socket.send(try seal.seal(Packet(.knock, from: id, to: 0)), to: (seed.host, seed.port))
        }
    }

    /// Whether a member has answered since the last call.
    mutating func wasAnswered() -> Bool {
        var isAnswered = false
        for socket in sockets.values {
            for _ in 0..<Limits.resolvedSeedsMax {
                guard let datagram = socket.receive(bytesMax: Limits.gossipPacketBytesMax) else { break }
                // A packet that cannot be opened is not from a member.
                if (try? seal.open(datagram.bytes)) != nil { isAnswered = true }
            }
        }
        return isAnswered
    }
}
