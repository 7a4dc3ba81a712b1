// The service `caches`: the master of the cache in the scheduler. It keeps the maps, and passes on what
// clients and nodes cannot tell each other directly. It keeps no entry.
//
//     change   values
//     map      the map of the cache, in the form of `CacheMap.bytes`
//     drop

import CacheCore
import CacheWire
package import Services
import TaskModel
import Wire

/// - Parameter newID: makes random numbers.
package func cacheService(newID: @escaping () -> UInt64) -> any HostedService { Caches(newID: newID) }

extension Limits {
    /// How long the first cache waits for the nodes to start, so that its shards need not move at once.
    fileprivate static let cacheStartTime = Interval.seconds(1)
}

final class Caches: HostedService {
    /// A call of `drop` is answered only when no node serves the old entries or their near copies any more.
    private struct Dropping {
        let call: Call
        let cache: CacheID
        let leasesEnd: Instant
        var holders: Set<NodeID>
    }

    let name = ServiceNote.service
    private var master = CacheMaster()
    private let newID: () -> UInt64
    private var relay = StepRelay()
    private var demand = CacheDemand()
    /// The sessions of the workers that were woken, with their nodes once these have renewed.
    private var woken: [SessionID: NodeID?] = [:]
    private var sessions: [NodeID: SessionID] = [:]
    private var workerChanges: UInt64?
    private var startsUntil = Instant.origin
    private var awaitedWorkers = false
    private var opening: [Opening] = []
    private var dropping: [Dropping] = []
    private(set) var wakeUp = Microseconds.max

    init(newID: @escaping () -> UInt64) { self.newID = newID }

    var bytes: Int { master.maps.count * Limits.cacheShards * Limits.serviceRowBytes / 4 }

    private func map(named name: String) -> CacheMap? { master.maps.first { $0.name.exact == name.exact } }

    func call(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        switch call.verb {
        case "open": opening.append(try Opening(call))
        case "drop":
            _ = try call.arguments()
            guard let cache = map(named: call.name)?.id else {
                return host.finish(call, .bool(false), recording: nil)
            }
            host.record(Change("drop", call.name), of: self)
            let leasesEnd = host.instant + Limits.cacheLease
            dropping.append(
                Dropping(call: call, cache: cache, leasesEnd: leasesEnd, holders: Set(master.leaseHolders)))
        case "list_demand": host.answer(call, demand.describe(master, now: host.instant))
        case "relay":
            if sessions.isEmpty { demand.refusedAt = host.instant }
            let (note, node) = try relay.pass(call, among: master.connected)
            send(note, to: node, host)
        case "list":
            try host.list(call, names: master.maps.map(\.name)) { name in
                map(named: name).map {
                    $0.row(master.figures(of: $0.id), nodes: master.connected.map(\.node))
                }
            }
        default: throw call.unknownVerb
        }
    }

    func changed(_ call: Call, _ host: ServiceHost) { relay.dropClosed() }

    func take(_ message: [UInt8], from worker: SessionID, _ host: ServiceHost) {
        guard woken[worker] != nil else { return }
        switch ServiceNote(message) {
        case .renewal(let renewal):
            (woken[worker], sessions[renewal.node.id]) = (renewal.node.id, worker)
            master.absorb(.renewed(renewal), now: host.instant)
            for index in dropping.indices where !renewal.caches.map(\.id).contains(dropping[index].cache) {
                dropping[index].holders.remove(renewal.node.id)
            }
        case .piece(let piece, let node): send(.piece(piece, node: node), to: node, host)
        case .step(let answer, let call): relay.answer(call, with: answer, host)
        case .wake, .grant, nil: return
        }
    }

    private func send(_ note: ServiceNote, to node: NodeID, _ host: ServiceHost) {
        if let session = sessions[node] { host.send(note.bytes, of: self, to: session) }
    }

