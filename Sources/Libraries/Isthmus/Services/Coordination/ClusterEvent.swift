import Wire

extension Client {
    /// The event of this name. It is not set at first.
    public func event(_ name: String) -> ClusterEvent {
        ClusterEvent(name: name, endpoint: ServiceEndpoint(self, "events", name), lease: lease)
    }
}

/// A named flag that clients and tasks can wait for. Its methods throw as those of `ClusterCounter` do.
public struct ClusterEvent: Sendable {
    /// The name of the event.
    public let name: String
    fileprivate let endpoint: ServiceEndpoint
    fileprivate let lease: SessionLease

    /// Sets the event, which ends all waits for it.
    public func set() async throws { try await endpoint.call("set", ["value": .int(1)]) }

    /// Makes later waits suspend again.
    public func clear() async throws { try await endpoint.call("set", ["value": .int(0)]) }

    /// Whether the event is set.
    public var isSet: Bool {
        get async throws { try await endpoint.call("get").decoded(as: Int.self) != 0 }
    }

    /// Suspends until the event is set. Returns false if `timeout` has passed before.
    @discardableResult
    public func wait(timeout: Duration? = nil) async throws -> Bool {
        try await endpoint.wait("wait", [:], timeout: timeout) != nil
    }
}
