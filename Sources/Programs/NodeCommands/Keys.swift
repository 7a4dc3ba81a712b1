package import ArgumentParser
internal import LocalCluster
internal import Posix
internal import SessionTransport
internal import TaskModel

/// `isthmus keys`
package struct Keys: ParsableCommand {
    package static let configuration = CommandConfiguration(
        abstract: "Make the keys that tcp addresses need, add one, or revoke one.",
        discussion: """
            Writes scheduler.key, client.key, worker.key, operator.key and authorized (the keys that the \
            scheduler admits), each readable by you alone. The scheduler takes the folder, every other \
            process its own file. Existing keys are never overwritten. --add and --revoke wait until \
            a running scheduler has confirmed the change.
            """)

    @Option(help: ArgumentHelp("Folder to write to; made with mode 0700 if missing.", valueName: "dir"))
    var directory: String

    @Flag(help: "Only add a gossip key to the scheduler.key and worker.key of a folder that has none.")
    var addGossip = false

    @Option(help: ArgumentHelp("Only add the key NAME.key to the scheduler's folder.", valueName: "name"))
    var add: String?

    @Option(
        help: ArgumentHelp(
            "The role of the added key: client, worker or operator. Default: client.", valueName: "role"))
    var role: String?

    @Option(help: ArgumentHelp("Only revoke the key with this name in authorized.", valueName: "name"))
    var revoke: String?

    /// NAME.key has to be the name of a file.
    private static let nameBytesMax = 200

    package init() {}

    package func validate() throws {
        try OptionChecks.text(directory, "--directory", "a folder")
        try OptionChecks.text(revoke, "--revoke", "the name of a key")
        guard [addGossip, add != nil, revoke != nil].count(where: { $0 }) <= 1 else {
            throw ValidationError("give only one of --add, --revoke and --add-gossip")
        }
        guard role == nil || add != nil else { throw ValidationError("--role needs --add") }
        _ = try addedRole()
        guard let add else { return }
        let isPlain = add.allSatisfy { $0.isLetter || $0.isNumber || "._-@".contains($0) }
        guard isPlain, (1...Self.nameBytesMax).contains(add.utf8.count), !add.hasPrefix(".") else {
            throw ValidationError(
                "--add takes a name of letters, digits and . _ - @, with at most \(Self.nameBytesMax) bytes "
                    + "and no dot at its start")
        }
    }

    private func addedRole() throws -> Role {
        let roles: [Role] = [.client, .worker, .operator]
        guard let found = roles.first(where: { "\($0)" == role ?? "client" }) else {
            throw ValidationError("--role is client, worker or operator")
        }
        return found
    }

    package func run() throws {
        let folder = ClusterPlaces.absolute(directory)
        if addGossip { return try addGossipKey(to: folder) }
        if let add { return try addKey(add, to: folder) }
        if let revoke { return try revokeKey(revoke, in: folder) }
        do throws(TransportError) {
            try writeNewKeys(folder: folder)
        } catch {
            throw CommandFailure("\(error)")
        }
        try Screen.show(
            """
            Wrote keys to \(folder).
              scheduler  isthmus scheduler --listen tcp://HOST:PORT --keys \(folder)
              worker     isthmus worker --connect tcp://HOST:PORT --keys worker.key
              client     Client("tcp://HOST:PORT", keys="client.key")
            Copy worker.key and client.key to where they are needed, over a safe channel.

            """)
    }

    private func addKey(_ name: String, to folder: String) throws {
        let change = try KeyFolder(editing: folder).add(name, as: try addedRole())
        try Screen.show("Wrote \(folder)/\(name).key. Copy it to where it is needed, over a safe channel.\n")
        try report(
            change, confirmed: "The running scheduler admits \(name). Copy `authorized` to all standbys.",
            otherwise: "\(name) cannot connect yet", in: folder)
    }

    private func revokeKey(_ name: String, in folder: String) throws {
        let change = try KeyFolder(editing: folder).revoke(name)
        try Screen.show("Removed \(name) from \(folder)/authorized.\n")
        if change.roles.contains(.worker) {
            try Screen.show(
                "Its holder still has the gossip key; see docs/deploy/cluster.md for how to change that.\n")
        }
        try report(
            change, confirmed: "Revoked \(name): the running scheduler has ended its sessions.",
            otherwise: "\(name) can still connect", in: folder)
    }

    /// Waits for the scheduler, and says only what it has confirmed.
    private func report(_ change: KeyChange, confirmed: String, otherwise: String, in folder: String) throws {
        switch change.awaitAnswer() {
        case .confirmed:
            try Screen.show("\(confirmed)\n")
        case .notStored:
            throw CommandFailure(
                "\(otherwise): no scheduler of \(folder) leads and has stored the change. Repeat the command "
                    + "in the folder of the leader, or see in its log why it cannot write its state")
        case .noScheduler:
            try Screen.show(
                """
                No scheduler has confirmed this, because none was seen running with this folder.
                Copy `authorized` to all schedulers. Each that runs logs "the list of keys has changed".

                """)
        case .listUnusable:
            throw CommandFailure(
                "\(otherwise): the running scheduler cannot use \(folder)/authorized, and its log says why. "
                    + "Its user has to own the file, or read it through the group of a file that root owns. "
                    + "The change takes effect as soon as the file is mended")
        case .late:
            throw CommandFailure(
                "\(otherwise): a running scheduler has not taken the change. Check that it is not stopped "
                    + "and that it reads \(folder)/authorized; it logs \"the list of keys has changed\"")
        }
    }

    private func addGossipKey(to folder: String) throws {
        let names = try GossipKey.add(toFolder: folder)
        if names.isEmpty { return try Screen.show("The files in \(folder) have a gossip key already.\n") }
        try Screen.show(
            """
            Added a gossip key to \(names.joined(separator: " and ")) in \(folder).
            Copy the line `gossip` to all schedulers and workers, and restart the schedulers.

            """)
    }
}
