internal import ArgumentParser
internal import LocalCluster
internal import Monitor
internal import SettingsFile

struct MonitorOptions: ParsableArguments {
    @Option(help: ArgumentHelp("TOML file with rules for alerts, and their receivers.", valueName: "file"))
    var alerts: String?

    func validate() throws { try OptionChecks.text(alerts, "--alerts", "a TOML file") }

    func alertsFile() throws -> AlertsFile { try alerts.map(Self.read) ?? AlertsFile() }

    static func read(_ path: String) throws -> AlertsFile {
        do throws(SettingsError) {
            return try AlertsFile(path: path)
        } catch {
            throw CommandFailure(Pretty.escaped("\(error)"), code: .usage)
        }
    }
}
