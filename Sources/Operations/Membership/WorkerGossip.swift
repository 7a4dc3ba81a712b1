import GossipCore
import Logging
import Posix
package import ServiceLifecycle
package import SessionTransport
import Synchronization
import TaskModel

/// Makes a worker a member, and keeps its list of schedulers current.
package final class WorkerGossip: Sendable {
    /// Short, because a worker starts only when it knows a scheduler.
    private static let firstLookInterval = Interval.milliseconds(20)

    /// The first family has so many periods to answer too, so that all workers choose the same one.
    private static let answersToChangeFamily = 2

    package let schedulers: SchedulerList
    private let server: GossipServer
    private let namedSocket: DatagramSocket?
    private let hasStarted = Atomic(false)

    package init(_ settings: GossipSettings) throws {
        (server, schedulers) = (try GossipServer(settings), try SchedulerList())
        namedSocket = try settings.namedSocket()
    }

    /// By this the scheduler knows which of its workers a member is.
    package var processToken: UInt64 { server.id }

    /// Where it gossips, once it does.
    package var address: String? { server.snapshot.table[server.id]?.profile.endpoint.text }

    /// Starts the services as soon as a scheduler is known, and gossips until they have ended.
    package func service(around services: [any Service], offer: String) -> any Service {
        ClosureService { [self] in
            try await withThrowingTaskGroup(of: Void.self) { tasks in
                tasks.addTask { try await self.gossip(offer: offer) }
                tasks.addTask { try await self.runWithScheduler(services) }
                try await tasks.next()
                tasks.cancelAll()
            }
        }
    }

    /// A member has one address, but a name may have both families, and the cluster may use either.
    private func gossip(offer: String) async throws {
        let first = try await openSocket { _ in true }
        let isIPv4 = first.endpoint.isIPv4
        let changesFamily = try await withThrowingTaskGroup(of: Bool.self) { tasks in
            tasks.addTask { [self] in
                try await server.run(on: first, as: .worker, offer: offer, watch: follow)
                return false
            }
            if namedSocket == nil { tasks.addTask { try await self.hearsOnlyFromOtherFamily(than: first) } }
            defer { tasks.cancelAll() }
            for try await changes in tasks where changes { return true }
            return false
        }
        guard changesFamily else { return }
        let second = try await openSocket { $0.isIPv4 != isIPv4 }
        try await server.run(on: second, as: .worker, offer: offer, watch: follow)
    }

    /// Returns false as soon as a scheduler is known.
    private func hearsOnlyFromOtherFamily(than socket: DatagramSocket) async throws -> Bool {
        var knocker = Knocker(key: server.settings.key)
        var answers = 0
        while true {
            try await pause(server.settings.policy.period)
            guard schedulers.current == nil else { return false }
            if knocker.wasAnswered() { answers += 1 }
            if answers == Self.answersToChangeFamily { return true }
            let seeds = try await server.resolveSeeds(warns: false) ?? []
            try knocker.knock(at: seeds.filter { $0.isIPv4 != socket.endpoint.isIPv4 })
        }
    }

    private func runWithScheduler(_ services: [any Service]) async throws {
        let isKnown = try await untilShutdown { [self] in
            while schedulers.current == nil { try await pause(Self.firstLookInterval) }
        }
        guard isKnown else { return }
        hasStarted.store(true, ordering: .relaxed)
        try await withThrowingDiscardingTaskGroup { tasks in
            for service in services { tasks.addTask { try await service.run() } }
        }
    }

    /// Waits until the services run, and returns the schedulers.
    package func started() async throws -> String {
        while true {
            if hasStarted.load(ordering: .relaxed), let current = schedulers.current { return current }
            try await pause(Self.firstLookInterval)
        }
    }

    /// Listens only on the interface that leads to the seeds. Their names may not exist yet.
    private func openSocket(towards isWanted: (Endpoint) -> Bool) async throws -> DatagramSocket {
        if let namedSocket { return namedSocket }
        var tries = 0
        while true {
            let warns = tries % 30 == 0
            let seeds = try await server.resolveSeeds(warns: warns)?.filter(isWanted) ?? []
            // In a list of all machines, the name of this one often stands for a loopback address.
            let rank = { (seed: Endpoint) in (seed.isLoopback ? 2 : 0) + (seed.isIPv4 ? 0 : 1) }
            for seed in seeds.sorted(by: { rank($0) < rank($1) }) {
                guard let host = seed.ownHost else { continue }
                let usual = Endpoint(host: host, port: Limits.gossipPort)
                // Then the port is meant for a scheduler on this machine, which may start later.
                let isOnlySeed = seeds.filter { $0.isIPv4 == usual.isIPv4 }
                    .allSatisfy { $0 == usual || ($0.isLoopback && $0.port == usual.port) }
                return try DatagramSocket.near(isOnlySeed ? Endpoint(host: host, port: 0) : usual)
            }
            if warns { server.logger.warning("--join names no host with an address and a route; retrying") }
            tries += 1
            try await pause(server.settings.policy.period)
        }
    }

    @Sendable private func follow() async throws {
        var (changes, known, isHidden) = (0, "", false)
        var warnAt = MonotonicClock.now + Limits.handshakeTimeout
        while true {
            let snapshot = server.snapshot
            let addresses = snapshot.changes == changes ? "" : Self.schedulers(in: snapshot.table)
            if snapshot.changes != changes, !isHidden { isHidden = warnIfHidden(among: snapshot.table) }
            changes = snapshot.changes
            if !addresses.isEmpty, addresses != known {
                known = addresses
                try schedulers.replace(with: addresses)
                server.logger.info("schedulers learnt", metadata: ["addresses": "\(addresses)"])
            }
            if known.isEmpty, snapshot.table.liveCount > 1, MonotonicClock.now >= warnAt {
                warnAt = .distantFuture
                server.logger.warning("no scheduler is a member yet; start one with --join")
            }
            try await pause(known.isEmpty ? Self.firstLookInterval : server.settings.policy.round)
        }
    }

    private func warnIfHidden(among table: MemberTable) -> Bool {
        guard table[server.id]?.profile.endpoint.isLoopback == true,
            table.all.contains(where: { !$0.member.profile.endpoint.isLoopback })
        else { return false }
        server.logger.warning(
            "members on other machines cannot reach this loopback address; give --join one that they use")
        return true
    }

    /// The likeliest leader first. Dead schedulers come last but stay, because only UDP may be blocked.
    private static func schedulers(in table: MemberTable) -> String {
        let members = table.all.filter {
            $0.member.profile.role == .scheduler && $0.member.claim.state != .left
        }
        func rank(_ member: Member, since: Instant) -> (Int64, UInt64, MemberID) {
            (member.claim.state.isGone ? since.nanoseconds : .max, member.profile.epoch, member.claim.member)
        }
        var seen: Set<String> = []
        return members.sorted { rank($0.member, since: $0.since) > rank($1.member, since: $1.since) }
            .compactMap(\.member.profile.sessionAddresses.first).filter { seen.insert($0).inserted }
            .prefix(Limits.schedulersMax).joined(separator: ",")
    }
}

extension Profile {
    /// The tcp addresses of a scheduler. A wildcard stands for the host at which it gossips.
    var sessionAddresses: [String] {
        addresses.split(separator: ",").compactMap { text in
            guard let given = Endpoint(numeric: String(text)) else { return nil }
            return "tcp://"
                + (given.isWildcard ? Endpoint(host: endpoint.host, port: given.port) : given).text
        }
    }
}

extension Endpoint {
    /// The address of the interface that leads to this endpoint; nil if there is no route.
    var ownHost: UInt128? {
        Machine.address(towards: InternetHost.text(host)).flatMap { InternetHost.resolve($0).first }
    }

    /// Nil for a name, which is not looked up.
    init?(numeric text: String) {
        guard let named = try? NamedEndpoint(text), addressFamily(of: named.host) != nil,
            let endpoint = named.resolve().first
        else { return nil }
        self = endpoint
    }
}
