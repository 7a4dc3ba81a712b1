import TaskModel
import Wire

/// A function with its options, which a service runs without the client: for the messages of a queue, or at
/// the ticks of a schedule.
struct ServiceJob {
    private(set) var arguments: ServiceArguments
    let definition: EncodedValue
    /// The payloads of the call that defines it.
    private(set) var values: [EncodedValue]
    /// The digests of the code and the initializer that it keeps.
    private(set) var setupDigests: [UInt8] = []

    /// - Parameters:
    ///   - call: the arguments, if they are the same for all tasks.
    ///   - session: the job keeps the code, environment and initializer that this has now; nil: none.
    ///   - mayDrive: whether a command needs the code although these options do not make it a driver.
    init(
        _ function: TaskFunction, _ options: TaskOptions, call: EncodedValue? = nil,
        of session: ClientSession?, mayDrive: Bool = false
    ) throws(IsthmusError) {
        if let problem = options.problem ?? options.sizeProblem { throw .invalidOptions(problem) }
        guard function.caching == nil else {
            throw .invalidFunction(
                "\(function) is cached, but queues, schedules and jobs run for their effects")
        }
        let (bytes, fields) = (try function.definition(), options.fields)
        var writer = ByteWriter(capacity: 256)
        writer.uint32(UInt32(fields.count))
        writer.fields(fields)
        arguments = [
            "kind": NeutralValue(function.kind.rawValue), "digest": .bytes(blake2b128(bytes)),
            "options": .bytes(writer.bytes), "function": .string(function.description),
        ]
        definition = EncodedValue(.neutral, bytes)
        values = [definition, call].compactMap { $0 }
        guard let session else { return }
        try session.checkFolder(for: options)
        session.warn(of: options)
        // A Swift function needs the Python code for its steps and nested tasks. A plain command has none.
        let hasNestedTasks = function.kind != .command || options.placement.drives != nil || mayDrive
        if hasNestedTasks { try keepCode(of: session, options) }
        if hasNestedTasks, let initializer = session.initializer { try keep(initializer) }
        guard setupDigests.isEmpty || values.byteCount <= Limits.serviceValueBytesMax else {
            throw .limit(
                "\(function) takes \(values.byteCount) bytes with this client's initializer, and the "
                    + "cluster stores at most \(Limits.serviceValueBytesMax) for a function: ship large data "
                    + "as a file")
        }
    }

    private mutating func keepCode(of session: ClientSession, _ options: TaskOptions) throws(IsthmusError) {
        let (code, digest) = try session.shipment.forJob(of: session)
        guard !session.shipment.needsOwnWorkers || (options.placement.backend ?? "native") == "native" else {
            throw .invalidOptions(
                "this client's working directory cannot be brought to the engine of the option backend: use "
                    + "a client without it")
        }
        arguments["code"] = .bool(true)
        values.append(code)
        setupDigests += digest
    }

    private mutating func keep(_ initializer: TaskInitializer) throws(IsthmusError) {
        let bytes = try initializer.function.definition()
        let call = initializer.arguments.encoding.joined()
        let digest = blake2b128(bytes)
        arguments["initializer_kind"] = NeutralValue(initializer.function.kind.rawValue)
        arguments["initializer_digest"] = .bytes(digest)
        values += [EncodedValue(.neutral, bytes), EncodedValue(.neutral, call)]
        setupDigests += [initializer.function.kind.rawValue] + digest
        setupDigests += blake2b128(call)
    }
}

extension TaskOptions {
    /// The options of a served function, of whose tasks `limit` may be unfinished. Coroutines share an
    /// executor up to that number, because they would otherwise take a slot each.
    func serving(_ function: TaskFunction, limit: Int?) -> TaskOptions {
        guard let limit, limit > 1, concurrency == nil, mode == .asyncio, function.kind != .command,
            (placement.backend ?? "native") == "native", placement.drives == nil
        else { return self }
        var options = self
        options.concurrency = min(limit, Int(Limits.concurrencyMax))
        return options
    }
}
