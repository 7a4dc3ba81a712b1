import TaskModel

/// What a large campaign in the world of failovers must have met.
enum FailoverSituation: UInt8, CaseIterable, BitwiseCopyable {
    case put, followed, gpuUsed, cancelled, refused, functionForgotten, notDurable, shortVisit
    case attached, batchForgotten, retentionEnded, snapshot, replayCompared
    // From here on, they need faults.
    case crashed, paused, partitioned, steppedDown, leaseEnded, writeFenced, twoLeaders, writeLost
    case takeover, takeoverOfTakeover, standbyReset, snapshotRead, sessionKnown
    case clientLost, clientReturned, takenFromBatch, sessionGone, submissionRepeated, outcomeExpected
    case workerDied, workerCutOff, outcomeRepeated, attemptAdopted, consumerAdopted, gpuAdopted
    case notIdempotentAdopted, attemptDisowned, startedAgain, lostNotIdempotent
}

/// Runs the world of failovers with one seed after the other. Equal options give equal runs.
package struct FailoverCampaign: WorldCampaign {
    package private(set) var seeds = 0
    package private(set) var steps = 0
    package private(set) var tasks = 0
    private var hash = TraceHash()
    private var situations = Tally<FailoverSituation>()

    private static let storyLinesMax = 100

    package init() {}

    package mutating func run(_ options: SimulationOptions, commit: String) -> String? {
        let world = FailoverWorld(options, isTraced: false)
        world.play()
        seeds += 1
        steps += world.steps
        tasks += world.auditor.tasks.count
        hash.add(world.hash.value)
        situations.add(world.situations)
        guard let violation = world.violation else { return nil }
        let arguments = "--seed \(options.seed) --nodes \(options.nodes) --faults \(options.faults.rawValue)"
        let lines = [
            "broken promise: \(violation.promise)" + (violation.task.map { " (task \($0))" } ?? ""),
            "commit: \(commit)", "again: isthmus simulate --failover \(arguments) --trace FILE",
            "\(world.setting)", "the end of the story (--trace writes all):",
        ]
        let story = Self.story(options).filter { line in
            let words = line.split { " ,:/()".contains($0) }
            return violation.task.map { words.contains("\($0)"[...]) || words.contains("scheduler") } ?? true
        }
        return (lines + story.suffix(Self.storyLinesMax).map { "    " + $0 }).joined(separator: "\n")
    }

    package static func story(_ options: SimulationOptions) -> [String] {
        let world = FailoverWorld(options, isTraced: true)
        world.play()
        return world.story ?? []
    }

    package var traceHashText: String { hexadecimal(hash.value) }
    package var table: [(name: String, count: UInt64)] { situations.table }

    package func missing(_ faults: FaultLevel) -> [String] {
        guard seeds >= 300 else { return [] }
        let possible = faults == .heavy ? table : Array(table.prefix(Int(FailoverSituation.crashed.rawValue)))
        return possible.filter { $0.count == 0 }.map(\.name)
    }
}
