// The workers of a previous scheduler return with their attempts, and with the outcomes that it may not have
// stored. The store knows which workers there were, so the core waits only until the last one is back.
//
// A returning worker joins the core only when its `holding` has arrived. Otherwise it could get new tasks for
// the slots and devices that its old ones use.

import Logging
import SchedulerCore
import SessionTransport
import StateStore
import TaskModel
import Wire

/// What became of the outcomes that one worker has reported.
struct WorkerReports {
    /// While it returns, the attempts whose outcomes were repeated and not adopted.
    fileprivate var rejected: [AttemptID] = []
    /// The number of its last frame, unless `unrecorded` or an earlier `recorded` covers it.
    fileprivate var lastFrame: UInt64?
    /// Its outcomes up to this frame are stored when the fact with this number is.
    fileprivate var unrecorded: (frame: UInt64, number: UInt64)?
}

final class ReturningWorkers: Part {
    let tables: Tables
    private let acceptor: Acceptor
    private let objects: ObjectTables
    private let outbox: Outbox
    private let attempts: Attempts
    private let departures: Departures
    private let left: LeftSessions

    /// The process tokens of the workers that are not back yet, and of those among them that this scheduler
    /// had before it lost its lease.
    private var awaitedWorkers: Set<UInt64> = []
    private var formerWorkers: Set<UInt64> = []
    private var isAnyWorkerBack = false
    /// The workers that get no tasks until so many commits are stored.
    private var unrecordedWorkers: [(worker: WorkerHandle, commits: UInt64?)] = []
    private var workersDue = Instant.distantFuture
    /// When workers are told next which of their outcomes are stored.
    private var confirmationDue = Instant.distantFuture

    init(_ basics: Basics, attempts: Attempts, departures: Departures, left: LeftSessions) {
        tables = basics.tables
        acceptor = basics.acceptor
        objects = basics.objects
        outbox = basics.outbox
        self.attempts = attempts
        self.departures = departures
        self.left = left
    }

    var isWaiting: Bool { !awaitedWorkers.isEmpty }
    var due: Instant { min(workersDue, confirmationDue) }

    // MARK: Which workers there are

    func awaitWorkers() {
        awaitedWorkers = state.workers
        if !awaitedWorkers.isEmpty { workersDue = now + configuration.workerLease }
        // A scheduler that follows itself as leader may have been cut off, so it waits longer for its
        // workers.
        let former = acceptor.reception.former
        let own = former.workers.intersection(awaitedWorkers)
        guard former.epoch >= leadership.previousEpoch, !own.isEmpty, former.until > workersDue else {
            return
        }
        (formerWorkers, workersDue) = (own, former.until)
    }

    /// Engines keep no work for a new scheduler. A worker in this process ends with it, but outlives a leader
    /// that only loses its lease.
    func recordJoining(of worker: WorkerPeer, _ hello: Hello) {
        guard state.isDurable else { return }
        let outlivesLeader = hello.fields["transport"]?.string != "inproc" || state.store.lease != nil
        var isUnrecorded = !unrecordedWorkers.isEmpty
        if let token = worker.processToken, worker.about.backend.isEmpty, outlivesLeader {
            if state.workers.insert(token).inserted {
                state.writer.write(.workerJoined, .scheduler, token)
                isUnrecorded = true
            }
        } else if state.knowsAllWorkers {
            state.record(knowsAllWorkers: false)
            isUnrecorded = true
        }
        guard isUnrecorded else { return }
        absorb(.pause(worker.handle, .began(.joining)))
        unrecordedWorkers.append((worker.handle, nil))
    }

    /// Call it when all entries of the turn are in commits.
    func admitRecordedWorkers() {
        for index in unrecordedWorkers.indices where unrecordedWorkers[index].commits == nil {
            unrecordedWorkers[index].commits = state.commits
        }
        while let (worker, commits) = unrecordedWorkers.first, commits ?? .max <= state.confirmedCommits {
            unrecordedWorkers.removeFirst()
            absorb(.pause(worker, .ended(.joining)))
            tables.decideAgain()
        }
    }

    /// A worker that was awaited has dropped what it had, if it had anything.
    func noteReturnWithNothing(of worker: WorkerPeer) {
        if let token = worker.processToken, awaitedWorkers.contains(token) { absorb(.attemptsUnknown) }
        stopAwaiting(worker)
    }

    private func stopAwaiting(_ worker: WorkerPeer) {
        guard let token = worker.processToken, awaitedWorkers.remove(token) != nil else { return }
        isAnyWorkerBack = true
        if formerWorkers.remove(token) != nil {
            let time = formerWorkers.isEmpty ? configuration.workerLease : acceptor.returnTime
            workersDue = min(now + time, acceptor.reception.former.until)
        }
        if awaitedWorkers.isEmpty { workersDue = now }
    }

    func endWaitIfDue() {
        guard now >= workersDue else { return }
        workersDue = .distantFuture
        let missing = awaitedWorkers.sorted()
        awaitedWorkers = []
        for token in missing { state.recordLeaving(token) }
        if !missing.isEmpty {
            absorb(.attemptsUnknown)
            logger.warning(
                "workers of the previous scheduler have not returned; their tasks run elsewhere",
                metadata: ["workers": "\(missing.count)"])
        }
        left.expel(TaskAccess.absentClientsWithoutWorker(in: peers))
        dismissClientsOfLostAttempts()
        absorb(.workersReturned)
    }

