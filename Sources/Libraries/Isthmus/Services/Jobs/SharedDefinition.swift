import TaskModel
import Wire

/// What enqueued jobs share: the function, its options, and the client's code and initializer. It is named by
/// its digest, and sent only if the scheduler does not have it.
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
        let job = try ServiceJob(function, options, of: session, mayDrive: isUpdate)
        var identity = ByteWriter(capacity: 256)
        identity.uint8(function.kind.rawValue)
        identity.raw(job.definition.bytes)
        identity.fields(options.fields)
        identity.raw(job.setupDigests)
        name = blake2b128(identity.bytes).hexadecimal
        arguments = job.arguments
        values = job.values
    }
}
