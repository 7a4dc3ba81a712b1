import CacheCore
import CacheWire
import Posix
import TaskModel
import Wire

extension Limits {
    /// The pause before a cache without a worker is tried again.
    fileprivate static let cacheReconnectPause = Duration.milliseconds(50)
    /// After this silence of a node, the scheduler is asked for another. It is longer than a worker's lease.
    fileprivate static let cacheNodeSilenceMax = Interval.seconds(8)
    /// An eventual cache tries the next node of the machine after this silence, since any replica answers.
    fileprivate static let cacheEventualSilenceMax = Interval.seconds(1)
    /// How often a client that goes through the scheduler looks for a node on its own machine.
    fileprivate static let cacheReopenInterval = Interval.seconds(10)
}

/// Carries the requests of one handle to a node: over a line if one is on this machine, and otherwise through
/// the scheduler. When a node ends, the request is repeated at another one.
final class CacheLink: Sendable {
    private struct Route {
        let memory: CacheMemory
        var nodes: [NodeID]
        let openedAt: Instant
    }

    /// The ids of this process that have no open request, with their last sequence numbers.
    private static let idle = ClientMutex<[(client: UInt64, sequence: UInt64)]>([])
    private static let relayRoute = randomUInt64()

    let name: String
    private let settings: ServiceArguments
    private let timeout: Interval
    /// Nil for a handle that a task has got as an argument.
    private let owner: Client?
    private let route = ClientMutex<Route?>(nil)

    init(_ name: String, settings: ServiceArguments, timeout: Interval, of client: Client?) {
        (self.name, self.settings, self.timeout, owner) = (name, settings, timeout, client)
    }

    func client() async throws -> Client {
        if let owner { return owner }
        guard let context = TaskContext.current else {
            throw ServiceError(
                .invalid, "a decoded cache only works in a task; use client.cache(\"\(name)\") here")
        }
        return try await context.client
    }

    func endpoint() async throws -> ServiceEndpoint {
        ServiceEndpoint(try await client(), ServiceNote.service, name)
    }

    /// Makes the cache or gives it the settings, and learns where its nodes are.
    func open() async throws { _ = try await open(isAgain: false) }

    private func open(isAgain: Bool) async throws -> Route {
        struct Opened: Decodable {
            let id, version: UInt64
            let consistency: String
            let nodes: [UInt64]
        }
        let own = environmentVariable(CacheLine.variable).flatMap { Int64($0) }
        let place: ServiceArguments = [
            "again": .bool(isAgain), "host": .string(hostName()), "node": own.map { .int($0) },
        ]
        let opened: Opened = try await endpoint().call("open", settings.merging(place) { $1 }).decoded()
        let memory = CacheMemory.of(
            opened.id, Consistency(rawValue: opened.consistency) ?? .strong, version: opened.version)
        let made = Route(memory: memory, nodes: opened.nodes, openedAt: MonotonicClock.now)
        route.withLock { $0 = made }
        return made
    }

    private func currentRoute() async throws -> Route {
        guard let known = route.withLock({ $0 }),
            !known.nodes.isEmpty || MonotonicClock.now < known.openedAt + Limits.cacheReopenInterval
        else { return try await open(isAgain: true) }
        return known
    }

    func memory() async throws -> CacheMemory { try await currentRoute().memory }

    func forget() { route.withLock { $0.take() }?.memory.forget() }

    /// - Returns: a reply with the status `done`, or `uncertain`.
    func ask(
        _ verb: CacheRequest.Verb, _ items: [Item], _ adjust: (inout CacheRequest) -> Void = { _ in }
    ) async throws -> CacheReply {
        let (client, last) = Self.idle.withLock { $0.popLast() } ?? (randomUInt64(), 0)
        defer { Self.idle.withLock { $0.append((client, last + 1)) } }
        var request = CacheRequest(cache: 0, client: client, sequence: last + 1, verb: verb, items: items)
        adjust(&request)
        let deadline = MonotonicClock.now + timeout
        var (since, trouble) = (UInt64?.none, "its workers do not answer")
        while MonotonicClock.now < deadline {
            let route = try await currentRoute()
            var sent = request
            let (writes, sentAt) = (route.memory.begin(&sent), MonotonicClock.now)
            since = since ?? sent.since
            (sent.since, sent.timeout) = (since ?? 0, max(.zero, deadline - sentAt))
            do {
                guard let answer = try await send(sent, by: route) else {
                    // The scheduler may know another node by now.
                    self.route.withLock { $0 = nil }
                    request.isRepeat = true
                    continue
                }
                route.memory.end(sent, answer, sentAt: sentAt, writes: writes)
                if answer.reply.status == .timedOut { break }
                if answer.reply.status != .unknownCache { return try checked(answer.reply, of: sent, route) }
                forget()
                since = nil
            } catch let ended as LineEnded {
                request.isRepeat = request.isRepeat || ended.wasSent
                self.route.withLock {
                    $0 = Route(
                        memory: route.memory, nodes: Array(route.nodes.dropFirst()),
                        openedAt: ended.wasSent ? .origin : route.openedAt)
                }
            } catch let error as ServiceError where error.code == .full {
                trouble = error.message
                self.route.withLock { $0 = nil }
                try await Task.sleep(for: Limits.cacheReconnectPause)
            }
        }
        throw ServiceError(
            .timedOut,
            "the cache \"\(name)\" gave no answer within \(Duration.nanoseconds(timeout.nanoseconds)), "
                + "because \(trouble)\(verb.writes ? "; the write may still take effect" : ""). "
                + "See `isthmus caches`"
        )
    }

