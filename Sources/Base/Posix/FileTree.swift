// The calls below get pointers only for their own duration. None of them follows a symbolic link.

internal import Glibc

/// A file, folder or link below a folder.
package struct TreeEntry {
    /// The path below that folder. It need not be UTF-8.
    package let name: [UInt8]
    package let isFolder: Bool
    /// When it was last modified, in nanoseconds since 1970.
    package let modified: Int128
}

/// Everything below a folder, each folder before its content.
///
/// - Parameter isSkipped: whether an entry is left out, with all that is in it.
/// - Returns: nil if there are more than `countMax` entries, or if some cannot be read.
package func listTree(_ path: String, countMax: Int, isSkipped: (TreeEntry) -> Bool) -> [TreeEntry]? {
    var found: [TreeEntry] = []
    func list(_ name: [CChar], in parent: Int32, prefix: [UInt8]) -> Bool {
        forEachEntry(of: name, in: parent) { folder, name, status in
            let time = status.st_mtim
            let entry = TreeEntry(
                name: prefix + name.dropLast().map { UInt8(truncatingIfNeeded: $0) },
                isFolder: status.isFolder,
                modified: Int128(time.tv_sec) * 1_000_000_000 + Int128(time.tv_nsec))
            if isSkipped(entry) { return true }
            found.append(entry)
            guard found.count <= countMax else { return false }
            return !entry.isFolder || list(name, in: folder, prefix: entry.name + [UInt8(ascii: "/")])
        }
    }
    return list(Array(path.utf8CString), in: AT_FDCWD, prefix: []) ? found : nil
}

/// Removes a folder with its content, also where that is read-only. What cannot be removed stays, and so does
/// a file system that is mounted in it.
package func removeTree(_ path: String) {
    var top = stat()
    guard unsafe lstat(path, &top) == 0 else { return }
    func remove(_ name: [CChar], in parent: Int32, _ status: stat) {
        guard status.st_dev == top.st_dev else { return }
        if status.isFolder {
            _ = unsafe fchmodat(parent, name, 0o700, AT_SYMLINK_NOFOLLOW)
            _ = forEachEntry(of: name, in: parent) { folder, name, status in
                remove(name, in: folder, status)
                return true
            }
        }
        _ = unsafe unlinkat(parent, name, status.isFolder ? AT_REMOVEDIR : 0)
    }
    remove(Array(path.utf8CString), in: AT_FDCWD, top)
}

/// A private folder with a shared lock, which tells other processes that its maker is alive.
package final class LockedFolder {
    package let path: String
    private let descriptor: FileDescriptor

    package init(path: String) throws(PosixError) {
        try makePrivateDirectory(path)
        let flags = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC
        let folder = FileDescriptor(owning: try checked("open \(path)", unsafe open(path, flags)))
        _ = try checked("lock \(path)", flock(folder.rawValue, LOCK_SH | LOCK_NB))
        self.path = path
        descriptor = folder
    }
}

extension stat {
    fileprivate var isFolder: Bool { st_mode & S_IFMT == S_IFDIR }
}

/// Returns false if the folder cannot be opened, or once `body` has returned false.
/// - Parameter body: gets the descriptor of the folder, and a name that ends with NUL.
private func forEachEntry(of name: [CChar], in parent: Int32, _ body: (Int32, [CChar], stat) -> Bool) -> Bool
{
    let folder = unsafe openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
    guard folder >= 0 else { return false }
    guard let stream = unsafe fdopendir(folder) else {
        _ = close(folder)
        return false
    }
    defer { unsafe closedir(stream) }
    let (dot, nameOffset) = (CChar(UInt8(ascii: ".")), MemoryLayout<dirent>.offset(of: \.d_name)!)
    while let entry = unsafe readdir(stream) {
        let start = unsafe (UnsafeRawPointer(entry) + nameOffset).assumingMemoryBound(to: CChar.self)
        let name = unsafe Array(UnsafeBufferPointer(start: start, count: strlen(start) + 1))
        var status = stat()
        // An entry that has just been removed needs no visit.
        guard name != [dot, 0], name != [dot, dot, 0],
            unsafe fstatat(folder, name, &status, AT_SYMLINK_NOFOLLOW) == 0
        else { continue }
        guard body(folder, name, status) else { return false }
    }
    return true
}
