// Shared memory for values. A segment is a sealed file without a name (memfd_create(2)): it does not change
// while anybody holds it, and the system frees it when its last user has gone, however that user ended. Its
// writer may be that last user; see `SpareSegments.swift`.

internal import CPosix
internal import Glibc
internal import TaskModel

/// Immutable bytes that can be passed to other processes of this machine without a copy.
package final class Segment: Sendable {
    package let mapping: SegmentMapping
    /// Nil if the process has no descriptor to spare. It is released after the mapping, and so frees the
    /// memory.
    private let file: SegmentFile?
    /// Whether its writer may fill it again when nobody holds it.
    package let isReusable: Bool

    /// Copies the bytes. Throws if the process is short of memory or descriptors.
    package convenience init(copying bytes: RawSpan) throws(PosixError) {
        try self.init(try FileDescriptor.sealed(bytes, spares: nil))
    }

    init(_ descriptor: consuming FileDescriptor) throws(PosixError) {
        mapping = try SegmentMapping(of: descriptor)
        isReusable = cposix_segment_is_reusable(descriptor.rawValue)
        if cposix_descriptor_is_spare(descriptor.rawValue, Int32(Limits.segmentDescriptorShare)) {
            file = SegmentFile(descriptor: descriptor.release(), count: mapping.count)
        } else {
            file = nil
        }
    }

    var descriptor: Int32? { file?.descriptor }

    /// Writes a header to a Unix socket, and passes the segment with it. So few bytes are never split.
    ///
    /// - Returns: nil if the caller has to send the content instead. The system limits how many descriptors
    ///   of a user are in sockets at once.
    package func send(with header: [UInt8], into socket: borrowing FileDescriptor) -> Transferred? {
        guard let passed = file?.descriptor else { return nil }
        let target = socket.rawValue
        let count = socket.restarting { unsafe cposix_send_descriptor(target, header, header.count, passed) }
        return try? socket.transferred("sendmsg", count)
    }
}

/// The descriptor of a segment, which may be the last one.
final class SegmentFile: Sendable {
    let descriptor: Int32
    private let count: Int

    init(descriptor: Int32, count: Int) {
        self.descriptor = descriptor
        self.count = count
    }

    deinit {
        if count >= Limits.segmentFreedAsideBytesMin {
            cposix_close_aside(descriptor)
        } else {
            _ = close(descriptor)
        }
    }
}

/// Fills a segment from its beginning to its end.
///
/// Safe because the mapping is only lent as a span, and never after it was unmapped.
@safe package final class SegmentWriter {
    private let file: FileDescriptor
    private let count: Int
    /// The mapping of `fill`.
    private var arrival: OpaquePointer?
    private let spares: SpareSegments?
    /// Nil if the file is new.
    private let refill: SegmentRefill?

    /// Throws if the process is short of descriptors, or may not write a file of this size.
    /// - Parameter spares: nil for a segment that is never filled again.
    package init(count: Int, spares: SpareSegments? = .shared) throws(PosixError) {
        let refill = spares?.claim(count: count)
        file = try Self.file(count: count, of: refill)
        self.count = count
        self.spares = spares
        self.refill = refill
    }

    private static func file(count: Int, of refill: SegmentRefill?) throws(PosixError) -> FileDescriptor {
        if let refill { return try refill.claim.duplicate() }
        let created = cposix_segment_open(count, Int32(Limits.segmentDescriptorShare))
        return FileDescriptor(owning: try checked("creating a segment", created))
    }

    deinit { unmap() }

    /// Lends the next bytes of the segment, so that they can be made in their place.
    package func fill<Result>(_ range: Range<Int>, _ body: (inout MutableRawSpan) -> Result)
        throws(PosixError) -> Result
    {
        precondition(range.lowerBound >= 0 && range.upperBound <= count, "beyond the end of the segment")
        if let refill {
            let memory = unsafe refill.room(range)
            var bytes = unsafe memory.mutableBytes
            return body(&bytes)
        }
        if unsafe arrival == nil { unsafe arrival = cposix_arrival_begin(file.rawValue, count) }
        guard unsafe arrival != nil,
            let start = unsafe cposix_arrival_room(arrival, range.lowerBound, range.upperBound)
        else { throw PosixError("filling a segment", code: ENOMEM) }
        let memory = unsafe UnsafeMutableRawBufferPointer(start: start, count: range.count)
        var bytes = unsafe memory.mutableBytes
        return body(&bytes)
    }

    private func unmap() { if let ended = unsafe arrival.take() { unsafe cposix_arrival_end(ended) } }

    package func write(_ bytes: RawSpan, at position: Int) throws(PosixError) {
        if let refill { return refill.write(bytes, at: position) }
        let target = file.rawValue
        let result = unsafe bytes.withUnsafeBytes {
            unsafe cposix_segment_write(target, $0.baseAddress, $0.count, position)
        }
        _ = try checked("writing a segment", result)
    }

    /// Lets `body` write anywhere in the segment, without a copy. What it leaves out is zero.
    @unsafe package func withMemory<Result>(
        _ body: (UnsafeMutableRawBufferPointer) -> Result
    ) throws(PosixError) -> Result {
        if let refill { return unsafe body(refill.cleared()) }
        guard let start = unsafe cposix_segment_map_shared(file.rawValue, count) else {
            throw PosixError("mmap")
        }
        defer { _ = unsafe munmap(start, count) }
        return unsafe body(UnsafeMutableRawBufferPointer(start: start, count: count))
    }

    package func seal() throws(PosixError) -> Segment {
        unmap()
        guard let refill else { return try Segment(try file.sealing(count: count, spares: spares)) }
        refill.finish()
        return try Segment(try file.duplicate())
    }
}

