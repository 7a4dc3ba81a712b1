import Wire

/// Calls a function once per row, so that many elements of a `map` run as one task.
///
/// The argument of the task is a list of columns. Its value holds the results in order, up to the first
/// element that failed, and a description of that failure (docs/internals/wire-protocol.md, "Chunks").
/// Elements after the failed one are not run.
struct ChunkedCall {
    /// Tells hooks that an element has failed, although the task of its chunk has a value.
    struct FailedElement: Error, CustomStringConvertible {
        let description: String

        /// Nil if no element of the chunk with this value has failed.
        init?(in value: NeutralValue) {
            guard case .array(let parts) = value, let type = parts.last?["class"]?.string else { return nil }
            description = "\(type): \(parts.last?["message"]?.string ?? "")"
        }
    }

    private let function: TaskRegistry.Function

    init(_ function: TaskRegistry.Function) { self.function = function }

    @Sendable func run(_ arguments: [NeutralValue]) async throws -> NeutralValue {
        guard case .array(let lists)? = arguments.first, !lists.isEmpty else {
            throw CallFailure.argumentsNotDecodable("a chunk without columns")
        }
        let columns: [CallColumn]
        do throws(NeutralError) {
            columns = try lists.map { column throws(NeutralError) in try CallColumn(column) }
        } catch {
            throw CallFailure.argumentsNotDecodable("\(error)")
        }
        var results = CallColumn.values([])
        do {
            try await function.body.call(function.signature.bind(CallRows(columns: columns)), &results)
        } catch {
            // A cancellation is not the failure of one element: the whole chunk ends as cancelled.
            if Task.isCancelled { throw error }
            return .array([results.neutral, Self.summary(of: error)])
        }
        return .array([results.neutral, .null])
    }

    private static func summary(of error: any Error) -> NeutralValue {
        var summary = error.summary
        var isProblem = false
        switch error {
        case CallFailure.argumentsNotDecodable(let text): summary = ("ArgumentsNotDecodable", text, [], "")
        case CallFailure.resultNotEncodable(let text):
            summary = ("ResultNotEncodable", text, [], "")
            isProblem = true
        default: break
        }
        let words = [
            NeutralPair(.string("class"), .string(summary.type)),
            NeutralPair(.string("message"), .string(summary.message)),
            NeutralPair(.string("traceback"), .string(summary.traceback)),
            NeutralPair(.string("problem"), .bool(isProblem)),
        ]
        return .map(words + summary.facts)
    }
}
