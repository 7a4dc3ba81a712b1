import TaskModel
import Wire

/// What enqueued jobs share: the function, its options and the client's code. It is named by its digest, and
/// sent only if the scheduler does not have it.
struct SharedDefinition {
    let name: String
    let arguments: ServiceArguments
    let values: [EncodedValue]

    /// - Parameter isUpdate: whether jobs with other options take it. A command among them may be a driver.
    init(_ function: TaskFunction, _ options: TaskOptions, of session: ClientSession, isUpdate: Bool = false)
        throws(IsthmusError)
    {
        guard options.deadline == nil else {
            throw .invalidOptions(
                "enqueue does not take the option deadline, since a job may wait: use timeout")
        }
        let job = try ServiceJob(function, options, of: nil)
        session.warn(of: options)
        session.initializerWarning.note(stored: function)
        var (arguments, values) = (job.arguments, job.values)
        var identity = ByteWriter(capacity: 256)
        identity.uint8(function.kind.rawValue)
        identity.raw(job.definition.bytes)
        identity.fields(options.fields)
        let needsCode = options.needsCode(for: function) || isUpdate && function.kind == .command
        let isNative = (options.placement.backend ?? "native") == "native"
        let room = Limits.serviceValueBytesMax - values.byteCount
        // The Python steps of a Swift job need the code. A job without any must not be refused for it.
        let code = needsCode || function.kind == .swift && isNative ? try session.shipment.forEnqueued() : nil
        if let code, !needsCode, code.bytes.count > room {
            session.warnOfStepsWithoutCode()
        } else if let code {
            guard !session.shipment.hasCode || isNative else {
                throw .invalidOptions(
                    "enqueue cannot bring files or packages to the engine of the option backend")
            }
            values.append(EncodedValue(.neutral, code.bytes))
            guard values.byteCount <= Limits.serviceValueBytesMax else {
                throw .limit(
                    "the function takes \(values.byteCount) bytes with this client's files, and a job keeps "
                        + "at most \(Limits.serviceValueBytesMax): install the code on the workers")
            }
            arguments["code"] = .bool(true)
            identity.raw(code.digest)
        }
        name = blake2b128(identity.bytes).hexadecimal
        (self.arguments, self.values) = (arguments, values)
    }
}
