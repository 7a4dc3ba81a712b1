/// What a large campaign in the world of failovers must have met.
enum FailoverSituation: UInt8, CaseIterable, BitwiseCopyable {
    case put, followed, gpuUsed, cancelled, refused, functionForgotten, notDurable, shortVisit
    case attached, batchForgotten, retentionEnded, definedAhead, snapshot, replayCompared
    case submittedByJob, jobOutlived, cancelledSuspended
    // From here on, they need faults.
    case crashed, paused, partitioned, steppedDown, leaseEnded, writeFenced, twoLeaders, writeLost
    case takeover, takeoverOfTakeover, standbyReset, snapshotRead, sessionKnown
    case clientLost, clientReturned, takenFromBatch, sessionGone, submissionRepeated, outcomeExpected
    case workerDied, workerCutOff, outcomeRepeated, attemptAdopted, consumerAdopted, gpuAdopted
    case notIdempotentAdopted, attemptDisowned, startedAgain, lostNotIdempotent, restoredCancelled
}

/// Runs the world of failovers with one seed after the other. Equal options give equal runs.
package struct FailoverCampaign: WorldCampaign {
    package private(set) var totals = CampaignTotals(needingFaultsFrom: FailoverSituation.crashed)

    package init() {}

    package mutating func run(_ options: SimulationOptions, commit: String) -> String? {
        let world = FailoverWorld(options, isTraced: false)
        world.play()
        totals.add(world, tasks: world.auditor.tasks.count)
        return world.report(
            flag: "--failover", commit: commit, setting: "\(world.setting)", topics: ["scheduler"],
            story: Self.story(options))
    }

    package static func story(_ options: SimulationOptions) -> [String] {
        let world = FailoverWorld(options, isTraced: true)
        world.play()
        return world.story ?? []
    }
}
