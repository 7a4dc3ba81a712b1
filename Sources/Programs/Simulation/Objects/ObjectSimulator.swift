/// What a large campaign in the world of objects must have met.
enum ObjectSituation: UInt8, CaseIterable, BitwiseCopyable {
    case put, largeArguments, delivered, staged, converted, followed, functionForgotten, cancelled, clientLeft
    case shared, relayed, broadcast, fetchedAgain, replicated, secondCopyAwaited, drained, handedOver
    case spilled, readBack, boundExceeded, noRoom, tooLarge, refused, stalled, discarded
    case wholeValue, chunkUploaded, deliveredInChunks, deliveryAbandoned, clientStalled, thirdCopyAwaited
    case fetchedAtWorker, fetchedAtScheduler, ticketFailed, ticketWithdrawn
    // From here on, they need faults.
    case killed, expelled, writeFailed, readPostponed, damaged, unavailable, lost, valueLost
    case recomputed, recomputedAtDepth3, recomputedSmall, recomputationFailed
    case failover, commitsLost, sessionLost, clientReturned, submissionRepeated, workerLate, outcomeRepeated
    case adopted, returnedToSameLeader, broughtBack, cachedCopyBroughtBack, foundAfterLoss, putStoredAgain
    case recomputedAfterFailover, recomputedFromSnapshot, recomputedWithReusedNumber
    case clientCutOff, recomputedAtDepthLimit, spilledCopyBroughtBack
}

/// Runs the world of objects with one seed after the other. Equal options give equal runs.
package struct ObjectCampaign: WorldCampaign {
    package private(set) var totals = CampaignTotals(needingFaultsFrom: ObjectSituation.killed)

    package init() {}

    package mutating func run(_ options: SimulationOptions, commit: String) -> String? {
        let world = ObjectWorld(options, isTraced: false)
        world.play()
        totals.add(world, tasks: world.auditor.ordered.count)
        return world.report(
            flag: "--objects", commit: commit, setting: world.setting.summary, story: Self.story(options))
    }

    package static func story(_ options: SimulationOptions) -> [String] {
        let world = ObjectWorld(options, isTraced: true)
        world.play()
        return world.story ?? []
    }
}