/// Segments that have arrived over a socket, and whose headers have not been decoded yet.
package struct ReceivedSegments {
    /// A read brings at most one, and the end of the buffer may have cut off the header of the one before.
    /// Further ones were not announced, and are dropped.
    private static let countMax = 2

    private var segments: [Segment?] = []

    package init() {}

    /// Like `FileDescriptor.read`. A segment ends the read, even if more bytes are waiting.
    package mutating func read(
        from socket: borrowing FileDescriptor, into buffer: inout [UInt8], at offset: Int = 0
    ) throws(PosixError) -> Transferred {
        precondition(offset < buffer.count, "no room to read into")
        var passed = Int32(CPOSIX_NO_DESCRIPTOR)
        let source = socket.rawValue
        let count = unsafe buffer.withUnsafeMutableBytes { bytes in
            unsafe cposix_receive_descriptor(
                source, bytes.baseAddress! + offset, bytes.count - offset, Int32(MSG_DONTWAIT), &passed)
        }
        if passed != CPOSIX_NO_DESCRIPTOR {
            let segment = passed >= 0 ? try? Segment(FileDescriptor(owning: passed)) : nil
            if segments.count < Self.countMax { segments.append(segment) }
        }
        return count == 0 ? .endOfFile : try socket.transferred("recvmsg", count)
    }

    package var isEmpty: Bool { segments.isEmpty }

    /// The oldest one; nil if it is not a segment of this size, or there was no memory or descriptor for it.
    package mutating func take(count: Int) -> Segment? {
        guard !isEmpty, let segment = segments.removeFirst() else { return nil }
        return segment.mapping.count == count ? segment : nil
    }
}

extension FileDescriptor {
    /// The file of a segment with these bytes.
    static func sealed(_ bytes: RawSpan, spares: SpareSegments?) throws(PosixError) -> FileDescriptor {
        if let refill = spares?.claim(count: bytes.byteCount) {
            refill.write(bytes, at: 0)
            refill.finish()
            return try refill.claim.duplicate()
        }
        let created = unsafe bytes.withUnsafeBytes {
            unsafe cposix_segment_create($0.baseAddress, $0.count, Int32(Limits.segmentDescriptorShare))
        }
        let file = FileDescriptor(owning: try checked("creating a segment", created))
        return try file.sealing(count: bytes.byteCount, spares: spares)
    }

    /// Seals a new file that has been filled. Only the returned descriptor may be mapped or passed on.
    fileprivate func sealing(count: Int, spares: SpareSegments?) throws(PosixError) -> FileDescriptor {
        if let claim = spares?.keep(rawValue, count: count) { return FileDescriptor(owning: claim) }
        _ = try checked("sealing a segment", cposix_segment_seal(rawValue))
        return try duplicate()
    }
}

/// A segment that has arrived over a socket, and can be mapped any number of times.
package final class PassedSegment: Sendable {
    private let file: FileDescriptor

    init(_ file: consuming FileDescriptor) { self.file = file }

    /// A new private view; nil if the file is no segment, or the process has no memory for it.
    package func map() -> SegmentMapping? { try? SegmentMapping(of: file) }
}

/// A private view of a segment. A page is copied when it is first written, so nobody else sees the change.
///
/// Unchecked because it holds a pointer, which never changes. Only the one owner of a mapping writes to it,
/// or reverts it.
@safe package final class SegmentMapping: @unchecked Sendable {
    @unsafe package let memory: UnsafeMutableRawBufferPointer
    private var faultsAtRevert = 0

    init(of file: borrowing FileDescriptor) throws(PosixError) {
        // If its sender could shrink the file, reading it would end this process.
        guard cposix_segment_is_sealed(file.rawValue) else {
            throw PosixError("mapping a segment", code: EPERM)
        }
        let count = try file.size()
        guard let start = unsafe cposix_segment_map(file.rawValue, count) else { throw PosixError("mmap") }
        unsafe memory = UnsafeMutableRawBufferPointer(start: start, count: count)
    }

    deinit { unsafe cposix_unmap_memory(memory.baseAddress, memory.count) }

    package var count: Int { unsafe memory.count }

    /// Undoes all writes, so that the mapping can have another owner. Returns false if that is impossible.
    package func revert() -> Bool {
        unsafe cposix_segment_revert(memory.baseAddress, memory.count, &faultsAtRevert)
    }

    package func withBytes<Result, Failure>(
        _ body: (RawSpan) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        try unsafe body(memory.bytes)
    }
}