    func decide(_ host: ServiceHost) {
        let dropsDue = finishDrops(host)
        guard !master.maps.isEmpty || !opening.isEmpty || !woken.isEmpty || !dropping.isEmpty else {
            return wakeUp = .max
        }
        if workerChanges != host.workerChanges { followWorkers(host) }
        // Once more at the end of the wait, because the node of the last worker has yet to renew.
        if host.awaitsWorkers || awaitedWorkers { master.absorb(.workersAwaited, now: host.instant) }
        awaitedWorkers = host.awaitsWorkers
        let isStarting = !opening.isEmpty && host.instant < startsUntil && woken.values.contains(nil)
        let opened = isStarting ? [] : openCaches(host)
        var actions: [MasterAction] = []
        master.decide(now: host.instant, into: &actions)
        for action in actions { perform(action, host) }
        // After the grants, so that the nodes know the cache when its client does.
        for opening in opened {
            guard let map = map(named: opening.call.name) else { continue }
            host.answer(opening.call, opening.reply(map, nodes: master.connected))
        }
        let due = min(master.wakeUp, dropsDue, isStarting ? startsUntil : .distantFuture)
        wakeUp = due == .distantFuture ? .max : host.now + (due - host.instant).nanoseconds / 1_000 + 1
    }

    /// - Returns: when the next of the remaining calls is answered at the latest.
    private func finishDrops(_ host: ServiceHost) -> Instant {
        var waiting: [Dropping] = []
        for drop in dropping where drop.call.isOpen {
            if drop.holders.isEmpty || host.instant >= drop.leasesEnd {
                host.finish(drop.call, .bool(true), recording: nil)
            } else {
                waiting.append(drop)
            }
        }
        dropping = waiting
        return waiting.first?.leasesEnd ?? .distantFuture
    }

    private func followWorkers(_ host: ServiceHost) {
        workerChanges = host.workerChanges
        for (session, node) in woken where host.workers[session] == nil {
            woken[session] = nil
            // Its worker may have a new session already.
            guard let node, sessions[node] == session else { continue }
            sessions[node] = nil
            master.absorb(.disconnected(node), now: host.instant)
            relay.lose(node, host)
        }
        for (session, parts) in host.workers where parts.contains(name) && woken[session] == nil {
            woken[session] = .some(nil)
            startsUntil = host.instant + Limits.cacheStartTime
            host.send(ServiceNote.wake.bytes, of: self, to: session)
        }
    }

    /// - Returns: the calls that have succeeded.
    private func openCaches(_ host: ServiceHost) -> [Opening] {
        defer { opening = [] }
        return opening.filter { opening in
            guard opening.call.isOpen else { return false }
            do throws(ServiceFailure) {
                let old = map(named: opening.call.name)
                let new = try opening.map(old, others: master.maps.count) { newID() >> 1 | 1 }
                if new != old { store(new, host) }
                return true
            } catch {
                host.fail(opening.call, error)
                return false
            }
        }
    }

    private func perform(_ action: MasterAction, _ host: ServiceHost) {
        switch action {
        case .store(let map): store(map, host)
        case .grant(var grant, let node):
            // The master does not know of a worker whose node is still starting.
            if woken.values.contains(nil), host.instant < startsUntil + Limits.cacheReturnTime {
                grant.hasNoHeir = false
            }
            send(.grant(grant), to: node, host)
        case .warn(let cache, let shards):
            host.warn(
                "cache \(cache)",
                "the cache \(cache) has lost all replicas of \(shards) shards, whose keys are now misses; "
                    + "give it more replicas, or drain workers before they stop")
        }
    }

    private func store(_ map: CacheMap, _ host: ServiceHost) {
        host.record(Self.change(map), of: self)
    }

    private static func change(_ map: CacheMap) -> Change {
        Change("map", map.name, values: [EncodedValue(.raw, map.bytes)])
    }

    func apply(_ change: Change) throws(WireError) {
        switch change.kind {
        case "map":
            var reader = ChangeReader(change)
            guard let map = CacheMap(try reader.value().bytes), map.name == change.name else {
                throw change.misfit
            }
            master.absorb(.mapStored(map), now: .origin)
        case "drop": master.absorb(.cacheDropped(name: change.name), now: .origin)
        default: throw change.unknownKind
        }
    }

    func snapshot(_ write: (Change) -> Void) {
        for map in master.maps { write(Self.change(map)) }
    }

    func leads(_ host: ServiceHost) { master.absorb(.leadTaken, now: host.instant) }
}
