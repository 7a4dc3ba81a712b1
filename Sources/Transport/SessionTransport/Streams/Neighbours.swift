// Short connections between processes of one user on one machine, over which segments can pass.
//
// Their sockets have abstract names (unix(7)), so nothing is left when a process is killed. Such a name has
// no permissions: any process in the network namespace can connect to it, or take it while it is free.
// Therefore both sides check the user of the other before they read or write a byte.

package import Posix
import TaskModel
package import ZeroMQ

/// What the listeners and lines of one loop share. No method of them blocks.
package final class Neighbours {
    fileprivate let poller: Poller
    fileprivate var input = StreamInput()

    package init() throws(PosixError) { poller = try Poller() }

    /// Readable while a listener or a line has something to do.
    package var descriptor: Int32 { poller.rawValue }
}

/// Holds a name for as long as it exists.
package final class NeighbourListener {
    private let socket: UnixListener
    private let neighbours: Neighbours

    /// Throws if the name is taken, or the process is short of descriptors.
    package init(name: String, among neighbours: Neighbours) throws(PosixError) {
        let socket = try UnixListener(abstractName: name)
        try neighbours.poller.watch(socket.rawValue, token: 0)
        self.socket = socket
        self.neighbours = neighbours
    }

    deinit { try? neighbours.poller.unwatch(socket.rawValue) }

    /// The next waiting connection; nil if there is none, or if it was closed because it is another user's.
    /// After an error the listener stays readable, so drop it.
    package func accept(messageBytesMax: Int) throws(PosixError) -> NeighbourLine? {
        guard let accepted = try socket.accept() else { return nil }
        return try? NeighbourLine(accepted, as: .router, messageBytesMax: messageBytesMax, among: neighbours)
    }
}

/// A connection on which each side sends one message. It is closed when it is dropped.
package final class NeighbourLine {
    package enum Input {
        case nothing
        /// Bytes have arrived, but the message is not complete.
        case partial
        /// An attachment for which there was no memory is empty.
        case message([UInt8], [MessagePart])
        /// The peer has closed the connection, or has broken the protocol.
        case ended
    }

    private let stream: ZmtpStream
    private let neighbours: Neighbours

    /// Throws at once if no process of this user listens at the name.
    package static func connected(
        to name: String, messageBytesMax: Int, among neighbours: Neighbours
    ) throws(PosixError) -> NeighbourLine {
        try NeighbourLine(
            try FileDescriptor.connected(toAbstractName: name), as: .dealer, messageBytesMax: messageBytesMax,
            among: neighbours)
    }

    fileprivate init(
        _ descriptor: consuming FileDescriptor, as kind: Zmtp.Kind, messageBytesMax: Int,
        among neighbours: Neighbours
    ) throws(PosixError) {
        try descriptor.requireOwnUser()
        try neighbours.poller.watch(descriptor.rawValue, token: 0)
        stream = ZmtpStream(descriptor, as: kind, messageBytesMax: messageBytesMax)
        self.neighbours = neighbours
    }

    deinit { try? neighbours.poller.unwatch(stream.descriptor.rawValue) }

    /// What the socket does not take now is written by later calls of `proceed`.
    package func send(_ frame: [UInt8], _ attachments: [MessagePart] = []) {
        // If the connection is broken, the next read shows it.
        _ = stream.send(Message(copying: frame), attachments, messagesMax: .max)
        watch()
    }

    /// Writes what is pending, and reads once.
    package func proceed() -> Input {
        defer { watch() }
        if stream.isBlocked { stream.flush() }
        switch neighbours.input.read(from: stream) {
        case .nothing: return .nothing
        case .ended: return .ended
        case .some: break
        }
        defer { neighbours.input.discard() }
        while let step = try? neighbours.input.next(of: stream) {
            switch step {
            case .hungry: return .partial
            case .handshake(let answer): stream.sendHandshake(answer)
            case .ping(let body): stream.answer(body)
            case .message:
                let message = stream.reader.takeMessage(from: nil)
                return .message(message.frame.bytes, message.attachments)
            }
        }
        return .ended
    }

    /// Waits for writability only while data is pending.
    private func watch() {
        guard stream.isBlocked != stream.isWatchedForWriting else { return }
        stream.isWatchedForWriting = stream.isBlocked
        let interest: Poller.Readiness = stream.isBlocked ? [.readable, .writable] : .readable
        try? neighbours.poller.change(stream.descriptor.rawValue, to: interest, token: 0)
    }
}
