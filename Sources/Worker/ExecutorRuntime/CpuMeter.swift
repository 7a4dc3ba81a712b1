internal import Posix
internal import TaskModel

/// The cpu time of attempts. Reading the cpu clock takes about as long as a tiny task, so it is read at most
/// twice per `precision`, and a shorter attempt counts as busy while it ran.
struct CpuMeter {
    private static let precision = Interval.milliseconds(1)

    private var readAt = Instant.origin
    /// The last reading, plus the short attempts since.
    private var nanoseconds: Int64 = 0

    mutating func begin(now: Instant) {
        if now - readAt >= Self.precision { read(now: now) }
    }

    mutating func end(ran: Interval, now: Instant) -> Interval {
        let before = nanoseconds
        if ran < Self.precision { nanoseconds += ran.nanoseconds } else { read(now: now) }
        return Interval(nanoseconds: max(0, nanoseconds - before))
    }

    private mutating func read(now: Instant) { (readAt, nanoseconds) = (now, CpuClock.used.nanoseconds) }
}
