internal import ArgumentParser
internal import FoundationEssentials
internal import Posix
internal import Simulation
internal import TaskModel

/// `isthmus simulate`
struct Simulate: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "isthmus simulate",
        abstract: "Run real schedulers and workers under simulated faults, from a seed.",
        discussion: """
            Scheduler, workers and clients over a virtual network, clock and store, in one thread: first \
            anything may go wrong, then everything is healed and must end. The same seed gives the same run. \
            A broken promise ends it with exit code 1 and the story of the task concerned; with 3,000 seeds \
            or more, a fault or action that never came up does too. The workloads that are named share one \
            cluster.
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
    @Flag(help: "Run graphs and chains with all options of tasks. This is the default workload.")
    var tasks = false
    @Flag(help: "Run large values: stores, transfers, spilling and lineage.") var objects = false
    @Flag(help: "Run durable sessions and batches, while one leader after the other fails.")
    var failover = false
    @Flag(help: "Run queues, topics, locks, counters, schedules and jobs, with failovers.")
    var services = false
    @Flag(help: "Run actors, direct calls and pools of coroutines, with failovers.") var actors = false
    @Flag(help: "Run all five workloads in one cluster.") var all = false
    @Option(help: "Printed with a failure: which build this is.") var commit = ProductVersion.text

    func validate() throws {
        guard (1...50_000).contains(nodes) else {
            throw ValidationError("--nodes \(nodes): it is 1 to 50000")
        }
        guard seeds >= 1 else { throw ValidationError("--seeds \(seeds): it begins at 1") }
        if let steps, steps < 1 { throw ValidationError("--steps \(steps): it begins at 1") }
        if steps != nil, workloads != [.tasks] {
            throw ValidationError("--steps: only a run of tasks alone has such a length; leave it out")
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
        let begun = MonotonicClock.now
        var campaign = Campaign()
        for number in 0..<seeds {
            let options = options(ofRun: number)
            unsafe SeedOnTrap.current = options.seed
            let result = Simulator.run(options)
            guard campaign.add(result) else {
                try writeTrace(options)
                try show(result.report(commit: commit) + "\n")
                throw SimulationFailure("seed \(options.seed) breaks a promise")
            }
        }
        try writeTrace(options(ofRun: seeds - 1))
        try report(campaign, took: MonotonicClock.now - begun)
    }

    private var workloads: Set<WorkloadName> {
        let flags: [WorkloadName: Bool] = [
            .tasks: tasks, .objects: objects, .failover: failover, .services: services, .actors: actors,
        ]
        let chosen = flags.filter { all || $0.value }.keys
        return chosen.isEmpty ? [.tasks] : Set(chosen)
    }

    private func options(ofRun number: UInt64) -> SimulationOptions {
        SimulationOptions(
            seed: seed &+ number, nodes: nodes, faults: faults, workloads: workloads, steps: steps)
    }

    private func report(_ campaign: Campaign, took: Interval) throws {
        let milliseconds = max(1, took.nanoseconds / 1_000_000)
        let rate = Int64(campaign.seeds) * 10_000 / milliseconds
        let speed =
            rate > 0
            ? "\(rate / 10).\(rate % 10) seeds/s" : "\(milliseconds / 1_000 / Int64(campaign.seeds)) s/seed"
        var lines = [
            "\(campaign.seeds) seeds, \(campaign.steps) steps, \(campaign.tasks) tasks in "
                + "\(milliseconds) ms: \(speed), every promise kept",
            "trace hash: \(campaign.traceHashText)",
        ]
        for (group, counts) in campaign.coverage.table(of: workloads) {
            lines.append("\(group): " + counts.map { "\($0.name) \($0.count)" }.joined(separator: ", "))
        }
        try show(lines.joined(separator: "\n") + "\n")
        guard workloads.count == 1, let workload = workloads.first else { return }
        let missing = campaign.coverage.missing(faults, of: workload)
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
        let story = Simulator.story(options, of: nil)
        let text = story.joined(separator: "\n") + "\n"
        guard FileManager.default.createFile(atPath: trace, contents: Data(text.utf8)) else {
            throw SimulationFailure("the trace cannot be written to \(trace)")
        }
    }
}

extension FaultLevel: ExpressibleByArgument {}
