import TaskModel
import Wire

/// How a task ended, without its value.
public struct TaskOutcome: Sendable {
    /// How it ended.
    public enum Status: String, Sendable {
        case value, exception, cancelled, lost, timedOut, refused
    }

    /// Why a task ran on its backend.
    public enum Choice: String, Sendable {
        /// No other backend could run it.
        case onlyOption
        /// The options name the backend.
        case requested
        /// It suits the kind of work, and the function was not measured yet.
        case byKind
        /// By measurements of the function, the task was expected to end there first.
        case fastest
        /// To measure the function there.
        case exploration
        /// The requested backend was unavailable.
        case fallback
        /// Better backends were full or had failed recently.
        case nextBest
    }

    /// The task's id, as `isthmus explain` takes it.
    public let task: String
    /// How it ended.
    public let status: Status
    /// The number of the attempt that ended the task, from 1; 0 if there was none.
    public let attempt: Int
    /// The session id of the worker that ran the task; empty if none did.
    public let worker: String
    /// The engine that ran the task: "native" for the cluster's own workers; empty if it never started.
    public let backend: String
    /// Why the task ran on this backend; nil if it never started.
    public let choice: Choice?
    /// How long the task was expected to take there; nil if this was not known.
    public let estimate: Duration?
    /// The time from the scheduler's acceptance of the task to the start of the attempt.
    public let waited: Duration
    /// How long the attempt ran.
    public let ran: Duration
    /// The cpu time of the attempt, to about a millisecond: that of all threads, and of child processes that
    /// it waited for. Nil if it is not known, as after a crash or on another engine.
    public let cpu: Duration?
    /// What happened and what to do, in plain text. Usually empty if there is a value.
    public let detail: String
    /// What the task wrote.
    public let output: TaskOutput
    /// Why there is no value; nil if there is one.
    public let error: IsthmusError?
}

/// What a task wrote while it ran. Of very long output, only the end is kept.
public struct TaskOutput: Sendable, Hashable {
    /// Everything written to file descriptor 1, including output of libraries and child processes.
    public let standardOutput: String
    /// Everything written to file descriptor 2, including output of libraries and child processes.
    public let standardError: String
    /// Records of Python's `logging`.
    public let log: String
}

/// An outcome as received. It is decoded by the caller that asks for it, not by the loop.
struct ReceivedOutcome: Sendable {
    struct Part: Sendable {
        let kind: OutcomePart
        let codec: Codec
        let bytes: NeutralBuffer
    }

    let head: OutcomeHead
    /// The name of the backend in `head`.
    let backend: String
    let detail: String
    let parts: [Part]
    /// The task has a value that was not sent with the outcome, because it is large and had not been
    /// requested.
    let isLeft: Bool
    /// For a call that was part of a batch, in place of the value.
    var share: BatchShare?

    /// Empty for a call that has ended in its pool.
    private var task: String { head.attempt.task.session.rawValue == 0 ? "" : head.attempt.task.description }

    func text(_ kind: OutcomePart) -> String {
        parts.first { $0.kind == kind }.map { String(decoding: $0.bytes.array, as: UTF8.self) } ?? ""
    }

    var output: TaskOutput {
        TaskOutput(
            standardOutput: text(.standardOutput), standardError: text(.standardError), log: text(.log))
    }

    func failure(of entry: TaskEntry, detail: String? = nil) -> TaskFailure {
        let ran = head.worker.rawValue != 0
        return TaskFailure(
            task: task, function: entry.shownFunction,
            attempt: Int(head.attempt.number), worker: ran ? head.worker.description : "",
            detail: Remedies.inSwift(detail ?? self.detail), output: text(.standardError).lastLines(20))
    }

    func outcome(of entry: TaskEntry) -> TaskOutcome {
        let hasRun = head.worker.rawValue != 0
        let estimate = Int64(head.estimatedMicroseconds)
        return TaskOutcome(
            task: task, status: status, attempt: Int(head.attempt.number),
            worker: hasRun ? head.worker.description : "", backend: hasRun ? backend : "",
            choice: hasRun ? choice : nil, estimate: estimate == 0 ? nil : .microseconds(estimate),
            waited: .microseconds(Int64(head.waitedMicroseconds)),
            ran: .microseconds(Int64(head.ranMicroseconds)),
            cpu: head.cpu.map { .nanoseconds($0.nanoseconds) },
            detail: detail, output: output, error: error(of: entry))
    }

