internal import ArgumentParser
internal import Inspection
internal import Isthmus
internal import LocalCluster
internal import Wire

/// `isthmus jobs show JOB`
struct ShowJob: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "show", abstract: "Show a job, its steps, and the errors of its attempts.")

    @Argument(help: "A job's id, as `isthmus jobs` prints it.") var job: String
    @Flag(help: "Show its arguments too. This needs a client's access, and a worker for pickled ones.")
    var arguments = false
    @Flag(help: "Print JSON, with its output.") var json = false
    @OptionGroup var cluster: ControlOptions
    @OptionGroup var connection: ClientOptions

    func validate() throws {
        try OptionChecks.text(job, "JOB", "the id of a job, as `isthmus jobs` prints it")
    }

    func run() async throws {
        let found = try await cluster.job(job)
        var call: JobArguments?
        if arguments { call = try await JobArguments.of([found], connection, cluster).first }
        let steps = found.number("steps") ?? 0 > 0 ? try await steps() : []
        if json {
            return try JSONOutput.show(
                ["job": found, "steps": steps, "arguments": call?.json] as JSONObject, keepsKeys: true)
        }
        try Screen.show(Self.story(of: found, arguments: call?.text) + Self.table(of: steps))
    }

    private func steps() async throws -> [ServiceRow] {
        var steps: [ServiceRow] = []
        var after: Int64? = 0
        while let from = after {
            let place = NeutralValue.map([NeutralPair(.string("after"), .int(from))])
            let page = ServiceRow(try await cluster.ask("jobs", "steps", job, arguments: place).result)
            steps += page.rows("steps")
            after = page.number("next")
        }
        return steps
    }

    /// Whether a job or a step waits for its due time.
    private static func isEarly(_ row: ServiceRow) -> Bool {
        row["state"] == "scheduled" || row["state"] == "retryable"
    }

    private static func table(of steps: [ServiceRow]) -> String {
        if steps.isEmpty { return "" }
        var table = Table([
            .text("STEP"), .text("FUNCTION"), .text("STATE"), .number("ATTEMPTS"), .text("STARTED"),
            .text("ENDED"), .text("ID"), .text("ERROR"),
        ])
        for step in steps {
            let end = isEarly(step) ? "due \(step.time("due"))" : step.time("ended")
            table.add([
                step["name"], step.flag("sleep") ? "(sleep)" : step["path"], step["state"], step["attempt"],
                step.time("enqueued"), end, step["id"], step["error"],
            ])
        }
        return "\n" + table.lines.map { $0 + "\n" }.joined()
    }

    /// Also the beginning of `isthmus explain JOB`.
    static func story(of job: ServiceRow, arguments: String? = nil) -> String {
        let (id, state) = (job["id"], job["state"])
        let phrases = ["failed": "has failed", "succeeded": "has succeeded", "cancelled": "was cancelled"]
        var lines = ["Job \(id) (\(job["path"])) \(phrases[state] ?? "is \(state)")"]
        let total = job["total"].isEmpty ? "" : " of \(job["total"])"
        let facts: [(String, String)] = [
            (state == "failed" ? "error" : "because", job["error"]), ("arguments", arguments ?? ""),
            ("key", job["key"]), ("limit", job["limit"]),
            ("enqueued", job.time("enqueued")), ("due", job.time("due")),
            ("ended", job.time("ended")), ("kept until", job.time("expires")), ("task", job["task"]),
            ("progress", job["done"].isEmpty ? "" : "\(job["done"])\(total) \(job["message"])"),
        ]
        lines += facts.filter { !$1.isEmpty }.map { "  \($0): \($1)" }
        lines += job.rows("errors").map { "  attempt \($0["attempt"]) at \($0.time("time")): \($0["error"])" }
        if state == "failed", job.flag("has_arguments") {
            lines.append(
                "  `isthmus output \(id)` shows its output, and `isthmus jobs retry \(id)` runs it again")
        } else if state == "failed" {
            lines.append("  it cannot be retried, because an earlier release has not kept its arguments")
        }
        if isEarly(job) {
            lines.append("  `isthmus jobs run-now \(id)` ends its wait")
        }
        return lines.map { $0 + "\n" }.joined()
    }
}

/// The arguments of a job. They may be secret, so they are read as a client, and not with a token.
struct JobArguments: Sendable {
    /// A busy or absent worker must not keep a person waiting.
    private static let patience = Duration.seconds(20)
    private static let jobsAtOnce = 500

    private var value: DynamicValue?
    private var pickled: String?
    private var problem: String?

    var text: String { Pretty.escaped(value?.description ?? pickled ?? "(\(problem ?? ""))") }
    var json: JSONObject { ["value": value, "text": pickled, "error": problem] }

    static func of(_ jobs: [ServiceRow], _ connection: ClientOptions, _ cluster: ControlOptions) async throws
        -> [JobArguments]
    {
        try await connection.withClient(of: cluster) { client in
            var all: [JobArguments] = []
            while all.count < jobs.count {
                let ids = jobs.dropFirst(all.count).prefix(jobsAtOnce).map { $0["id"] }
                for reading in ids.map({ id in Task { await read(client.job(id)) } }) {
                    all.append(await reading.value)
                }
            }
            return all
        }
    }

    private static func read(_ job: ClusterJob<DynamicValue>) async -> JobArguments {
        do {
            let shown = try await job.shownArguments(within: patience)
            if let text = shown.string { return JobArguments(pickled: text) }
            return JobArguments(value: try DynamicValue(shown))
        } catch let error as ServiceError {
            return JobArguments(problem: error.code == .invalid ? "not kept" : "\(error)")
        } catch {
            return JobArguments(problem: "no Python worker has read them: \(error)")
        }
    }
}
