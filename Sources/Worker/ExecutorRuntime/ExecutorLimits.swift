internal import TaskModel

/// The limits inside an executor, each with its reason.
enum ExecutorLimits {
    /// How much is read at once: enough for hundreds of small `assign` records.
    static let inputBytes = 64 << 10
    /// The maximum number of records that wait for the runner. Beyond it, the watcher leaves the rest in the
    /// socket. A worker sends at most 64 attempts in advance, so only a faulty one can reach it.
    static let queueMax = 8_192
    /// Outcomes are collected until one of these three limits is reached, so that short tasks share a system
    /// call.
    static let pendingOutcomesMax = 32
    static let pendingBytesMax = 64 << 10
    static let pendingAgeMax = Interval.microseconds(200)
    /// After the runner has been busy for this long, the watcher takes over the socket.
    static let takeOverDelay = Interval.milliseconds(1)
    /// Each look of the watcher delays a direct call. This is still in time to announce a long one.
    static let directLookInterval = Interval.milliseconds(3)
    /// After this many checks without a busy runner, the watcher sleeps until it is woken.
    static let quietLooksMax = 20
    /// How often the output of a running task is trimmed to the part that is kept.
    static let outputTrimInterval = Interval.milliseconds(100)
    /// How much output of a running task may exceed the part that is kept before it is trimmed.
    static let outputHeldMax = 512 << 10
    /// How many reads the watcher does before it gives the runner a turn.
    static let readsPerTurnMax = 16
    /// The heap is trimmed after this many bytes of attachments. Once values of up to 32 MiB have been
    /// freed, glibc allocates such values on its heap, where longer-lived allocations keep the freed pages
    /// in use: 550 MB after 50 values of 20 MB. Trimming at this interval costs little compared to copying
    /// as many bytes.
    static let untrimmedBytesMax = 128 << 20
}
