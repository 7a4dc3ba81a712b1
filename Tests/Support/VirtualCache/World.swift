// A cluster of cache nodes with their master and clients, in virtual time. The cores are the real ones. The
// network loses, repeats and reorders messages, and every node's clock has its own origin and rate.

import CacheCore
import TaskModel

extension SplitMix64 {
    mutating func chance(_ probability: Double) -> Bool {
        Double.random(in: 0..<1, using: &self) < probability
    }
    mutating func number(_ range: ClosedRange<Double>) -> Double { Double.random(in: range, using: &self) }
    mutating func pick<T>(_ choices: [T]) -> T? { choices.randomElement(using: &self) }
}

/// A guard that the world takes out, to show that the histories depend on it.
enum Safeguard: String {
    /// Primaries serve without a lease from the master.
    case lease
    /// Writes do not wait for near copies to end.
    case readLease = "read-lease"
    /// Replicas cannot tell one primary from the next.
    case epoch
    /// A computed value is stored whenever its key is missing.
    case fillLease = "fill-lease"
}

final class Machine {
    let id: NodeID
    var core: CacheNode
    /// The shared memory of its clients, which outlives it.
    var counters = [UInt32](repeating: 0, count: Limits.cacheCounters)
    var placements: [ShardPlacement] = []
    var isAlive = true
    var isDraining = false
    var pausedUntil = 0.0
    var isolatedUntil = 0.0
    var isAwayFromMaster = false
    var wakeUp = Double.infinity
    let rate: Double
    let origin: Double
    let skew: Double

    init(_ dice: inout SplitMix64) {
        id = dice.next() | 1
        var description = Peer(id: id, bytesMax: 1 << 30)
        description.host = "\(id)"
        core = CacheNode(description)
        (rate, origin, skew) = (dice.number(0.96...1.04), dice.number(10...1_000), dice.number(-5...5))
    }

    func instant(_ time: Double) -> Instant { Instant(nanoseconds: Int64((origin + time * rate) * 1e9)) }
    func time(_ instant: Instant) -> Double { (Double(instant.nanoseconds) / 1e9 - origin) / rate }
}

final class World {
    static let cache: CacheID = 7

    var dice: SplitMix64
    let settings: CacheSettings
    let without: Safeguard?
    private(set) var now = 0.0
    private(set) var machines: [Machine] = []
    var clients: [Client] = []
    var history: [String] = []
    var hasFaults = true
    /// Pairs of nodes that cannot reach each other, until a time.
    var cuts: [(nodes: Set<NodeID>, until: Double)] = []

    private var master = CacheMaster()
    private(set) var stored: CacheMap
    private var masterAwayUntil = 0.0
    private var masterWakeUp = Double.infinity
    /// The latest first.
    private var events: [(at: Double, run: () -> Void)] = []

    init(seed: UInt64, _ settings: CacheSettings, without: Safeguard?) {
        dice = SplitMix64(seed: seed)
        self.settings = settings
        self.without = without
        stored = CacheMap(id: Self.cache, name: "simulated", settings: settings)
        master.absorb(.mapStored(stored), now: .origin)
    }

    func after(_ delay: Double, _ run: @escaping () -> Void) {
        let at = now + delay
        events.insert((at, run), at: events.lastIndex { $0.at > at }.map { $0 + 1 } ?? 0)
    }

    func run(for time: Double) {
        let end = now + time
        while let event = events.last, event.at <= end {
            events.removeLast()
            now = event.at
            event.run()
        }
        now = end
    }

    // MARK: Nodes

    func addMachine() {
        machines.append(Machine(&dice))
        turn(of: machines[machines.count - 1], nil)
    }

    func turn(of machine: Machine, _ event: NodeEvent?) {
        guard machine.isAlive else { return }
        if now < machine.pausedUntil {
            return after(machine.pausedUntil - now + dice.number(0...0.001)) { self.turn(of: machine, event) }
        }
        let instant = machine.instant(now)
        let timeOfDay = Interval(nanoseconds: Int64((1e9 + now + machine.skew) * 1e9))
        if let event { machine.core.absorb(event, now: instant, timeOfDay: timeOfDay) }
        var actions: [NodeAction] = []
        machine.core.decide(now: instant, into: &actions)
        for action in actions { perform(action, of: machine) }
        if machine.core.mayStop { return kill(machine) }
        let wakeUp = max(machine.time(machine.core.wakeUp), now) + 1e-6
        guard wakeUp < machine.wakeUp || machine.wakeUp <= now else { return }
        machine.wakeUp = wakeUp
        after(wakeUp - now) { if machine.wakeUp == wakeUp { self.turn(of: machine, nil) } }
    }

