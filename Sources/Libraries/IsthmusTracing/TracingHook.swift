import FoundationEssentials
public import Isthmus
import Tracing

/// Continues the traces of swift-distributed-tracing in tasks and messages, with a span for each attempt.
///
///     TaskHooks.add(TracingHook())
///
/// The tracer chooses the headers. One for OpenTelemetry writes W3C trace context, as Python does.
public struct TracingHook: TaskHook {
    /// It uses whatever tracer `InstrumentationSystem` has at the time of a call.
    public init() {}

    /// Adds the headers of the current span.
    public func inject(into headers: inout [String: String]) {
        guard let context = InstrumentationContext.current else { return }
        InstrumentationSystem.instrument.inject(context, into: &headers, using: Headers())
    }

    /// Runs `body` in a span that is a child of the sender's.
    nonisolated(nonsending) public func around<Value: Sendable>(
        _ arrival: Arrival, _ body: nonisolated(nonsending) () async throws -> Value
    ) async throws -> Value {
        var context = InstrumentationContext.topLevel
        InstrumentationSystem.instrument.extract(arrival.headers, into: &context, using: Headers())
        let span = startSpan(arrival.name, context: context, ofKind: .consumer)
        defer { span.end() }
        span.updateAttributes { attributes in
            attributes["messaging.system"] = "isthmus"
            if let queue = arrival.queue { attributes["messaging.destination.name"] = queue }
            if let task = arrival.task { attributes["isthmus.task"] = task }
            attributes["isthmus.attempt"] = arrival.attempt
            // The sender's clock may be ahead.
            attributes["isthmus.waited"] = max(0, Date().timeIntervalSince(arrival.sent))
        }
        do {
            return try await InstrumentationContext.$current.withValue(span.context) { try await body() }
        } catch {
            span.recordError(error)
            span.setStatus(SpanStatus(code: .error))
            throw error
        }
    }
}

private struct Headers: Injector, Extractor {
    func inject(_ value: String, forKey key: String, into carrier: inout [String: String]) {
        carrier[key] = value
    }

    func extract(key: String, from carrier: [String: String]) -> String? { carrier[key] }
}
