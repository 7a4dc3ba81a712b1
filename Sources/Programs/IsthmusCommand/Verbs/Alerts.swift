internal import ArgumentParser
internal import LocalCluster
internal import Monitor
internal import MonitorState

/// `isthmus alerts`
struct Alerts: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "List the rules for alerts and why they fire, or silence one.")

    @Option(help: ArgumentHelp("Send no messages for this rule for some time.", valueName: "rule"))
    var silence: String?
    @Option(
        name: .customLong("for"),
        help: ArgumentHelp("How long, such as 30m or 2d; 0 ends a silence. Default: 1h.", valueName: "time"))
    var span: String?
    @Option(
        help: ArgumentHelp("Only read this file and list its rules; needs no cluster.", valueName: "file"))
    var check: String?
    @Flag(help: "Print JSON.") var json = false
    @OptionGroup var cluster: ControlOptions
    @OptionGroup var watch: WatchOptions

    func validate() throws {
        if span != nil, silence == nil { throw ValidationError("--for needs --silence RULE") }
        if [silence != nil, check != nil, watch.watch].count(where: \.self) > 1 {
            throw ValidationError("--silence, --check and --watch exclude each other: give one")
        }
    }

    func run() async throws {
        if let check {
            return try show(AlertEngine(try MonitorOptions.read(check).settings, cluster: "").report(now: 0))
        }
        let (view, arguments) =
            silence.map { ("silence", ["rule": $0, "for": span ?? "1h"]) } ?? ("alerts", [:])
        try await watch.repeating {
            try show(
                try await cluster.withCluster { try await $0.view(view, arguments, as: AlertsReport.self) })
        }
    }

    private func show(_ report: AlertsReport) throws {
        if json { return try JSONOutput.show(report) }
        var table = Table([.text("RULE"), .text("SEVERITY"), .text("STATE"), .text("CONDITION")])
        var notes: [String] = []
        for rule in report.rules {
            let state = check != nil ? "" : rule.state == .noData ? "no data" : rule.state.rawValue
            let isSilenced = rule.silencedUntilUs > 0
            table.add([
                rule.name, rule.severity.rawValue, state + (isSilenced ? ", silenced" : ""), rule.condition,
            ])
            var lines = rule.why.isEmpty ? [] : [rule.why, rule.advice].filter { !$0.isEmpty }
            if isSilenced {
                lines.append("Silenced until \(Pretty.time(microseconds: rule.silencedUntilUs)).")
            }
            if !lines.isEmpty { notes += ["", rule.name] + lines.map { "  " + Pretty.escaped($0) } }
        }
        try Screen.show((table.lines + notes).joined(separator: "\n") + "\n")
    }
}
