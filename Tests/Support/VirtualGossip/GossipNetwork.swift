package import GossipCore
package import TaskModel

/// Real cores in virtual time. A packet takes one step. Members are numbered from 0.
package struct GossipNetwork {
    package enum Condition {
        case healthy, killed
        /// Its timers run, but its packets wait in both directions, as on an overloaded machine.
        case stalled
    }

    private typealias Flight = (packet: Packet, from: Int, to: Int)
    private static let step = Interval.milliseconds(20)

    package private(set) var members: [Gossip] = []
    package private(set) var now = Instant.origin
    package private(set) var sentBytes = 0
    /// How often some member has taken one for dead that was never killed or stalled.
    package private(set) var falseDeaths = 0
    package var lossPercent = 0
    /// The members below this number are cut off from the others.
    package var partition = 0

    private let policy: GossipPolicy
    private var dice: SplitMix64
    private var conditions: [Condition] = []
    private var impaired: Set<MemberID> = []
    private var wakeUps: [Instant] = []
    private var flights: [Flight] = []
    private var arrivals: [Flight] = []
    private var held: [Flight] = []
    private var actions: [GossipAction] = []

    /// So many members that know each other.
    package init(_ count: Int, policy: GossipPolicy = GossipPolicy(), seed: UInt64) {
        (self.policy, dice) = (policy, SplitMix64(seed: mix(seed)))
        let table = MemberTable(
            (0..<count).map { Member(Claim(Self.id($0), .alive, incarnation: 0), Self.profile($0)) })
        for _ in 0..<count { add(knowing: table) }
    }

    package static func id(_ number: Int) -> MemberID { MemberID(number + 1) }

    private static func endpoint(_ number: Int) -> Endpoint { Endpoint(host: 2, port: UInt16(number)) }

    private static func profile(_ number: Int) -> Profile {
        Profile(
            .worker, at: endpoint(number), name: "node-\(number)", version: "0.1.0", offer: "slots=8,gpu=2",
            addresses: "")
    }

    private mutating func add(knowing table: MemberTable) {
        let (number, seed) = (members.count, UInt64(dice.below(.max)))
        members.append(
            Gossip(
                Self.id(number), Self.profile(number), policy: policy, knowing: table, seed: seed, now: now))
        conditions.append(.healthy)
        wakeUps.append(now)
    }

    package mutating func join(through seeds: Int...) {
        add(knowing: MemberTable())
        tell(members.count - 1, .seedsResolved(seeds.map(Self.endpoint)))
    }

    package mutating func set(_ numbers: Range<Int>, _ condition: Condition) {
        for number in numbers {
            conditions[number] = condition
            impaired.insert(Self.id(number))
        }
        flights += held
        held = []
    }

    package mutating func tell(_ number: Int, _ event: GossipEvent) {
        members[number].absorb(event, now: now, into: &actions)
        runActions(of: number)
    }

    package mutating func run(seconds: Double) { _ = run(seconds: seconds) { _ in false } }

    /// The seconds until all healthy members meet the condition; nil if they do not in time.
    package mutating func run(seconds: Double, untilAll condition: (MemberTable) -> Bool) -> Double? {
        let start = now
        while true {
            let passed = Double((now - start).nanoseconds) / 1e9
            if members.indices.allSatisfy({ conditions[$0] != .healthy || condition(members[$0].table) }) {
                return passed
            }
            if passed >= seconds { return nil }
            advance()
        }
    }

    /// Lets time pass in which nobody runs.
    package mutating func skip(_ interval: Interval) { now = now + interval }

    private mutating func advance() {
        now = now + Self.step
        swap(&flights, &arrivals)
        for flight in arrivals where flight.to < members.count && conditions[flight.to] != .killed {
            if conditions[flight.to] == .stalled || conditions[flight.from] == .stalled {
                held.append(flight)
            } else {
                tell(flight.to, .received(flight.packet, from: Self.endpoint(flight.from)))
            }
        }
        arrivals.removeAll(keepingCapacity: true)
        for number in members.indices where now >= wakeUps[number] && conditions[number] != .killed {
            members[number].decide(now: now, into: &actions)
            runActions(of: number)
        }
    }

    private mutating func runActions(of number: Int) {
        for action in actions {
            switch action {
            case .send(let packet, let endpoint):
                let (bytes, target) = (packet.bytes, Int(endpoint.port))
                precondition(bytes <= Limits.gossipPacketBytesMax, "a packet is too large")
                sentBytes += bytes
                if dice.below(100) >= lossPercent, (number < partition) == (target < partition) {
                    flights.append((packet, number, target))
                }
            case .report(let id, let state, let was):
                if state == .dead, was != .dead, !impaired.contains(id) { falseDeaths += 1 }
            }
        }
        actions.removeAll(keepingCapacity: true)
        wakeUps[number] = members[number].wakeUp
    }
}