    /// Adopts the attempt of an outcome that precedes the `holding`, so that the outcome can be committed.
    func adopt(outcome record: Record, _ bytes: RawSpan, of worker: WorkerPeer) throws(WireError) {
        var body = record.reader(bytes)
        let head = try OutcomeHead(decoding: &body)
        // Only the previous scheduler knew why it had the attempt stopped.
        if head.status == .cancelled { return noteRun(of: head.attempt) }
        if adopt(head.attempt, devices: 0, of: worker) { return }
        noteRun(of: head.attempt)
        // It may come from values that were never stored, so it must not be offered to the next scheduler.
        if mayRunAgain(head.attempt.task) { worker.reports.rejected.append(head.attempt) }
    }

    private func noteRun(of attempt: AttemptID) {
        if let task = core.task(attempt.task) { absorb(.taskMayHaveRun(task)) }
    }

    private func mayRunAgain(_ id: TaskID) -> Bool {
        if let task = core.task(id) { return core.snapshot(of: task)?.phase != .settled }
        guard let session = core.session(id.session) else { return false }
        return id.sequence > core.snapshot(of: session)?.watermark ?? .max
    }

    func take(holding record: Record, of frame: ReceivedFrame, from worker: WorkerPeer) throws(WireError) {
        guard worker.isReturning else { throw WireError("only a returning worker sends `holding`") }
        let held = try frame.heldWork(record)
        for session in held.sessions {
            if let handle = core.session(session) {
                absorb(.sessionKnown(handle, by: worker.handle))
            } else {
                outbox.forget(session, on: worker)
            }
        }
        var disowned: [AttemptID] = []
        for attempt in held.attempts where !adopt(attempt.id, devices: attempt.devices, of: worker) {
            disowned.append(attempt.id)
            noteRun(of: attempt.id)
        }
        objects.dropUnannounced(of: worker)
        worker.returnsFrom = nil
        worker.disowned = Set(disowned + worker.reports.rejected)
        worker.link.write(.disown, disowned + worker.reports.rejected)
        worker.reports.rejected = []
        stopAwaiting(worker)
        var details = worker.about.metadata
        details["adopted"] = "\(held.attempts.count - disowned.count)"
        details["disowned"] = "\(disowned.count)"
        logger.info("worker is back", metadata: details)
    }

    private func adopt(_ attempt: AttemptID, devices: UInt64, of worker: WorkerPeer) -> Bool {
        guard let epoch = worker.returnsFrom, let task = core.task(attempt.task) else { return false }
        // A scheduler that had given up the worker may have computed the dependencies again.
        let isAwaited = worker.processToken.map { awaitedWorkers.contains($0) } ?? false
        let survivor = SurvivingAttempt(
            task: task, attempt: attempt.number, worker: worker.handle, devices: devices,
            wasKnown: isAwaited && epoch >= leadership.previousEpoch)
        guard core.adopt(survivor, now: now, into: &actions) else { return false }
        observer?.adopted(attempt, by: worker.about.session)
        note(attempt: attempt.number, of: task, on: worker)
        return true
    }

    // MARK: What a worker can forget

    /// Lets draining workers leave without waiting for the next scheduler, if all outcomes are stored.
    func confirmOutcomesAtStop() {
        guard state.lastEnd <= state.toldUpTo else { return }
        for worker in peers.allWorkers()
        where worker.about.backend.isEmpty && !attempts.ends.hasUncommitted(worker) {
            if let frame = worker.reports.lastFrame ?? worker.reports.unrecorded?.frame {
                confirm(frame, to: worker)
            }
        }
    }

    private func confirm(_ frame: UInt64, to worker: WorkerPeer) {
        worker.link.beginRecord(.recorded)
        worker.link.writer.uint64(frame)
        worker.link.endRecord()
    }

    /// Call it when all outcomes of the turn have their facts.
    func confirmOutcomes() {
        guard now >= confirmationDue else { return }
        var isComplete = true
        for worker in peers.allWorkers() where worker.about.backend.isEmpty {
            if let (frame, number) = worker.reports.unrecorded, number <= state.toldUpTo {
                confirm(frame, to: worker)
                worker.reports.unrecorded = nil
            }
            if worker.reports.unrecorded == nil, !attempts.ends.hasUncommitted(worker),
                let frame = worker.reports.lastFrame.take()
            {
                worker.reports.unrecorded = (frame, state.lastNumber)
            }
            if worker.reports.unrecorded != nil || worker.reports.lastFrame != nil { isComplete = false }
        }
        confirmationDue = isComplete ? .distantFuture : now + Limits.recordedInterval
    }

    func noteFrame(_ number: UInt64, from worker: WorkerPeer) {
        guard state.isDurable else { return }
        worker.reports.lastFrame = number
        confirmationDue = min(confirmationDue, now + Limits.recordedInterval)
    }

    /// Gives up the clients inside tasks if no worker is back. These tasks start again, and submit everything
    /// anew. Call it before they are placed.
    func dismissClientsOfLostAttempts() {
        // The tasks of an executor share one client, and over ipc nothing says which worker has it.
        if isAnyWorkerBack { return }
        for (client, _) in departures.absentClients {
            guard let parent = client.hello.fields["parent"]?.string.flatMap({ TaskID($0) }) else { continue }
            // It may be a task of another cluster.
            guard core.session(parent.session) != nil else { continue }
            departures.stopAwaiting(client)
            left.dismiss(client, .gone)
        }
    }
}

extension ReceivedFrame {
    func heldWork(_ record: Record) throws(WireError) -> HeldWork {
        try withBytes(of: 0) { (bytes: RawSpan) throws(WireError) in
            var body = record.reader(bytes)
            let held = try HeldWork(decoding: &body)
            try record.expectEnd(body)
            return held
        }
    }
}
