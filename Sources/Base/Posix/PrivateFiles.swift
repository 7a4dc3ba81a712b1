internal import Glibc

/// Creates a directory of mode 0700, with its parents. If it exists, checks that it belongs to this user and
/// that nobody else can access it.
package func makePrivateDirectory(_ path: String) throws(PosixError) {
    var status = stat()
    if unsafe lstat(path, &status) != 0 {
        if errno == ENOENT, let slash = path.dropLast(path.hasSuffix("/") ? 1 : 0).lastIndex(of: "/"),
            slash > path.startIndex
        {
            let parent = String(path[..<slash])
            if unsafe access(parent, F_OK) != 0 { try makePrivateDirectory(parent) }
        }
        if unsafe mkdir(path, 0o700) != 0 && errno != EEXIST { throw PosixError("make directory \(path)") }
        _ = try checked("stat \(path)", unsafe lstat(path, &status))
    }
    guard status.st_mode & S_IFMT == S_IFDIR else { throw PosixError("use \(path)", code: ENOTDIR) }
    guard status.st_uid == geteuid() else {
        throw PosixError("use \(path), which belongs to another user (\(status.st_uid))", code: EPERM)
    }
    guard status.st_mode & 0o077 == 0 else {
        let mode = String(status.st_mode & 0o777, radix: 8)
        throw PosixError(
            "use \(path), which others may enter (mode \(mode)): name a directory of your own, or close this "
                + "one with chmod 700", code: EPERM)
    }
}

extension stat {
    /// Whether only this user, root and this process's groups have these permissions (4 to read, 2 to write).
    /// Kubernetes gives a volume to root and to a group of the process, and adds that group's bits at each
    /// start. `python/src/isthmus/_transport/keys.py` has the same rule for modes.
    func isClosed(for permissions: mode_t) -> Bool {
        guard st_uid == geteuid() || st_uid == 0, st_mode & permissions == 0 else { return false }
        return st_mode & (permissions << 3) == 0 || CurrentUser.isIn(group: st_gid)
    }

    /// Why a file is not private, and what to do. A service may read the same file as its owner or through
    /// its group, so the advice takes access away only from all other users.
    fileprivate func exposure(ofAnyOwner: Bool) -> String {
        let isOwn = st_uid == geteuid()
        if !ofAnyOwner, !isOwn, st_uid != 0 {
            return "which belongs to another user (\(st_uid)): run this as that user, or use your own copy"
        }
        if st_mode & 0o7 == 0 {
            return "which a group (\(st_gid)) can read that this process is not in: run this as a member of "
                + "that group, or make your own copy and chmod 600 the copy"
        }
        if isOwn, st_gid == getegid() { return "which others can read: chmod 600 it" }
        if ofAnyOwner || isOwn || CurrentUser.isIn(group: st_gid) {
            return "which others can read: chmod o= it"
        }
        return "which others can read: chgrp it to a group of this process (\(getegid())), and chmod 640 it"
    }
}

/// Reads a file, to which nobody outside this process's user and groups may have access.
/// - Parameter ofAnyOwner: accepts any owner and group, for an administrator who edits a service's file.
package func readPrivateFile(_ path: String, bytesMax: Int, ofAnyOwner: Bool = false) throws(PosixError)
    -> [UInt8]
{
    let path = CurrentUser.expandingHome(in: path)
    let file = FileDescriptor(owning: try checked("open \(path)", unsafe open(path, O_RDONLY | O_CLOEXEC)))
    var status = stat()
    _ = try checked("stat \(path)", unsafe fstat(file.rawValue, &status))
    guard ofAnyOwner ? status.st_mode & 0o7 == 0 : status.isClosed(for: 0o7) else {
        throw PosixError("use \(path), \(status.exposure(ofAnyOwner: ofAnyOwner))", code: EPERM)
    }
    var bytes: [UInt8] = []
    var buffer = [UInt8](repeating: 0, count: 4_096)
    while true {
        guard case .bytes(let count) = try file.read(into: &buffer) else { return bytes }
        bytes.append(contentsOf: buffer[..<count])
        guard bytes.count <= bytesMax else { throw PosixError("read \(path)", code: EFBIG) }
    }
}

/// The file that a path names, after all symbolic links. Like the kernel's `protected_symlinks`, it refuses
/// a link with which another user could make this process change a file that is not that user's.
package func trustedTarget(of path: String) throws(PosixError) -> String {
    var link = stat()
    var target = stat()
    var resolved = [CChar](repeating: 0, count: Int(PATH_MAX))
    _ = try checked("stat \(path)", unsafe lstat(path, &link))
    guard unsafe realpath(path, &resolved) != nil else { throw PosixError("resolve \(path)") }
    _ = try checked("stat \(path)", unsafe lstat(resolved, &target))
    guard [0, geteuid(), target.st_uid].contains(link.st_uid) else {
        throw PosixError("follow \(path), a link of another user: run this as that user", code: EPERM)
    }
    return String(nulTerminated: resolved)
}

/// Writes a new file of mode 0600. Throws if it exists.
package func writeNewFile(_ path: String, _ content: [UInt8]) throws(PosixError) {
    let flags = O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC
    let file = FileDescriptor(owning: try checked("write \(path)", unsafe open(path, flags, 0o600)))
    var written = 0
    while written < content.count {
        let count = unsafe content.withUnsafeBytes { bytes in
            unsafe Glibc.write(file.rawValue, bytes.baseAddress! + written, bytes.count - written)
        }
        guard count > 0 else { throw PosixError("write \(path)") }
        written += count
    }
}

extension PosixError {
    /// Whether the file already exists.
    package var isExists: Bool { code == EEXIST }
}
