internal import FoundationEssentials
internal import Posix

/// The directories and sockets of this user's clusters on this machine.
package enum ClusterPlaces {
    /// The directory that `isthmus up` uses without `--directory`.
    package static var defaultDirectory: String { ClusterFolder.path + "/default" }

    /// The libpython that a client has linked into the directory of its embedded cluster. The link is
    /// removed, because it holds only for this start.
    static func takeLibrary(in directory: String) -> String? {
        let link = directory + "/libpython"
        guard let library = try? FileManager.default.destinationOfSymbolicLink(atPath: link) else {
            return nil
        }
        removeFile(link)
        return library
    }

    package static func controlSocket(in directory: String) -> String { directory + "/control.sock" }
    /// What a cluster of IsthmusEmbedded has in place of a control socket.
    package static func plainSocket(in directory: String) -> String { directory + "/plain.sock" }
    package static func schedulerAddress(in directory: String) -> String {
        "ipc://\(directory)/scheduler.ipc"
    }

    /// The sockets of one kind under the base directory that a scheduler is serving, sorted by name.
    package static func liveSockets(_ socket: (_ directory: String) -> String) -> [String] {
        let base = ClusterFolder.path
        let names = (try? FileManager.default.contentsOfDirectory(atPath: base)) ?? []
        return names.sorted().map { socket("\(base)/\($0)") }.filter(UnixListener.isServed(path:))
    }

    /// Converts a path from the command line to an absolute path.
    package static func absolute(_ path: String) -> String {
        var path = CurrentUser.expandingHome(in: path)
        if !path.hasPrefix("/") { path = FileManager.default.currentDirectoryPath + "/" + path }
        while path.count > 1 && path.hasSuffix("/") { path.removeLast() }
        return path
    }

    package static func isFolder(_ path: String) -> Bool {
        var isFolder = false
        return FileManager.default.fileExists(atPath: path, isDirectory: &isFolder) && isFolder
    }

    /// Whether the path is an executable file. The file manager also considers folders executable.
    static func isProgram(_ path: String) -> Bool {
        FileManager.default.isExecutableFile(atPath: path) && !isFolder(path)
    }

    /// An environment variable; nil if it is missing or empty.
    package static func environment(_ name: String) -> String? {
        ProcessInfo.processInfo.environment[name].flatMap { $0.isEmpty ? nil : $0 }
    }
}
