/// The state of one store of large values: that of a worker, or the scheduler's own.
public struct StoreMemory: Sendable, Hashable, Codable {
    /// The name of the worker or the scheduler.
    public let name: String
    /// The session id of the worker, as in `TaskOutcome.worker`; all zeros for the scheduler.
    public let session: String
    /// The bytes of values in memory.
    public let memoryBytes: Int
    /// The limit of `memoryBytes`.
    public let memoryMax: Int
    /// The bytes of values on disk.
    public let spilledBytes: Int
    /// The limit of `spilledBytes`.
    public let spillMax: Int
    /// The number of values.
    public let objects: Int
    /// The number of tasks and transfers that wait for room.
    public let waiting: Int
    /// The number of transfers in progress.
    public let transfers: Int
    /// The bytes that it has received from other stores.
    public let receivedBytes: Int
    /// The bytes that it has sent to other stores.
    public let sentBytes: Int
    /// The bytes that it has received through the scheduler, because no direct connection could be made.
    public let relayedBytes: Int
    /// Why it takes no more values; empty if it does.
    public let trouble: String

    private enum CodingKeys: String, CodingKey {
        case name, session, objects, waiting, transfers, trouble
        case memoryBytes = "memory_bytes"
        case memoryMax = "memory_max"
        case spilledBytes = "spilled_bytes"
        case spillMax = "spill_max"
        case receivedBytes = "received_bytes"
        case sentBytes = "sent_bytes"
        case relayedBytes = "relayed_bytes"
    }
}
