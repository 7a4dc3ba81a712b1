import TaskModel
import Wire

/// The function, the options and the arguments of a step, as the verb `step` takes them.
struct StepCall {
    let function: String
    private(set) var about: ServiceArguments
    let definition: EncodedValue
    let arguments: [UInt8]

    init<Value>(_ call: TaskCall<Value>, _ options: TaskOptions, _ client: Client) throws {
        let job = try ServiceJob(call.function, options, of: nil)
        client.lease.session.warn(of: options)
        var encoder = CallEncoder(call.function)
        try encoder.append(call.arguments)
        let encoded = try encoder.finish(keywords: call.arguments.keywords)
        guard encoded.dependencies.isEmpty else {
            throw IsthmusError.argumentNotEncodable(
                path: "", problem: "a step outlives the tasks of its job: await the value and pass that")
        }
        function = call.function.description
        definition = job.definition
        arguments = encoded.encoding.joined(after: try Envelope.current(for: call.function, options))
        about = job.arguments
        let identity = NeutralValue.array(
            ["kind", "digest", "options"].compactMap { job.arguments[$0] ?? nil })
        about["definition"] = .string(blake2b128(try identity.encoded()).hexadecimal)
        about["fingerprint"] = .bytes(try call.stepFingerprint())
        if (options.placement.backend ?? "native") != "native" { about["without_code"] = .bool(true) }
    }
}

extension TaskCall {
    /// It is stored. If it changed, unfinished jobs would fail with `stepMismatch` after an upgrade.
    package func stepFingerprint() throws -> [UInt8] {
        var encoder = CallEncoder(function, forFingerprint: true)
        try encoder.append(arguments)
        let call = try encoder.call(keywords: arguments.keywords)
        // The definition of a command has the beginning of its command line.
        let command = function.kind == .command ? try function.definition() : []
        let parts: [NeutralValue] = [.string(function.description), .bytes(command), try call.sortingMaps()]
        return blake2b128(try NeutralValue.array(parts).encoded())
    }
}
