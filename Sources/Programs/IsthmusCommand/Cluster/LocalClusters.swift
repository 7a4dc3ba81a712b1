internal import ControlServer
internal import FoundationEssentials
internal import LocalCluster
internal import Posix

/// How a command reaches its cluster.
enum ClusterAddress {
    case api(ControlAddress)
    /// The socket of a cluster of IsthmusEmbedded.
    case plain(path: String)

    /// Nil for a cluster on another machine.
    var socket: String? {
        switch self {
        case .api(.unix(let path)), .plain(let path): path
        case .api(.https): nil
        }
    }
}

/// Finds the clusters of this user on this machine.
enum LocalClusters {
    /// The cluster with this socket or directory; nil if none runs there.
    static func at(_ path: String) -> ClusterAddress? {
        let sockets =
            ClusterPlaces.isFolder(path)
            ? [ClusterPlaces.controlSocket(in: path), ClusterPlaces.plainSocket(in: path)] : [path]
        return sockets.first(where: UnixListener.isServed(path:)).map { socket in
            socket.hasSuffix(ClusterPlaces.plainSocket(in: ""))
                ? .plain(path: socket) : .api(.unix(path: socket))
        }
    }

    /// The cluster of a command that names none.
    static func only() throws(CommandFailure) -> ClusterAddress {
        let whole = ClusterPlaces.liveSockets(ClusterPlaces.controlSocket)
        let plain = ClusterPlaces.liveSockets(ClusterPlaces.plainSocket)
        // Scripts that rely on the only cluster with the whole API go on working when a server is started.
        if whole.count == 1 {
            if !plain.isEmpty {
                StandardStream.error.write(
                    "isthmus: this is the cluster at \(whole[0]). For that of a program, give --control:\n"
                        + listing([], plain).escapingControls(keepsLines: true) + "\n")
            }
            return .api(.unix(path: whole[0]))
        }
        if whole.isEmpty, plain.count == 1 { return .plain(path: plain[0]) }
        if whole.isEmpty, plain.isEmpty {
            throw CommandFailure(
                "no cluster runs under \(ClusterFolder.path); start one with `isthmus up`, or name one with "
                    + "--control PATH or ISTHMUS_CONTROL", code: .noCluster)
        }
        throw CommandFailure(
            "several clusters run here; choose one with --control PATH or ISTHMUS_CONTROL:\n"
                + listing(whole, plain), code: .noCluster)
    }

    private static func listing(_ whole: [String], _ plain: [String]) -> String {
        (whole + plain.map { $0 + (owner(of: $0) ?? "") }).map { "  \($0)" }.joined(separator: "\n")
    }

    /// The names of the directories are random, so only the program tells two servers apart.
    private static func owner(of socket: String) -> String? {
        guard let cluster = try? FileDescriptor.connected(toUnixSocket: socket).peer().process,
            let server = KernelFile("/proc/\(cluster)/status")["PPid"],
            let program = try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/\(server)/exe")
        else { return nil }
        return "  (\(program), pid \(server))"
    }
}
