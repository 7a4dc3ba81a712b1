internal import Glibc

/// A process of this user that need not be a child.
package struct FoundProcess: Sendable {
    package let arguments: [String]
    private let id: Int32

    /// Nil if it has ended, or belongs to another user.
    package init?(_ id: Int32) {
        var status = stat()
        // Unsafe only because the path is passed as a C string.
        guard id > 0, unsafe stat("/proc/\(id)", &status) == 0, status.st_uid == geteuid(),
            let bytes = try? readSmallFile("/proc/\(id)/cmdline"), !bytes.isEmpty
        else { return nil }
        self.id = id
        arguments = bytes.split(separator: 0).map { String(decoding: $0, as: UTF8.self) }
    }

    /// False also if another program has got its id.
    package var isRunning: Bool { FoundProcess(id)?.arguments == arguments }

    package func end(byForce: Bool) {
        if isRunning { kill(id, byForce ? SIGKILL : SIGTERM) }
    }
}
