internal import ArgumentParser
internal import Inspection
internal import LocalCluster
internal import SchedulerServer
internal import TaskModel
internal import Wire

/// `isthmus stack TASK`
struct Stack: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Show what a running task is doing: its Python call stack.",
        discussion: """
            For an actor, it shows the running calls. For a Swift function or a command, it describes the \
            processes. The task is not interrupted, and no values of variables are shown.
            """)

    @OptionGroup var cluster: ControlOptions
    @Flag(help: "Print JSON.") var json = false
    @Argument(help: "The id of a task or a job, as `isthmus tasks` or `isthmus jobs` prints it.") var task:
        String

    func run() async throws {
        let job = try await cluster.job(ifNamed: task)
        if let job, job["state"] != "running" {
            throw CommandFailure("the job \(task) has no stack, because its state is \(job["state"])")
        }
        let task = job?.text("task") ?? task
        let report = try await cluster.withCluster {
            try await $0.view("stack", ["id": task], as: StackReport.self)
        }
        if json { return try JSONOutput.show(report) }
        let lines = report.stack.split(separator: "\n")
        try Screen.show(lines.map { Pretty.harmless(String($0)) + "\n" }.joined())
    }
}

/// The view `stack`, and the output of `--json`.
struct StackReport: Codable, Sendable {
    let stack: String

    static func view(of control: SchedulerControl) -> View {
        view { try await control.call($0, verb: $1, name: $2) }
    }

    /// - Parameter call: takes a service, a verb and a name, and returns the value of the reply.
    static func view(call: @escaping @Sendable (String, String, String) async throws -> NeutralValue) -> View
    {
        View("stack", parameters: ["id"]) { arguments in
            let text = try arguments.text("id")
            guard let id = TaskID(text) else {
                throw ViewFailure(
                    .invalid, "\"\(text.prefix(80))\" is no task's id; `isthmus tasks` lists them")
            }
            let reply = try await call(DebugMessage.service, "stack", "\(id)")
            guard let stack = reply.string else {
                throw ViewFailure(.notFound, reply["message"]?.string ?? "")
            }
            return StackReport(stack: stack)
        }
    }
}
