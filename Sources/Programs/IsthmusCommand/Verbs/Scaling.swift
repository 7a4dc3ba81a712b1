internal import ArgumentParser
internal import Autoscaler
internal import LocalCluster
internal import Posix

/// `isthmus scaling`
struct Scaling: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Show what the autoscaler has decided and why, its forecast, and the money spent.")

    @Option(help: ArgumentHelp("Only check this file of pools; needs no cluster.", valueName: "file"))
    var check: String?
    @Flag(help: "Print JSON.") var json = false
    @OptionGroup var cluster: ControlOptions
    @OptionGroup var watch: WatchOptions

    private static let decisionsShown = 15

    func run() async throws {
        if let check {
            let address = ClusterPlaces.schedulerAddress(in: ClusterPlaces.defaultDirectory)
            let site = ScalingSite(program: try executablePath(), address: address, state: nil)
            let names = try ScalingOptions.read(check, site).pools.map(\.name)
            if json { return try JSONOutput.show(["pools": names]) }
            return try Screen.show("The file is valid. Pools: \(names.joined(separator: ", "))\n")
        }
        try await watch.repeating {
            let report = try await cluster.withCluster {
                try await $0.view("scaling", as: ScalingReport.self)
            }
            if json { return try JSONOutput.show(report) }
            try Screen.show(lines(report).joined(separator: "\n") + "\n")
        }
    }

    private func lines(_ report: ScalingReport) -> [String] {
        guard report.enabled else { return ["This scheduler starts no workers: give it --autoscale FILE."] }
        guard report.leader else { return ["This scheduler does not lead: ask the leader."] }
        let budget = report.budgetPerHour.map { " of a budget of \(figure($0))" } ?? ""
        let head =
            "Policy \(report.policy)\(report.dryRun ? ", dry run" : ""). Nodes cost "
            + "\(figure(report.costPerHour)) per hour\(budget); "
            + "this leader has spent \(figure(report.spent))."
        var pools = Table([
            .text("POOL"), .text("PROVIDER"), .text("SIZE"), .number("WANTED"), .number("SERVING"),
            .number("STARTING"), .number("LEAVING"), .number("START"), .number("SPENT"), .number("DEMAND"),
            .text("FORECAST"),
        ])
        for pool in report.pools {
            pools.add([
                pool.name, pool.provider, "\(pool.min)-\(pool.max)", "\(pool.wanted)",
                "\(pool.count("serving"))",
                "\(pool.count("starting"))", "\(pool.count("missing", "draining", "stopping"))",
                Pretty.duration(microseconds: pool.startUs), figure(pool.spent), figure(pool.demand),
                report.policy == "reactive" ? "off" : forecast(pool),
            ])
        }
        var decisions = Table([.text("TIME"), .text("POOL"), .text("DECISION"), .text("WHY")])
        for entry in report.decisions.prefix(Self.decisionsShown) {
            let nodes = entry.node ?? (entry.count > 0 ? Pretty.count(entry.count, "node") : "")
            decisions.add([
                Pretty.time(microseconds: entry.timeUs), entry.pool, "\(entry.action) \(nodes)",
                Pretty.escaped(entry.reason),
            ])
        }
        let reasons = report.pools.map { "\($0.name): \(Pretty.escaped($0.reason))" }
        let blocks = [[head], pools.lines, reasons] + (report.decisions.isEmpty ? [] : [decisions.lines])
        return Array(blocks.joined(separator: [""]))
    }

    private func forecast(_ pool: ScalingReport.Pool) -> String {
        guard let nodes = pool.forecast, let error = pool.forecastError else { return "learning" }
        return "\(figure(nodes)) (error \(Pretty.percent(error))\(pool.forecastUsed ? "" : ", not used"))"
    }

    private func figure(_ number: Double) -> String {
        let hundredths = Int((min(number, 1e15) * 100).rounded())
        return "\(hundredths / 100).\(hundredths / 10 % 10)\(hundredths % 10)"
    }
}
