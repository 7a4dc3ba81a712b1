// Queues and topics in Redis Streams; see docs/internals/redis-broker.md. The library IsthmusRedis has the
// connection and the scripts, so that this one does not depend on SwiftNIO.

import TaskModel

package enum StreamKind: String, Sendable {
    case queue, topic
}

/// One value of a script's reply.
package enum StreamValue: Sendable {
    case bytes([UInt8])
    case integer(Int)
    case null

    var bytes: [UInt8] { if case .bytes(let bytes) = self { bytes } else { [] } }
    var text: String { String(decoding: bytes, as: UTF8.self) }
    var number: Int { if case .integer(let number) = self { number } else { 0 } }
}

/// A server. Its description is for messages.
package protocol StreamBroker: Sendable, CustomStringConvertible {
    /// Equal for the same server with the same settings. It may contain a password.
    var identity: String { get }
    var lease: Duration { get }
    var reconnectTimeout: Duration { get }

    func connect(_ kind: StreamKind) -> any StreamConnection
}

/// Each method may have one call at a time.
package protocol StreamConnection: Sendable {
    /// Whether the server has ever answered that it cannot serve at the moment.
    var hasDeclined: Bool { get }

    /// Calls the script. After the code `unreachable`, it may have run, and another try may succeed.
    func run(keys: [String], arguments: [[UInt8]]) async throws(ServiceError) -> [StreamValue]

    /// Returns when a stream may have an entry after its position, and after a while anyway; false if it
    /// has failed.
    func watch(_ positions: [(key: String, entry: String)]) async -> Bool

    /// Ends a `watch` at once, and closes its connection.
    func stopWatching()
}

extension Client {
    package func streamQueue<Value>(
        _ name: String, _ broker: any StreamBroker, maxDeliveries: Int?, maxMessages: Int?, maxBytes: Int?
    ) throws(ServiceError) -> MessageQueue<Value> {
        MessageQueue(
            name, StreamQueue(port: try StreamPort(lease.session, broker, .queue, checking: name)), lease,
            QueueSettings(maxDeliveries: maxDeliveries, maxMessages: maxMessages, maxBytes: maxBytes))
    }

    package func streamTopic<Value>(
        _ name: String, _ broker: any StreamBroker
    ) throws(ServiceError) -> MessageTopic<Value> {
        MessageTopic(
            name, StreamTopic(port: try StreamPort(lease.session, broker, .topic, checking: name)), lease)
    }
}

extension Limits {
    /// Messages and bytes in one call. Redis serves nobody else while a script runs.
    static let streamCallMessages = 500
    static let streamCallBytes = 4 << 20
    /// The pause after a failed try. It adds to the gap in service after a restart of Redis.
    static let streamRetryDelay = Duration.milliseconds(50)
    /// The longest time between two heartbeats, which also remove what plain consumers have acknowledged.
    static let streamTidyPeriod = Duration.seconds(1)
    /// How long the connections of an unused queue or topic are kept for its next use.
    static let streamIdleTime = Duration.seconds(10)
    /// Beyond so many queues and topics, they are only kept between the calls of one request.
    static let streamLanesKeptMax = 64
    static let streamCrowdedIdleTime = Duration.milliseconds(20)
    /// How long a client that closes waits for Redis, or for room in a full queue.
    static let streamCloseTime = Duration.seconds(5)
    /// The first and the longest pause between two questions whether a full queue has room.
    static let streamRoomPauseMin = Duration.milliseconds(2)
    static let streamRoomPauseMax = Duration.milliseconds(100)
    /// Ten years, as in the Python client. Lua counts in floating point.
    static let streamDelayMax = Duration.seconds(10 * 366 * 86_400)
}
