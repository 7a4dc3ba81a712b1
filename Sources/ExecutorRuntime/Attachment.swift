internal import Glibc
internal import Posix

/// The bytes of an attachment, in their own memory: read directly from the socket, or mapped from a segment.
///
/// Unchecked because it holds a pointer. One thread writes the bytes before the attachment is passed on;
/// after that, only the attempt that received them uses them.
@safe package final class Attachment: @unchecked Sendable {
    private let memory: UnsafeMutableRawBufferPointer
    /// The owner of the memory, if it is not this object.
    private let mapping: SegmentMapping?
    /// The size of the attachment if this process had no memory for it, otherwise 0. The bytes are then
    /// skipped, and tasks that need them fail.
    package let missing: Int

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

    deinit {
        guard mapping == nil else { return }
        if count >= LargeMemory.bytesMin {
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
