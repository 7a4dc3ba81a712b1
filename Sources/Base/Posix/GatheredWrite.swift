internal import CPosix
internal import Glibc

/// An object that gives temporary access to its bytes.
package protocol LendsBytes: AnyObject {
    func lend(_ body: (RawSpan) -> Void)
}

extension FileDescriptor {
    /// The maximum number of parts per call of `write`. The system allows 1,024.
    package static let gatheredPartsMax = 64

    /// Writes as much of the parts as the descriptor accepts, in order and with one system call. The first
    /// `skipped` bytes of the first part are left out.
    package func write(
        _ parts: ArraySlice<some LendsBytes>, skipping skipped: Int
    ) throws(PosixError) -> Transferred {
        precondition(!parts.isEmpty && parts.count <= Self.gatheredPartsMax, "too many parts, or none")
        let count = unsafe withUnsafeTemporaryAllocation(of: iovec.self, capacity: parts.count) { vector in
            unsafe gather(parts, skipping: skipped, into: vector, filled: 0)
        }
        return try transferred("writev", count)
    }

    /// All parts must stay borrowed during the system call. Therefore this function is recursive, and each
    /// level borrows one part.
    private func gather(
        _ parts: ArraySlice<some LendsBytes>, skipping skipped: Int,
        into vector: UnsafeMutableBufferPointer<iovec>, filled: Int
    ) -> Int {
        guard let part = parts.first else {
            return restarting { unsafe cposix_writev(rawValue, vector.baseAddress, Int32(filled)) }
        }
        var count = 0
        part.lend { bytes in
            unsafe bytes.withUnsafeBytes { bytes in
                let base = unsafe bytes.baseAddress.map {
                    unsafe UnsafeMutableRawPointer(mutating: $0) + skipped
                }
                unsafe vector.initializeElement(
                    at: filled, to: iovec(iov_base: base, iov_len: bytes.count - skipped))
                count = unsafe gather(parts.dropFirst(), skipping: 0, into: vector, filled: filled + 1)
            }
        }
        return count
    }
}
