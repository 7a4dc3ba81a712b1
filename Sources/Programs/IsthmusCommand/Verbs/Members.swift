internal import ArgumentParser
internal import LocalCluster
internal import Membership

/// `isthmus members`
struct Members: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "List the schedulers and workers that gossip: who is alive, suspected or gone.")

    @Flag(help: "Print JSON.") var json = false
    @OptionGroup var cluster: ControlOptions
    @OptionGroup var watch: WatchOptions

    func run() async throws {
        try await watch.repeating {
            let report = try await cluster.withCluster {
                try await $0.view("members", as: MembersReport.self)
            }
            try json ? JSONOutput.show(report) : show(report)
        }
    }

    private func show(_ report: MembersReport) throws {
        var table = Table([
            .text("NAME"), .text("ROLE"), .text("STATE"), .number("FOR"), .text("GOSSIP"), .text("VERSION"),
            .text("OFFER"),
        ])
        for member in report.members {
            table.add([
                member.name, member.role, member.state + (member.withheld ? ", gets no tasks" : ""),
                Pretty.duration(microseconds: member.stateUs), member.gossip, member.version,
                member.offer + member.addresses.joined(separator: ","),
            ])
        }
        try Table.show(
            [table],
            or: "this scheduler does not gossip; that needs --listen and a gossip key (`isthmus keys --help`)"
        )
        let drops = report.dropped.filter { $0.value > 0 }.sorted(by: <).map { "\($1) \($0)" }
        if !drops.isEmpty { try Screen.show("\nDropped packets: \(drops.joined(separator: ", ")).\n") }
    }
}
