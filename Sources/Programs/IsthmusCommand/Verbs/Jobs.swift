internal import ArgumentParser
internal import Inspection
internal import LocalCluster
internal import SettingsFile
internal import TaskModel
internal import Wire

/// `isthmus jobs`
struct Jobs: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "List the jobs, and show, retry, run, cancel, delete or pause them.",
        discussion: """
            isthmus jobs --state failed --function shop:invoice --since 12h
            isthmus jobs retry --state failed --function shop:invoice

            Times are shown in UTC.
            """,
        subcommands: [
            ListJobs.self, ShowJob.self, RetryJobs.self, RunJobsNow.self, CancelJobs.self, DeleteJobs.self,
            PauseJobs.self, ResumeJobs.self,
        ], defaultSubcommand: ListJobs.self)
}

/// The options that select jobs.
struct JobFilterOptions: ParsableArguments {
    enum State: String, ExpressibleByArgument, CaseIterable {
        case scheduled, retryable, waiting, running, succeeded, failed, cancelled
    }

    @Option(help: "Only jobs in this state.") var state: State?
    @Option(help: ArgumentHelp("Only jobs of this function, with or without its module.", valueName: "name"))
    var function: String?
    @Option(
        help: ArgumentHelp(
            "Only jobs that ended within this time, such as 12h, or that were enqueued within it and have "
                + "not ended.", valueName: "duration"))
    var since: String?
    @Option(help: ArgumentHelp("Only jobs whose error contains this.", valueName: "text"))
    var error: String?
    @Option(help: ArgumentHelp("Only jobs with an error of this group of --by-error.", valueName: "group"))
    var errorGroup: String?
    @Option(help: "Only jobs with this key.") var key: String?
    @Option(
        help: ArgumentHelp(
            "Only jobs with this id or key, or whose error contains this, as in the dashboard.",
            valueName: "text"))
    var search: String?

    func validate() throws {
        try OptionChecks.text(function, "--function", "a function, as `isthmus jobs` prints it")
        try OptionChecks.text(error, "--error", "a part of an error, as `isthmus jobs --by-error` prints it")
        try OptionChecks.text(errorGroup, "--error-group", "a group, as `isthmus jobs --by-error` prints it")
        try OptionChecks.text(key, "--key", "the key of a job")
        try OptionChecks.text(search, "--search", "an id, a key or a part of an error")
        if let since, Interval(typed: since) == nil {
            throw ValidationError("--since \(OptionChecks.quoted(since)): give \(Interval.typedForms)")
        }
    }

    var isEmpty: Bool {
        state == nil && [function, since, error, errorGroup, key, search].allSatisfy { $0 == nil }
    }

    /// - Parameter own: the other arguments of the verb.
    func arguments(_ own: [String: NeutralValue?] = [:]) -> NeutralValue {
        var all = own
        all["state"] = state.map { NeutralValue.string($0.rawValue) }
        all["function"] = function.map { NeutralValue.string($0) }
        all["error"] = error.map { NeutralValue.string($0) }
        all["error_group"] = errorGroup.map { NeutralValue.string($0) }
        all["key"] = key.map { NeutralValue.string($0) }
        all["search"] = search.map { NeutralValue.string($0) }
        all["within_us"] = since.flatMap { Interval(typed: $0) }.map {
            NeutralValue.int($0.nanoseconds / 1_000)
        }
        return .map(all.compactMap { name, value in value.map { NeutralPair(.string(name), $0) } })
    }
}

extension ControlOptions {
    /// The answer of the verb `show`.
    func job(_ id: String) async throws -> ServiceRow {
        let reply = try await ask("jobs", "show", id).result
        guard reply != .null else { throw CommandFailure(CommandFailure.unknownJobText(id)) }
        return ServiceRow(reply)
    }

    /// Nil unless the text has the form of a job's id. That of a task has a hyphen.
    func job(ifNamed text: String) async throws -> ServiceRow? {
        guard text.utf8.count == 32, text.allSatisfy(\.isHexDigit) else { return nil }
        return try await job(text)
    }
}

extension CommandFailure {
    static func unknownJobText(_ id: String) -> String {
        "there is no job \(OptionChecks.quoted(id)); `isthmus jobs` lists them"
    }
}
