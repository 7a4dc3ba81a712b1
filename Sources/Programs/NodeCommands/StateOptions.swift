package import ArgumentParser
package import LocalCluster
internal import Posix
package import SchedulerServer
package import StateStore
internal import Synchronization
package import TaskModel
internal import Wire

/// Options for the state that survives a scheduler, shared by `up` and `scheduler`.
package struct StateOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Keep all accepted work, also plain tasks, in this folder, or in Redis at redis://HOST:PORT. "
                + "Schedulers with the same state stand by for each other. Default: keep jobs, schedules, "
                + "queues and batches in a folder for this --directory below $XDG_STATE_HOME/isthmus.",
            discussion: "The password of Redis is read from \(StateOptions.passwordVariable).",
            valueName: "dir|url"))
    package var state: String?

    @Flag(help: "Keep nothing: jobs, schedules, queues and batches are lost when the scheduler stops.")
    var noState = false

    @Flag(help: "Go on from the intact part of a damaged state. Damaged files of a journal are kept.")
    var stateRepair = false

    @Option(
        parsing: .unconditional,
        help: ArgumentHelp(
            "With Redis, how long a leader may be silent before a standby takes over. Default: 2s.",
            valueName: "duration"),
        transform: { try Seconds.parse($0, least: 0.2, most: 60) })
    package var leaderLease: Interval?

    @Option(
        parsing: .unconditional,
        help: ArgumentHelp(
            "How long the results of batches are kept after they were fetched. Default: a day.",
            valueName: "duration"),
        transform: { try Seconds.parse($0, least: 0) })
    var resultsRetention: Interval?

    @Option(
        parsing: .unconditional,
        help: ArgumentHelp(
            "Memory for the results of batches. Beyond it, fetched ones are dropped early, and then detached "
                + "tasks are refused. Default: \(Limits.resultsBytesMax >> 20)MiB.", valueName: "size"),
        transform: ByteCount.parse)
    var resultsMax: ByteCount?

    @Option(
        parsing: .unconditional,
        help: ArgumentHelp(
            "Memory for the messages of all queues and topics. Beyond it, producers wait or fail. "
                + "Default: \(Limits.serviceBytesMax >> 30)GiB.", valueName: "size"),
        transform: ByteCount.parse)
    var brokerMemory: ByteCount?

    @Option(
        parsing: .unconditional,
        help: ArgumentHelp(
            "How long the results of batches are kept if nobody fetches them, or never. Default: 30 "
                + "days.", valueName: "duration"),
        transform: Grace.parse)
    var resultsExpiry: Grace?

    @Option(
        parsing: .unconditional,
        help: ArgumentHelp(
            "How many sessions batches keep after their clients have left. Beyond it, the program that has "
                + "left the most loses its oldest finished ones. "
                + "Default: \(Limits.leftSessionsMax), or fewer with little memory.",
            valueName: "n"))
    var resultsSessions: Int?

    @Option(
        parsing: .unconditional,
        help: ArgumentHelp(
            "Memory for the arguments, functions and results that the scheduler keeps outside of object "
                + "stores. Beyond it, tasks are refused. Default: twice --object-memory plus "
                + "--results-max, at least \(Limits.keptBytesDefaultMin >> 20)MiB.", valueName: "size"),
        transform: StoreOptions.memorySize)
    var schedulerMemory: ByteCount?

    /// The folder of a standalone cluster that has neither `--state` nor `--no-state`.
    private var defaultFolder: String?

    /// Unlike the journal's lock, it also holds between machines that share a home folder.
    private static let defaultFolderLock = Mutex<FileLock?>(nil)

    package static let passwordVariable = "ISTHMUS_REDIS_PASSWORD"

    package var isURL: Bool { state.map(Self.isURL) == true }

    static func isURL(_ text: String) -> Bool { text.split(separator: "/").first?.hasSuffix(":") == true }

    package var journalFolder: String? { isURL ? nil : state.map(ClusterPlaces.absolute) ?? defaultFolder }

    package init() {}

    /// The options with the default folder of a standalone cluster. That is named after `--directory`, which
    /// no two running clusters share.
    package func withDefaultFolder(for scheduler: SchedulerOptions) -> StateOptions {
        guard state == nil, !noState else { return self }
        let variable = ClusterPlaces.environment("XDG_STATE_HOME") ?? ""
        let home = variable.hasPrefix("/") ? variable : ClusterPlaces.absolute("~/.local/state")
        let directory = scheduler.directory.map(ClusterPlaces.absolute) ?? ClusterPlaces.defaultDirectory
        let parts = directory.split(separator: "/").filter { $0 != "." }
        let name = parts.map { $0.replacing("%", with: "%25").replacing("+", with: "%2B") }
        var options = self
        // The path of the default directory depends on how the user has logged in.
        options.defaultFolder =
            directory == ClusterPlaces.defaultDirectory
            ? "\(home)/isthmus/default" : "\(home)/isthmus/+\(name.joined(separator: "+"))"
        return options
    }

    package func validate() throws {
        try OptionChecks.text(state, "--state", "a folder or redis://HOST:PORT")
        if leaderLease != nil, !isURL {
            throw ValidationError("--leader-lease is for --state redis://HOST:PORT; a journal has a lock")
        }
        if let resultsSessions, resultsSessions < 1 {
            throw ValidationError("--results-sessions \(resultsSessions): give a whole number from 1")
        }
        if noState, state != nil || stateRepair {
            throw ValidationError("--no-state goes with neither --state nor --state-repair")
        }
    }

    package func apply(to configuration: inout SchedulerConfiguration) {
        configuration.repairsState = stateRepair
        configuration.leavesSocket = state != nil
        configuration.storesPlainSessions = state != nil
        if let brokerMemory { configuration.serviceBytesMax = Int(clamping: brokerMemory.bytes) }
        if let resultsRetention { configuration.resultsRetention = resultsRetention }
        if let resultsMax { configuration.resultsBytesMax = Int(clamping: resultsMax.bytes) }
        if let resultsExpiry { configuration.resultsExpiry = resultsExpiry.interval }
        configuration.askedLeftSessionsMax = resultsSessions
        configuration.askedKeptBytesMax = schedulerMemory.map { Int(clamping: $0.bytes) }
    }

    /// Makes the journal or the store in memory, when it is called on the scheduler's thread.
    package var localOpener: @Sendable () throws -> any CommitStore {
        precondition(!isURL, "the state is in Redis")
        guard let directory = journalFolder else { return { MemoryStore() } }
        return { [stateRepair, isDefault = state == nil] in
            if isDefault { try Self.claim(directory) }
            return try JournalStore(directory: directory, repairs: stateRepair)
        }
    }

    /// Only schedulers that name the same state stand by for each other.
    private static func claim(_ folder: String) throws(StateError) {
        let lock: FileLock?
        do throws(PosixError) {
            try makePrivateDirectory(folder)
            lock = try FileLock(path: folder + "/cluster.lock")
        } catch {
            throw StateError(
                "cannot \(error). The state is kept in \(folder): give another folder with --state, or "
                    + "--no-state to keep nothing")
        }
        guard let lock else {
            throw StateError(
                "another scheduler runs with the state folder \(folder): stop it, connect to it, or give "
                    + "this one another --directory")
        }
        defaultFolderLock.withLock { $0 = lock }
    }
}
