internal import Glibc
internal import Posix

/// The bytes of an attachment, in their own memory: read directly from the socket, or mapped from a segment.
///
/// Unchecked because it holds a pointer. One thread at a time writes or maps the bytes before the attachment
/// is passed on; after that, only the attempt that received them uses them.
@safe package final class Attachment: @unchecked Sendable {
    private var memory: UnsafeMutableRawBufferPointer
    /// The owner of the memory, if it is not this object.
    private var mapping: SegmentMapping?
    /// A kept segment is only mapped when its work begins, because the attempts in the queue can then use
    /// the same mapping one after the other.
    private var unmapped: KeptSegment?
    /// Weak, so that a task that holds on to its argument does not hold on to a descriptor.
    private weak var lender: KeptSegment?
    /// The size of the attachment if this process had no memory for it, otherwise 0. The bytes are then
    /// skipped, and tasks that need them fail.
    package private(set) var missing: Int

    /// Allocates memory with an alignment for all numeric types and vector loads. Large attachments are not
    /// allocated on the heap, where they would leave holes among the allocations of tasks.
    package init(count: Int) {
        mapping = nil
        var start: UnsafeMutableRawPointer?
        if count >= LargeMemory.bytesMin {
            unsafe start = LargeMemory.map(count)
        } else if unsafe posix_memalign(&start, 64, max(count, 1)) != 0 {
            unsafe start = nil
        }
        if let start = unsafe start {
            unsafe memory = UnsafeMutableRawBufferPointer(start: start, count: count)
            missing = 0
        } else {
            unsafe memory = UnsafeMutableRawBufferPointer(start: nil, count: 0)
            missing = count
        }
    }

    /// - Parameter mapping: nil if the segment of `count` bytes could not be mapped.
    init(_ mapping: SegmentMapping?, count: Int) {
        self.mapping = mapping
        unsafe memory = mapping?.memory ?? UnsafeMutableRawBufferPointer(start: nil, count: 0)
        missing = mapping == nil ? count : 0
    }

    convenience init(_ segment: KeptSegment) {
        self.init(nil, count: segment.count)
        unmapped = segment
    }

    /// If the bytes are in a kept segment, maps and returns it.
    func mapKeptSegment() -> KeptSegment? {
        guard let segment = unmapped.take(), let lent = segment.lend() else { return nil }
        mapping = lent
        unsafe memory = lent.memory
        missing = 0
        lender = segment
        return segment
    }

    deinit {
        if let mapping {
            lender?.takeBack(mapping)
        } else if count >= LargeMemory.bytesMin {
            unsafe LargeMemory.unmap(memory)
        } else {
            unsafe free(memory.baseAddress)
        }
    }

    package var count: Int { unsafe memory.count }

    package func copy() -> [UInt8] { unsafe Array(memory) }

    package func withBytes<Result>(_ body: (RawSpan) throws -> Result) rethrows -> Result {
        try unsafe body(memory.bytes)
    }

    /// Writable, because a Python array that uses this memory must be as mutable as the original.
    @unsafe package var buffer: UnsafeMutableRawBufferPointer { unsafe memory }

    func fill(at offset: Int, from bytes: [UInt8], _ range: Range<Int>) {
        unsafe bytes.withUnsafeBytes { source in
            unsafe UnsafeMutableRawBufferPointer(rebasing: memory[offset...])
                .copyMemory(from: UnsafeRawBufferPointer(rebasing: source[range]))
        }
    }
}
