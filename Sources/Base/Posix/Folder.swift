internal import Glibc

/// An open directory whose files must survive a loss of power. Its descriptors are closed on exec.
package final class Folder: Sendable {
    package let path: String
    private let descriptor: FileDescriptor

    /// Opens a directory that this user can write to, and nobody outside its groups. If it does not exist,
    /// it is created durably with mode 0700.
    /// - Parameter ofAnyOwner: accepts any owner and group, for an administrator who edits a service's files.
    package init(path: String, ofAnyOwner: Bool = false) throws(PosixError) {
        if unsafe access(path, F_OK) != 0 { try makePrivateDirectory(path) }
        let folder = FileDescriptor(
            owning: try checked("open \(path)", unsafe Glibc.open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)))
        _ = try checked("write to \(path)", unsafe access(path, W_OK | X_OK))
        var status = stat()
        _ = try checked("stat \(path)", unsafe fstat(folder.rawValue, &status))
        if ofAnyOwner, status.st_mode & 0o2 != 0 {
            throw PosixError("use \(path), which other users can change (chmod o-w it)", code: EPERM)
        }
        guard ofAnyOwner || status.isClosed(for: 0o2) else {
            throw PosixError(
                "use \(path), which other users can change (chown it, chmod 700 it)", code: EPERM)
        }
        Self.syncParents(of: path)
        self.path = path
        descriptor = folder
    }

    /// A new directory is durable only once its parent is. A parent that cannot be opened or synced was not
    /// made by this program, so errors do not matter.
    private static func syncParents(of path: String) {
        var parent = path
        var status = stat()
        var last = stat()
        while unsafe stat(parent, &status) == 0, status.st_ino != last.st_ino {
            guard last.st_ino == 0 || status.st_dev == last.st_dev else { return }
            let opened = unsafe Glibc.open(parent, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
            guard opened >= 0 else { return }
            if last.st_ino != 0 { _ = fsync(opened) }
            _ = Glibc.close(opened)
            last = status
            parent += "/.."
        }
    }

    /// Takes the exclusive lock of the directory, or returns false if somebody else has it. The lock ends
    /// with `unlock` or with the process.
    package func tryLock() throws(PosixError) -> Bool {
        if flock(descriptor.rawValue, LOCK_EX | LOCK_NB) == 0 { return true }
        guard errno == EWOULDBLOCK || errno == EINTR else { throw PosixError("lock \(path)") }
        return false
    }

    package func unlock() { _ = flock(descriptor.rawValue, LOCK_UN) }

    /// The names of the entries, in no order.
    package func list() throws(PosixError) -> [String] {
        let flags = O_RDONLY | O_DIRECTORY | O_CLOEXEC
        let opened = try checked("list \(path)", unsafe openat(descriptor.rawValue, ".", flags))
        guard let stream = unsafe fdopendir(opened) else {
            let failure = PosixError("list \(path)")
            _ = Glibc.close(opened)
            throw failure
        }
        defer { unsafe closedir(stream) }
        let nameOffset = MemoryLayout<dirent>.offset(of: \.d_name)!
        var names: [String] = []
        while true {
            errno = 0
            guard let entry = unsafe readdir(stream) else { break }
            let start = unsafe (UnsafeRawPointer(entry) + nameOffset).assumingMemoryBound(to: CChar.self)
            names.append(unsafe String(cString: start))
        }
        guard errno == 0 else { throw PosixError("list \(path)") }
        return names.filter { $0 != "." && $0 != ".." }
    }

    /// Opens a file for reading and writing. With `creates`, it is a new one of mode 0600, and replaces any
    /// file of that name.
    package func open(_ name: String, creates: Bool = false) throws(PosixError) -> FolderFile {
        if creates { try remove(name) }
        let flags = O_RDWR | O_CLOEXEC | (creates ? O_CREAT | O_EXCL : 0)
        let opened = try checked(
            "open \(path)/\(name)", unsafe openat(descriptor.rawValue, name, flags, 0o600))
        return FolderFile(path: "\(path)/\(name)", descriptor: FileDescriptor(owning: opened))
    }

    package func rename(_ name: String, to new: String) throws(PosixError) {
        let folder = descriptor.rawValue
        _ = try checked("rename \(path)/\(name)", unsafe renameat(folder, name, folder, new))
    }

    /// Removes a file, if it exists.
    package func remove(_ name: String) throws(PosixError) {
        guard unsafe unlinkat(descriptor.rawValue, name, 0) == 0 || errno == ENOENT else {
            throw PosixError("remove \(path)/\(name)")
        }
    }

    /// Makes the entries durable, but not the content of the files.
    package func sync() throws(PosixError) { _ = try checked("fsync \(path)", fsync(descriptor.rawValue)) }
}

