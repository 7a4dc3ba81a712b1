/// What a large campaign in the world of shared executors must have met.
enum SharingSituation: UInt8, CaseIterable, BitwiseCopyable {
    case callAnswered, callWaitedForValue, callOfEndedActor, constructorFailed, actorKilled, seatsFull
    case guestCancelled, guestTimedOut, guestReturned, stubbornGuestKilled, poisonBlamed
    case sessionClosed
    case directCallAnswered, directCallReturned, directCallAnnounced, directCallCrashed, directCallTooLate
    case reportBeforeAnswer, inquiryAnswered
    // From here on, they need faults.
    case actorRestarted, actorMoved, callLost, guestAdopted, hostOutlasted, twoProcessesOfOneActor
}

/// Runs the world of shared executors with one seed after the other. Equal options give equal runs.
package struct SharingCampaign: WorldCampaign {
    package private(set) var totals = CampaignTotals(needingFaultsFrom: SharingSituation.actorRestarted)

    package init() {}

    package mutating func run(_ options: SimulationOptions, commit: String) -> String? {
        let world = SharingWorld(options, isTraced: false)
        world.play()
        totals.add(world, tasks: world.order.count)
        return world.report(
            flag: "--actors", commit: commit, setting: "\(world.workers.count) workers",
            story: Self.story(options))
    }

    package static func story(_ options: SimulationOptions) -> [String] {
        let world = SharingWorld(options, isTraced: true)
        world.play()
        return world.story ?? []
    }
}
