internal import ArgumentParser
internal import Isthmus
internal import LocalCluster
internal import Wire

/// `isthmus restart-executors`
struct RestartExecutors: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Replace all executors, so that new code counts.",
        discussion: """
            Tasks that start afterwards run in new processes, also those of served queues and schedules. \
            Running tasks finish. Actors keep their processes and their code.
            """)

    @OptionGroup var cluster: ControlOptions
    @Flag(help: "Print JSON.") var json = false

    func run() async throws {
        let report = try await cluster.ask("executors", "restart", "all").result.decoded(
            as: RestartReport.self)
        if json { return try JSONOutput.show(report) }
        var text = "workers: \(report.workers)\nexecutors that are replaced: \(report.executors)\n"
        if report.actors > 0 {
            text += "actors that keep their code until they are created again: \(report.actors)\n"
        }
        for name in report.silent.map({ Pretty.escaped($0) }) {
            text += "worker \(name) has not answered; it replaces its executors when it is back\n"
        }
        for name in report.skipped.map({ Pretty.escaped($0) }) {
            text += "worker \(name) is of another engine; restart its processes yourself\n"
        }
        try Screen.show(text)
    }
}
