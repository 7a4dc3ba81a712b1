internal import ArgumentParser
internal import LocalCluster

@main
enum Program {
    static func main() async { await CommandRunner<LocalUp>.run() }
}

/// `isthmus-local`, which clients start in a checkout where `isthmus` has not been built yet.
struct LocalUp: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "isthmus-local",
        abstract: "The embedded cluster of `make demo`. Run `make build` for the whole `isthmus`.",
        usage: "isthmus-local up --embedded")

    @OptionGroup(visibility: .hidden) var scheduler: SchedulerOptions
    @OptionGroup(visibility: .hidden) var worker: WorkerOptions
    @OptionGroup(visibility: .hidden) var store: StoreOptions
    @OptionGroup(visibility: .hidden) var log: LogOptions
    @Flag(help: .hidden) var embedded = false
    /// The verb, and whatever only `isthmus` knows.
    @Argument(parsing: .allUnrecognized, help: .hidden) var words: [String] = []

    private var missing: String? {
        guard words.first == "up" else { return words.first ?? "this command" }
        if words.count > 1 { return words[1] }
        if !scheduler.listen.isEmpty { return "--listen" }
        if scheduler.controlListen != nil { return "--control-listen" }
        return embedded ? nil : "up without --embedded"
    }

    func run() async throws {
        if let missing {
            throw CommandFailure(
                "\(missing) is not part of isthmus-local, the small cluster that `make demo` builds: "
                    + "run `make build`", code: .usage)
        }
        log.bootstrap(isEmbedded: true)
        try await Assembly(scheduler: scheduler, store: store, parts: NoParts())
            .run(with: worker, isEmbedded: true)
    }
}
