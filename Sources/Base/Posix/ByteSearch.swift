internal import CPosix

/// Whether `part` occurs in `bytes`. This searches megabytes in a millisecond, even in a debug build.
package func occurs(_ part: [UInt8], in bytes: RawSpan) -> Bool {
    // Safe: the function reads only the given counts, and keeps no pointer.
    unsafe bytes.withUnsafeBytes { unsafe cposix_occurs(part, part.count, $0.baseAddress, $0.count) != 0 }
}
