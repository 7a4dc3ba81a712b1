// A library of its own, because it needs SwiftNIO and its TLS, which take minutes to build.

public import Isthmus

extension Client {
    /// The queue of this name in Redis Streams. It has no priorities and no `serve`. Using it throws if Redis
    /// cannot be reached, or if its settings can lose messages and the URL lacks `allow_loss=yes`. The other
    /// parameters are those of a queue of the scheduler.
    ///
    /// - Parameter broker: `redis://[[USER]:PASSWORD@]HOST[:PORT][/DATABASE]`, or `rediss://` for TLS.
    /// - Throws: `ServiceError` with the code `invalid` if the URL or the name is not allowed.
    public func queue<Value>(
        _ name: String, of type: Value.Type = Value.self, broker: String, maxDeliveries: Int? = nil,
        maxMessages: Int? = nil, maxBytes: Int? = nil
    ) throws(ServiceError) -> MessageQueue<Value> {
        try streamQueue(
            name, RedisBroker(url: broker), maxDeliveries: maxDeliveries, maxMessages: maxMessages,
            maxBytes: maxBytes)
    }

    /// The topic of this name in Redis Streams. `broker` and the errors are those of a queue.
    public func topic<Value>(
        _ name: String, of type: Value.Type = Value.self, broker: String
    ) throws(ServiceError) -> MessageTopic<Value> {
        try streamTopic(name, RedisBroker(url: broker))
    }
}
