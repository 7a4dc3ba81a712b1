import TaskModel

/// What a large campaign in the world of objects must have met.
enum ObjectSituation: UInt8, CaseIterable, BitwiseCopyable {
    case put, largeArguments, delivered, staged, converted, followed, functionForgotten, cancelled, clientLeft
    case shared, relayed, broadcast, fetchedAgain, replicated, secondCopyAwaited, drained, handedOver
    case spilled, readBack, boundExceeded, noRoom, tooLarge, refused, stalled, discarded
    // From here on, they need faults.
    case killed, expelled, writeFailed, readPostponed, damaged, unavailable, lost, valueLost
    case recomputed, recomputedAtDepth3, recomputedSmall, recomputationFailed
}

/// Runs the world of objects with one seed after the other. Equal options give equal runs.
package struct ObjectCampaign: WorldCampaign {
    package private(set) var seeds = 0
    package private(set) var steps = 0
    package private(set) var tasks = 0
    private var hash = TraceHash()
    private var situations = Tally<ObjectSituation>()

    package init() {}

    package mutating func run(_ options: SimulationOptions, commit: String) -> String? {
        let world = ObjectWorld(options, isTraced: false)
        world.play()
        seeds += 1
        steps += world.steps
        tasks += world.auditor.ordered.count
        hash.add(world.hash.value)
        situations.add(world.situations)
        guard let violation = world.violation else { return nil }
        let arguments = "--seed \(options.seed) --nodes \(options.nodes) --faults \(options.faults.rawValue)"
        let lines = [
            "broken promise: \(violation.promise)" + (violation.task.map { " (task \($0))" } ?? ""),
            "commit: \(commit)", "again: isthmus simulate --objects \(arguments) --trace FILE",
            world.setting.summary, "the end of the story (--trace writes all):",
        ]
        let story = Self.story(options).filter { line in
            violation.task.map { line.split { " ,:/()".contains($0) }.contains("\($0)"[...]) } ?? true
        }
        return (lines + story.suffix(Self.storyLinesMax).map { "    " + $0 }).joined(separator: "\n")
    }

    private static let storyLinesMax = 100

    package static func story(_ options: SimulationOptions) -> [String] {
        let world = ObjectWorld(options, isTraced: true)
        world.play()
        return world.story ?? []
    }

    package var traceHashText: String { hexadecimal(hash.value) }

    package var table: [(name: String, count: UInt64)] { situations.table }

    package func missing(_ faults: FaultLevel) -> [String] {
        guard seeds >= 300 else { return [] }
        let possible = faults == .heavy ? table : Array(table.prefix(Int(ObjectSituation.killed.rawValue)))
        return possible.filter { $0.count == 0 }.map(\.name)
    }
}
