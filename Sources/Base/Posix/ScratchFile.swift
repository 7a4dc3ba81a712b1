internal import CPosix
internal import Glibc

extension FileDescriptor {
    /// Creates a file without a name, which the system removes when this process ends, however it ends.
    package static func unnamedFile(in folder: String) throws(PosixError) -> FileDescriptor {
        FileDescriptor(owning: try checked("create a file in \(folder)", unsafe cposix_unnamed_file(folder)))
    }

    /// Writes all bytes at a position of a file.
    package func write(all bytes: RawSpan, at position: Int) throws(PosixError) {
        var limit = rlimit()
        _ = unsafe getrlimit(__rlimit_resource_t(RLIMIT_FSIZE.rawValue), &limit)
        // The system would end the process with SIGXFSZ.
        guard position + bytes.byteCount <= limit.rlim_cur else { throw PosixError("write", code: EFBIG) }
        var done = 0
        while done < bytes.byteCount {
            let count = unsafe bytes.extracting(done..<bytes.byteCount).withUnsafeBytes { rest in
                restarting { unsafe pwrite(rawValue, rest.baseAddress, rest.count, position + done) }
            }
            guard count > 0 else { throw PosixError("write") }
            done += count
        }
    }
}

/// A checksum against accidental damage (XXH64). To check several pieces, pass the sum of each as the seed of
/// the next.
package func checksum(_ bytes: RawSpan, seed: UInt64) -> UInt64 {
    unsafe bytes.withUnsafeBytes { unsafe cposix_checksum($0.baseAddress, $0.count, seed) }
}

extension [UInt8] {
    /// Gives access to the bytes.
    package func withSpan<Result, Failure>(_ body: (RawSpan) throws(Failure) -> Result) throws(Failure)
        -> Result
    {
        try unsafe body(span.bytes)
    }
}
