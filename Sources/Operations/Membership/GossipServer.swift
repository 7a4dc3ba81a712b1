package import GossipCore
import Logging
import Posix
import ServiceLifecycle
package import SessionTransport
import Synchronization
import TaskModel

package struct GossipSettings: Sendable {
    let key: GossipKey
    let name: String
    let seeds: Seeds
    /// Nil for the default of the role.
    let listen: NamedEndpoint?
    package var policy = GossipPolicy()

    package init(key: GossipKey, name: String, seeds: Seeds, listen: NamedEndpoint?) {
        (self.key, self.name, self.seeds, self.listen) = (key, name, seeds, listen)
    }

    /// The socket of `--gossip-listen`. There is no other port to fall back to, since the operator chose it.
    func namedSocket() throws(MembershipError) -> DatagramSocket? {
        guard let listen else { return nil }
        guard let endpoint = listen.resolve().first else {
            throw MembershipError("--gossip-listen: \(listen.host) has no address")
        }
        do {
            return try DatagramSocket(boundTo: (endpoint.host, endpoint.port))
        } catch {
            throw MembershipError(
                "--gossip-listen \(endpoint.text): \(error); give a free UDP port of this machine")
        }
    }
}

/// What the gossip of a scheduler and that of a worker have in common.
final class GossipServer: Sendable {
    /// Names are looked up so many periods apart, and in each period while no other member is known.
    private static let periodsBetweenLookups = 30

    let id = max(1, randomUInt64())
    let settings: GossipSettings
    let logger = Logger(label: "gossip")
    private let mailbox: Mailbox<GossipEvent>
    private let runs = Atomic<UInt64>(0)
    private let latest = Mutex(GossipSnapshot())

    init(_ settings: GossipSettings) throws {
        self.settings = settings
        // Its few events come from timers, and the one that ends the loop must not be refused.
        mailbox = try Mailbox(capacity: .max)
    }

    var snapshot: GossipSnapshot { latest.withLock { $0 } }

    func tell(_ event: GossipEvent) { try? mailbox.post(event) }

    /// Gossips until it is cancelled, and then leaves. `watch` runs meanwhile.
    func run(
        on socket: DatagramSocket, as role: Profile.Role, offer: String = "", addresses: String = "",
        alsoJoining others: [Endpoint] = [], watch: @escaping @Sendable () async throws -> Void
    ) async throws {
        let profile = Profile(
            role, at: socket.endpoint, name: settings.name, version: ProductVersion.text, offer: offer,
            addresses: addresses)
        let (failures, failed) = AsyncThrowingStream.makeStream(of: Void.self)
        let thread = try OSThread(name: "isthmus gossip") { [self] in
            let core = Gossip(
                id, profile, policy: settings.policy, seed: randomUInt64(), now: MonotonicClock.now)
            let seal = PacketSeal(settings.key, for: id, run: runs.add(1, ordering: .relaxed).oldValue)
            var loop = GossipLoop(core: core, seal: seal, socket: socket, logger: logger)
            do {
                try loop.run(mailbox) { snapshot in latest.withLock { $0 = snapshot } }
            } catch {
                failed.finish(throwing: MembershipError("gossip has stopped: \(error)"))
            }
        }
        logger.info("gossiping", metadata: ["udp": "\(socket.endpoint.text)"])
        let result = await withThrowingTaskGroup(of: Void.self) { tasks in
            tasks.addTask { for try await _ in failures {} }
            tasks.addTask { try await self.lookUpSeeds(beside: others) }
            tasks.addTask(operation: watch)
            defer { tasks.cancelAll() }
            return await tasks.nextResult()
        }
        tell(.leaveRequested)
        thread.join()
        try result?.get()
    }

    /// Nil if a file has become unreadable.
    func resolveSeeds(warns: Bool) async throws -> [Endpoint]? {
        if settings.seeds.isEmpty { return [] }
        do {
            return try await offThread { try self.settings.seeds.resolve() }
        } catch let error where !(error is CancellationError) {
            if warns { logger.warning("--join: \(error)") }
            return nil
        }
    }

    private func lookUpSeeds(beside others: [Endpoint]) async throws {
        for period in 0... {
            let (isDue, isAlone) = (period % Self.periodsBetweenLookups == 0, snapshot.table.liveCount <= 1)
            if isDue || isAlone, let found = try await resolveSeeds(warns: isDue) {
                tell(.seedsResolved(found + others))
                if isAlone, !settings.seeds.isEmpty, period % Self.periodsBetweenLookups == 5 {
                    logger.warning(
                        "no member answers; retrying. Is its UDP port open, and has it the same gossip key?",
                        metadata: ["tried": "\(found.prefix(8).map(\.text).joined(separator: ","))"])
                }
            }
            try await pause(settings.policy.period)
        }
    }
}

extension DatagramSocket {
    var endpoint: Endpoint { Endpoint(host: address.host, port: address.port) }

    /// At the endpoint, or at a free port of its host if that one is taken.
    static func near(_ endpoint: Endpoint) throws(PosixError) -> DatagramSocket {
        if let socket = try? DatagramSocket(boundTo: (endpoint.host, endpoint.port)) { return socket }
        return try DatagramSocket(boundTo: (endpoint.host, 0))
    }
}

func pause(_ interval: Interval) async throws {
    try await Task.sleep(for: .nanoseconds(interval.nanoseconds))
}

/// Cancels the work at a graceful shutdown, which is no error. Returns whether it had ended before.
@discardableResult func untilShutdown(_ work: @escaping @Sendable () async throws -> Void) async throws
    -> Bool
{
    do {
        try await cancelWhenGracefulShutdown(work)
        return true
    } catch is CancellationError {
        return false
    }
}
