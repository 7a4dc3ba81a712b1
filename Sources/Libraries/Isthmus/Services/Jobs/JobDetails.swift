public import FoundationEssentials
import TaskModel
package import Wire

/// How the attempts of a job have failed, and what the last one has written.
public struct JobDetails: Sendable, Hashable, Decodable {
    /// An attempt that has ended without a value.
    public struct AttemptError: Sendable, Hashable, Decodable {
        /// The number of the attempt.
        public let attempt: Int
        /// Why it has failed.
        public let error: String
        private let microseconds: Int64

        /// When it has failed.
        public var time: Date { Date(microseconds: microseconds) }

        private enum CodingKeys: String, CodingKey {
            case attempt, error
            case microseconds = "time"
        }
    }

    /// Of the latest 50 attempts, the oldest first.
    public let errors: [AttemptError]
    /// The standard output of the last attempt. Like the other texts, it is empty unless the job has failed.
    public let stdout: String
    /// Its standard error.
    public let stderr: String
    /// Its log records.
    public let log: String
    /// The traceback of its exception.
    public let traceback: String
}

extension ClusterJob {
    private var alone: JobSelection { JobSelection(client: client, filter: [:], function: nil, id: id) }

    /// The errors of its attempts, and its output if it has failed.
    public func details() async throws -> JobDetails { try await found(endpoint.call("show")).decoded() }

    /// Runs a failed or cancelled job again, with all its retries. Returns false for any other job, so asking
    /// twice runs it once.
    ///
    /// - Throws: `ServiceError` if its arguments are not kept, or an unfinished job has its key.
    @discardableResult public func retry() async throws -> Bool { try changed(await alone.change("retry")) }

    /// Like ``retry()``, which goes on at the failed step.
    ///
    /// - Parameters:
    ///   - anew: whether to drop all its steps, so that they run again, with new ids.
    ///   - force: whether a step that is not idempotent, and has begun, may run again, and whether a job may
    ///     go on that has run steps since its failure, as to undo the earlier ones.
    @discardableResult public func retry(anew: Bool = false, force: Bool = false) async throws -> Bool {
        try changed(await alone.change("retry", ["force": .bool(force), "anew": .bool(anew)]))
    }

    /// Makes a job due that waits for a delay, a retry or the end of a snooze. Returns false for any other
    /// job.
    @discardableResult public func runNow() async throws -> Bool {
        try changed(await alone.change("run_now"))
    }

    /// Deletes a finished job. Throws `ServiceError` if it has not ended.
    public func delete() async throws { _ = try changed(await alone.change("delete")) }

    /// See `JobSelection.update(to:)`. Throws `ServiceError` with the reason if it cannot be changed.
    @discardableResult public func update(to function: TaskFunction) async throws -> Bool {
        try changed(await alone.update(to: function))
    }

    /// The same for a Swift function.
    @discardableResult public func update<Signature>(to function: SwiftFunction<Signature>) async throws
        -> Bool
    {
        try await update(to: .swift(function.name))
    }

    /// The same for the function of a typed call. A job keeps its own arguments.
    @discardableResult public func update<Result>(to call: TaskCall<Result>) async throws -> Bool {
        try await update(to: call.function)
    }

    private func changed(_ changes: JobChanges) throws -> Bool {
        guard let why = changes.skipped.keys.first else { return changes.changed > 0 }
        throw ServiceError(.invalid, "the job \(id) stays as it is: \(why)")
    }

    /// Its arguments, unless it has succeeded. A Python worker converts those that are pickled.
    ///
    /// - Parameter type: is decoded from a map: `args` is the list of the positional arguments, and `kwargs`
    ///   has the keywords.
    public func arguments<Given: Decodable & Sendable>(as type: Given.Type) async throws -> Given {
        let (stored, _) = try await storedArguments()
        guard stored.codec == .neutral else {
            return try await client.submit(.python(Self.reader + ":read"), Data(stored.bytes), as: type).value
        }
        do throws(NeutralError) {
            return try Self.call(in: stored).decoded(as: type)
        } catch {
            throw ServiceError(.invalid, "the arguments of the job \(id) cannot be decoded: \(error)")
        }
    }

    /// For `isthmus jobs`: a neutral map as in `arguments(as:)`, or a text if they are pickled.
    package func shownArguments(within timeout: Duration) async throws -> NeutralValue {
        let (stored, command) = try await storedArguments()
        if stored.codec == .neutral {
            let call = try Self.call(in: stored)
            guard let command, case .map(let pairs) = call else { return call }
            let words = try NeutralValue(decoding: command.bytes)["argv"] ?? .null
            return .map([NeutralPair(.string("command"), words)] + pairs)
        }
        let task = try await client.submit(
            .python(Self.reader + ":describe"), Data(stored.bytes), as: String.self,
            options: TaskOptions(deadline: timeout))
        return .string(try await task.value)
    }

    private static var reader: String { "isthmus_bridge.values.stored_arguments" }

    private func storedArguments() async throws -> (call: EncodedValue, command: EncodedValue?) {
        let values = try await found(endpoint.call("arguments")).values
        guard let stored = values.first else {
            throw ServiceError(
                .invalid,
                "the arguments of the job \(id) are not kept: it has succeeded, or ended before 0.4.0"
            )
        }
        return (stored, values.dropFirst().first)
    }

    private static func call(in stored: EncodedValue) throws(NeutralError) -> NeutralValue {
        let call: NeutralValue
        if let (_, opened) = try Envelope.open(.array(stored.bytes)) {
            call = opened
        } else {
            call = try NeutralValue(viewing: .array(stored.bytes))
        }
        guard case .array = call else { return call }
        return .map([NeutralPair(.string("args"), call), NeutralPair(.string("kwargs"), .map([]))])
    }
}
