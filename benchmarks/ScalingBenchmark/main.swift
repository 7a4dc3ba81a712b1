// Replays traces of demand through the autoscaler's core in virtual time.

import Glibc
import ScalingCore
import VirtualCloud

let usage = """
    usage: ScalingBenchmark TRACE.csv... [--start SECONDS] [--nodes MEAN] [--days MOST] [--smooth]
    Defaults: nodes start in 300 s, the mean load is 20 nodes, and the first 28 days are played.
    """

func rounded(_ number: Double) -> String { "\((number * 1_000).rounded() / 1_000)" }

func compare(_ replay: Replay) {
    let optimum = replay.optimum()
    func show(_ name: String, _ result: Replay.Result, _ note: String = "") {
        let figures = [result.nodes, result.nodes / optimum.nodes, result.wait].map(rounded)
        print("| \(name) | \(figures.joined(separator: " | ")) | \(result.starts) | \(note) |")
    }
    print("| policy | nodes paid | cost / optimum | mean wait, s | starts | predictive's wait / this |")
    print("|---|---|---|---|---|---|")
    show("optimum without waiting", optimum)
    for urgency in [0.25, 0.5, 0.75] {
        let predictive = replay.scaled(.predictive, urgency: urgency)
        func ratio(_ other: Replay.Result) -> String {
            other.wait > 0 ? rounded(predictive.wait / other.wait) : ""
        }
        show("predictive, urgency \(urgency)", predictive)
        let (matched, reactive) = replay.reactive(costing: predictive.nodes, near: urgency)
        show("reactive at that cost, urgency \(rounded(matched))", reactive, ratio(reactive))
        let fixed = replay.fixed(nodes: Int(predictive.nodes.rounded(.up)))
        show("fixed size at that cost", fixed, ratio(fixed))
    }
}

do {
    var (start, nodes, days, isSmooth, paths) = (300.0, 20.0, 28.0, false, [String]())
    var words = CommandLine.arguments.dropFirst()
    while let word = words.popFirst() {
        func number(upTo most: Double) throws -> Double {
            if let number = words.popFirst().flatMap(Double.init), number > 0, number <= most {
                return number
            }
            throw BadInput(description: "\(word) needs a number above 0, up to \(Int(most))")
        }
        switch word {
        case "--start": start = try number(upTo: 86_400)
        case "--nodes": nodes = try number(upTo: 500)
        case "--days": days = try number(upTo: 3_650)
        case "--smooth": isSmooth = true
        default: paths.append(word)
        }
    }
    if paths.isEmpty || paths.contains(where: { $0.hasPrefix("-") }) { throw BadInput(description: usage) }
    for path in paths {
        let arrivals = try Trace(path: path).arrivals(days: days, nodes: nodes, isSmooth: isSmooth)
        let length = rounded(Double(arrivals.count) * Replay.step / 86_400)
        let peak = rounded(arrivals.reduce(0, max) / arrivals.reduce(0, +) * Double(arrivals.count))
        print("\n\(path): \(length) days, with up to \(peak) times the mean load\n")
        compare(Replay(arrivals: arrivals, startTime: start))
    }
} catch {
    print(error)
    exit(2)
}
