// The unsafe code passes a path, and a lock description that lives on the stack during the call.

internal import Glibc

/// Numbers that a process attaches to a file, and that every other reader of the file can see. A mark is a
/// shared lock on one byte, so it needs no write permission, changes no content, and ends with its process.
package final class FileMarks: Sendable {
    /// `F_OFD_GETLK` and `F_OFD_SETLK`, which glibc hides behind a feature test. Unlike classic locks, these
    /// survive when the process closes another descriptor of the file.
    private static let getLock: Int32 = 36
    private static let setLock: Int32 = 37

    private let file: FileDescriptor

    package init(on path: String) throws(PosixError) {
        file = FileDescriptor(owning: try checked("open \(path)", unsafe open(path, O_RDONLY | O_CLOEXEC)))
    }

    package func set(_ mark: Int, _ isSet: Bool) throws(PosixError) {
        _ = try request(Self.setLock, isSet ? F_RDLCK : F_UNLCK, at: mark)
    }

    /// Whether any other `FileMarks` of this file has set the mark.
    package func isSetElsewhere(_ mark: Int) throws(PosixError) -> Bool {
        try request(Self.getLock, F_WRLCK, at: mark) != F_UNLCK
    }

    private func request(_ command: Int32, _ type: Int32, at mark: Int) throws(PosixError) -> Int32 {
        var lock = flock(l_type: Int16(type), l_whence: Int16(SEEK_SET), l_start: mark, l_len: 1, l_pid: 0)
        _ = try checked("lock a byte", unsafe fcntl(file.rawValue, command, &lock))
        return Int32(lock.l_type)
    }
}