    private var status: TaskOutcome.Status {
        switch head.status {
        case .value: .value
        case .exception: .exception
        case .cancelled: .cancelled
        case .lost: .lost
        case .timedOut: .timedOut
        case .refused: .refused
        }
    }

    /// Why the last attempt ran on its backend; nil if the outcome names no reason.
    var choice: TaskOutcome.Choice? {
        switch head.choice.reason {
        case .onlyPossible: .onlyOption
        case .requested: .requested
        case .ruled: .byKind
        case .cheapest: .fastest
        case .exploration: .exploration
        case .fallback: .fallback
        case .othersBusy: .nextBest
        case nil: nil
        }
    }

    /// Why there is no value; nil if there is one.
    func error(of entry: TaskEntry) -> IsthmusError? {
        if head.status == .value { return nil }
        var failure = failure(of: entry, detail: detail.isEmpty ? describe(of: entry) : detail)
        if head.reason == .dependencyFailed { failure.mayHaveBegun = code == .actorEndedDuringCall }
        if [.executionTimeout, .executorCrashed].contains(head.reason) { failure.stack = text(.traceback) }
        return error(
            head.status, head.reason, failure,
            // Only Python names the base classes of an exception.
            isSwift: entry.isAttached ? summary?["bases"] == nil : entry.function.kind != .python)
    }

    private func error(
        _ status: OutcomeStatus, _ reason: OutcomeReason, _ failure: TaskFailure, isSwift: Bool
    ) -> IsthmusError? {
        switch status {
        case .value: return nil
        case .cancelled: return .cancelled(failure)
        case .timedOut:
            return reason == .deadlineExceeded ? .deadlineExceeded(failure) : .timedOut(failure)
        case .refused:
            return reason == .dependencyFailed
                ? .dependencyFailed(failure, cause: cause(failure)) : .refused(failure)
        case .exception, .lost:
            switch reason {
            case .executorCrashed: return .executorCrashed(failure)
            case .memoryLimit: return .memoryLimit(failure)
            case .dependencyFailed: return .dependencyFailed(failure, cause: cause(failure))
            case .notSerializable: return .resultNotDecodable(failure)
            case .executionTimeout: return .timedOut(failure)
            case .deadlineExceeded: return .deadlineExceeded(failure)
            case .initializerFailed: return .initializerFailed(failure)
            case .workerLost: return .workerLost(failure)
            case .valueLost: return .valueLost(failure)
            case .none, .notIdempotent, .limitExceeded, .unknownOption,
                .unservable, .clientRequest, .functionNotLoadable, .malformed, .sessionClosed,
                .argumentsNotLoadable:
                return status == .exception ? exception(failure, isSwift: isSwift) : .lost(failure)
            }
        }
    }

    /// A detail for outcomes that came without one; empty if the status says enough.
    private func describe(of entry: TaskEntry) -> String {
        switch head.reason {
        case .executionTimeout: told("ran for longer than its timeout", entry.options.timeout)
        case .deadlineExceeded: told("had not ended when its deadline passed", entry.options.deadline)
        case .clientRequest: told("was cancelled on request", nil)
        default: ""
        }
    }

    /// A sentence about the task, in the style of the scheduler's messages.
    private func told(_ how: String, _ limit: Duration?) -> String {
        let place =
            head.worker.rawValue == 0 ? "" : " (attempt \(head.attempt.number) on worker \(head.worker))"
        return "task \(head.attempt.task) \(how)\(limit.map { " of \($0.shown)" } ?? "")\(place)"
    }

    /// The summary of the exception, or of the task that failed first.
    private var summary: NeutralValue? {
        guard let part = parts.first(where: { $0.kind == .exceptionSummary }), part.codec == .neutral else {
            return nil
        }
        return try? NeutralValue(viewing: part.bytes)
    }

    var code: OutcomeCode? { summary?["code"]?.string.flatMap(OutcomeCode.init) }

