import TaskModel

/// Situations that put a guarantee to a real test. Without them, a run can satisfy the guarantee by chance.
enum Trial: UInt8, CaseIterable, BitwiseCopyable {
    /// Attempts that run at the same time use all that their worker has of one resource.
    case cpusUsedUp, memoryUsedUp, gpusUsedUp, customUsedUp
    /// More attempts run at the same time than the worker has cpus.
    case cpusDivided
    /// Several attempts share one gpu.
    case gpuShared
    case affinity, antiAffinity, unservable
    /// A deadline passed between two attempts. A delay before a retry reached its limit.
    case lateBetweenAttempts, longestDelay
    /// A task was retried because it could not be loaded.
    case loadedAgain
    // From contests; see `Contest.Kind`.
    case fairShares, sharesWithReturns, newcomer, aging, urgentFirst, largeTask, spread, catchUp
    /// A large value was sent by one of the possible routes.
    case valueReferred, valueSentAhead, valueSentWithTask
    /// An attempt followed another one and received its value, or was returned because it did not.
    case followerRan, followerReturned
    /// An attempt was retracted while its executor started it.
    case retractedTooLate
    /// A task was cancelled in time although it had left, or too late because it may have begun.
    case cancelledAtWorker, cancelledTooLate
    /// An executor has held an outcome back for the rest of its batch.
    case batched
    /// A worker had no executor for an attempt.
    case movedFromFailingWorker
    /// A task waited for tasks that it had submitted, or was stopped because too many did.
    case nested, waitRefused
    /// A task ran inside the one that waited for it, or was given back because that one had ended.
    case ranInside, innerGivenBack
    /// A task needed what the one that waited for it had.
    case endlessWait
    /// A process ran several attempts, one was lost with another one, and one that may have been the cause
    /// ran alone.
    case seatsShared, lostWithNeighbour, suspectAlone
    /// A process ran attempts of its owner.
    case owned
    /// A worker that was considered dead rejoined.
    case workerRejoined
    /// A client returned to a restarted scheduler, which still had its session.
    case clientReturned
    /// Another engine got a task that asked for it, or that the scheduler gave it by choice or to measure it.
    case engineRequested, engineChosen, engineExplored
    /// An engine was away, and its tasks ran elsewhere or were refused.
    case fellBack, engineRefused
    /// The scheduler had chosen an engine that cannot load the function.
    case engineUnfit
    /// An engine has failed so often that it gets no tasks for a while.
    case engineRested
    /// A large value was left out of an outcome, and was sent on request.
    case valueLeft, valueWanted
    /// A client broke the protocol.
    case protocolBroken

    var needsFaults: Bool {
        [
            .workerRejoined, .clientReturned, .suspectAlone, .fellBack, .engineRefused, .engineRested,
            .protocolBroken, .movedFromFailingWorker,
        ].contains(self)
    }
}

/// Counts how often each name has occurred.
struct Tally<Name: CaseIterable & RawRepresentable>: Sendable where Name.RawValue == UInt8 {
    private var counts = [UInt64](repeating: 0, count: 1 + Int(Name.allCases.map(\.rawValue).max() ?? 0))

    mutating func count(_ name: Name) { counts[Int(name.rawValue)] += 1 }

    mutating func add(_ other: Tally) {
        for place in counts.indices { counts[place] += other.counts[place] }
    }

    var table: [(name: String, count: UInt64)] {
        Name.allCases.map { ("\($0)", counts[Int($0.rawValue)]) }
    }
}

