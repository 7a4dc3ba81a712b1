import SessionTransport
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
        return code.summary(with: pairs + (cause?.facts ?? []))
    }

    fileprivate func summary(with pairs: [NeutralPair]) -> [UInt8] {
        do throws(NeutralError) {
            return try NeutralValue.map(pairs + [NeutralPair(.string(Self.key), .string(rawValue))]).encoded()
        } catch {
            preconditionFailure("a map that was read cannot be written: \(error)")
        }
    }
}

extension StoredRecord {
    /// The code of a worker's outcome; nil if it has none that the scheduler knows.
    func outcomeCode() -> OutcomeCode? {
        exceptionSummary()?[OutcomeCode.key]?.string.flatMap(OutcomeCode.init)
    }

    /// Releases up to 0.3.0 have stored outcomes without codes. This gives such an outcome the code that its
    /// sentence stands for, if the type of a client's error depends on it.
    func withCodeOfStoredWording() -> StoredRecord {
        var head = head()
        guard head.reason == .dependencyFailed, outcomeCode() == nil else { return self }
        let detail = detail()
        let task = "task \(head.attempt.task)"
        let code: OutcomeCode
        if detail.hasPrefix("\(task) was not run: the actor ") {
            code = .actorEndedBeforeCall
        } else if detail.hasPrefix("\(task) may have begun, but the rest of it was not run: the actor ") {
            code = .actorEndedDuringCall
        } else {
            return self
        }
        var pairs: [NeutralPair] = []
        if case .map(let known)? = exceptionSummary() { pairs = known }
        let others = parts { $0 != .exceptionSummary }
        head.parts = others.count + 1
        let link = OutgoingLink()
        link.beginRecord(.outcome)
        link.writer.outcomeHead(head)
        link.writer.text(detail)
        link.append(others, of: self)
        link.writer.outcomePartHead(.exceptionSummary)
        link.appendPayload(.neutral, code.summary(with: pairs))
        link.endRecord()
        return StoredRecord(link.lastRecord, frame.header)
    }
}
