// A batch is a name under which the scheduler keeps tasks and results without their client. Another client
// reads them through tasks of its own, which are attached to them. See "Batches" in
// docs/internals/wire-protocol.md.

public import FoundationEssentials
import Posix
package import TaskModel
package import Wire

/// Tasks and results that the scheduler keeps under a name.
public struct Batch: Sendable, Hashable {
    /// What `Client.attach` and `Client.forget` take.
    public let name: String
    /// The user of the first client that had this name.
    public let user: String
    /// The machine of that client.
    public let host: String
    /// When that client connected.
    public let opened: Date
    /// The number of clients that have had this name.
    public let sessions: Int
    /// Whether one of them is connected now.
    public let isConnected: Bool
    /// The number of tasks that have not ended.
    public let unfinished: Int
    /// The number of tasks that have ended, and whose results are kept.
    public let finished: Int
    /// The number of those results that nobody has fetched.
    public let unfetched: Int
    /// The size of the results.
    public let bytes: Int

    /// One for each name among the sessions, in the order of their first sessions.
    package static func all(of sessions: [BatchSession]) -> [Batch] {
        var groups = Dictionary(grouping: sessions, by: \.name)
        return sessions.compactMap { first in
            guard let group = groups.removeValue(forKey: first.name) else { return nil }
            func sum(_ count: (BatchSession) -> Int) -> Int { group.reduce(0) { $0 + count($1) } }
            return Batch(
                name: first.name, user: first.user, host: first.host,
                opened: Date(timeIntervalSince1970: Double(first.opened) / 1e6),
                sessions: group.count, isConnected: group.contains(where: \.connected),
                unfinished: sum(\.unfinished),
                finished: sum(\.finished), unfetched: sum(\.unfetched), bytes: sum(\.bytes))
        }
    }
}

/// One session of a batch, as the scheduler reports it.
package struct BatchSession: Decodable, Sendable {
    package let name: String
    package let session: UInt64
    package let user: String
    package let host: String
    /// In microseconds since 1970.
    let opened: Int64
    let connected: Bool
    let unfinished: Int
    let finished: Int
    let unfetched: Int
    let bytes: Int
    /// Pairs of a first sequence number and a count; only in the answer to `describe`.
    let tasks: [[UInt64]]?

    /// The tasks that are kept, in the order of their submission.
    package var kept: [TaskID] {
        (tasks ?? []).filter { $0.count == 2 }.flatMap { range in
            (0..<range[1]).map { TaskID(session: SessionID(session), sequence: range[0] &+ $0) }
        }
    }
}

package struct BatchReport: Decodable, Sendable {
    package let sessions: [BatchSession]
    let error: String?
    /// The number of tasks that the answer to `describe` lacks, because their results were dropped.
    let missing: Int?

    /// - Parameter option: how the reader asks to skip the missing tasks.
    package func checkComplete(_ name: String, option: String) throws(ServiceError) {
        guard let missing else { return }
        throw ServiceError(
            .missed,
            "the batch \"\(name)\" no longer keeps \(missing) of its tasks. To get the others, pass "
                + "\(option). To keep results longer, raise --results-retention, --results-expiry, "
                + "--results-max or --results-sessions")
    }
}

extension Client {
    /// Makes a client of the same cluster whose tasks outlive it.
    ///
    /// The scheduler keeps its tasks and their results under its `name`, for `attach` and `isthmus results`.
    /// Closing it waits until its tasks are accepted, and cancels nothing. Call `flush` before, to learn
    /// whether they were. They also survive the scheduler if `durability` says so. An embedded cluster still
    /// ends when the client that has started it is closed.
    ///
    /// - Parameter name: the name of the batch; nil: a random one. If the batch exists, tasks are added.
    /// - Throws: what `init(connecting:)` throws; `IsthmusError.invalidOptions` if the name is empty.
    public func detached(name: String? = nil) async throws -> Client {
        try await detached(name: name, discardResults: false)
    }

    /// Like `detached(name:)`, for tasks whose results nobody else may need.
    ///
    /// - Parameters:
    ///   - name: the name of the batch; nil: a random one.
    ///   - discardResults: whether the scheduler drops each outcome, also a failure, as soon as the new
    ///     client has released its task or has closed. The batch then only has the tasks that have not ended.
    /// - Throws: what `detached(name:)` throws.
    public func detached(name: String? = nil, discardResults: Bool) async throws -> Client {
        try await detached(name: name, discardResults: discardResults, code: nil)
    }

    /// - Parameter code: in place of this client's present code.
    func detached(name: String?, discardResults: Bool, code: ShippedCode?) async throws -> Client {
        var settings = settings
        if let code { settings.shipment = settings.shipment.forNewSession(files: code.files) }
        settings.discardsResults = discardResults
        settings.name = try Self.checked(name ?? "batch-\(SessionID(randomUInt64()))")
        settings.purpose = .detached
        settings.origin = lease.session.id
        return try await Client(settings, cluster: nil, owner: clusterOwner)
    }

