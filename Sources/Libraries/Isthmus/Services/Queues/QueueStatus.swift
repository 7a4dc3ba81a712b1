/// The state and the settings of a queue.
public struct QueueStatus: Sendable, Hashable, Decodable {
    /// The name of the queue.
    public let name: String
    /// The messages that can be delivered now.
    public let ready: Int
    /// The messages whose delay has not passed.
    public let delayed: Int
    /// The messages that consumers have taken and not settled.
    public let held: Int
    /// The messages in its queue of dead letters.
    public let dead: Int
    /// The size of its messages.
    public let bytes: Int
    /// The consumers that are reading it.
    public let consumers: Int
    /// The puts that wait for room.
    public let waitingPuts: Int
    /// The function that the cluster runs for each message; nil if there is none.
    public let servedBy: String?
    /// Why the tasks of that function cannot run now, for example for lack of a worker.
    public let trouble: String?
    /// After so many deliveries, a message becomes a dead letter.
    public let maxDeliveries: Int
    /// The bound on the number of messages.
    public let maxMessages: Int
    /// The bound on their size.
    public let maxBytes: Int
    /// Whether it delivers no message until it is resumed.
    public internal(set) var isPaused = false

    private enum CodingKeys: String, CodingKey {
        case name, ready, delayed, held, dead, bytes, consumers, trouble
        case isPaused = "paused"
        case waitingPuts = "waiting_puts"
        case servedBy = "served_by"
        case maxDeliveries = "max_deliveries"
        case maxMessages = "max_messages"
        case maxBytes = "max_bytes"
    }
}
