import ExecutorRuntime
import Posix
import TaskModel
import Wire

// Results as outcomes.

extension SwiftExecutor {
    enum Ending {
        case outcome(ExecutorRuntime.TaskOutcome)
        /// A large value.
        case shared(Segment, detail: String = "")

        /// The same with this detail, if it is a value.
        func noting(_ detail: String?) -> Ending {
            guard let detail else { return self }
            switch self {
            case .shared(let segment, _): return .shared(segment, detail: detail)
            case .outcome(var outcome):
                if outcome.status == .value { outcome.detail = detail }
                return .outcome(outcome)
            }
        }
    }

    static func ending(
        _ result: Result<NeutralValue, any Error>, stopped: StopReason?, isChunked: Bool
    ) -> Ending {
        let ending = ending(result, stopped: stopped)
        // The scheduler does not read values, so it is told of a call that has failed in a chunk.
        guard isChunked, case .outcome(var outcome) = ending, outcome.status == .value,
            case .success(.array(let pair)) = result, let type = pair.last?["class"]?.string,
            case .outcome(let failed) = failure(type, .none, pair.last?["message"]?.string ?? "")
        else { return ending }
        outcome.parts += failed.parts
        return .outcome(outcome)
    }

    private static func ending(_ result: Result<NeutralValue, any Error>, stopped: StopReason?) -> Ending {
        switch result {
        case .success(let value):
            do {
                switch OutgoingPayload(try NeutralEncoding(payload: value), isLocal: true) {
                case .bytes(let bytes):
                    return .outcome(.init(.value, parts: [.init(.value, .neutral, bytes)]))
                case .segment(let segment): return .shared(segment)
                case .original: preconditionFailure("an encoding is no task")
                }
            } catch {
                return failure("ResultTooLarge", .notSerializable, "the result cannot be sent: \(error)")
            }
        case .failure(let error):
            if let stopped { return .outcome(stopped.outcome) }
            switch error {
            case CallFailure.argumentsNotDecodable(let text):
                return failure("ArgumentsNotDecodable", .argumentsNotLoadable, text)
            case CallFailure.resultNotEncodable(let text):
                return failure("ResultNotEncodable", .notSerializable, text)
            case let snooze as Snooze:
                let delay = NeutralPair(.string("snooze_us"), snooze.duration.microsecondsArgument)
                return failure("Snooze", .none, snooze.description, facts: [delay])
            default:
                let (type, message, facts, traceback) = error.summary
                return failure(type, .none, message, facts: facts, traceback: traceback)
            }
        }
    }

    static func failure(
        _ type: String, _ reason: OutcomeReason, _ text: String, facts: [NeutralPair] = [],
        traceback: String = ""
    )
        -> Ending
    {
        var message = text
        if text.utf8.count > Limits.errorMessageBytesMax {
            message = String(decoding: text.utf8.prefix(Limits.errorMessageBytesMax), as: UTF8.self)
            message += " ... \(text.utf8.count - Limits.errorMessageBytesMax) bytes left out"
        }
        let words = [
            NeutralPair(.string("class"), .string(type)), NeutralPair(.string("message"), .string(message)),
        ]
        let summary = NeutralValue.map(words + facts)
        // Encoding cannot fail: strings and numbers always have a neutral form.
        var parts =
            (try? summary.encoded()).map {
                [ExecutorRuntime.TaskOutcome.Part(.exceptionSummary, .neutral, $0)]
            } ?? []
        if !traceback.isEmpty { parts.append(.init(.traceback, .raw, Array(traceback.utf8))) }
        return .outcome(.init(.exception, reason, detail: reason == .none ? "" : message, parts: parts))
    }
}
