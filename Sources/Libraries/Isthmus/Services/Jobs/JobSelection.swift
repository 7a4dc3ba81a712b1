public import FoundationEssentials
import TaskModel
import Wire

extension Client {
    /// Selects jobs, to list, retry, cancel or delete them. This does not ask the scheduler.
    ///
    ///     try await client.findJobs(state: .failed, function: "shop:invoice").retry()
    ///
    /// - Parameters:
    ///   - function: its name, with or without its module.
    ///   - since: only jobs that have ended since then, or that were enqueued since then and have not ended.
    ///   - error: a text that their error contains.
    public func findJobs(
        state: JobStatus.State? = nil, function: String? = nil, since: Date? = nil, error: String? = nil
    ) -> JobSelection {
        // A time beyond the range of the protocol selects all jobs or none.
        let time = since.map { min(max($0.timeIntervalSince1970, 0), 1e12) * 1e6 }
        let filter: ServiceArguments = [
            "state": state.map { .string($0.rawValue) }, "function": function.map { .string($0) },
            "since": time.map { .int(Int64(exactly: $0.rounded(.down)) ?? .max) },
            "error": error.map { .string($0) },
        ]
        return JobSelection(client: self, filter: filter.filter { $1 != nil }, function: function)
    }

    /// Selects the jobs that were enqueued with this key. This does not ask the scheduler.
    public func findJobs(state: JobStatus.State? = nil, key: String) -> JobSelection {
        let filter = findJobs(state: state).filter.merging(["key": .string(key)]) { $1 }
        return JobSelection(client: self, filter: filter, function: nil)
    }
}

/// What a request for many jobs has done.
public struct JobChanges: Sendable, Hashable {
    /// The number of jobs that were changed.
    public internal(set) var changed = 0
    /// The numbers of the jobs that could not be changed, by the reasons.
    public internal(set) var skipped: [String: Int] = [:]
}

/// The jobs that pass a filter. Each method looks at the jobs of that moment, and works through them in steps
/// between which the scheduler serves others.
public struct JobSelection: Sendable {
    private struct Page: Decodable {
        let jobs: [JobStatus]
        let next: Int64?
    }

    private struct Step: Decodable {
        let changed: Int
        let skipped: [String: Int]
        let until: Int64
        let next: Int64?
    }

    let client: Client
    let filter: ServiceArguments
    let function: String?
    /// The id of the only job; nil for all that pass the filter.
    var id: String?

    /// A page of the jobs, the latest first.
    ///
    /// - Parameters:
    ///   - limit: at most 1,000. A shorter page is the last one.
    ///   - last: the last job of the page before.
    public func list(limit: Int = 100, after last: JobStatus? = nil) async throws -> [JobStatus] {
        var (found, arguments) = ([JobStatus](), filter)
        arguments["before"] = last.map { .int($0.number) }
        while true {
            arguments["limit"] = NeutralValue(limit - found.count)
            let page: Page = try await ServiceEndpoint(client, "jobs", nil).call("list_page", arguments)
                .decoded()
            found += page.jobs
            guard let next = page.next, found.count < limit else { return found }
            arguments["before"] = .int(next)
        }
    }

    /// Runs the failed jobs again, with all their retries. Cancelled ones are included only if the selection
    /// names that state.
    ///
    /// - Parameters:
    ///   - anew: whether to drop their steps. Otherwise each job goes on at its failed step.
    ///   - force: whether to retry jobs and steps too that are not idempotent and have begun, and jobs that
    ///     have run steps since their failure.
    @discardableResult public func retry(anew: Bool = false, force: Bool = false) async throws -> JobChanges {
        try await change("retry", ["force": .bool(force), "anew": .bool(anew)])
    }

    /// Makes the jobs due that wait for a delay, a retry or the end of a snooze. They still wait for their
    /// rate, their limit and the end of a pause.
    @discardableResult public func runNow() async throws -> JobChanges { try await change("run_now") }

    /// Cancels the unfinished jobs; see ``ClusterJob/cancel(running:cleanUp:)``.
    @discardableResult public func cancel(running: Bool = true, cleanUp: Bool = true) async throws
        -> JobChanges
    {
        try await change("cancel_many", ["running": .bool(running), "cleanup": .bool(cleanUp)])
    }

    /// Deletes the finished jobs, with their arguments and results.
    @discardableResult public func delete() async throws -> JobChanges { try await change("delete") }

    /// Gives failed and unfinished jobs this function, with the present files and environment of this client.
    /// They keep their arguments and options, and a running job gets the function for its next attempt. If
    /// the selection names no function, it means this one.
    @discardableResult public func update(to function: TaskFunction) async throws -> JobChanges {
        let definition = try SharedDefinition(
            function, TaskOptions(), of: client.lease.session, isUpdate: true)
        return try await change("update", ["definition": .string(definition.name)], defining: definition)
    }

    /// The same for a Swift function.
    @discardableResult public func update<Signature>(to function: SwiftFunction<Signature>) async throws
        -> JobChanges
    {
        try await update(to: .swift(function.name))
    }

    /// The same for the function of a typed call. A job keeps its own arguments.
    @discardableResult public func update<Result>(to call: TaskCall<Result>) async throws -> JobChanges {
        try await update(to: call.function)
    }

    /// Starts no further attempt of the function's jobs, also of later ones, until ``resume()``. Returns
    /// false if they were paused already. The selection must name a function, and nothing else.
    @discardableResult public func pause() async throws -> Bool { try await ofFunction("pause") }

    /// Ends a pause. Returns false if there was none.
    @discardableResult public func resume() async throws -> Bool { try await ofFunction("resume") }

    private func ofFunction(_ verb: String) async throws -> Bool {
        guard let function, filter.count == 1 else {
            throw ServiceError(
                .invalid, "\(verb) concerns all jobs of a function: select by the function alone")
        }
        return try await ServiceEndpoint(client, "jobs", function).call(verb).decoded()
    }

    func change(_ verb: String, _ own: ServiceArguments = [:], defining definition: SharedDefinition? = nil)
        async throws -> JobChanges
    {
        let name = id ?? "all"
        let endpoint = try client.job(name).endpoint
        var (changes, arguments) = (JobChanges(), filter.merging(own) { $1 })
        arguments["many"] = .bool(id == nil)
        while true {
            let reply = try await endpoint.call(verb, arguments)
            if case .null = reply.value { throw ServiceError.unknownJob(name) }
            if let definition, case .bool = reply.value {
                try await endpoint.named(definition.name).call(
                    "define", definition.arguments, definition.values)
                continue
            }
            let step: Step = try reply.decoded()
            changes.changed += step.changed
            changes.skipped.merge(step.skipped, uniquingKeysWith: +)
            guard let next = step.next else { return changes }
            (arguments["after"], arguments["until"]) = (.int(next), .int(step.until))
        }
    }
}
