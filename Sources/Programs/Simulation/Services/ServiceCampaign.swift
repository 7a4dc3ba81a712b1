/// What a large campaign in the world of services must have met.
enum ServiceSituation: UInt8, CaseIterable, BitwiseCopyable {
    case acknowledged, redelivered, deadLetter, served, queueFull, callCancelled, roomUsedUp
    case messageHeard, messageMissed, lockTaken, lockOfAttempt, counted, tickRan, tickSkipped, putAgain
    case taskRefused, snapshotCompared, jobRan
    // From here on, they need faults.
    case callRepeated, streamRepeated, returnedAfterLoss, holdingLost, holderAdopted, taskStartedAgain
}

/// Runs the world of services with one seed after the other. Equal options give equal runs.
package struct ServiceCampaign: WorldCampaign {
    package private(set) var totals = CampaignTotals(needingFaultsFrom: ServiceSituation.callRepeated)

    package init() {}

    package mutating func run(_ options: SimulationOptions, commit: String) -> String? {
        let world = ServiceWorld(options, isTraced: false)
        world.play()
        totals.add(world, tasks: world.referee.arguments.count, situations: world.serviceSituations.table)
        return world.report(
            flag: "--services", commit: commit, setting: "\(world.setting)", story: Self.story(options))
    }

    package static func story(_ options: SimulationOptions) -> [String] {
        let world = ServiceWorld(options, isTraced: true)
        world.play()
        return world.story ?? []
    }
}
