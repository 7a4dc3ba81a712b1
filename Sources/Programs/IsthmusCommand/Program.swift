internal import ArgumentParser
internal import LocalCluster
internal import NodeCommands
internal import TaskModel

@main
enum Program {
    static func main() async {
        if CommandLine.arguments.dropFirst().starts(with: ["up", "--embedded"]) {
            await CommandRunner<OnlyUp>.run()
        } else {
            await CommandRunner<Verbs>.run()
        }
    }
}

/// The parser takes milliseconds to look at all subcommands, and a client would wait for that.
struct OnlyUp: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "isthmus", version: "isthmus \(ProductVersion.text)", subcommands: [Up.self])
}

/// The program itself, without a subcommand.
struct Verbs: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "isthmus",
        abstract: "A compute bridge between Swift and Python.",
        discussion: """
            Start a cluster on this machine with `isthmus up`, look at it with `isthmus status`.

            Exit codes: 0 done, 1 failed, 2 wrong command line, 3 no cluster found.
            Completions: `isthmus --generate-completion-script bash` (or zsh, fish).
            """,
        version: "isthmus \(ProductVersion.text)",
        groupedSubcommands: [
            CommandGroup(
                name: "Running a cluster:",
                subcommands: [Up.self, Scheduler.self, Worker.self, Keys.self, Backup.self]),
            CommandGroup(
                name: "Looking at it:",
                subcommands: [
                    Status.self, Top.self, Alerts.self, Timeline.self, Nodes.self, Backends.self, Tasks.self,
                    Members.self, Explain.self, Stack.self, Output.self,
                    Jobs.self, Results.self, Actors.self, Queues.self, Locks.self, Schedules.self,
                    Caches.self,
                    Scaling.self, Doctor.self,
                ]),
            CommandGroup(
                name: "Acting on it:",
                subcommands: [Run.self, Cancel.self, Drain.self, RestartExecutors.self]
            ),
            CommandGroup(name: "Other:", subcommands: [Bindings.self, Simulate.self, Version.self]),
        ])
}
