// The acceptor's side of `OutageWatch`: where its peers are, and when it has heard them.

import Posix
internal import SessionCore
package import TaskModel
internal import Wire

/// What an acceptor has noticed about its network. It outlives the terms of a scheduler.
package struct Reception {
    /// When a peer on this machine was last heard, and one on another. A standby counts those that it has
    /// turned away and that would be served better if it led.
    package internal(set) var nearAt = Instant.origin
    package internal(set) var farAt = Instant.origin
    /// The sessions that are kept beyond their leases.
    package internal(set) var overdue: Set<TransportHandle> = []
    /// The process tokens of the workers on other machines when this scheduler last led, in that epoch, and
    /// until when they are spared. The outage that cuts them off also ends its lease in a distant store.
    package internal(set) var former = (workers: Set<UInt64>(), epoch: Epoch(0), until: Instant.origin)
    var reviewedAt = Instant.origin
    /// Never, while all peers are on this machine.
    var reviewDue = Instant.distantFuture

    mutating func hear(machine: Int?, _ now: Instant) {
        if machine == nil { nearAt = now } else { farAt = now }
    }
}

extension Acceptor {
    /// See `Limits.outageReturnTime`.
    package var returnTime: Interval { max(Limits.outageReturnTime, configuration.workerLease) }

    private var watch: OutageWatch {
        OutageWatch(
            heartbeat: configuration.heartbeat, workerLease: configuration.workerLease,
            bound: outageMax)
    }

    private var outageMax: Interval { configuration.outageMax ?? Limits.outageMax }

    /// Notes a hello.
    /// - Parameter address: where it came from, if over tcp.
    func hear(_ hello: Handshake, from address: String?, _ now: Instant) -> Hearing {
        let machine = address.flatMap { Self.machine(named: hello.fields["host"]?.string, at: $0) }
        // Other peers on the machine of a standby may never have tried the leader.
        if !isStandby || machine != nil || (address != nil && hello.role == .worker) {
            reception.hear(machine: machine, now)
        }
        if machine != nil, outageMax > .zero { reception.reviewDue = min(reception.reviewDue, now) }
        return Hearing(isWorker: hello.role == .worker, machine: machine)
    }

    /// Nil for this machine. Neither sign is enough: a tunnel hides the address, and clones share a name.
    private static func machine(named name: String?, at address: String) -> Int? {
        // The address is numeric, so nothing is looked up. Only those of this machine can be bound.
        let isOwn =
            (name == nil || name == hostName())
            && InternetHost.resolve(address.filter { $0 != "[" && $0 != "]" }).allSatisfy {
                (try? DatagramSocket(boundTo: ($0, 0))) != nil
            }
        return isOwn ? nil : [name, address].hashValue
    }

    /// Tells a peer for how long it is worth waiting. A worker on this machine is without a leader too, if
    /// the store is on another.
    func outageFields(for entry: AcceptedSession) -> [Field] {
        if entry.hearing.machine == nil, entry.role != .worker { return [] }
        return [Field("outage_ms", .unsigned(UInt64(outageMax.nanoseconds / 1_000_000)))]
    }

    func reviewSilence(_ now: Instant) {
        guard reception.reviewDue != .distantFuture, now > reception.reviewedAt else { return }
        let entries = table.places.compactMap(table.at)
        var peers = entries.map(\.currentHearing)
        watch.review(&peers, now: now)
        for (entry, peer) in zip(entries, peers) {
            entry.hearing = peer
            entry.link.session.absorb(.spared(until: peer.sparedUntil), now: now, into: &actions)
        }
        reception.overdue = Set(entries.filter(\.hearing.isOverdue).map(\.handle))
        reception.reviewedAt = now
        reception.reviewDue = peers.contains { $0.machine != nil } ? now + watch.period : .distantFuture
    }

    /// Call it before the sessions of a leader are dropped.
    func rememberWorkers(_ now: Instant) {
        if now >= reception.former.until { reception.former.workers = [] }
        for entry in table.places.compactMap(table.at) where watch.mayBeCutOff(entry.currentHearing) {
            guard let token = entry.processToken else { continue }
            reception.former.workers.insert(token)
            reception.former.until = max(reception.former.until, entry.link.session.lastHeard + outageMax)
        }
        reception.former.epoch = configuration.epoch
        (reception.overdue, reception.nearAt, reception.farAt) = ([], .origin, .origin)
    }
}

extension AcceptedSession {
    fileprivate var currentHearing: Hearing {
        var current = hearing
        current.lastHeard = link.session.lastHeard
        current.lease = link.session.policy.lease
        current.interruptedAt = link.interruptedAt
        return current
    }
}
