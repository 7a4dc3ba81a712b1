internal import ArgumentParser
internal import ControlAPI
internal import ControlServer
internal import Inspection
internal import LocalCluster
internal import Posix
internal import SchedulerServer

/// `isthmus tasks`
struct Tasks: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "List tasks, unfinished ones first.",
        discussion: "Ended tasks are known until 10,000 others have ended after them.")

    enum Order: String, ExpressibleByArgument, CaseIterable {
        case ran, age, attempt, name

        func precedes(_ left: Isthmus_Control_V1_TaskSummary, _ right: Isthmus_Control_V1_TaskSummary) -> Bool
        {
            switch self {
            case .ran: left.ranUs > right.ranUs
            case .age: left.ageUs > right.ageUs
            case .attempt: left.attempt > right.attempt
            case .name: left.name < right.name
            }
        }
    }

    @OptionGroup var cluster: ControlOptions
    @Flag(help: "Print JSON.") var json = false
    @OptionGroup var watch: WatchOptions
    @Option(help: "Only tasks in this state; may be repeated.") var state: [TaskState] = []
    @Option(help: "Only tasks of this client (an id from `isthmus nodes`).") var client: String?
    @Option(help: "Only tasks whose latest attempt is on this worker (an id).") var worker: String?
    @Flag(help: "Only tasks of the batches and clients of this user on this machine.") var mine = false
    @Option(parsing: .unconditional, help: "At most this many.") var limit = 50
    @Option(help: "Sort all known tasks by this column, with the largest numbers first.") var sort: Order?
    @OptionGroup(title: "For --mine") var connection: ClientOptions

    /// More than a scheduler can store.
    private static let limitMax = 100_000_000

    func validate() throws {
        guard (1...Self.limitMax).contains(limit) else {
            throw ValidationError("--limit \(limit): it must be at least 1 and at most \(Self.limitMax)")
        }
        if mine, client != nil { throw ValidationError("--mine and --client exclude each other: give one") }
        if !mine, connection.scheduler != nil {
            throw ValidationError("--scheduler is for --mine; choose the cluster with --control")
        }
        try OptionChecks.text(client, "--client", "the id of a client, as `isthmus nodes` prints it")
        try OptionChecks.text(worker, "--worker", "the id of a worker, as `isthmus nodes` prints it")
    }

    func run() async throws { try await watch.repeating(list) }

    private func list() async throws {
        var request = Isthmus_Control_V1_ListTasksRequest()
        request.filter.states = state.map { .init($0) }
        request.filter.worker = worker ?? ""
        let (limit, sort) = (limit, sort)
        let clients = mine ? try await OwnSessions.ids(cluster, connection) : [client ?? ""]
        let (tasks, more) = try await cluster.withCluster { [request] calls in
            var request = request
            var (all, more) = ([Isthmus_Control_V1_TaskSummary](), false)
            for client in clients {
                request.filter.client = client
                let found = try await Self.pages(
                    request, limit: sort == nil ? limit : Self.limitMax, of: calls)
                all += found.tasks
                more = more || found.more
            }
            var ordered = all.filter { $0.state != .ended } + all.filter { $0.state == .ended }
            if let sort { ordered.sort(by: sort.precedes) }
            return (Array(ordered.prefix(limit)), more || all.count > limit)
        }
        if json { return try JSONOutput.show(["tasks": tasks.map(\.json), "more": more] as JSONObject) }
        try show(tasks)
        if more {
            StandardStream.error.write("There are more than \(limit) tasks; see them with --limit.\n")
        }
    }

    /// Requests one task more than the limit, because a full last page does not show whether more tasks
    /// follow.
    private static func pages(
        _ first: Isthmus_Control_V1_ListTasksRequest, limit: Int, of cluster: ClusterCalls
    ) async throws -> (tasks: [Isthmus_Control_V1_TaskSummary], more: Bool) {
        var request = first
        var tasks: [Isthmus_Control_V1_TaskSummary] = []
        repeat {
            request.pageSize = UInt32(clamping: limit + 1 - tasks.count)
            let page = try await cluster.calls.listTasks(
                request, metadata: cluster.metadata, options: cluster.options)
            tasks += page.tasks
            request.pageToken = page.nextPageToken
        } while tasks.count <= limit && !request.pageToken.isEmpty
        return (Array(tasks.prefix(limit)), tasks.count > limit)
    }

    private func show(_ tasks: [Isthmus_Control_V1_TaskSummary]) throws {
        if tasks.isEmpty {
            try Screen.show("no known task matches\n")
            return
        }
        var table = Table([
            .text("TASK"), .text("STATE"), .text("NAME"), .number("AGE"), .number("ATTEMPT"), .text("WORKER"),
            .number("RAN"), .text("ENDED WITH"),
        ])
        for task in tasks {
            table.add([
                task.task, task.state.text, task.name, Pretty.duration(microseconds: task.ageUs),
                "\(task.attempt)", task.workerName.nonEmpty ?? task.worker,
                task.hasRanUs ? Pretty.duration(microseconds: task.ranUs) : "",
                [task.status, task.reason].filter { !$0.isEmpty }.joined(separator: ": "),
            ])
        }
        try table.show()
    }
}

extension TaskState: ExpressibleByArgument {}
