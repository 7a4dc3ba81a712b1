// The parameters of the protocol. Its times are multiples of one period, and some grow with the logarithm
// of the number of members, as the time does that news needs to reach them all.

package import TaskModel

extension Limits {
    /// With the headers of IPv6 and UDP, this is the size that every IPv6 link carries in one piece.
    package static let gossipPacketBytesMax = 1_232
    /// Further members are ignored. A scheduler has no more workers either.
    package static let membersMax = 65_536
    /// Members that are gone stay in listings for so long, unless there are too many of them.
    package static let goneMemberKept = Interval.seconds(3_600)
    static let goneMembersMax = 4_096
    /// Addresses of forgotten members that are still tried. One that answers is enough to end a partition.
    static let lostEndpointsMax = 32
    /// Pings on behalf of others that wait for an answer. About three are asked for in a bad period.
    static let relayedPingsMax = 256
}

package struct GossipPolicy: Sendable {
    /// Each member probes one other in a period.
    package var period = Interval.seconds(1)
    /// How many others are asked to ping a member that has not answered.
    package var helpers = 3
    /// Local health, confirmed suspicions, and telling a suspect first.
    package var usesLifeguard = true
    /// Whether each member pings a suspect itself before it believes in its death; see `Suspicions.swift`.
    package var verifiesDeaths = true

    package init() {}

    /// While there is news, it goes to `fanout` members in each round.
    package var round: Interval { period.scaled(0.2) }
    static let fanout = 3
    /// A member that doubts its own health probes up to so many times more slowly.
    static let slownessMax = 8
    /// So many further accusers shorten a suspicion from its longest time to its shortest.
    static let confirmations = 2

    var pingTimeout: Interval { period.scaled(0.5) }

    /// A member misses news with a chance of about e to the minus this number.
    func transmissions(among count: Int) -> Int { Int.bitWidth - count.leadingZeroBitCount + 4 }

    func shortestSuspicion(among count: Int) -> Interval { period.scaled(4 * max(1, log(count) / log(10))) }

    package func suspicion(among count: Int, confirmations: Int) -> Interval {
        let expected = usesLifeguard ? min(Self.confirmations, count - 2) : 0
        let share = confirmations >= expected ? 1 : log(confirmations + 1) / log(expected + 1)
        return shortestSuspicion(among: count).scaled(6 - 5 * share)
    }

    /// An exchange costs bytes for each member, so a larger cluster compares its tables less often.
    func longestComparisonPause(among count: Int) -> Interval { period * Int64(max(10, count / 10)) }

    /// The natural logarithm to three places. The standard library has none.
    private func log(_ count: Int) -> Double {
        let number = Double(count)
        let ratio = (number.significand - 1) / (number.significand + 1)
        let square = ratio * ratio
        return Double(number.exponent) * 0.693_147 + 2 * ratio * (1 + square / 3 + square * square / 5)
    }
}

extension Interval {
    func scaled(_ factor: Double) -> Interval { Interval(nanoseconds: Int64(Double(nanoseconds) * factor)) }
}
