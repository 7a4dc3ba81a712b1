internal import CPosix
internal import TaskModel

/// The file of a segment whose content is written piece by piece.
package struct SegmentDraft: ~Copyable {
    fileprivate let file: FileDescriptor

    /// Throws if the process is short of descriptors, or may not write a file of this size.
    package init(count: Int) throws(PosixError) {
        let opened = cposix_segment_open(count, Int32(Limits.segmentDescriptorShare))
        file = FileDescriptor(owning: try checked("creating a segment", opened))
    }

    /// Throws if the system is short of memory.
    package func append(_ bytes: RawSpan) throws(PosixError) {
        let descriptor = file.rawValue
        let result = unsafe bytes.withUnsafeBytes {
            unsafe cposix_segment_append(descriptor, $0.baseAddress, $0.count)
        }
        _ = try checked("writing a segment", result)
    }
}

extension Segment {
    package convenience init(sealing draft: borrowing SegmentDraft) throws(PosixError) {
        _ = try checked("sealing a segment", cposix_segment_seal(draft.file.rawValue))
        try self.init(try draft.file.duplicate())
    }
}
