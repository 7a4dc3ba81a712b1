internal import Glibc

/// The folder that contains the directories of this user's clusters.
package enum ClusterFolder {
    /// The longest path that leaves room for the names of sockets, whose paths have about 100 bytes.
    private static let pathBytesMax = 68

    /// `$XDG_RUNTIME_DIR/isthmus`, or `/tmp/isthmus-UID` if that cannot be used.
    ///
    /// `base_directory` in `isthmus/_client/embedded.py` has the same rule, so that the command finds the
    /// clusters of Python programs.
    package static var path: String {
        if let runtime = environmentVariable("XDG_RUNTIME_DIR"), !runtime.isEmpty {
            let path = runtime + "/isthmus"
            if path.utf8.count <= pathBytesMax, unsafe access(runtime + "/", W_OK) == 0 { return path }
        }
        return "/tmp/isthmus-\(CurrentUser.id)"
    }
}