/// An open file of a `Folder`. Its errors name its path.
package final class FolderFile {
    private let path: String
    private let descriptor: FileDescriptor

    fileprivate init(path: String, descriptor: consuming FileDescriptor) {
        self.path = path
        self.descriptor = descriptor
    }

    /// The length in bytes.
    package func size() throws(PosixError) -> Int {
        var status = stat()
        _ = try checked("stat \(path)", unsafe fstat(descriptor.rawValue, &status))
        return status.st_size
    }

    /// Whether its path still leads to it.
    package var isInPlace: Bool {
        var held = stat()
        var found = stat()
        guard unsafe fstat(descriptor.rawValue, &held) == 0, unsafe stat(path, &found) == 0 else {
            return false
        }
        return held.st_ino == found.st_ino && held.st_dev == found.st_dev
    }

    /// Reads so many bytes, or fewer if the file ends.
    package func read(_ count: Int, at offset: Int) throws(PosixError) -> [UInt8] {
        var code: Int32 = 0
        let bytes = unsafe [UInt8](unsafeUninitializedCapacity: count) { buffer, done in
            while done < count {
                let got = unsafe pread(
                    descriptor.rawValue, buffer.baseAddress! + done, count - done, offset + done)
                if got < 0 && errno == EINTR { continue }
                if got < 0 { code = errno }
                guard got > 0 else { return }
                done += got
            }
        }
        guard code == 0 else {
            throw PosixError("read \(path) at offset \(offset + bytes.count)", code: code)
        }
        return bytes
    }

    package func write(_ bytes: [UInt8], at offset: Int) throws(PosixError) {
        do {
            try descriptor.write(all: unsafe bytes.span.bytes, at: offset)
        } catch {
            throw PosixError("write \(path) at offset \(offset)", code: error.code)
        }
    }

    /// Takes the owner, group and mode of the file that this one is going to replace.
    package func copyAccess(from original: String) throws(PosixError) {
        var status = stat()
        _ = try checked("stat \(original)", unsafe stat(original, &status))
        let code = fchown(descriptor.rawValue, status.st_uid, status.st_gid) == 0 ? 0 : errno
        // After `chown USER`, a file often has a group that its owner cannot assign, and that grants nothing.
        guard code == 0 || (status.st_uid == geteuid() && status.st_mode & 0o070 == 0) else {
            let owners = "\(status.st_uid):\(status.st_gid)"
            throw PosixError(
                "keep the owner and group (\(owners)) of \(original) (run this as root)", code: code)
        }
        _ = try checked("chmod \(path)", fchmod(descriptor.rawValue, status.st_mode & 0o777))
    }

    package func truncate(to size: Int) throws(PosixError) {
        _ = try checked("truncate \(path)", ftruncate(descriptor.rawValue, size))
    }

    /// Makes the content and the length durable. After an error, what was written since the last success
    /// may be lost even if a later call succeeds.
    package func sync() throws(PosixError) {
        _ = try checked("fdatasync \(path)", fdatasync(descriptor.rawValue))
    }
}
