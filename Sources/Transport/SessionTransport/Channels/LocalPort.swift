import Synchronization
import TaskModel
internal import ZeroMQ

/// An `inproc` name, where the listener and its peers find each other, in any order.
final class LocalPort: Sendable {
    /// How many messages one end may leave unread. The session blocks or ends before this is reached. If a
    /// message does not fit, the session sends it again.
    static let messagesMax = Limits.unacknowledgedFramesMax * 2

    private struct Peers {
        var inboxes: [UInt32: Mailbox<LocalMessage>] = [:]
        var last: UInt32 = 0
        var isListening = false
    }

    /// The inbox of the listener.
    let inbox: Mailbox<LocalMessage>
    private let name: String
    /// Kept alive, because its identity is part of the key under which the port is found.
    private let context: Context
    private let peers = Mutex(Peers())

    init(_ name: String, in context: Context) throws(TransportError) {
        self.name = name
        self.context = context
        inbox = try Mailbox(capacity: Self.messagesMax)
    }

    func listen() throws(TransportError) {
        let isFree = peers.withLock { peers in
            defer { peers.isListening = true }
            return !peers.isListening
        }
        guard isFree else { throw TransportError("cannot listen at inproc://\(name): the name is in use") }
    }

    func stopListening() { peers.withLock { $0.isListening = false } }

    /// Registers a peer and returns its number.
    func join(_ inbox: Mailbox<LocalMessage>) -> UInt32 {
        peers.withLock { peers in
            peers.last += 1
            peers.inboxes[peers.last] = inbox
            return peers.last
        }
    }

    func leave(_ number: UInt32) { peers.withLock { $0.inboxes[number] = nil } }

    func inbox(of number: UInt32) -> Mailbox<LocalMessage>? { peers.withLock { $0.inboxes[number] } }
}

/// The names that are in use, per context.
enum LocalPorts {
    private struct Key: Hashable {
        let context: ObjectIdentifier
        let name: String
    }

    private struct Entry {
        weak var port: LocalPort?
    }

    private static let ports = Mutex<[Key: Entry]>([:])

    /// The port with this name. It lives as long as one of its ends.
    static func port(_ name: String, in context: Context) throws(TransportError) -> LocalPort {
        let key = Key(context: ObjectIdentifier(context), name: name)
        return try ports.withLock { ports throws(TransportError) in
            if let port = ports[key]?.port { return port }
            let port = try LocalPort(name, in: context)
            ports = ports.filter { $0.value.port != nil }
            ports[key] = Entry(port: port)
            return port
        }
    }
}
