package import ArgumentParser
internal import LocalCluster
internal import StateStore

/// `isthmus backup`
package struct Backup: ParsableCommand {
    package static let configuration = CommandConfiguration(
        abstract: "Copy a journal, also while its scheduler runs.",
        discussion: """
            The copy has everything that the scheduler had accepted when this command began, and all its \
            checksums are verified. To restore it, on any machine, copy it and give that folder to a \
            scheduler as --state. Run this on the machine of the journal, as the scheduler's user.
            """)

    @Option(help: ArgumentHelp("The folder that the scheduler has as --state.", valueName: "dir"))
    var state: String

    @Option(help: ArgumentHelp("A new or empty folder; made with mode 0700 if missing.", valueName: "dir"))
    var to: String

    package init() {}

    package func validate() throws {
        try OptionChecks.text(state, "--state", "a folder")
        try OptionChecks.text(to, "--to", "a folder")
        if StateOptions.isURL(state) {
            throw ValidationError(
                "this copies a journal. For a state in Redis, run `redis-cli -h HOST --rdb dump.rdb`; "
                    + "see Backups in docs/deploy/durable-state.md for how to restore it")
        }
        if StateOptions.isURL(to) { throw ValidationError("--to is a folder; upload it afterwards") }
    }

    package func run() throws {
        let (source, target) = (ClusterPlaces.absolute(state), ClusterPlaces.absolute(to))
        let bytes: Int
        do throws(StateError) {
            bytes = try backUpJournal(in: source, to: target)
        } catch {
            throw CommandFailure("\(error)")
        }
        try Screen.show("Copied the journal in \(source) to \(target): \(bytes) bytes.\n")
    }
}
