internal import Glibc

/// An exclusive lock on a file. It ends with this object, or with the process.
package final class FileLock: Sendable {
    private let descriptor: FileDescriptor

    /// Creates the file if it does not exist. Returns nil if somebody else has the lock.
    package init?(path: String) throws(PosixError) {
        let opened = try checked("open \(path)", unsafe open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o600))
        let file = FileDescriptor(owning: opened)
        guard flock(opened, LOCK_EX | LOCK_NB) == 0 else {
            guard errno == EWOULDBLOCK else { throw PosixError("lock \(path)") }
            return nil
        }
        descriptor = file
    }

    /// A child that is being started has a copy of the descriptor for a moment, which would keep the lock.
    deinit { _ = flock(descriptor.rawValue, LOCK_UN) }
}
