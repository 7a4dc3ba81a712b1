// Shared memory for values. A segment is a sealed file without a name (memfd_create(2)): no process can
// change it, and the system frees it when its last user has gone, however that user ended.

internal import CPosix
internal import TaskModel

/// Immutable bytes that can be passed to other processes of this machine without a copy.
package final class Segment {
    private let file: FileDescriptor
    package let mapping: SegmentMapping

    /// Copies the bytes. Throws if the process is short of memory or descriptors.
    package init(copying bytes: RawSpan) throws(PosixError) {
        let created = unsafe bytes.withUnsafeBytes {
            unsafe cposix_segment_create($0.baseAddress, $0.count, Int32(Limits.segmentDescriptorShare))
        }
        let file = FileDescriptor(owning: try checked("creating a segment", created))
        mapping = try SegmentMapping(of: file)
        self.file = file
    }

    /// Writes a number to a Unix socket, and passes the segment with it. So few bytes are never split.
    package func send(
        with number: UInt64, into socket: borrowing FileDescriptor
    ) throws(PosixError) -> Transferred {
        var number = number.littleEndian
        let (target, passed) = (socket.rawValue, file.rawValue)
        let count = socket.restarting { unsafe cposix_send_descriptor(target, &number, 8, passed) }
        return try socket.transferred("sendmsg", count)
    }
}

/// A private view of a segment. A page is copied when it is first written, so nobody else sees the change.
///
/// Unchecked because it holds a pointer, which never changes. Only the one owner of a mapping writes to it.
@safe package final class SegmentMapping: @unchecked Sendable {
    @unsafe package let memory: UnsafeMutableRawBufferPointer

    init(of file: borrowing FileDescriptor) throws(PosixError) {
        let count = try file.size()
        guard let start = unsafe cposix_segment_map(file.rawValue, count) else { throw PosixError("mmap") }
        unsafe memory = UnsafeMutableRawBufferPointer(start: start, count: count)
    }

    deinit { unsafe cposix_unmap_memory(memory.baseAddress, memory.count) }

    package var count: Int { unsafe memory.count }

    package func withBytes<Result, Failure>(
        _ body: (RawSpan) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        try unsafe body(memory.bytes)
    }
}
