internal import CPosix
internal import Glibc

/// The exclusive right to listen at the path of a Unix socket. It is held with a lock file next to the
/// socket until this value is deinitialised or the process ends. A socket file that a dead process has left
/// behind is removed.
package struct ListeningPath: ~Copyable, Sendable {
    package let path: String
    private let lock: FileDescriptor

    /// The maximum length of a path in a socket address, without the terminating zero.
    package static let pathBytesMax = 107

    /// The directory must exist. Throws `EADDRINUSE` if another process listens at this path.
    package init(claiming path: String) throws(PosixError) {
        guard path.utf8.count <= Self.pathBytesMax else {
            throw PosixError("listen at \(path) (at most \(Self.pathBytesMax) bytes)", code: ENAMETOOLONG)
        }
        let lock = try Self.locked(path)
        if unsafe unlink(path) != 0 && errno != ENOENT { throw PosixError("remove the old \(path)") }
        self.path = path
        self.lock = lock
    }

    /// The lock file is removed while it is still locked.
    deinit {
        _ = unsafe unlink(path)
        _ = unsafe unlink("\(path).lock")
    }

    /// Opens and locks the lock file. Its previous owner may remove it between `open` and `flock`. Then the
    /// lock would protect nothing, so the function checks that the same file is still there.
    private static func locked(_ path: String) throws(PosixError) -> FileDescriptor {
        let flags = O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW
        while true {
            let lock = FileDescriptor(
                owning: try checked("open \(path).lock", unsafe open("\(path).lock", flags, 0o600)))
            guard flock(lock.rawValue, LOCK_EX | LOCK_NB) == 0 else {
                throw PosixError("listen at \(path)", code: errno == EWOULDBLOCK ? EADDRINUSE : errno)
            }
            var (held, there) = (stat(), stat())
            _ = try checked("look at \(path).lock", unsafe fstat(lock.rawValue, &held))
            let found = unsafe lstat("\(path).lock", &there) == 0
            if found && held.st_ino == there.st_ino && held.st_dev == there.st_dev { return lock }
        }
    }
}
