public import Isthmus
internal import Logging
public import ServiceLifecycle

extension IsthmusService {
    /// So that a short outage of whatever a handler needs does not use up the deliveries of a message.
    private static let redeliveryDelay = Duration.seconds(1)

    /// A service that runs `body`. If that throws because the cluster has restarted, it runs again. A
    /// graceful shutdown cancels it, with the tasks that it awaits. List it after this service.
    public func background(_ body: @escaping @Sendable (Client) async throws -> Void) -> some Service {
        Background(service: self) { client in try await cancelWhenGracefulShutdown { try await body(client) }
        }
    }

    /// A service that handles the messages of a queue one by one, each in the trace of its sender. A graceful
    /// shutdown waits for the present one. List it after this service.
    ///
    /// If `handle` throws, the error is logged, and the message comes again until it is a dead letter.
    public func consumer<Value: Codable & Sendable>(
        of queue: String, as type: Value.Type = Value.self,
        _ handle: @escaping @Sendable (Value) async throws -> Void
    ) -> some Service {
        Background(service: self) { [logger] client in
            let messages = client.queue(queue, of: type)
            do {
                while !Task.isShuttingDownGracefully {
                    let message = try await cancelWhenGracefulShutdown { try await messages.get() }
                    do {
                        try await message.withContext { try await handle(message.value) }
                        message.ack()
                    } catch {
                        logger.error(
                            "a message has failed", metadata: ["queue": "\(queue)", "why": "\(error)"])
                        message.nack(delay: Self.redeliveryDelay, reason: "\(error)")
                    }
                }
            } catch is CancellationError {}
        }
    }
}

private struct Background: Service {
    let service: IsthmusService
    let body: @Sendable (Client) async throws -> Void

    func run() async throws {
        do {
            let client = try await cancelWhenGracefulShutdown { try await service.client }
            try await runInEachSession(of: client)
        } catch {
            if Task.isCancelled || Task.isShuttingDownGracefully { return }
            guard case IsthmusError.closed = error else { throw error }
            throw IsthmusError.invalidOptions(
                "the IsthmusService has stopped before a service that uses it: list it first, because "
                    + "services stop in reverse order")
        }
    }

    private func runInEachSession(of client: Client) async throws {
        while true {
            let session = client.sessionNumber
            do {
                return try await body(client)
            } catch {
                // Errors are wrapped in many ways, but the number has changed before any of them is thrown.
                if client.sessionNumber == session || Task.isCancelled { throw error }
            }
        }
    }
}
