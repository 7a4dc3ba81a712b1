import TaskModel
import Wire

/// The options of a task, and how its function behaves. The cores do not know the behaviour.
struct TaskSpec: BitwiseCopyable {
    enum Behaviour: Hashable, BitwiseCopyable {
        case value
        /// Raises an exception in the first `times` runs, then returns a value.
        case raises(times: Int)
        /// Cannot be loaded in the first `times` runs.
        case unloadable(times: Int)
        /// Kills its executor in the first `times` runs.
        case kills(times: Int)
        /// Kills its worker in the first `times` runs.
        case killsWorker(times: Int)
        /// Uses more memory than allowed in the first `times` runs.
        case exceedsMemory(times: Int)
        /// Returns a value that can never be pickled.
        case notSerializable
        /// Runs until it is stopped: by its timeout, its deadline or its client.
        case endless
        /// Submits tasks, waits for them, and returns.
        case parent
    }

    var function: UInt32 = 0
    var kind = ExecutorKind.python
    var codec = Codec.pickle
    var behaviour = Behaviour.value
    /// How long a run takes if nothing delays it.
    var duration = Interval.milliseconds(1)
    /// Whether the function ignores the exception that is raised to stop it.
    var isStubborn = false
    var timeout: Interval?
    var grace = Interval.milliseconds(200)
    static let longestGrace = Interval.seconds(4)
    var retries: UInt16 = 0
    /// Whether the task is retried after an exception.
    var isRetryable: Bool { retryOn != .others }
    var retryOn = RetryOn.everything
    /// The delay before the first retry, and the longest delay, in milliseconds. 0 means no delay, and the
    /// default limit.
    var backoff: UInt32 = 0
    var backoffMax: UInt32 = 0
    /// The maximum time from the arrival of the task to its end, in milliseconds; 0 for none.
    var deadline: UInt32 = 0
    var isIdempotent = true
    var priority: Int8 = 0
    /// The size of its value.
    var valueBytes: UInt32 = 0
    /// Whether its value has no neutral form, so that Swift tasks cannot use it.
    var isOpaque = false
    var request = PlacementRequest()
    /// What kind of work it is, and whether it may run elsewhere if its engine is away.
    var work = WorkKind.unknown
    /// The function as its client numbers it. Executors know it by another number.
    var program: UInt32 = 0
    var fallsBack = true
}

extension TaskSpec {
    var options: [Field] {
        var fields: [Field] = []
        func add(_ name: String, _ value: UInt32) {
            if value > 0 { fields.append(Field(name, .unsigned(UInt64(value)))) }
        }
        add("retries", UInt32(retries))
        add("backoff_ms", backoff)
        add("backoff_max_ms", backoffMax)
        add("deadline_ms", deadline)
        if let names = retryOn.names { fields.append(Field("retry_on", .string(names))) }
        add("timeout_ms", UInt32(timeout?.inMilliseconds ?? 0))
        add("grace_ms", UInt32(grace.inMilliseconds))
        if priority != 0 { fields.append(Field("priority", .signed(Int64(priority)))) }
        if request.isSpread { fields.append(Field("spread", .flag(true))) }
        if request.labels != 0 { fields.append(Field("affinity", .string(labelLines(request.labels)))) }
        if request.avoids != 0 { fields.append(Field("anti_affinity", .string(labelLines(request.avoids)))) }
        return fields + backendOptions + request.amounts.fields(besides: Amounts(cpus: 1))
    }
}
