internal import CPosix
internal import Glibc
package import TaskModel

/// A connected Unix socket that keeps the bounds of its messages. Only `awaitInput` blocks.
package final class PacketSocket: Sendable {
    private let descriptor: FileDescriptor

    /// Throws unless the other end belongs to the user of this process.
    package init(_ descriptor: consuming FileDescriptor) throws(PosixError) {
        try descriptor.requireOwnUser()
        self.descriptor = descriptor
    }

    /// Connects to a listener of this user, and sends a first message.
    package convenience init(abstractName name: String, hello: [UInt8]) throws(PosixError) {
        try self.init(FileDescriptor.connected(toAbstractName: name, hasPackets: true))
        guard send(hello) else { throw PosixError("send") }
    }

    /// A forked child may still have the descriptor, so closing it would not tell the other end.
    deinit { _ = shutdown(rawValue, Int32(SHUT_RDWR)) }

    package var rawValue: Int32 { descriptor.rawValue }

    /// Returns false if the other end will never get the message.
    package func send(_ message: [UInt8]) -> Bool {
        let flags = Int32(MSG_NOSIGNAL) | Int32(MSG_DONTWAIT)
        // Safe: the array outlives the call, which only reads it.
        return descriptor.restarting { unsafe Glibc.send(rawValue, message, message.count, flags) } >= 0
    }

    /// Receives one message. An error, or a message that does not fit, counts as the end.
    package func receive(into buffer: inout [UInt8]) -> Transferred {
        let flags = Int32(MSG_DONTWAIT) | Int32(MSG_TRUNC)
        while true {
            // Safe: the call writes at most the size of the buffer.
            let count = unsafe buffer.withUnsafeMutableBytes {
                unsafe recv(rawValue, $0.baseAddress, $0.count, flags)
            }
            if count >= 0 { return (1...buffer.count).contains(count) ? .bytes(count) : .endOfFile }
            // A reset is reported once, and ahead of the messages that were sent before it.
            if errno != EINTR, errno != ECONNRESET { return errno == EAGAIN ? .wouldBlock : .endOfFile }
        }
    }

    /// From now on, the other end cannot send. What it has sent can still be received.
    package func endInput() { _ = shutdown(rawValue, Int32(SHUT_RD)) }

    package func endOutput() { _ = shutdown(rawValue, Int32(SHUT_WR)) }

    /// Blocks until there is a message or the time is over. A signal ends the wait early.
    package func awaitInput(atMost time: Interval) {
        cposix_await_input(rawValue, time.nanoseconds)
    }
}
