import GossipCore
import TaskModel
import TestTraits
import Testing
import VirtualGossip

/// Whole clusters in virtual time. `benchmarks/GossipBenchmark` does the same with more members.
@Suite(.clockless) struct ClusterTests {
    private let first = GossipNetwork.id(0)

    @Test(arguments: [0, 1, 3]) func falseSuspicionsHaveTheAnalyticRate(helpers: Int) {
        var policy = GossipPolicy()
        policy.helpers = helpers
        var network = GossipNetwork(16, policy: policy, seed: 1)
        network.lossPercent = 20
        network.run(seconds: 120)
        let result = network.failedProbes(helpers: helpers)
        #expect(result.failed > 50 && abs(result.sigmas) < 3)
        #expect(network.falseDeaths == 0)
    }

    @Test func newsTakesFewRoundsAndBytesStayFlat() throws {
        var bytes: [Int] = []
        for (count, rounds) in [(10, 4.0), (500, 9.0)] {
            var network = GossipNetwork(count, seed: 2)
            network.run(seconds: 3)
            bytes.append(network.sentBytes / count)
            let seconds = network.spreadNews(epoch: 7)
            #expect(try #require(seconds) * 5 <= rounds)
        }
        #expect(bytes[1] < bytes[0] * 11 / 10)
    }

    @Test(arguments: [2, 3, 16]) func aKilledMemberIsSuspectedThenDeadThenForgotten(count: Int) {
        var network = GossipNetwork(count, seed: 3)
        network.set(0..<1, .killed)
        network.expect(within: 6) { $0[first]?.claim.state == .suspected }
        // Without confirmations, it would take 24 s or more.
        network.expect(within: 10) { $0[first]?.claim.state == .dead }
        network.skip(Limits.goneMemberKept)
        network.expect(within: 5) { $0[first] == nil }
    }

    @Test func aMemberThatLeavesIsNeverSuspected() {
        var network = GossipNetwork(30, seed: 4)
        network.tell(0, .leaveRequested)
        network.expect(within: 0.9) { $0[first]?.claim.state == .left }
        network.run(seconds: 30)
        network.expect(within: 0) { $0[first]?.claim.state == .left }
    }

    @Test func aStalledMemberSlowsDownAndRefutesItsDeath() {
        var network = GossipNetwork(8, seed: 5)
        network.set(0..<1, .stalled)
        network.expect(within: 20) { $0[first]?.claim.state == .dead }
        #expect(network.members[0].slowness > 3)
        network.set(0..<1, .healthy)
        network.expect(within: 5) { $0[first]?.claim.state == .alive && $0[first]?.claim.incarnation == 1 }
        network.run(seconds: 60)
        #expect(network.members[0].slowness == 1)
    }

    @Test(arguments: 1...2 as ClosedRange<UInt64>, [false, true])
    func membersThatStartTogetherFindEachOther(seed: UInt64, inAChain: Bool) {
        var network = GossipNetwork(1, seed: seed)
        network.lossPercent = 10
        for number in 0..<39 { network.join(through: inAChain ? number : 0) }
        network.expect(within: 40) { $0.liveCount == 40 }
    }

    @Test func aNewcomerReadsManyPagesDespiteLossAndSilentSeeds() {
        var network = GossipNetwork(100, seed: 6)
        network.lossPercent = 10
        network.join(through: 500, 7, 501)
        network.expect(within: 10) { $0.liveCount == 101 }
    }

    @Test(arguments: [1, 6], [0, 365]) func aPartitionHealsWithoutSeeds(side: Int, days: Int64) {
        var network = GossipNetwork(12, seed: 7)
        network.partition = side
        network.expect(within: 200) { $0.liveCount == ($0[first]?.claim.state == .alive ? side : 12 - side) }
        network.skip(.seconds(days * 86_400))
        network.join(through: 11)
        network.run(seconds: 10)
        #expect(network.members[0].table.all.count == (days == 0 ? 12 : side))
        let deaths = network.falseDeaths
        network.partition = 0
        network.expect(within: 30) { $0.all.count { $0.member.claim.state == .alive } == 13 }
        #expect(network.falseDeaths == deaths)
    }

    @Test func lifeguardHasTenTimesFewerFalseDeaths() {
        let deaths = [false, true].map {
            var network = GossipNetwork(32, policy: GossipPolicy(lifeguard: $0, verifies: false), seed: 8)
            network.stall(4, seconds: 16, times: 3)
            return network.falseDeaths
        }
        #expect(deaths[0] >= 10 * max(1, deaths[1]))
    }

    @Test(arguments: [false, true]) func theNewsOfADeathIsVerified(verifies: Bool) {
        var network = GossipNetwork(8, policy: GossipPolicy(lifeguard: true, verifies: verifies), seed: 9)
        var packet = Packet(.news, from: GossipNetwork.id(1), to: GossipNetwork.id(2))
        packet.claims = [Claim(first, .dead, incarnation: 0)]
        network.tell(2, .received(packet, from: Endpoint(host: 2, port: 1)))
        network.run(seconds: 20)
        #expect((network.falseDeaths == 0) == verifies)
        network.expect(within: 0) { $0[first]?.claim.state == .alive }
    }

    @Test func theLargestProfileFitsIntoAPacket() {
        let text = String(repeating: "€", count: 100)
        let profile = Profile(
            .worker, at: Endpoint(host: 2, port: 1), name: text, version: text, offer: text, addresses: text)
        let claim = Claim(1, .suspected, incarnation: 0)
        var packet = Packet(.news, from: 1, to: 2)
        (packet.claims, packet.members) = ([claim, claim], [Member(claim, profile)])
        #expect(profile.name.count == 85 && packet.bytes <= Limits.gossipPacketBytesMax)
        #expect(profile.name.last == "…")
    }
}

extension GossipNetwork {
    fileprivate mutating func expect(
        within seconds: Double, sourceLocation: SourceLocation = #_sourceLocation,
        _ condition: (MemberTable) -> Bool
    ) {
        let passed = run(seconds: seconds, untilAll: condition)
        #expect(passed != nil, sourceLocation: sourceLocation)
    }
}
