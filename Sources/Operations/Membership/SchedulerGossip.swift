import GossipCore
package import Inspection
import Logging
package import MetricStore
import Posix
package import SchedulerServer
import ServiceLifecycle
import Synchronization
import TaskModel

extension Limits {
    /// For so many periods, gossip alone keeps tasks from a worker. Then its session must be silent too.
    /// Otherwise a firewall that blocks only UDP would idle healthy workers for ever.
    static let unconfirmedSuspicionPeriods: Int64 = 10
}

/// Makes a scheduler a member. It tells the others whether it leads, and its loop who is suspected.
package final class SchedulerGossip: Service {
    private let server: GossipServer
    private let scheduler: SchedulerService
    private let namedSocket: DatagramSocket?
    private let withheld = Mutex<Set<MemberID>>([])
    private let hasEnded = Atomic(false)

    package init(_ settings: GossipSettings, for scheduler: SchedulerService, registry: MetricsRegistry)
        throws
    {
        (server, namedSocket) = (try GossipServer(settings), try settings.namedSocket())
        self.scheduler = scheduler
        registry.add { [server] in server.snapshot.metrics }
    }

    /// A scheduler that does not gossip has the view too, without members.
    package static func view(of gossip: SchedulerGossip?) -> View {
        View("members") { _ in
            MembersReport(
                gossip?.server.snapshot ?? GossipSnapshot(), withheld: gossip?.withheld.withLock { $0 } ?? [])
        }
    }

    /// Waits until it gossips, and returns where; nil if it cannot.
    package func listening() async throws -> String? {
        while !hasEnded.load(ordering: .relaxed) {
            if let own = server.snapshot.table[server.id] { return own.profile.endpoint.text }
            try await pause(.milliseconds(2))
        }
        return nil
    }

    /// A failure is only logged, because sessions do not depend on gossip.
    package func run() async throws {
        defer { hasEnded.store(true, ordering: .relaxed) }
        guard let addresses = try? await scheduler.listening() else { return }
        do {
            try await untilShutdown { try await self.gossip(addresses.compactMap(Endpoint.init(numeric:))) }
        } catch {
            server.logger.error("no gossip, so workers need --connect", metadata: ["why": "\(error)"])
            try? await scheduler.control.suspect(processTokens: [])
        }
    }

    private func gossip(_ listening: [Endpoint]) async throws {
        // Workers use the first one.
        let rank = { (one: Endpoint) in
            one.host == self.namedSocket?.endpoint.host ? 0 : one.isLoopback ? 2 : 1
        }
        let listening = listening.sorted { rank($0) < rank($1) }
        guard let first = listening.first else { throw MembershipError("there is no tcp address") }
        let socket = try namedSocket ?? DatagramSocket.near(first)
        let isDisplaced = namedSocket == nil && socket.endpoint != first
        if isDisplaced {
            server.logger.warning(
                "the UDP port is taken; using a free one", metadata: ["port": "\(first.port)"])
        }
        // Four addresses always fit. Whoever has the port may be a worker that waits for this scheduler.
        try await server.run(
            on: socket, as: .scheduler,
            addresses: listening.prefix(4).map { "tcp://" + $0.text }.joined(separator: ","),
            alsoJoining: isDisplaced ? [first] : [], watch: watch)
    }

    @Sendable private func watch() async throws {
        let policy = server.settings.policy
        var (changes, epoch) = (0, UInt64(0))
        var doubted: [MemberID: Instant] = [:]
        while true {
            let (snapshot, now) = (server.snapshot, MonotonicClock.now)
            if snapshot.changes != changes {
                let claims = snapshot.table.all.filter { $0.member.profile.role == .worker }.map(
                    \.member.claim)
                let ids = claims.filter { $0.state == .suspected || $0.state == .dead }.map(\.member)
                doubted = Dictionary(uniqueKeysWithValues: ids.map { ($0, doubted[$0] ?? now) })
                changes = snapshot.changes
            }
            // A loop that is too busy to answer is asked again in the next round.
            if let standing = try? await scheduler.control.standing(of: Set(doubted.keys)) {
                let grace = policy.period * Limits.unconfirmedSuspicionPeriods
                let tokens = Set(standing.isSilent.filter { $1 || now < (doubted[$0] ?? now) + grace }.keys)
                if tokens != withheld.withLock({ $0 }) || standing.epoch != epoch,
                    (try? await scheduler.control.suspect(processTokens: tokens)) != nil
                {
                    withheld.withLock { $0 = tokens }
                }
                if standing.epoch != epoch { server.tell(.epochChanged(standing.epoch)) }
                epoch = standing.epoch
            }
            try await pause(policy.round)
        }
    }
}
