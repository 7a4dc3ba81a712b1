import TaskModel

extension Limits {
    /// The puts or publishes of one name that may be unconfirmed, and their bytes. That is enough to fill
    /// the time of a write to disk, and bounds what a producer keeps while its queue is full.
    static let unconfirmedCallsMax = 4_096
    static let unconfirmedBytesMax = 32 << 20
    /// Many messages are sent in calls of at most this size, so that other records get their turn.
    static let messagesPerCallMax = 4_096
    static let messageBytesPerCallMax = 1 << 20
    /// A text among the arguments of a call, such as a cron expression. It keeps the frame acceptable.
    static let serviceTextBytesMax = 1 << 20
    /// The reason of a `nack` is cut at this length, because it is stored with the message.
    static let rejectionCharactersMax = 1_000

    /// A consumer keeps messages for this much work, which takes little from others.
    static let prefetchedWork = Interval.milliseconds(10)
    /// On a slow link, it keeps the work of so many round trips. It asks for more when half is used.
    static let prefetchedRoundTrips: Int64 = 3
    /// On Redis it asks when all is used, and that takes up to three round trips with the acknowledgements.
    static let prefetchedRedisRoundTrips: Int64 = 10
    /// An outage must not pass for a slow link.
    static let prefetchedWorkMax = Interval.seconds(3)
    /// A consumer that has waited longer for a message measures the round trip, at most once in the period.
    static let slowRoundTrip = Interval.milliseconds(2)
    static let roundTripPeriod = Interval.seconds(1)
    /// The round trip to Redis is the shortest of so many calls.
    static let redisRoundTripSamples = 8
    /// More than this does not make a consumer or subscriber faster.
    static let prefetchMax = 1_024
    static let prefetchBytesMax = 32 << 20

    /// How long closing waits for confirmations. A full queue may never confirm a put.
    static let confirmationTimeout = Interval.seconds(10)
    /// How long a call that has timed out waits for the answer to its cancellation, which may be a success.
    /// It only passes if the scheduler is unreachable.
    static let cancellationTimeout = Duration.seconds(5)
    /// A task lends its slot after it has waited so long. Most calls are answered earlier, and another task
    /// would start for each of them.
    static let slotLendingDelay = Duration.milliseconds(5)
    /// Failures that nobody awaits are logged at most this often, because they come in thousands.
    static let unseenFailureInterval = Interval.seconds(1)
}
