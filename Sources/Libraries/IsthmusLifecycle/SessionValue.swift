internal import Isthmus
internal import Synchronization

/// A value that is made once in each session of an `IsthmusService`, and shared by all requests.
///
///     let models = python.perSession { try await $0.actorPool(.python("shop:Model"), size: 2) }
///     let label = try await models.value.call("predict", row, as: String.self).value
public final class SessionValue<Value: Sendable>: Sendable {
    private let service: IsthmusService
    private let make: @Sendable (Client) async throws -> Value
    private let current = Mutex<(session: UInt64, promise: Promise<Value>)?>(nil)

    init(of service: IsthmusService, _ make: @escaping @Sendable (Client) async throws -> Value) {
        (self.service, self.make) = (service, make)
    }

    /// The value of the present session. If making it throws, those who wait get the error, and the next
    /// caller tries again.
    public var value: Value {
        get async throws {
            let client = try await service.client
            return try await promise(for: client).value
        }
    }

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
            Task.detached { [make] in
                do { promise.resolve(.success(try await make(client))) } catch {
                    promise.resolve(.failure(error))
                }
            }
            return (promise, replaced)
        }
        return promise
    }
}

extension Promise {
    fileprivate var hasFailed: Bool { if case .failure = result { true } else { false } }
}
