import TaskModel
import Wire

/// A function with its options, which a service runs without the client: for the messages of a queue, or at
/// the ticks of a schedule.
struct ServiceJob {
    let arguments: ServiceArguments
    let definition: EncodedValue

    init(_ function: TaskFunction, _ options: TaskOptions) throws(IsthmusError) {
        if let problem = options.problem ?? options.sizeProblem { throw .invalidOptions(problem) }
        let (bytes, fields) = (try function.definition(), options.fields)
        var writer = ByteWriter(capacity: 256)
        writer.uint32(UInt32(fields.count))
        writer.fields(fields)
        arguments = [
            "kind": NeutralValue(function.kind.rawValue), "digest": .bytes(blake2b128(bytes)),
            "options": .bytes(writer.bytes), "function": .string(function.description),
        ]
        definition = EncodedValue(.neutral, bytes)
    }
}
