package import ArgumentParser
internal import LocalCluster
internal import Posix
internal import SessionTransport

/// `isthmus keys`
package struct Keys: ParsableCommand {
    package static let configuration = CommandConfiguration(
        abstract: "Make the keys that tcp addresses need.",
        discussion: """
            Writes scheduler.key, client.key, worker.key, operator.key and authorized (the keys that the \
            scheduler admits), each readable by you alone. The scheduler takes the folder, every other \
            process its own file. Existing keys are never overwritten.
            """)

    @Option(help: ArgumentHelp("Folder to write to; made with mode 0700 if missing.", valueName: "dir"))
    var directory: String

    @Flag(help: "Only add a gossip key to the scheduler.key and worker.key of a folder that has none.")
    var addGossip = false

    package init() {}

    package func validate() throws { try OptionChecks.text(directory, "--directory", "a folder") }

    package func run() throws {
        let folder = ClusterPlaces.absolute(directory)
        if addGossip { return try addGossipKey(to: folder) }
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
