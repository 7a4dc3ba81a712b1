internal import ArgumentParser
internal import Inspection
internal import LocalCluster
internal import Wire

/// `isthmus jobs list`
struct ListJobs: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "List the jobs, the latest first.",
        discussion: "Without a filter, it begins with the numbers of each function's jobs.")

    @OptionGroup var filter: JobFilterOptions
    @Flag(help: "Count all failed jobs by function and error, ignoring numbers other than an HTTP status.")
    var byError = false
    @Flag(help: "Show their arguments too. This needs a client's access, and a worker for pickled ones.")
    var arguments = false
    @Option(help: ArgumentHelp("The most jobs to list.", valueName: "count")) var limit = 30
    @Option(
        help: ArgumentHelp(
            "Go on where a listing has ended, with the number that it names.", valueName: "number"))
    var before: Int64?
    @Flag(help: "Print JSON.") var json = false
    @OptionGroup var cluster: ControlOptions
    @OptionGroup var connection: ClientOptions
    @OptionGroup var watch: WatchOptions

    /// The most jobs, and the most functions, that one reply has.
    static let rowsPerCall = 1_000
    private static let textWidth = 100

    func validate() throws {
        if limit < 1 { throw ValidationError("--limit \(limit): give a number of at least 1") }
        if byError, arguments || before != nil || (filter.state ?? .failed) != .failed {
            throw ValidationError(
                "--by-error counts all failed jobs: leave out --arguments, --before and --state")
        }
    }

    func run() async throws {
        try await watch.repeating { if byError { try await showErrors() } else { try await showJobs() } }
    }

    /// Returns where the next page begins, if there may be one.
    private func scan(_ filter: JobFilterOptions, most: Int, _ take: (ServiceRow) -> Void) async throws
        -> Int64?
    {
        var (before, count) = (self.before, 0)
        repeat {
            let own: [String: NeutralValue?] = [
                "limit": NeutralValue(min(most - count, Self.rowsPerCall)),
                "before": before.map { NeutralValue.int($0) },
            ]
            let reply = try await cluster.ask("jobs", "list_page", "", arguments: filter.arguments(own))
            let jobs = ServiceRow(reply.result).rows("jobs")
            for job in jobs { take(job) }
            (before, count) = (ServiceRow(reply.result).number("next"), count + jobs.count)
        } while before != nil && count < most
        return before
    }

    private func showJobs() async throws {
        var jobs: [ServiceRow] = []
        let next = try await scan(filter, most: limit) { jobs.append($0) }
        let all = ServiceRow.all(in: try await cluster.ask("jobs", "list_functions", "").result)
        var functionCount = Int64(all.count)
        if all.count >= Self.rowsPerCall {
            let totals = ServiceRow.all(in: try await cluster.ask("jobs", "list_totals", "").result)
            functionCount = max(functionCount, totals.first?.number("functions") ?? 0)
        }
        var calls: [JobArguments] = []
        if arguments { calls = try await JobArguments.of(jobs, connection, cluster) }
        if json {
            let byID = Dictionary(zip(jobs.map { $0["id"] }, calls.map(\.json))) { first, _ in first }
            let report: JSONObject = [
                "functions": all, "jobs": jobs, "arguments": arguments ? byID : nil, "next_page": next,
                "function_count": functionCount,
            ]
            return try JSONOutput.show(report, keepsKeys: true)
        }
        var columns: [Table.Column] = [
            .text("JOB"), .text("STATE"), .text("FUNCTION"), .number("ATTEMPT"), .text("DUE"), .text("ENDED"),
        ]
        let hasKeys = jobs.contains { !$0["key"].isEmpty }
        if hasKeys { columns.append(.text("KEY")) }
        if arguments { columns.append(.text("ARGUMENTS")) }
        var table = Table(columns + [.text("ERROR")])
        for (place, job) in jobs.enumerated() {
            var cells = [
                job["id"], job["state"], job["path"], job["attempt"], job.time("due"), job.time("ended"),
            ]
            if hasKeys { cells.append(Self.shortened(job["key"])) }
            if arguments { cells.append(Self.shortened(calls[place].text)) }
            table.add(cells + [Self.shortened(job["error"])])
        }
        let tables = filter.isEmpty && before == nil ? [Self.table(of: all), table] : [table]
        try Table.show(tables, or: filter.isEmpty ? "there is no job" : "no job passes the filter")
        if tables.count > 1, functionCount > Int64(all.count) {
            try Screen.show("\nonly \(all.count) of \(functionCount) functions are shown: use --function\n")
        }
        if let next { try Screen.show("\nthere may be more: add --before \(next), or raise --limit\n") }
    }

    private static func table(of functions: [ServiceRow]) -> Table {
        let states = JobFilterOptions.State.allCases.map(\.rawValue)
        var table = Table([.text("FUNCTION")] + states.map { .number($0.uppercased()) } + [.text("PAUSED")])
        for row in functions {
            table.add([row["name"]] + states.map { row[$0] } + [row.flag("paused") ? "yes" : ""])
        }
        return table
    }

    private func showErrors() async throws {
        var (failed, groups) = (filter, [[String]: (count: Int, example: ServiceRow)]())
        failed.state = .failed
        _ = try await scan(failed, most: .max) { job in
            groups[[job["path"], job["error_group"]], default: (0, job)].count += 1
        }
        let ordered = groups.values.sorted { ($0.count, $0.example["id"]) > ($1.count, $1.example["id"]) }
        if json {
            let rows: [JSONObject] = ordered.map { ["count": $0.count, "example": $0.example] }
            return try JSONOutput.show(["errors": rows])
        }
        var table = Table([
            .number("JOBS"), .text("FUNCTION"), .text("FOR EXAMPLE"), .text("GROUP"), .text("ERROR"),
        ])
        for (count, job) in ordered.prefix(limit) {
            table.add(["\(count)", job["path"], job["id"], job["error_group"], Self.shortened(job["error"])])
        }
        try Table.show([table], or: "no failed job passes the filter")
        if ordered.count > limit { try Screen.show("\nthere are \(ordered.count) errors: raise --limit\n") }
    }

    private static func shortened(_ text: String) -> String {
        text.count > textWidth ? text.prefix(textWidth - 1) + "…" : text
    }
}
