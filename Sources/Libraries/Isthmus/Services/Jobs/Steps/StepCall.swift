import TaskModel
import Wire

extension Limits {
    /// Those of the scheduler: the parts of a call that it compares, the key of one, and its hash.
    fileprivate static let stepPartsMax = 64
    fileprivate static let stepPartKeyBytesMax = 64
    fileprivate static let stepPartHashBytes = 8
}

/// The function, the options and the arguments of a step, as the verb `step` takes them.
struct StepCall: Sendable {
    let function: String
    private(set) var about: ServiceArguments
    let definition: EncodedValue
    let arguments: [UInt8]

    nonisolated(nonsending) init<Value>(
        _ call: TaskCall<Value>, _ options: TaskOptions, of attempt: JobAttempt
    ) async throws {
        let job = try ServiceJob(call.function, options, of: nil)
        attempt.client.lease.session.warn(of: options)
        var encoder = CallEncoder(call.function)
        try encoder.append(call.arguments)
        let encoded = try await encoder.finishStored(keywords: call.arguments.keywords)
        function = call.function.description
        definition = job.definition
        let envelope = try Envelope.ofStep(call.function, options, inJobWith: attempt.run.headers)
        arguments = encoded.joined(after: envelope)
        about = job.arguments
        let identity = NeutralValue.array(
            ["kind", "digest", "options"].compactMap { job.arguments[$0] ?? nil })
        about["definition"] = .string(blake2b128(try identity.encoded()).hexadecimal)
        let compared = try await ComparedCall(call)
        let parts = try compared.parts()
        about["fingerprint"] = .bytes(try compared.fingerprint())
        about["parts"] = .array(parts.map { .string($0.key) })
        about["hashes"] = .bytes(parts.flatMap(\.hash))
        // An engine refuses files, but the step must not silently lack the variables that come with them.
        let hasVariables = attempt.inherited.environment.keys.contains { $0 != "ISTHMUS_TASK_LOG_LEVEL" }
        if (options.placement.backend ?? "native") != "native", !hasVariables {
            about["without_code"] = .bool(true)
        }
    }
}

/// A call in a form that is the same in every process. Its hashes are stored. If they changed, unfinished
/// jobs would fail with `stepMismatch` after an upgrade.
package struct ComparedCall {
    private let function: [NeutralValue]
    private let arguments: NeutralValue

    nonisolated(nonsending) package init<Value>(_ call: TaskCall<Value>) async throws {
        var encoder = CallEncoder(call.function, forFingerprint: true)
        try encoder.append(call.arguments)
        arguments = try await encoder.storedCall(keywords: call.arguments.keywords).sortingMaps()
        // The definition of a command has the beginning of its command line.
        let command = call.function.kind == .command ? try call.function.definition() : []
        function = [.string(call.function.description), .bytes(command)]
    }

    /// The hash of the whole call, which is all that release 0.5.0 has stored.
    package func fingerprint() throws -> [UInt8] {
        blake2b128(try NeutralValue.array(function + [arguments]).encoded())
    }

    /// The hashes of the function and of each argument, so that a mismatch can name the one that differs.
    package func parts() throws -> [(key: String, hash: [UInt8])] {
        var parts: [(key: String, value: NeutralValue)] = [("function", .array(function))]
        if case .array(let positional) = arguments["args"] ?? arguments {
            parts += positional.enumerated().map { ("\($0.offset + 1)", $0.element) }
        }
        var rest: [NeutralValue] = []
        if case .map(let keywords)? = arguments["kwargs"] {
            for pair in keywords {
                if let key = pair.key.string, key != "function", key.utf8.count <= Limits.stepPartKeyBytesMax
                {
                    parts.append((key, pair.value))
                } else {
                    rest += [pair.key, pair.value]
                }
            }
        }
        rest += parts.dropFirst(Limits.stepPartsMax - 1).flatMap { [NeutralValue.string($0.key), $0.value] }
        parts = Array(parts.prefix(Limits.stepPartsMax - 1))
        if !rest.isEmpty { parts.append(("at the end", .array(rest))) }
        return try parts.map { part in
            (part.key, Array(blake2b128(try part.value.encoded()).prefix(Limits.stepPartHashBytes)))
        }
    }
}
