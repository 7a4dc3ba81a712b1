package import Services
import TaskModel

/// The services of the message broker, in their first state.
package func brokerServices() -> [any HostedService] {
    let jobs = Jobs()
    return [
        Queues(steps: jobs), Topics(), Locks(), Counters(name: "counters"), Counters(name: "events"),
        Schedules(), Streams(), jobs, StoredCode(),
    ]
}

extension Limits {
    /// What a message takes beside its bytes, in the tables of its queue or topic.
    static let messageOverheadBytes = 160
    /// The defaults of a queue: after so many failed deliveries, a message is more likely the cause than
    /// bad luck. The bounds are far above a working day's backlog of jobs.
    static let deliveriesDefault: Int64 = 5
    static let queueMessagesDefault: Int64 = 10_000_000
    static let queueBytesDefault: Int64 = 256 << 20
    /// A hundred years. Sums of times must not overflow.
    static let messageDelayMax: Microseconds = 100 * 365 * 86_400_000_000
    /// The reason of a dead letter is cut at this length.
    static let reasonCharactersMax = 1_000
    static let peekedMessagesMax: Int64 = 1_000
    /// How far a subscriber may fall behind: seconds of the fastest publisher.
    static let topicMessagesMax = 100_000
    static let topicBytesMax = 64 << 20
    /// A served queue has this many unfinished tasks for each slot, and as many more as it ends in this time.
    /// Short tasks then need not wait for the store, and an urgent message waits behind few long ones.
    static let servedPerSlot = 2
    static let servedAhead: Microseconds = 100_000
    /// Half of what a session may have unfinished.
    static let servedMax: Int64 = 100_000
    /// The arguments of its unfinished tasks. They are copies of the messages.
    static let servedBytesMax = 64 << 20
    /// How long a served queue waits after no worker could run its function.
    static let servingPause: Microseconds = 2_000_000
    /// How often calls that wait for `--broker-memory` look again. Another service may have made room.
    static let roomCheckInterval: Microseconds = 250_000
    /// The holders of one semaphore, and those that a listing shows.
    static let semaphoreLimitMax: Int64 = 1_000_000
    static let listedHoldersMax = 100
}
