internal import CZeroMQ
internal import Glibc

/// The TCP connection over which a message has arrived. Its owner may close it at any time.
package struct SourceConnection {
    package let descriptor: Int32
    /// Tells the connection from a later one with the same descriptor.
    private let inode: UInt

    /// Nil for other transports.
    package init?(of message: borrowing Message) {
        self.init(descriptor: unsafe zmq_msg_get(message.pointer, ZMQ_SRCFD))
    }

    package init?(descriptor: Int32) {
        self.descriptor = descriptor
        guard descriptor >= 0, let inode = Self.inode(of: descriptor) else { return nil }
        self.inode = inode
    }

    /// What the kernel has received: bytes in order, and segments with data in any order. Both wrap around.
    /// Nil if the connection is closed.
    package var received: (bytes: UInt64, segments: UInt32)? {
        // glibc's `tcp_info` ends before `tcpi_bytes_received` (at 128) and `tcpi_data_segs_in` (at 152).
        var (words, size) = ([UInt64](repeating: 0, count: 20), socklen_t(160))
        guard unsafe getsockopt(descriptor, Int32(IPPROTO_TCP), TCP_INFO, &words, &size) == 0,
            Self.inode(of: descriptor) == inode
        else { return nil }
        return (words[16], UInt32(truncatingIfNeeded: words[19]))
    }

    private static func inode(of descriptor: Int32) -> UInt? {
        var status = stat()
        return unsafe fstat(descriptor, &status) == 0 ? UInt(status.st_ino) : nil
    }
}
