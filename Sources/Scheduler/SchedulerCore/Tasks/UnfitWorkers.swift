// Tasks that have failed because of their worker: it lacks a module or memory, or their initializer fails
// there. For a worker without executors, see `FailingWorkers.swift`.
//
// Such a worker fails tasks faster than others run them, so it would get nearly all. The attempt is dropped
// instead, and the task's requirement is refined to one that leaves the worker out. It then waits in a queue
// of its own, as in `StoreSizes.swift`. The error becomes its outcome only when no other worker is left.
//
// Tasks with the same error share what they have found out. So if no worker has a module, n tasks take about
// n attempts and one for each worker, and they need few requirements.

package import TaskModel

extension Limits {
    /// On how many workers one task is tried. Each of them may cost a requirement.
    static let unfitAttemptsMax = 64
    /// A task that has failed on two workers is given up once these attempts have run for so long together.
    /// The cause may be a misspelt name at the end of a long function.
    static let unfitRunMax = Interval.seconds(60)
    /// How long one task's failure keeps others away from a worker, where the module may be installed by now.
    static let unfitMemory = Interval.seconds(60)
    /// The different errors that are remembered. Forgetting them only costs attempts.
    static let unfitCausesMax = 1_000
}

/// The part of a `Demand` that leaves workers out.
package struct UnfitWorkers: Hashable, Sendable {
    package let workers: Set<SessionID>
    /// The requirement without this part. The task returns to it when no other worker is left.
    let original: RequirementID
}

/// An error that an executor blames on its environment. Sessions may have different code on one worker.
struct Lack: Hashable {
    let session: SessionID
    let cause: String
}

extension Scheduler {
    /// Notes that the worker of an attempt lacks something. Returns what the task has to demand in order to
    /// run elsewhere; nil if the error stands. O(workers).
    package mutating func noteLack(_ cause: String, of report: AttemptReport, now: Instant) -> Demand? {
        guard let worker = worker(ofMovable: report) else { return nil }
        let (row, id) = (tasks[report.task.row], taskID(report.task.row))
        var failures = loadFailures[id] ?? LoadFailures()
        failures.unfit.append(workers[worker].id)
        failures.unfitMicroseconds += Int64(report.ranMicroseconds)
        guard failures.unfit.count < Limits.unfitAttemptsMax,
            failures.unfit.count == 1
                || Interval.microseconds(failures.unfitMicroseconds) < Limits.unfitRunMax
        else { return nil }

        let (lack, failed) = (Lack(session: id.session, cause: cause), workers[worker].id)
        var known = (lacks[lack] ?? []).filter { now - $0.at < Limits.unfitMemory && $0.worker != failed }
        known.append((failed, now))
        let original = demands[row.requirement]?.unfit?.original ?? row.requirement
        let untried = ownWorkers(serving: original).subtracting(failures.unfit)
        // A task does not fail because of what was found before it was submitted.
        if untried.isSubset(of: known.map(\.worker)) { known.removeAll { $0.at < row.submitted } }
        if lacks.count >= Limits.unfitCausesMax { lacks = [:] }
        lacks[lack] = known
        if untried.isSubset(of: known.map(\.worker)) { return nil }

        loadFailures[id] = failures
        var demand = demands[original] ?? Demand(base: original)
        demand.unfit = UnfitWorkers(
            workers: Set(known.map(\.worker)).union(failures.unfit), original: original)
        return demand
    }

    /// Drops the attempt for which `noteLack` has just returned a demand, and places its task again.
    package mutating func move(
        _ report: AttemptReport, to requirement: RequirementID, now: Instant, into actions: inout [Action]
    ) -> Verdict {
        let task = report.task.row
        if report.mayHaveCalled { noteRun(of: task, into: &actions) }
        if tasks[task].phase.holding != nil {
            settleShare(task, report)
            moveFollowerAside(task)
            unhold(task)
            workers[report.worker.row].finished += 1
            dropUncommitted(report, into: &actions)
        }
        // For `relaxUnserved`.
        stored.isInUse = true
        counters.repeated += 1
        change(requirement, of: task)
        requeue(task, now: now)
        announce(now: now, into: &actions)
        return .dropped
    }

    /// A retry begins with all workers again.
    mutating func forgetUnfitWorkers(of task: TaskRow) {
        guard var failures = loadFailures[taskID(task)], !failures.unfit.isEmpty else { return }
        (failures.unfit, failures.unfitMicroseconds) = ([], 0)
        loadFailures[taskID(task)] = failures
        if let original = demands[tasks[task].requirement]?.unfit?.original { change(original, of: task) }
    }

    /// The worker on which the attempt has run, if its task may go to another one.
    private func worker(ofMovable report: AttemptReport) -> WorkerRow? {
        guard isLive(report.task) else { return nil }
        let (task, row) = (report.task.row, tasks[report.task.row])
        // A cancellation that has come too late changes nothing.
        let unwanted: TaskFlags = report.mayHaveCalled ? [.cancelled, .expired] : .unwanted
        guard row.attempt == report.attempt, row.flags.isDisjoint(with: unwanted),
            row.flags.contains(.idempotent) || !report.mayHaveCalled, !shared.isCall(task),
            !shared.isPoolHost(task) || report.reason == .initializerFailed,
            // An actor that was asked to leave is placed again anyway.
            !shared.isHost(task) || !shared[task].isLeaving
        else { return nil }
        if case .inside(let parent, _) = row.phase {
            return isLive(parent) ? tasks[parent.row].phase.holding?.worker : nil
        }
        guard holds(report.worker, report.task, report.attempt) else { return nil }
        // For engines, see `JudgingBackends.swift`.
        return workers[report.worker.row].backend == Backends.native ? report.worker.row : nil
    }

    func ownWorkers(serving requirement: RequirementID) -> Set<SessionID> {
        var found: Set<SessionID> = []
        for index in placement.members.indices
        where placement.canRun(requirement, ofGroup: placement.members[index].group) {
            if workers.rows[index].backend == Backends.native { found.insert(workers.rows[index].id) }
        }
        return found
    }

    /// For a task that is in no queue. A guest changes to the pool whose hosts have that requirement.
    private mutating func change(_ requirement: RequirementID, of task: TaskRow) {
        guard tasks[task].isGuest, case .pool(_, let options, _) = shared[groupOf: task].key else {
            return require(requirement, for: task)
        }
        let kind = shared[groupOf: task].kind
        shared.leave(task)
        tasks[task].requirement = requirement
        share(task, .pooled(options: options, kind))
    }
}
