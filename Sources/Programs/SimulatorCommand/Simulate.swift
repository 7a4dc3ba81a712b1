internal import ArgumentParser
internal import FoundationEssentials
internal import Posix
internal import Simulation
internal import TaskModel

/// `isthmus simulate`
struct Simulate: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "isthmus simulate",
        abstract: "Run the real cores under simulated faults, from a seed.",
        discussion: """
            Scheduler, workers and clients over a virtual network, clock and store, in one thread: first \
            anything may go wrong, then everything is healed and must end. The same seed gives the same run. \
            A broken promise ends it with exit code 1 and the story of the task concerned; with --seeds, a \
            fault or action that never came up does too.
            """,
        version: "isthmus \(ProductVersion.text)")

    @Option(parsing: .unconditional, help: "Seed of the first run.") var seed: UInt64 = 1
    @Option(parsing: .unconditional, help: "Runs, with one seed after the other.") var seeds: UInt64 = 1
    @Option(parsing: .unconditional, help: "Workers; up to 8 is a most from which each seed draws.")
    var nodes = 5
    @Option(help: "none, light or heavy.") var faults = FaultLevel.heavy
    @Option(
        parsing: .unconditional,
        help: "Events before everything is healed (default: by the number of nodes).")
    var steps: Int?
    @Option(help: ArgumentHelp("Write everything that happens in the (last) run here.", valueName: "file"))
    var trace: String?
    @Flag(help: "Simulate large values instead: stores, transfers, spilling and lineage.") var objects = false
    @Flag(help: "Simulate failovers instead: several schedulers, one store, and peers that return.")
    var failover = false
    @Flag(help: "Simulate services instead: queues, topics, locks, counters and schedules, with failovers.")
    var services = false
    @Flag(help: "Simulate shared executors instead: actors, threads and coroutines, with failovers.")
    var actors = false
    @Option(help: "Printed with a failure: which build this is.") var commit = ProductVersion.text

    func validate() throws {
        guard (1...50_000).contains(nodes) else {
            throw ValidationError("--nodes \(nodes): it is 1 to 50000")
        }
        guard seeds >= 1 else { throw ValidationError("--seeds \(seeds): it begins at 1") }
        if let steps, steps < 1 { throw ValidationError("--steps \(steps): it begins at 1") }
        if objects, steps != nil { throw ValidationError("--steps: a run with --objects has no such length") }
        if failover, objects || steps != nil {
            throw ValidationError("--failover: it goes with neither --objects nor --steps")
        }
        if services, objects || failover || steps != nil {
            throw ValidationError("--services: it goes with none of --objects, --failover and --steps")
        }
        if actors, services || objects || failover || steps != nil {
            throw ValidationError(
                "--actors: it goes with none of --services, --objects, --failover and --steps")
        }
        if let trace, trace.allSatisfy(\.isWhitespace) {
            throw ValidationError("--trace \"\(trace)\" is empty: give a file")
        }
    }

    func run() throws {
        SeedOnTrap.install()
        if let trace, !FileManager.default.createFile(atPath: trace, contents: nil) {
            throw SimulationFailure("--trace \(trace): the file cannot be written")
        }
        if let world { return try run(world) }
        let begun = MonotonicClock.now
        var campaign = Campaign()
        for number in 0..<seeds {
            let options = SimulationOptions(seed: seed &+ number, nodes: nodes, faults: faults, steps: steps)
            unsafe SeedOnTrap.current = options.seed
            let result = Simulator.run(options)
            guard campaign.add(result) else {
                try writeTrace(options)
                try show(result.report(commit: commit) + "\n")
                throw SimulationFailure("seed \(options.seed) breaks a promise")
            }
        }
        try writeTrace(
            SimulationOptions(seed: seed &+ (seeds - 1), nodes: nodes, faults: faults, steps: steps))
        try report(campaign, took: MonotonicClock.now - begun)
    }

    private var world: (any WorldCampaign.Type)? {
        if actors { return SharingCampaign.self }
        if services { return ServiceCampaign.self }
        if failover { return FailoverCampaign.self }
        return objects ? ObjectCampaign.self : nil
    }

    private func run(_ world: any WorldCampaign.Type) throws {
        let begun = MonotonicClock.now
        var campaign = world.init()
        for number in 0..<seeds {
            let options = SimulationOptions(seed: seed &+ number, nodes: nodes, faults: faults)
            unsafe SeedOnTrap.current = options.seed
            let failure = campaign.run(options, commit: commit)
            if failure != nil || number == seeds - 1 { try writeTrace(options) }
            guard let failure else { continue }
            try show(failure + "\n")
            throw SimulationFailure("seed \(options.seed) breaks a promise")
        }
        let milliseconds = (MonotonicClock.now - begun).nanoseconds / 1_000_000
        let counts = campaign.table.map { "\($0.name) \($0.count)" }.joined(separator: ", ")
        try show(
            "\(campaign.seeds) seeds, \(campaign.steps) steps, \(campaign.tasks) tasks in "
                + "\(milliseconds) ms: every promise kept\ntrace hash: \(campaign.traceHashText)\n"
                + "situations: \(counts)\n")
        let missing = campaign.missing(faults)
        if !missing.isEmpty { throw SimulationFailure("never came up: \(missing.joined(separator: ", "))") }
    }

    private func report(_ campaign: Campaign, took: Interval) throws {
        let milliseconds = max(1, took.nanoseconds / 1_000_000)
        let rate = Int64(campaign.seeds) * 10_000 / milliseconds
        var lines = [
            "\(campaign.seeds) seeds, \(campaign.steps) steps, \(campaign.tasks) tasks in "
                + "\(milliseconds) ms: \(rate / 10).\(rate % 10) seeds/s, every promise kept",
            "trace hash: \(campaign.traceHashText)",
        ]
        for (group, counts) in campaign.coverage.table {
            lines.append("\(group): " + counts.map { "\($0.name) \($0.count)" }.joined(separator: ", "))
        }
        try show(lines.joined(separator: "\n") + "\n")
        let missing = campaign.coverage.missing(faults)
        // A single seed disables some faults and actions. A large campaign must cover all of them.
        if campaign.isLarge, !missing.isEmpty {
            throw SimulationFailure("never came up: \(missing.joined(separator: ", "))")
        }
    }

    private func show(_ text: String) throws(PosixError) {
        try StandardStream.output.write(Array(text.utf8), until: .distantFuture)
    }

    private func writeTrace(_ options: SimulationOptions) throws {
        guard let trace else { return }
        let story = world?.story(options) ?? Simulator.story(options, of: nil)
        let text = story.joined(separator: "\n") + "\n"
        guard FileManager.default.createFile(atPath: trace, contents: Data(text.utf8)) else {
            throw SimulationFailure("the trace cannot be written to \(trace)")
        }
    }
}

extension FaultLevel: ExpressibleByArgument {}