/// What was exercised. A campaign fails if something never occurred that could have, because it would prove
/// less than it seems to.
package struct Coverage: Sendable {
    var faults = Tally<Fault>()
    var trials = Tally<Trial>()
    var schedulerEvents = Tally<SchedulerEventName>()
    var schedulerActions = Tally<SchedulerActionName>()
    var workerEvents = Tally<WorkerEventName>()
    var workerActions = Tally<WorkerActionName>()
    var sessionActions = Tally<SessionActionName>()
    var statuses = Tally<OutcomeStatus>()
    var reasons = Tally<OutcomeReason>()
    var refusals = Tally<RefusalName>()
    var objects = Tally<ObjectSituation>()
    var failover = Tally<FailoverSituation>()
    var services = Tally<ServiceSituation>()
    var actors = Tally<ActorSituation>()

    package init() {}

    mutating func count(_ fault: Fault) { faults.count(fault) }
    mutating func count(_ trial: Trial) { trials.count(trial) }
    mutating func count(_ outcome: Outcome) {
        statuses.count(outcome.status)
        reasons.count(outcome.reason)
    }

    mutating func add(_ other: Coverage) {
        faults.add(other.faults)
        trials.add(other.trials)
        schedulerEvents.add(other.schedulerEvents)
        schedulerActions.add(other.schedulerActions)
        workerEvents.add(other.workerEvents)
        workerActions.add(other.workerActions)
        sessionActions.add(other.sessionActions)
        statuses.add(other.statuses)
        reasons.add(other.reasons)
        refusals.add(other.refusals)
        objects.add(other.objects)
        failover.add(other.failover)
        services.add(other.services)
        actors.add(other.actors)
    }

    package typealias Group = (group: String, counts: [(name: String, count: UInt64)])

    /// What has occurred of all that these workloads aim at.
    package func table(of workloads: Set<WorkloadName>) -> [Group] {
        WorkloadName.allCases.filter(workloads.contains).flatMap { name -> [Group] in
            guard let (counts, _) = situations(of: name) else { return groupsOfTasks }
            return [(workloads.count == 1 ? "situations" : "situations of \(name)", counts)]
        }
    }

    private func situations(of name: WorkloadName) -> (
        counts: [(name: String, count: UInt64)], withoutFaults: UInt8
    )? {
        switch name {
        case .objects: (objects.table, ObjectSituation.killed.rawValue)
        case .failover: (failover.table, FailoverSituation.crashed.rawValue)
        case .services: (services.table, ServiceSituation.callRepeated.rawValue)
        case .actors: (actors.table, ActorSituation.actorRestarted.rawValue)
        case .tasks: nil
        }
    }

    private var groupsOfTasks: [Group] {
        [
            ("faults", Array(faults.table.prefix(Fault.byChance.count))), ("trials", trials.table),
            ("scheduler events", schedulerEvents.table), ("scheduler actions", schedulerActions.table),
            ("worker events", workerEvents.table), ("worker actions", workerActions.table),
            ("session actions", sessionActions.table), ("outcomes", statuses.table),
            ("reasons", reasons.table), ("refusals", refusals.table),
        ]
    }

    /// Reasons that the workload of tasks gives no cause for.
    private static let otherReasons: [OutcomeReason] = [
        .unknownOption, .malformed, .sessionClosed, .argumentsNotLoadable, .valueLost,
    ]

    /// What never occurred. Without faults, much of it is impossible, so only missing trials are reported.
    /// A workload reaches its rare situations only if it is alone.
    package func missing(_ level: FaultLevel, of name: WorkloadName) -> [String] {
        if let (counts, withoutFaults) = situations(of: name) {
            return counts.prefix(level == .heavy ? .max : Int(withoutFaults)).filter { $0.count == 0 }.map(
                \.name)
        }
        var excused = Set(Self.otherReasons.map { "reasons: \($0)" })
        if level == .none {
            for trial in Trial.allCases where trial.needsFaults { excused.insert("trials: \(trial)") }
        }
        var missing: [String] = []
        for (group, counts) in groupsOfTasks where level != .none || group == "trials" {
            missing += counts.filter { $0.count == 0 }.map { "\(group): \($0.name)" }
        }
        return missing.filter { !excused.contains($0) }
    }
}