    /// Nil if the time is up, or the node is silent.
    private func send(_ request: CacheRequest, by route: Route) async throws -> NodeLines.Answer? {
        guard let node = route.nodes.first else {
            var relayed = request
            // A strong near copy needs the counters of a node.
            relayed.keepsCopy = request.keepsCopy && route.memory.consistency != .strong
            return try await relay(relayed).map { ($0, nil) }
        }
        let answer = try NodeLines.send(request, to: node)
        let hasAlternative = route.memory.consistency == .eventual && route.nodes.contains { $0 != node }
        let patience = hasAlternative ? Limits.cacheEventualSilenceMax : Limits.cacheNodeSilenceMax
        await answer.wait(within: .nanoseconds(min(request.timeout, patience).nanoseconds))
        if let result = answer.result { return try result.get() }
        try Task.checkCancellation()
        if hasAlternative { throw LineEnded(wasSent: true) }
        return nil
    }

    private func relay(_ request: CacheRequest) async throws -> CacheReply? {
        let (endpoint, deadline) = (try await endpoint(), MonotonicClock.now + request.timeout)
        var (output, input, messages) = (UnitQueue(), UnitReader(), [EncodedMessage]())
        output.append(LineMessage.request(request).encoded)
        var step = RelayStep(route: Self.relayRoute, exchange: randomUInt64(), number: 0, units: [])
        while messages.isEmpty {
            step.units = output.take(atMost: Limits.cacheRelayStepBytes)
            let reply = Promise<ServiceReply>()
            let call = try endpoint.post("relay", [:], [EncodedValue(.raw, step.bytes)], kind: .awaited) {
                reply.resolve($0)
            }
            await reply.wait(within: .nanoseconds((deadline - MonotonicClock.now).nanoseconds))
            guard let bytes = try reply.result?.get().values.first?.bytes else {
                endpoint.session.cancelCall(call)
                try Task.checkCancellation()
                return nil
            }
            guard bytes.first == RelayStep.goOn else { throw LineEnded(wasSent: true) }
            try input.read(bytes.dropFirst(), into: &messages)
            step.number += 1
        }
        guard case .reply(let reply)? = LineMessage(messages[0]) else { throw LineEnded(wasSent: true) }
        return reply
    }

    private func checked(_ reply: CacheReply, of request: CacheRequest, _ route: Route) throws -> CacheReply {
        let key = request.items.first.map { String(decoding: $0.key.bytes, as: UTF8.self) } ?? ""
        switch reply.status {
        case .done: return reply
        case .uncertain where request.verb != .swap && request.verb != .increment: return reply
        case .uncertain:
            throw ServiceError(
                .lost, "all replicas of \"\(key)\" in the cache \"\(name)\" were lost during the change")
        case .tooLarge:
            throw ServiceError(
                .tooLarge,
                "an entry of the cache \"\(name)\" has at most \(reply.number) bytes; raise its maxBytes, or "
                    + "--cache-memory of the workers, of which an entry may take half")
        case .notInteger:
            throw ServiceError(.invalid, "\"\(key)\" in the cache \"\(name)\" is not an integer")
        case .overflow:
            throw ServiceError(.invalid, "\"\(key)\" is \(reply.number), and the sum exceeds 64 bits")
        case .unsupported, .malformed, .moved, .timedOut, .unknownCache:
            throw ServiceError(.unsupported, "the worker has refused the request (\(reply.status))")
        }
    }
}
