internal import TaskModel

/// How much a round may carry. On a slow link, a renewal waits in the same queue as the round, although it
/// has its own connection. So a round must take only a small part of the lease.
struct RoundSize {
    private(set) var bytes = Limits.redisRoundBytesMin
    /// The time that even an empty round takes, which smaller rounds would not save.
    private var fastest = Int64.max

    mutating func note(_ sent: Int, took time: Interval, lease: Interval) {
        fastest = min(fastest, time.nanoseconds)
        guard sent >= bytes / 2 else { return }
        // It grows slowly, because a shaped link lets a first burst through at full speed.
        let wanted = time.nanoseconds - fastest > lease.nanoseconds / 8 ? bytes / 2 : bytes + bytes / 4
        bytes = min(max(wanted, Limits.redisRoundBytesMin), Limits.redisPartsPerCall * Limits.redisPartBytes)
    }
}
