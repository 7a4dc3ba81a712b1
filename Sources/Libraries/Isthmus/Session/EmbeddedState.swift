import FoundationEssentials
import Posix

/// The state folder of an embedded cluster, which this program has to itself while this object exists.
/// `StateFolder` of the cluster describes the locks.
struct EmbeddedState: Sendable {
    /// It is absolute, because the cluster may start again after the program has changed its directory.
    let path: String
    private let lock: FileLock

    init(claiming folder: String) throws(IsthmusError) {
        let expanded = CurrentUser.expandingHome(in: folder)
        path = expanded.hasPrefix("/") ? expanded : FileManager.default.currentDirectoryPath + "/" + expanded
        let taken: FileLock?
        do {
            _ = try Folder(path: path)
            taken = try FileLock(path: path + "/program.lock")
        } catch {
            throw .connection("cannot use the state folder: \(error)")
        }
        guard let taken else {
            throw .connection(
                "the state folder \(path) is in use by another program or client: end it first, or choose "
                    + "another folder. To share the jobs, connect both to `isthmus up --state \(path)`. "
                    + "On Kubernetes, give the Deployment one replica and the strategy Recreate")
        }
        lock = taken
    }
}
