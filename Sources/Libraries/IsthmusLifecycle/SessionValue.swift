internal import Isthmus
internal import Logging
public import ServiceLifecycle

/// A value that is made once in each session of an `IsthmusService`, and shared by all requests.
///
///     let models = python.perSession { try await $0.actorPool(.python("shop:Model"), size: 2) }
///     let label = try await models.value.call("predict", row, as: String.self).value
///
/// It is made on first use. To make it in advance, list it in the server's services, after its
/// `IsthmusService`.
///
/// A pool that the closure makes again starts with the version and the size that `replace` and `resize` have
/// given its predecessor. If the closure throws, the actors and pools that it has made are killed.
public final class SessionValue<Value: Sendable>: Sendable {
    private let service: IsthmusService
    private let make: @Sendable (Client) async throws -> Value
    private let current = ClientMutex<(session: UInt64, promise: Promise<Value>)?>(nil)
    private let pools = KeptPools()

    init(of service: IsthmusService, _ make: @escaping @Sendable (Client) async throws -> Value) {
        (self.service, self.make) = (service, make)
    }

    /// The value of the present session. If making it throws, the error is logged, those who wait get it,
    /// and the next caller tries again.
    public var value: Value {
        get async throws {
            guard TaskContext.current == nil || service.hasBegun else {
                throw IsthmusError.invalidOptions(
                    "the perSession values of a server are in its process, and a Swift function runs in "
                        + "another, where it can only call the methods of a typed pool")
            }
            let client = try await service.client
            return try await promise(for: client).value
        }
    }

    /// The value that was made last, without waiting.
    var present: Value? { try? current.withLock { $0?.promise }?.result?.get() }

    /// Forgets the value, so that the next caller makes another. It is for what has ended before its session,
    /// such as a `PythonObject` whose interpreter was killed. The old value is not closed.
    public func reset() { _ = current.withLock { $0.take() } }

    private func promise(for client: Client) -> Promise<Value> {
        // It is released outside of the lock, because a value may run any code then.
        let (promise, _) = current.withLock { current -> (Promise<Value>, Promise<Value>?) in
            let session = client.sessionNumber
            if let current, current.session == session, !current.promise.hasFailed {
                return (current.promise, nil)
            }
            let (promise, replaced) = (Promise<Value>(), current?.promise)
            current = (session, promise)
            // It belongs to no request, so it has neither the cancellation nor the trace of the first one.
            Task.detached { [make, pools] in
                do { promise.resolve(.success(try await pools.make(with: client, make))) } catch {
                    client.log(error, ofStart: "a value of perSession cannot be made")
                    promise.resolve(.failure(error))
                }
            }
            return (promise, replaced)
        }
        return promise
    }
}

extension SessionValue: Service {
    /// How soon a restart of the cluster or a `reset` is noticed without a request. The restart takes longer.
    private static var checkInterval: Duration { .milliseconds(100) }
    /// So that a model which cannot be loaded does not keep a core busy.
    private static var retryDelay: Duration { .seconds(5) }

    /// Makes the value at once, and again after each restart of the cluster, until a graceful shutdown.
    ///
    /// - Throws: the error with which making the first value has failed, so that the server does not start.
    ///   A later failure is logged, and the value is tried again.
    public func run() async throws {
        let wasMade = ClientMutex(false)
        try await service.background { [self] client in
            var isFailing = false
            while true {
                let session = client.sessionNumber
                do {
                    _ = try await promise(for: client).value
                    wasMade.withLock { $0 = true }
                    if isFailing { service.logger.info("a value of perSession has been made again") }
                    isFailing = false
                } catch {
                    // `background` begins again if the session has changed.
                    guard wasMade.withLock({ $0 }), client.sessionNumber == session else { throw error }
                    try Task.checkCancellation()
                    // The cause has an entry of its own, which is not repeated for each attempt.
                    if !isFailing {
                        service.logger.error("a value of perSession cannot be made; trying again")
                    }
                    isFailing = true
                    try await Task.sleep(for: Self.retryDelay)
                }
                try await Task.sleep(for: Self.checkInterval)
            }
        }.run()
    }
}

extension Promise {
    fileprivate var hasFailed: Bool { if case .failure = result { true } else { false } }
}
