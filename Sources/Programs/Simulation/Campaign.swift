/// The combined results of many seeds.
package struct Campaign: Sendable {
    package private(set) var coverage = Coverage()
    package private(set) var seeds = 0
    package private(set) var steps = 0
    package private(set) var tasks = 0
    package private(set) var traceHash: UInt64 = 0
    /// The first run that violated a guarantee.
    package private(set) var failure: SimulationResult?

    package init() {}

    /// Whether there were enough seeds for everything to have occurred at least once. The rarest situations
    /// occur once in a few hundred seeds, so a smaller campaign would often miss one by chance.
    package var isLarge: Bool { seeds >= 3_000 }

    /// Adds the result of one run. Returns false if it violated a guarantee.
    package mutating func add(_ result: SimulationResult) -> Bool {
        coverage.add(result.coverage)
        seeds += 1
        steps += result.steps
        tasks += result.tasks
        traceHash = traceHash &* 0x0000_0100_0000_01b3 ^ result.traceHash
        if result.violation == nil { return true }
        failure = failure ?? result
        return false
    }
}

extension SimulationResult {
    /// Describes the failure and the history of the task concerned. This repeats the run to obtain the
    /// history.
    package func report(commit: String, storyLinesMax: Int = 400) -> String {
        guard let violation else { return "" }
        let flags =
            options.workloads == [.tasks]
            ? ["--steps \(options.steps)"] : options.workloads.map { "--\($0)" }.sorted()
        var lines = [
            "broken promise: \(violation.promise)", "commit: \(commit)",
            "again: isthmus simulate --seed \(options.seed) --nodes \(options.nodes) --faults "
                + "\(options.faults.rawValue) \(flags.joined(separator: " ")) --trace FILE",
            setting,
        ]
        if let task = violation.task { lines.append("the story of task \(task):") }
        let story = Simulator.story(options, of: violation.task)
        if story.count > storyLinesMax {
            lines.append("    (\(story.count - storyLinesMax) lines before; --trace writes all)")
        }
        for line in story.suffix(storyLinesMax) { lines.append("    " + line) }
        return lines.joined(separator: "\n")
    }

    package var traceHashText: String { hexadecimal(traceHash) }
}

extension Campaign {
    package var traceHashText: String { hexadecimal(traceHash) }
}

func hexadecimal(_ value: UInt64) -> String {
    let digits = String(value, radix: 16)
    return String(repeating: "0", count: 16 - digits.count) + digits
}
