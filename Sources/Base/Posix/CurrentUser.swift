internal import CPosix
internal import Glibc

/// The user of this process.
package enum CurrentUser {
    /// The effective user id, which owns the files that this process creates.
    package static var id: UInt32 { geteuid() }

    /// Whether its user namespace maps every id, so that no other user can appear as `nobody`.
    static var seesAllUsers: Bool { KernelFile("/proc/self/uid_map").words == ["0", "0", "4294967295"] }

    /// Whether this process belongs to the group.
    static func isIn(group: gid_t) -> Bool { cposix_is_in_group(group) != 0 }

    /// The path with the home folder in place of a leading `~` or `~user`, which a shell leaves after
    /// `--option=`. A path that exists as it is written stays, because it may have somebody's state or keys.
    package static func expandingHome(in path: String) -> String {
        guard path.hasPrefix("~"), !fileExists(path) else { return path }
        let (user, rest) = (String(path.dropFirst().prefix { $0 != "/" }), path.drop { $0 != "/" })
        if user.isEmpty, let home = environmentVariable("HOME"), !home.isEmpty { return home + rest }
        var home = [CChar](repeating: 0, count: Int(PATH_MAX))
        guard unsafe cposix_home(user, &home, Int(PATH_MAX)) == 0 else { return path }
        return String(nulTerminated: home) + rest
    }
}

/// Forces the end of this process.
package enum ProcessEnd {
    /// Kills the process after this many whole seconds unless it has ended by then. This is the last resort
    /// if a shutdown hangs.
    package static func force(afterSeconds seconds: UInt32) { _ = alarm(seconds) }
}
