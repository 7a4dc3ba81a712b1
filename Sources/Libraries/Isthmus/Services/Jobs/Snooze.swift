import TaskModel

extension Limits {
    /// That of a job's delay: 100 years.
    static let snoozeMax = Duration.seconds(100 * 365 * 86_400)
}

/// A job throws this to run again later, without using up an attempt.
///
///     if response.status == .tooManyRequests { throw Snooze(for: .seconds(30)) }
///
/// A task that is not a job fails with this error, and is not retried.
public struct Snooze: Error, Hashable, CustomStringConvertible {
    /// The time until the next attempt.
    public let duration: Duration

    /// A negative duration counts as zero, and the longest one is 100 years.
    public init(for duration: Duration) { self.duration = min(max(duration, .zero), Limits.snoozeMax) }

    /// What the caller of a task that is not a job reads.
    public var description: String {
        "run again in \(duration) (only a job can snooze, with a scheduler of 0.5 or later)"
    }
}
