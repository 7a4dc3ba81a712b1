// What a broker provides for `MessageQueue`, which does the rest: encoding, checks of arguments, and the
// handling of messages that cannot be decoded or that are dropped.
//
// A transport passes the promises of its changes to `AttemptWork.add`, and waits with `ClientSession.wait`,
// so that it works inside tasks.

import Wire

protocol QueueTransport: Sendable {
    /// The queue `NAME.dead` of the same broker.
    var deadLetters: any QueueTransport { get }

    /// Changes the settings that are not nil, before any later request. It does not wait.
    func configure(_ settings: QueueSettings)

    /// Stores messages together. Suspends only while too many are unconfirmed. The promise has the id of
    /// the first one.
    nonisolated(nonsending) func put(_ values: [EncodedValue], _ options: PutOptions) async throws
        -> Promise<String>

    /// A consumer, which does nothing until it is asked for a message.
    func consume(_ mode: ConsumeMode) -> any DeliverySource

    /// Both fail with `ServiceError.Code.lost` if a message is not held.
    func ack(_ ids: [MessageID]) -> Promise<Void>
    func nack(_ ids: [MessageID], _ rejection: Rejection) -> Promise<Void>

    func peek(count: Int) async throws -> [Delivery]
    func purge() async throws -> Int
    func refill() async throws -> Int
    func delete() async throws
    func status() async throws -> QueueStatus
    func serve(_ job: ServiceJob, concurrency: Int?) async throws
    func unserve() async throws -> Bool
    func setPaused(_ isPaused: Bool) async throws -> Bool
}

/// One consumer. It is used by one Swift task at a time.
protocol DeliverySource: AnyObject {
    /// The next message; nil if none has come within `timeout`. Zero only tries. Throws `CancellationError`
    /// if the Swift task is cancelled.
    nonisolated(nonsending) func next(within timeout: Duration?) async throws -> Delivery?

    /// Gives back the messages that `next` has not returned, without counting their delivery.
    func close()
}

enum ConsumeMode {
    /// It takes no message before it is asked for one.
    case single
    /// It has at most so many messages that it has not returned; nil: as many as it finds useful.
    case prefetching(Int?)
}

enum MessageID: Hashable, Sendable, CustomStringConvertible {
    case number(UInt64)
    /// The id of a message in Redis, and the number of this delivery within the process.
    case entry(String, hold: UInt64)

    var description: String {
        switch self {
        case .number(let number): String(number)
        case .entry(let text, _): text
        }
    }
}

/// A message as a broker delivers it.
struct Delivery: Sendable {
    var id: MessageID
    var value: EncodedValue
    /// The time of the put, since 1970.
    var microseconds: Int64
    /// The number of this delivery, from 1.
    var deliveries: Int
    var priority: Int
    /// Why it is a dead letter.
    var reason: String?
}

struct QueueSettings: Sendable {
    var maxDeliveries: Int?
    var maxMessages: Int?
    var maxBytes: Int?
}

struct PutOptions: Sendable {
    var delay: Duration
    var priority: Int32
    var waitsForRoom: Bool
}

struct Rejection: Sendable {
    var delay = Duration.zero
    var reason = ""
    /// The message becomes a dead letter at once.
    var isDead = false
    /// The delivery does not count.
    var isUnread = false
}
