import ExecutorRuntime
import TaskModel
import Wire

/// The arguments of a call, with the values of its dependencies in place of their placeholders.
struct CommandCall {
    var positional: [NeutralValue] = []
    var keywords: [NeutralPair] = []

    init(
        _ arguments: ReceivedPayload, dependencies: [ReceivedPayload], in record: ReceivedRecord
    ) throws(CommandProblem) {
        guard record.missing == 0 else {
            throw .arguments("there is no memory in this executor for \(record.missing) bytes of arguments")
        }
        let call: NeutralValue
        do throws(NeutralError) {
            var values: [NeutralValue] = []
            for dependency in dependencies { values.append(try Self.value(dependency, in: record)) }
            call = try Self.resolved(Self.value(arguments, in: record), values)
        } catch {
            throw .arguments("the arguments of a command cannot be read: \(error)")
        }
        if case .array(let elements) = call {
            positional = elements
        } else if case .array(let elements)? = call["args"], case .map(let pairs)? = call["kwargs"] {
            (positional, keywords) = (elements, pairs)
        } else {
            throw .arguments("the arguments are \(call.kind) instead of a list")
        }
    }

    private static func value(
        _ payload: ReceivedPayload, in record: ReceivedRecord
    ) throws(NeutralError) -> NeutralValue {
        let buffer =
            record.attached(payload).map { NeutralBuffer.view(AttachedBytes($0), 0..<$0.count) }
            ?? .array(record.bytes(of: payload))
        switch payload.codec {
        case .neutral: return try NeutralValue(result: buffer)
        case .raw: return .bytes(buffer)
        case .pickle: throw NeutralError("a value is pickled, which only Python reads")
        }
    }

    private static func resolved(
        _ value: NeutralValue, _ values: [NeutralValue]
    ) throws(NeutralError) -> NeutralValue {
        let value = value.unlabelled.value
        if case .dependency(let index) = value {
            guard index < values.count else { throw NeutralError("there is no dependency \(index)") }
            return try resolved(values[Int(index)], [])
        } else if case .array(var elements) = value {
            for place in elements.indices { elements[place] = try resolved(elements[place], values) }
            return .array(elements)
        } else if case .map(var pairs) = value {
            for place in pairs.indices { pairs[place].value = try resolved(pairs[place].value, values) }
            return .map(pairs)
        }
        return value
    }
}

/// Lets a large input stay in the memory where it was received.
private final class AttachedBytes: ByteOwner {
    private let attachment: Attachment

    init(_ attachment: Attachment) { self.attachment = attachment }

    func withBytes<Result>(_ body: (RawSpan) -> Result) -> Result { attachment.withBytes(body) }
}
