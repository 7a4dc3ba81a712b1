import TaskModel

/// A task of the workload of objects: what its client asked for, and what the auditor has seen of it.
final class ObjectTask: ClientTask {
    /// Its place among all tasks of the run, and the label of its arguments.
    let number: Int
    let inputs: [ObjectTask]
    /// The label of its value.
    let label: Int
    /// The number of tasks in the longest chain that ends with it.
    let height: Int
    var isDurable = false
    var argumentBytes = Contents.bytesMin
    var resultBytes = Contents.bytesMin
    /// The size of the result when it is computed again.
    var laterResultBytes = Contents.bytesMin
    var isPut = false
    var replicas = 1
    var hasDeadline = false
    var raises = false
    var raisesLater = false
    var hasSwiftConsumer = false
    var consumers: [Int] = []

    var isFunctionNumberReused = false

    // What the auditor has seen.
    /// The turns of the scheduler in which it was submitted, and in which it ended.
    var submittedIn = 0
    var endedIn: Int?
    /// The turn in which its last recomputation ended; `.max` while there is one.
    var recomputedUntil = -1
    var recomputedInWave = -1
    var recomputationDepth = 0
    var hasFailed = false
    var foundDiskFull = false
    var isOutcomeSent = false
    /// The turn in which its outcome was last sent.
    var sentIn = -1
    /// Its value, while that is an object.
    var object: ObjectID?
    /// The object that its outcome refers to. Only this one can be brought back.
    var firstObject: ObjectID?
    var isMissing = false
    var wasMissing = false
    /// The turn in which the scheduler last declared its value lost.
    var lostIn = 0
    /// Its value was lost when a second copy would not have been enough, or was not possible.
    var wasLostBeyondProtection = false
    /// A worker has reported that an attempt failed.
    var hasRaised = false
    /// The workers that got an attempt of it, of a recomputation or of a conversion.
    var workers: [SessionID] = []

    // What the present leader has found in the store of the state.
    var isEndStored = false
    /// Its dispatch was stored without an outcome.
    var wasInterrupted = false
    /// Its value has been missing since this leader took over, and was not computed again.
    var awaitsCopy = false
    /// The number of its function, if a snapshot had its submission.
    var numberInSnapshot: UInt32?

    init(number: Int, of client: Client, inputs: [ObjectTask]) {
        self.number = number
        self.inputs = inputs
        label = Contents.label(of: number, inputs: inputs.map(\.label))
        height = 1 + (inputs.map(\.height).max() ?? 0)
        super.init(of: client)
        dependencies = inputs.map(\.id.sequence)
        isDurable = client.isDurable
    }

    var codec: Codec { function.kind == .swift ? .neutral : .pickle }
    var bytesMax: Int { max(resultBytes, laterResultBytes) }
    /// Whether it was promised a second copy. A durable session has what it puts in the store of the state.
    var isProtected: Bool { isPut ? !isDurable : !isIdempotent || replicas > 1 }

    var summary: String {
        "\(id), put \(isPut), of \(dependencies), arguments \(argumentBytes), result \(resultBytes) then "
            + "\(laterResultBytes), raises \(raises) then \(raisesLater), \(optionsText)"
    }
}
