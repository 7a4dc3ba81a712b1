internal import Glibc

/// How full a file system is.
package struct DiskUse: Hashable, Sendable {
    package let usedBytes: UInt64
    /// What a user without privileges may still write.
    package let freeBytes: UInt64

    /// Nil if the folder does not exist.
    package init?(of folder: String) {
        var status = statvfs()
        // Both pointers are only used during the call.
        guard unsafe statvfs(folder, &status) == 0 else { return nil }
        usedBytes = UInt64(status.f_blocks &- status.f_bfree) &* UInt64(status.f_frsize)
        freeBytes = UInt64(status.f_bavail) &* UInt64(status.f_frsize)
    }

    /// From 0 to 1, as `df` computes it.
    package var usedShare: Double { Double(usedBytes) / max(1, Double(usedBytes) + Double(freeBytes)) }
}
