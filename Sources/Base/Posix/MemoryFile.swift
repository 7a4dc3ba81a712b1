internal import CPosix
internal import Glibc

extension FileDescriptor {
    /// Creates an unnamed file in memory. If `inherited` is true, it stays open on exec. If `appending` is
    /// true, all writes go to its end.
    package static func memoryFile(
        _ name: String, inherited: Bool = false, appending: Bool = true
    ) throws(PosixError) -> FileDescriptor {
        let file = FileDescriptor(
            owning: try checked("memfd_create", unsafe cposix_memfd(name, inherited ? 0 : UInt32(FD_CLOEXEC)))
        )
        if appending { _ = try checked("fcntl(O_APPEND)", fcntl(file.rawValue, F_SETFL, O_APPEND)) }
        return file
    }

    /// The size in bytes, including holes.
    package func size() throws(PosixError) -> Int {
        var status = stat()
        _ = try checked("fstat", unsafe fstat(rawValue, &status))
        return Int(status.st_size)
    }

    /// The same as `size` at a third of the cost, for files that are only appended to. It moves the file's
    /// position to the end, where it already is in such a file.
    package func appendedSize() throws(PosixError) -> Int {
        let end = lseek(rawValue, 0, SEEK_END)
        if end < 0 { throw PosixError("lseek") }
        return end
    }

    /// Releases the memory of a range. The range reads as zeros afterwards, and the size does not change.
    package func punchHole(from start: Int, count: Int) throws(PosixError) {
        _ = try checked("fallocate(PUNCH_HOLE)", cposix_punch_hole(rawValue, start, count))
    }
}

extension FileDescriptor {
    /// Sets the length of a file. New bytes are zero.
    package func setSize(_ count: Int) throws(PosixError) {
        _ = try checked("ftruncate", ftruncate(rawValue, off_t(count)))
    }
}
