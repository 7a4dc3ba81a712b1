import GossipCore
import Logging
import Posix
import SessionTransport
import TaskModel

/// What other threads see of a member.
struct GossipSnapshot: Sendable {
    var table = MemberTable()
    /// Grows with each change of the table.
    var changes = 0
    var counts = GossipCounts()
    var slowness = 1
    var sent = (packets: 0, bytes: 0)
    var received = (packets: 0, bytes: 0)
    var drops: [Drop: Int] = [:]
}

/// The thread of a member. The load of a scheduler or a worker delays no answer.
struct GossipLoop {
    /// A flood must not keep the timers from running.
    private static let datagramsPerTurnMax = 256
    private static let warningInterval = Interval.seconds(60)

    var core: Gossip
    var seal: PacketSeal
    let socket: DatagramSocket
    let logger: Logger
    var snapshot = GossipSnapshot()
    var warnAt = Instant.origin

    /// Runs until the member has left.
    mutating func run(_ mailbox: Mailbox<GossipEvent>, publish: (GossipSnapshot) -> Void) throws {
        var poller = try Poller()
        try poller.watch(socket.rawValue, token: 0)
        try poller.watch(mailbox.pollDescriptor, token: 1)
        snapshot.table = core.table
        while !core.hasLeft {
            publish(snapshot)
            _ = try poller.wait(until: core.wakeUp, now: MonotonicClock.now)
            let now = MonotonicClock.now
            var (events, actions) = (receive(now), [GossipAction]())
            mailbox.takeAll(into: &events)
            for event in events { core.absorb(event, now: now, into: &actions) }
            core.decide(now: now, into: &actions)
            for action in actions { try perform(action) }
            (snapshot.table, snapshot.counts, snapshot.slowness) = (core.table, core.counts, core.slowness)
        }
    }

    private mutating func receive(_ now: Instant) -> [GossipEvent] {
        var events: [GossipEvent] = []
        for _ in 0..<Self.datagramsPerTurnMax {
            guard let (bytes, peer) = socket.receive(bytesMax: Limits.gossipPacketBytesMax + 1) else { break }
            let source = Endpoint(host: peer.host, port: peer.port)
            do {
                events.append(.received(try seal.open(bytes), from: source))
                snapshot.received.packets += 1
                snapshot.received.bytes += bytes.count
            } catch {
                snapshot.drops[error, default: 0] += 1
                // Packets for the last process at this address are normal after a restart.
                guard error != .misdirected, now >= warnAt else { continue }
                warnAt = now + Self.warningInterval
                let reason = error == .foreign ? "foreign: the sender has another gossip key" : error.rawValue
                logger.warning("packet dropped", metadata: ["from": "\(source.text)", "why": "\(reason)"])
            }
        }
        return events
    }

    private mutating func perform(_ action: GossipAction) throws {
        switch action {
        case .send(let packet, let endpoint):
            let bytes = try seal.seal(packet)
            // The protocol expects losses.
            guard socket.send(bytes, to: (endpoint.host, endpoint.port)) else { return }
            snapshot.sent.packets += 1
            snapshot.sent.bytes += bytes.count
        case .report(let id, let state, let was):
            snapshot.changes += 1
            guard state != was, let profile = core.table[id]?.profile else { return }
            // Otherwise each of a thousand workers would log the same.
            let isScheduler = core.table[core.id]?.profile.role == .scheduler
            logger.log(
                level: isScheduler && (state.isGone || was?.isGone != false) ? .info : .debug,
                "member \(state)", metadata: ["name": "\(profile.name)", "at": "\(profile.endpoint.text)"])
        }
    }
}