    private func exception(_ failure: TaskFailure, isSwift: Bool) -> IsthmusError {
        exception(summary, text(.traceback), failure, isSwift: isSwift)
    }

    /// The error for what the function of a task raised or threw.
    func exception(_ summary: NeutralValue, _ traceback: String, _ entry: TaskEntry) -> IsthmusError {
        exception(summary, traceback, failure(of: entry), isSwift: entry.function.kind != .python)
    }

    private func exception(
        _ summary: NeutralValue?, _ traceback: String, _ failure: TaskFailure, isSwift: Bool
    ) -> IsthmusError {
        let type = summary?["class"]?.string ?? "an exception"
        let message = summary?["message"]?.string ?? failure.detail
        // A Swift function may have passed on the exception of a Python task.
        if isSwift, summary?["bases"] == nil {
            let report = SwiftFailure(
                type: type, message: message, task: failure, carried: CarriedError(in: summary))
            return CommandFailed(report).map(IsthmusError.commandFailed) ?? .swift(report)
        }
        var attributes: [String: DynamicValue] = [:]
        var omitted: [String] = []
        for case .array(let pair) in summary?["attributes"]?.listed ?? [] {
            guard let name = pair.first?.string else { continue }
            if case .bytes(let bytes)? = pair.last,
                let value = try? DynamicValue(NeutralValue(viewing: bytes))
            {
                attributes[name] = value
            } else {
                omitted.append(name)
            }
        }
        let bases = summary?["bases"]?.listed.dropFirst().compactMap(\.string) ?? []
        return .python(
            PythonException(
                type: type, message: Remedies.inSwift(message), traceback: Remedies.inSwift(traceback),
                task: failure, bases: bases, attributes: attributes, omittedAttributes: omitted))
    }

    /// The error of the task that failed first, which the scheduler passes on to all dependent tasks.
    private func cause(_ dependant: TaskFailure) -> IsthmusError {
        let summary = summary
        let failure = TaskFailure(
            task: summary?["task"]?.string ?? "", function: summary?["function"]?.string ?? "", attempt: 0,
            worker: "", detail: summary?["detail"]?.string.map(Remedies.inSwift) ?? dependant.detail,
            output: "")
        guard let status = summary?["status"]?.byte.flatMap(OutcomeStatus.init(rawValue:)),
            let reason = summary?["reason"]?.byte.flatMap(OutcomeReason.init(rawValue:)),
            reason != .dependencyFailed
        else { return .lost(failure) }
        // Python always sends a traceback, Swift never does.
        return error(status, reason, failure, isSwift: text(.traceback).isEmpty) ?? .lost(failure)
    }

    func unreadable(_ problem: String, _ type: Any.Type?, _ entry: TaskEntry) -> IsthmusError {
        let wanted = type.map { ", and \($0) was asked for with as:" } ?? ""
        return .resultNotDecodable(failure(of: entry, detail: problem + wanted))
    }

    /// The decoded value, before it is converted to a Swift type.
    func neutralValue(of entry: TaskEntry) throws(IsthmusError) -> NeutralValue {
        if let error = error(of: entry) { throw error }
        if let share { return share.value }
        guard let part = parts.first(where: { $0.kind == .value }) else {
            throw unreadable("There is no value", nil, entry)
        }
        switch part.codec {
        case .pickle: throw unreadable("The value is pickled, which only Python reads", nil, entry)
        case .raw: return .bytes(part.bytes)
        case .neutral:
            do throws(NeutralError) {
                return try NeutralValue(result: part.bytes)
            } catch {
                throw unreadable("Swift cannot read the value: \(error)", nil, entry)
            }
        }
    }

    func value<Value: Decodable>(as type: Value.Type, of entry: TaskEntry) throws(IsthmusError) -> Value {
        let value = try neutralValue(of: entry)
        do throws(NeutralError) {
            return try value.decoded(as: type)
        } catch {
            throw unreadable("The value does not fit: \(error)", type, entry)
        }
    }
}

extension NeutralValue {
    fileprivate var byte: UInt8? { if case .int(let number) = self { UInt8(exactly: number) } else { nil } }
}

extension String {
    fileprivate func lastLines(_ count: Int) -> String {
        split(separator: "\n").suffix(count).joined(separator: "\n")
    }
}