    /// Returns a task for each task of a batch, in the order of their submission.
    ///
    /// They are ordinary tasks of this client: they end as the originals do, and can be arguments. `cancel`
    /// reaches the original, but the cancellation of a Swift task that awaits one does not. A result counts
    /// as fetched once its value has been sent. A value that Python has pickled is converted when it is
    /// awaited, which needs a Python worker.
    ///
    /// The array includes `put` values and the intermediate values of graphs that are still kept. Each chunk
    /// of a named client's `map` is one task. If the batch is that of a lost client, all its large values are
    /// fetched or computed again into the scheduler's memory.
    ///
    /// - Parameters:
    ///   - name: the name of the batch.
    ///   - type: the type of the values.
    ///   - skipMissing: whether to leave out the tasks whose results the batch has dropped. The positions in
    ///     the array then differ from those of the submissions.
    /// - Throws: `ServiceError` with the code `missed` if the batch has dropped results;
    ///   `IsthmusError.invalidOptions` if there is no such batch; what `submit` throws.
    public func attach<Value: Decodable & Sendable>(
        _ name: String, as type: Value.Type = Value.self, skipMissing: Bool = false
    ) async throws -> [RemoteTask<Value>] {
        let report = try await describe(name)
        if !skipMissing { try report.checkComplete(name, option: "skipMissing: true") }
        var tasks: [RemoteTask<Value>] = []
        for original in report.sessions.flatMap(\.kept) { tasks.append(try await attach(to: original)) }
        return tasks
    }

    /// The batches that the scheduler keeps, oldest first.
    ///
    /// - Throws: the same errors as `memory`.
    public func batches() async throws -> [Batch] { Batch.all(of: try await sessions(.list, "")) }

    /// Cancels the tasks of a batch and drops its results.
    ///
    /// - Throws: `IsthmusError.invalidOptions` if there is no such batch, or if one of its clients is
    ///   connected; the errors of `memory`.
    public func forget(_ name: String) async throws {
        // The answer to the request itself is empty if it was repeated after a restart.
        _ = try await describe(name)
        _ = try await sessions(.forget, name)
    }

    /// Returns when the scheduler has accepted all tasks that were submitted so far. From then on, they
    /// survive what `durability` says. If a task was refused, its value throws.
    ///
    /// - Throws: the same errors as `memory`. A detached client also throws the first refusal since the last
    ///   call, because its batch lacks that task.
    public func flush() async throws {
        for pool in lease.session.busyPools { pool.sendWaitingCalls() }
        try await lease.session.flush()
    }

    package func sessions(_ verb: BatchRequest.Verb, _ name: String) async throws -> [BatchSession] {
        try await batchReport(verb, name).sessions
    }

    package func batchReport(_ verb: BatchRequest.Verb, _ name: String) async throws -> BatchReport {
        let report = try await lease.session.ask(for: BatchReport.self) {
            .batches(BatchRequest(number: $0, verb, name: name))
        }
        if let error = report.error { throw IsthmusError.invalidOptions(error) }
        return report
    }

    package func attach<Value>(to original: TaskID) async throws -> RemoteTask<Value> {
        RemoteTask(handle: try await lease.session.attach(to: original, lease: lease))
    }

    private func describe(_ name: String) async throws -> BatchReport {
        let report = try await batchReport(.describe, Self.checked(name))
        guard !report.sessions.isEmpty else {
            throw IsthmusError.invalidOptions(
                "the scheduler keeps no batch \"\(name)\". It may have been forgotten, or dropped after "
                    + "--results-retention or --results-expiry, or because its program has left more "
                    + "sessions than --results-sessions allows; `batches()` and `isthmus results` list those "
                    + "that it keeps")
        }
        return report
    }

    private static func checked(_ name: String) throws(IsthmusError) -> String {
        guard (1...Limits.fieldValueBytesMax).contains(name.utf8.count) else {
            throw .invalidOptions(
                "the name of a batch has from 1 to \(Limits.fieldValueBytesMax) bytes, not \(name.utf8.count)"
            )
        }
        return name
    }
}

extension TaskFunction {
    /// What an attached task has in place of a function. It is never defined.
    static let attached = TaskFunction(form: .source(text: "", name: "a task of a batch"))
    /// Returns its argument, so that a pickle becomes a neutral value.
    package static let conversion = TaskFunction(
        form: .importPath("isthmus_bridge.tasks.calls:convert"), keepsResult: false)
}

extension RemoteTask {
    /// The size of the value if it has arrived and is pickled; otherwise nil.
    package var pickledBytes: Int? {
        guard case .outcome(let outcome)? = handle.entry.value, outcome.head.status == .value,
            let part = outcome.parts.first(where: { $0.kind == .value }), part.codec == .pickle
        else { return nil }
        return part.bytes.count
    }

    /// Whether the task has ended with a large value that is still in the cluster.
    package var isValueLeft: Bool { handle.entry.end?.lacksValue == true }

    /// Waits for the value without decoding it.
    package func fetch() async { _ = await handle.value() }

    /// Lets a Python worker convert the pickled value of an attached task.
    func converted(_ outcome: ReceivedOutcome) async throws -> Value {
        var encoder = CallEncoder(.conversion)
        try encoder.append(self)
        let call = try encoder.finish()
        do {
            let conversion = try await handle.session.submit(
                .conversion, TaskOptions(), call.encoding, dependencies: try call.tasks(), lease: handle.lease
            )
            return try await RemoteTask(handle: conversion).value
        } catch let error as IsthmusError {
            throw outcome.unreadable(
                "The value is pickled, and no Python worker has converted it (\(error))", Value.self,
                handle.entry)
        }
    }
}
