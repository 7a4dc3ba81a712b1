// Measures the gossip protocol in virtual time. The figures depend on the seeds, not on the machine.
//
//   GossipBenchmark [suspicions] [news] [failures] [stalls] [hour]      default: all

import Glibc
import GossipCore
import VirtualGossip

func row(_ cells: Any...) { print("| " + cells.map { "\($0)" }.joined(separator: " | ") + " |") }

func heading(_ title: String, _ columns: String...) {
    print("\n\(title)\n\n| \(columns.joined(separator: " | ")) |")
    print(String(repeating: "|---", count: columns.count) + "|")
}

func shown(_ number: Double?) -> String { number.map { "\(($0 * 10).rounded() / 10)" } ?? "not in time" }

func loss(_ runs: [(members: Int, percent: Int, seconds: Int)]) {
    heading(
        "Packet loss", "members", "loss", "seconds", "probes", "false suspicions", "analytic", "sigmas",
        "false deaths", "bytes per member and second")
    for (count, percent, seconds) in runs {
        var network = GossipNetwork(count, seed: 1)
        network.lossPercent = percent
        network.run(seconds: Double(seconds))
        let result = network.failedProbes()
        row(
            count, "\(percent) %", seconds, result.probes, result.failed, shown(result.expected),
            shown(result.sigmas), network.falseDeaths, network.sentBytes / count / seconds)
    }
}

func news() {
    heading(
        "Nine changes of a profile, one in 4 s; a round is 0.2 s", "members", "median rounds to reach all",
        "most rounds", "bytes per member and second at rest", "with the news")
    for count in [10, 100, 1_000, 10_000] {
        var network = GossipNetwork(count, seed: 1)
        network.run(seconds: 10)
        let atRest = network.sentBytes
        let rounds = (1...9).map { epoch in
            let seconds = network.spreadNews(epoch: UInt64(epoch)) ?? .infinity
            network.run(seconds: 4 - seconds)
            return seconds * 5
        }.sorted()
        let withNews = (network.sentBytes - atRest) / count / 36
        row(count, shown(rounds[4]), shown(rounds[8]), atRest / count / 10, withNews)
    }
}

func failures() {
    heading(
        "Seconds until all members agree", "members", "a killed one is suspected", "it is dead",
        "a newcomer has joined", "two halves have merged")
    for count in [16, 100, 1_000] {
        var network = GossipNetwork(count, seed: 1)
        network.run(seconds: 2)
        network.set(0..<1, .killed)
        let suspected = network.run(seconds: 100) { $0[GossipNetwork.id(0)]?.claim.state != .alive }
        let dead = network.run(seconds: 100) { $0.liveCount == count - 1 }
        network.join(through: 1)
        let joined = network.run(seconds: 100) { $0.liveCount == count }
        network.partition = count / 2 + 1
        _ = network.run(seconds: 600) { $0.liveCount == count / 2 }
        network.partition = 0
        let merged = network.run(seconds: 300) { $0.liveCount == count }
        row(count, shown(suspected), shown(dead.map { $0 + (suspected ?? 0) }), shown(joined), shown(merged))
    }
}

func stalls() {
    heading(
        "How often a member takes a healthy one for dead", "members", "stalled", "stalls", "plain SWIM",
        "Lifeguard", "Lifeguard with verified deaths")
    let runs = [(32, 4, 5, 100), (32, 4, 16, 100), (32, 4, 60, 30), (1_000, 16, 16, 4), (1_000, 16, 32, 2)]
    for (count, stalled, seconds, times) in runs {
        let deaths = [(false, false), (true, false), (true, true)].map {
            var network = GossipNetwork(count, policy: GossipPolicy(lifeguard: $0, verifies: $1), seed: 1)
            network.stall(stalled, seconds: Double(seconds), times: times)
            return network.falseDeaths
        }
        row(count, stalled, "\(times) of \(seconds) s", deaths[0], deaths[1], deaths[2])
    }
}

let parts: KeyValuePairs<String, () -> Void> = [
    "suspicions": {
        loss([(16, 10, 3_600), (16, 30, 3_600), (1_000, 1, 110), (1_000, 5, 110), (1_000, 10, 110)])
    },
    "news": news, "failures": failures, "stalls": stalls, "hour": { loss([(1_000, 10, 3_600)]) },
]
let names = parts.map(\.key)
for name in CommandLine.arguments.count > 1 ? Array(CommandLine.arguments.dropFirst()) : names {
    guard let part = parts.first(where: { $0.key == name }) else {
        fatalError("there is no part \(name); give some of \(names)")
    }
    part.value()
}
