internal import GRPCCore
internal import SchedulerServer
internal import Synchronization
internal import TaskModel
internal import Wire

/// The exchange of one gRPC call with the services. It has a guest of its own, so whatever the call holds is
/// given up when it ends. Any task may send, and the scheduler gets everything in the order of sending.
final class Conversation: Sendable {
    private enum Outgoing {
        case call(ServiceCall)
        case demand(ServiceDemand)
    }

    private let guest: ServiceGuest
    private let outbox: AsyncStream<Outgoing>.Continuation
    private let lastRequest = Atomic<UInt64>(0)

    private init(guest: ServiceGuest, outbox: AsyncStream<Outgoing>.Continuation) {
        self.guest = guest
        self.outbox = outbox
    }

    /// Runs `body` for as long as the caller wants it.
    static func hold<Result: Sendable>(
        with cluster: some ControlledCluster, for context: ServerContext,
        _ body: @Sendable @escaping (Conversation) async throws -> Result
    ) async throws -> Result {
        do {
            return try await context.whileWanted {
                let guest = try await retryingWhileBusy { try await cluster.guest() }
                do {
                    let result = try await run(body, as: guest)
                    await guest.close()
                    return result
                } catch {
                    await guest.close()
                    throw error
                }
            }
        } catch ControlError.standby {
            // With this code, gRPC libraries and load balancers know that another address may work.
            throw RPCError(code: .unavailable, message: ControlError.standby.description)
        }
    }

    private static func run<Result: Sendable>(
        _ body: @Sendable @escaping (Conversation) async throws -> Result, as guest: ServiceGuest
    ) async throws -> Result {
        let (outgoing, outbox) = AsyncStream.makeStream(of: Outgoing.self)
        return try await withThrowingTaskGroup(of: Result.self) { tasks in
            tasks.addTask { try await body(Conversation(guest: guest, outbox: outbox)) }
            tasks.addTask {
                for await next in outgoing {
                    switch next {
                    case .call(let call): try await guest.send(call)
                    case .demand(let demand): try await guest.send(demand)
                    }
                }
                throw CancellationError()
            }
            defer { tasks.cancelAll() }
            guard let result = try await tasks.next() else { throw CancellationError() }
            return result
        }
    }

    /// Returns the number of the request.
    /// - Parameter limit: the first credit of a stream.
    @discardableResult
    func call(
        _ service: String, _ verb: String, _ name: String, _ arguments: NeutralValue = .null,
        values: [EncodedValue] = [], limit: UInt64 = 0
    ) -> UInt64 {
        var call = ServiceCall(
            request: lastRequest.add(1, ordering: .relaxed).newValue, service: service, verb: verb,
            name: name,
            arguments: arguments, values: values)
        call.limit = limit
        outbox.yield(.call(call))
        return call.request
    }

    func demand(_ request: UInt64, received: UInt64, limit: UInt64) {
        outbox.yield(.demand(ServiceDemand(request: request, received: received, limit: limit)))
    }

    /// The next reply, which may be an error. Only one task may read.
    func nextReply() async throws -> ServiceReply {
        for await reply in guest.replies { return reply }
        try Task.checkCancellation()
        throw RPCError(
            code: .unavailable, message: "this scheduler has stopped leading; call again, or ask another")
    }

    /// Opens a stream, and gives it credit whenever `body` has dealt with a reply.
    func stream(
        _ service: String, _ verb: String, _ name: String, _ arguments: NeutralValue,
        values: [EncodedValue] = [], _ body: (ServiceReply) async throws -> Void
    ) async throws {
        let window = Limits.brokerStreamWindow
        let request = call(service, verb, name, arguments, values: values, limit: window)
        var received: UInt64 = 0
        while true {
            let reply = try await nextReply().checked()
            try await body(reply)
            guard reply.hasMore else { return }
            received += reply.items
            demand(request, received: received, limit: received + window)
        }
    }
}

/// Repeats a request to the scheduler while its mailbox is full. Callers then slow down, and do not fail.
func retryingWhileBusy<Result>(
    isolation: isolated (any Actor)? = #isolation, _ request: () async throws -> Result
) async throws -> Result {
    while true {
        do {
            return try await request()
        } catch ControlError.busy {
            try await Task.sleep(for: .nanoseconds(Limits.brokerBusyPause.nanoseconds))
        }
    }
}