    func kill(_ machine: Machine) {
        machine.isAlive = false
        for client in clients where client.gateway === machine { client.reconnect() }
        after(0.01) { self.turnOfMaster(.disconnected(machine.id)) }
    }

    private func perform(_ action: NodeAction, of machine: Machine) {
        switch action {
        case .increment(let counters):
            for counter in counters { machine.counters[counter] &+= 1 }
        case .reply(let reply, let caller):
            after(dice.number(0.00001...0.0001)) { self.clients[Int(caller)].take(reply, from: machine) }
        case .renew(let renewal):
            transmit(between: machine, and: nil) {
                if machine.isAlive { self.turnOfMaster(.renewed(renewal)) }
            }
        case .send(let message, let node):
            guard let receiver = machines.first(where: { $0.id == node }) else { return }
            transmit(between: machine, and: receiver) { self.deliver(message, from: machine, to: receiver) }
        case .meet: return
        }
    }

    private func deliver(_ message: PeerMessage, from sender: Machine, to receiver: Machine) {
        var message = message
        if without == .readLease, case .revoke(_, let position) = message.body {
            message.body = .revoked(position: position)
            return turn(of: sender, .received(message, from: receiver.id))
        }
        if without == .epoch, !receiver.placements.isEmpty {
            message.epoch = receiver.placements[message.shard].epoch
        }
        turn(of: receiver, .received(message, from: sender.id))
    }

    /// - Parameter other: nil for the master.
    private func transmit(between machine: Machine, and other: Machine?, _ arrive: @escaping () -> Void) {
        guard now >= machine.isolatedUntil, now >= other?.isolatedUntil ?? masterAwayUntil,
            !cuts.contains(where: { now < $0.until && $0.nodes == [machine.id, other?.id ?? 0] })
        else { return }
        if hasFaults, dice.chance(0.01) { return }
        for _ in 0..<(hasFaults && dice.chance(0.02) ? 2 : 1) {
            let isLate = hasFaults && dice.chance(0.01)
            after(isLate ? dice.number(0.01...4) : dice.number(0.0001...0.003), arrive)
        }
    }

    // MARK: The master

    private func turnOfMaster(_ event: MasterEvent?) {
        guard now >= masterAwayUntil else { return }
        let instant = Instant(nanoseconds: Int64(now * 1e9))
        if let event { master.absorb(event, now: instant) }
        var actions: [MasterAction] = []
        master.decide(now: instant, into: &actions)
        for action in actions {
            switch action {
            case .store(let map): stored = map
            case .warn: noteLoss(since: now - 1e-6)
            case .grant(let grant, let node):
                guard let machine = machines.first(where: { $0.id == node }) else { continue }
                transmit(between: machine, and: nil) { self.deliver(grant, to: machine) }
            }
        }
        let wakeUp = Double(master.wakeUp.nanoseconds) / 1e9 + 1e-6
        guard master.wakeUp != .distantFuture, wakeUp != masterWakeUp else { return }
        masterWakeUp = wakeUp
        after(max(0, wakeUp - now)) { self.turnOfMaster(nil) }
    }

    private func deliver(_ grant: Grant, to machine: Machine) {
        var grant = grant
        if without == .lease { grant.sentAt = grant.sentAt + .seconds(1_000) }
        if without == .epoch, !grant.maps.isEmpty {
            for shard in grant.maps[0].shards.indices { grant.maps[0].shards[shard].term = 0 }
        }
        if let map = grant.maps.first { machine.placements = map.shards }
        turn(of: machine, .granted(grant))
    }

    /// The scheduler ends the session of a worker that has been silent for its lease.
    func watchSessions() {
        for machine in machines where machine.isAlive {
            let isAway =
                now < max(machine.isolatedUntil, machine.pausedUntil)
                || cuts.contains { now < $0.until && $0.nodes == [machine.id, 0] }
            if isAway, machine.isAwayFromMaster { turnOfMaster(.disconnected(machine.id)) }
            machine.isAwayFromMaster = isAway
        }
        // A renewal that was on its way may have outlived its worker.
        for machine in machines
        where !machine.isAlive && master.connected.contains(where: { $0.node.id == machine.id }) {
            turnOfMaster(.disconnected(machine.id))
        }
        after(0.5, watchSessions)
    }

    func failOver(taking time: Double) {
        guard now >= masterAwayUntil else { return }
        masterAwayUntil = now + time
        after(time) { [self] in
            master = CacheMaster()
            master.absorb(.mapStored(stored), now: .origin)
            turnOfMaster(.leadTaken)
        }
    }

    func noteLoss(since: Double) { history.append(#"{"op": "lose", "start": \#(since), "end": \#(now)}"#) }
}
