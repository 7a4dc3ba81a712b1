import Logging
import TaskModel
import Wire

/// A function with its options, which a service runs without the client: for the messages of a queue, or at
/// the ticks of a schedule.
struct ServiceJob {
    private(set) var arguments: ServiceArguments
    let definition: EncodedValue
    /// The payloads of the call that defines it.
    private(set) var values: [EncodedValue]

    /// - Parameters:
    ///   - call: the arguments, if they are the same for all tasks.
    ///   - session: the job keeps the code and the environment that this has now; nil: none.
    init(
        _ function: TaskFunction, _ options: TaskOptions, call: EncodedValue? = nil,
        of session: ClientSession?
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
        session?.warn(of: options)
        session?.initializerWarning.note(stored: function)
        guard options.needsCode(for: function), let session, let loss = try keepCode(of: session, options)
        else {
            return
        }
        guard session.shipment.packages == nil else {
            throw .invalidOptions("\(function.description) would run without its packages and \(loss)")
        }
        session.logger.warning("\(function.description) will run without \(loss)")
    }

    /// Returns what cannot be kept, and why. That is no error, because the workers may have the code.
    private mutating func keepCode(of session: ClientSession, _ options: TaskOptions) throws(IsthmusError)
        -> String?
    {
        guard var code = try session.shipment.forJob(withFiles: true) else { return nil }
        let room = Limits.serviceValueBytesMax - values.byteCount
        let tooLarge = "a definition keeps at most \(Limits.serviceValueBytesMax >> 20) MiB"
        let hasEngine = (options.placement.backend ?? "native") != "native"
        var loss: String?
        if session.shipment.hasCode, hasEngine || code.count > room {
            let why = hasEngine ? "other engines get no files" : tooLarge
            loss = "this client's files, because \(why): install the code where it runs"
            guard let rest = try session.shipment.forJob(withFiles: false) else { return loss }
            code = rest
        }
        guard code.count <= room else { return "this client's files and environment, because \(tooLarge)" }
        arguments["code"] = .bool(true)
        values.append(EncodedValue(.neutral, code))
        return loss
    }
}

extension TaskOptions {
    /// Whether the tasks get the Python code and the environment of their client.
    func needsCode(for function: TaskFunction) -> Bool { function.kind == .python || placement.drives != nil }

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
