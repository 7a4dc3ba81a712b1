internal import ArgumentParser
internal import LocalCluster
internal import NodeCommands
internal import Posix
internal import TaskModel

@main
enum Program {
    static func main() async {
        #if DEBUG
            // The log of an embedded cluster is not shown, so its client says this.
            let words = CommandLine.arguments.dropFirst()
            if ["up", "scheduler", "worker"].contains(words.first), !words.contains("--embedded") {
                StandardStream.error.write(ProductVersion.quickBuildNotice)
            }
        #endif
        await CommandRunner<Verbs>.run()
    }
}

/// `isthmus-local`, which has the commands of `isthmus` that need neither gRPC nor NIO.
struct Verbs: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "isthmus-local",
        abstract: "The cluster of the quick build. Run `make build` for the whole `isthmus`.",
        version: "isthmus \(ProductVersion.text)",
        subcommands: [
            Up.self, Scheduler.self, Worker.self, Keys.self, Backup.self, Version.self, Other.self,
        ],
        defaultSubcommand: Other.self)
}

private let limitations = "The options --control-* and a state in Redis need the isthmus of `make build`."

struct Up: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Run a scheduler and a worker on this machine.", discussion: limitations)

    @OptionGroup var parts: LocalParts
    @OptionGroup(title: "Worker") var worker: WorkerOptions
    @Flag(help: "Stop at once when standard input ends, and remove the directory: for a client that owns it.")
    var embedded = false

    func run() async throws {
        try await parts.assembly(isEmbedded: embedded).run(with: worker, isEmbedded: embedded)
    }
}

struct Scheduler: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Run a scheduler; workers join it.", discussion: limitations)

    @OptionGroup var parts: LocalParts

    func run() async throws { try await parts.assembly(isEmbedded: false).runScheduler() }
}

/// Refuses the commands that only `isthmus` has.
struct Other: ParsableCommand {
    static let configuration = CommandConfiguration(shouldDisplay: false)

    @Argument(parsing: .allUnrecognized) var words: [String] = []

    func run() throws {
        guard let verb = words.first else { throw CleanExit.helpRequest(Verbs.self) }
        throw CommandFailure(missing: verb)
    }
}

extension CommandFailure {
    init(missing: String) {
        self.init(
            "\(missing) is not part of isthmus-local, the cluster of the quick build: check the spelling, "
                + "or run `make build` for the whole isthmus", code: .usage)
    }
}
