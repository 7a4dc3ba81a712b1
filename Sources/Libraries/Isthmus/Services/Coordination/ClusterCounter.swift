import Wire

extension Client {
    /// The counter of this name. It is 0 at first.
    public func counter(_ name: String) -> ClusterCounter {
        ClusterCounter(name: name, endpoint: ServiceEndpoint(self, "counters", name), lease: lease)
    }
}

/// A named integer that all clients and tasks of a cluster share.
///
/// Its methods throw `ServiceError`, `IsthmusError.sessionLost` or `closed`, or `CancellationError`. After
/// the last three, a change may have been made.
public struct ClusterCounter: Sendable {
    /// The name of the counter.
    public let name: String
    fileprivate let endpoint: ServiceEndpoint
    fileprivate let lease: SessionLease

    /// Adds in one step, and returns the new value.
    @discardableResult
    public func add(_ amount: Int = 1) async throws -> Int {
        try await endpoint.call("add", ["amount": NeutralValue(amount)]).decoded()
    }

    /// The present value.
    public func get() async throws -> Int { try await endpoint.call("get").decoded() }

    /// Replaces the value, and returns the one before.
    @discardableResult
    public func set(_ value: Int) async throws -> Int {
        try await endpoint.call("set", ["value": NeutralValue(value)]).decoded()
    }

    /// Suspends until the value is that large, and returns it.
    ///
    /// - Parameter timeout: after so long, it throws `ServiceError` with the code `timedOut`; nil: no limit.
    @discardableResult
    public func wait(atLeast: Int, timeout: Duration? = nil) async throws -> Int {
        if let reply = try await endpoint.wait("wait", ["at_least": NeutralValue(atLeast)], timeout: timeout)
        {
            return try reply.decoded()
        }
        throw ServiceError(
            .timedOut, "the counter \"\(name)\" did not reach \(atLeast) within \(timeout ?? .zero)")
    }
}
