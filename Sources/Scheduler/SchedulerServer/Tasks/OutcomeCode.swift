import TaskModel
import Wire

/// Tells apart outcomes that have the same reason, so that nobody depends on the wording of their detail.
/// These are the codes that the scheduler writes or reads; docs/internals/wire-protocol.md has all.
enum OutcomeCode: String {
    case dependencyFailed = "dependency_failed"
    case actorEndedBeforeCall = "actor_ended_before_call"
    case actorEndedDuringCall = "actor_ended_during_call"
    case actorNameTaken = "actor_name_taken"
    case noMemoryForArguments = "no_memory_for_arguments"

    /// Its key in the summary of an outcome.
    static let key = "code"

    /// The summary of an outcome that the scheduler makes, as neutral bytes; nil if it needs none.
    /// - Parameter exception: the executor's summary of the exception that `cause` has raised, if any.
    static func summary(_ code: OutcomeCode?, cause: FirstCause?, exception: NeutralValue?) -> [UInt8]? {
        guard let code = code ?? (cause == nil ? nil : .dependencyFailed) else { return nil }
        var pairs: [NeutralPair] = []
        if cause != nil, case .map(let known)? = exception { pairs = known.filter { $0.key.string != key } }
        pairs += cause?.facts ?? []
        pairs.append(NeutralPair(.string(key), .string(code.rawValue)))
        do throws(NeutralError) {
            return try NeutralValue.map(pairs).encoded()
        } catch {
            preconditionFailure("a map that was read cannot be written: \(error)")
        }
    }
}

extension StoredRecord {
    /// The code of a worker's outcome; nil if it has none that the scheduler knows.
    func outcomeCode() -> OutcomeCode? {
        guard let code = exceptionSummary()?[OutcomeCode.key]?.string else { return codeByReleasedWording() }
        return OutcomeCode(rawValue: code)
    }

    /// Workers of earlier releases send no code. Their sentences about an executor begin otherwise.
    private func codeByReleasedWording() -> OutcomeCode? {
        detail().hasPrefix("Worker ") && detail().hasSuffix("or send less.") ? .noMemoryForArguments : nil
    }
}
