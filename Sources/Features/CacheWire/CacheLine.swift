// A connection to a node from the same machine and the same user: that of a client, or of another node.
//
// The node's socket has an abstract name (unix(7)), which any process can take or connect to. So both sides
// check the user of the other first. The node then passes its shared counters, and units follow.

package import CacheCore
package import Posix

package final class CacheLine {
    /// The variable that tells tasks the id of their worker's node.
    package static let variable = "ISTHMUS_CACHE_NODE"

    package let socket: FileDescriptor
    package var output = UnitQueue()
    package private(set) var counters: SharedCounters?
    private var input = UnitReader()
    private var isWatchedForWriting = false

    package static func socketName(of node: NodeID) -> String { "isthmus-cache-\(node)" }

    /// Throws at once unless the node is on this machine, and belongs to this user.
    package init(to node: NodeID) throws(PosixError) {
        let socket = try FileDescriptor.connected(toAbstractName: Self.socketName(of: node))
        try socket.requireOwnUser()
        self.socket = socket
    }

    package init(accepted socket: consuming FileDescriptor, counters: SharedCounters) throws(PosixError) {
        try socket.requireOwnUser()
        try counters.send(into: socket)
        self.socket = socket
        self.counters = counters
    }

    package var isInsideMessage: Bool { input.isInsideMessage }

    /// Reads once. Throws when the line has ended.
    package func read(with buffer: inout [UInt8], into messages: inout [EncodedMessage]) throws {
        guard counters != nil else { return counters = try SharedCounters.received(from: socket) }
        switch try input.segments.read(from: socket, into: &buffer) {
        case .wouldBlock: return
        case .endOfFile: throw UnitFault()
        case .bytes(let count): try input.read(buffer[..<count], into: &messages)
        }
    }

    /// Writes what the socket takes, and lets the poller report when it takes more. Throws when the line has
    /// ended.
    /// - Returns: whether a backlog has become shorter.
    @discardableResult package func flush(_ poller: borrowing Poller, token: UInt64) throws -> Bool {
        let hasProgressed = try output.write(to: socket) && isWatchedForWriting
        if output.isEmpty == isWatchedForWriting {
            isWatchedForWriting.toggle()
            try poller.change(
                socket.rawValue, to: output.isEmpty ? .readable : [.readable, .writable], token: token)
        }
        return hasProgressed
    }
}
