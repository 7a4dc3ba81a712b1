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

/// The peers that a scheduler expects back.
struct ReturningPeers {
    /// The clients that are away, by the time that they have to return.
    var absentClients: [(client: ClientPeer, until: Instant)] = []
    /// New clients, and the last fact of the turn that has opened their sessions; nil during that turn.
    var unwelcomed: [(client: ClientPeer, fact: UInt64?)] = []
    /// The process tokens of the workers that the store knows, and of those that are not back yet.
    var recordedWorkers: Set<UInt64> = []
    var awaitedWorkers: Set<UInt64> = []
    var isAnyWorkerBack = false
    var workersDue = Instant.distantFuture
    /// Workers whose `holding` has not arrived, with their frames so far.
    var joining: [TransportHandle: (hello: Hello, frames: [ReceivedFrame])] = [:]
    /// When workers are told next which of their outcomes are stored.
    var confirmationDue = Instant.distantFuture
    /// Whether a task was queued after the core had decided.
    var hasNews = false

    var wakeUp: Instant {
        hasNews ? .origin : min(absentClients.first?.until ?? .distantFuture, workersDue, confirmationDue)
    }
}

extension SchedulerLoop {
    // MARK: Which workers there are

    mutating func awaitWorkers() {
        returning.awaitedWorkers = returning.recordedWorkers
        if !returning.awaitedWorkers.isEmpty { returning.workersDue = now + configuration.workerLease }
        Outages.awaitFormerWorkers(in: &self)
    }

    /// Engines keep no work for a new scheduler. A worker in this process ends with it, but outlives a leader
    /// that only loses its lease.
    mutating func recordJoining(of worker: WorkerPeer, _ hello: Hello) {
        guard state.isDurable, let token = worker.processToken, worker.about.backend.isEmpty,
            hello.fields["transport"]?.string != "inproc" || state.store.lease != nil,
            returning.recordedWorkers.insert(token).inserted
        else { return }
        state.writer.write(.workerJoined, .scheduler, token)
    }

    mutating func recordLeaving(_ token: UInt64?) {
        guard let token, returning.recordedWorkers.remove(token) != nil else { return }
        state.writer.write(.workerLeft, .scheduler, token)
    }

    /// The worker has said what it has, or has joined with nothing.
    mutating func stopAwaiting(_ worker: WorkerPeer) {
        guard let token = worker.processToken, returning.awaitedWorkers.remove(token) != nil else { return }
        returning.isAnyWorkerBack = true
        Outages.noteReturn(of: token, in: &self)
        if returning.awaitedWorkers.isEmpty { returning.workersDue = now }
    }

    mutating func endWaitForWorkers() {
        returning.workersDue = .distantFuture
        let missing = returning.awaitedWorkers.sorted()
        returning.awaitedWorkers = []
        for token in missing { recordLeaving(token) }
        if !missing.isEmpty {
            logger.warning(
                "workers of the previous scheduler have not returned; their tasks run elsewhere",
                metadata: ["workers": "\(missing.count)"])
        }
        TaskAccess.endWithoutWorker(in: &self)
        dismissClientsOfLostAttempts()
        absorb(.workersReturned)
    }

    // MARK: What a worker has

    /// Keeps a frame of a worker that has not joined the core yet. If it has the `holding`, the worker joins.
    mutating func receive(_ frame: ReceivedFrame, fromJoining transport: TransportHandle) {
        returning.joining[transport]?.frames.append(frame)
        guard let (hello, frames) = returning.joining[transport] else { return }
        let held: HeldWork
        do throws(WireError) {
            guard let record = try frame.records().first(where: { $0.type == .holding }) else {
                if frames.count < Limits.framesBeforeHoldingMax { return }
                throw WireError("a returning worker does not say what it holds")
            }
            held = try Self.heldWork(record, of: frame)
        } catch {
            returning.joining[transport] = nil
            return acceptor.refuse(transport, .malformed, field: "", message: error.description, now: now)
        }
        returning.joining[transport] = nil
        admit(transport, hello, returningFrom: held.epoch)
        for frame in frames { receive(frame, from: transport) }
    }

    private static func heldWork(_ record: Record, of frame: ReceivedFrame) throws(WireError) -> HeldWork {
        try frame.withBytes(of: 0) { (bytes: RawSpan) throws(WireError) in
            var body = Self.body(record, bytes)
            let held = try HeldWork(decoding: &body)
            try Self.expectEnd(body, record)
            return held
        }
    }

    /// Adopts the attempt of an outcome that precedes the `holding`, so that the outcome can be committed.
    mutating func adopt(outcome record: Record, _ bytes: RawSpan, of worker: WorkerPeer) throws(WireError) {
        var body = Self.body(record, bytes)
        let head = try OutcomeHead(decoding: &body)
        // Only the previous scheduler knew why it had the attempt stopped.
        if head.status == .cancelled || adopt(head.attempt, devices: 0, of: worker) { return }
        // It may come from values that were never stored, so it must not be offered to the next scheduler.
        if mayRunAgain(head.attempt.task) { worker.rejected.append(head.attempt) }
    }

    private func mayRunAgain(_ id: TaskID) -> Bool {
        if let task = core.task(id) { return core.snapshot(of: task)?.phase != .settled }
        guard let session = core.session(id.session) else { return false }
        return id.sequence > core.snapshot(of: session)?.watermark ?? .max
    }

    mutating func take(holding record: Record, of frame: ReceivedFrame, from worker: WorkerPeer)
        throws(WireError)
    {
        guard worker.isReturning else { throw WireError("only a returning worker sends `holding`") }
        let held = try Self.heldWork(record, of: frame)
        for session in held.sessions {
            if let handle = core.session(session) {
                absorb(.sessionKnown(handle, by: worker.handle))
            } else {
                forget(session, on: worker)
            }
        }
        var disowned: [AttemptID] = []
        for attempt in held.attempts where !adopt(attempt.id, devices: attempt.devices, of: worker) {
            disowned.append(attempt.id)
        }
        dropUnannounced(of: worker)
        worker.returnsFrom = nil
        worker.disowned = Set(disowned + worker.rejected)
        Self.write(.disown, disowned + worker.rejected, over: worker.link)
        worker.rejected = []
        stopAwaiting(worker)
        var details = metadata(worker.about)
        details["adopted"] = "\(held.attempts.count - disowned.count)"
        details["disowned"] = "\(disowned.count)"
        logger.info("worker is back", metadata: details)
    }

    private mutating func adopt(_ attempt: AttemptID, devices: UInt64, of worker: WorkerPeer) -> Bool {
        guard let epoch = worker.returnsFrom, let task = core.task(attempt.task) else { return false }
        // A scheduler that had given up the worker may have computed the dependencies again.
        let isAwaited = worker.processToken.map { returning.awaitedWorkers.contains($0) } ?? false
        let survivor = SurvivingAttempt(
            task: task, attempt: attempt.number, worker: worker.handle, devices: devices,
            wasKnown: isAwaited && epoch >= leadership.previousEpoch)
        guard core.adopt(survivor, now: now, into: &actions) else { return false }
        observer?.adopted(attempt, by: worker.about.session)
        note(attempt: attempt.number, of: task, on: worker)
        return true
    }

    /// A task that was not stored is submitted again, and its attempts are numbered from 1 again. If the
    /// worker had an attempt of this number, a report of that one may still be on its way. So the number is
    /// skipped.
    mutating func skipsDisowned(_ task: TaskHandle, attempt: UInt32, on worker: WorkerPeer) -> Bool {
        guard core.isCurrent(task),
            worker.disowned.remove(AttemptID(task: core.id(of: task), number: attempt)) != nil
        else { return false }
        // The core counts on these being there from now on, whatever happens to the attempt.
        sendAhead(to: worker)
        absorb(.attemptReturned(task, attempt: attempt, by: worker.handle))
        returning.hasNews = true
        return true
    }

    // MARK: What a worker can forget

    /// Lets draining workers leave without waiting for the next scheduler, if all outcomes are stored.
    mutating func confirmOutcomesAtStop() {
        guard state.lastEnd <= recordedUpTo else { return }
        for worker in peers.allWorkers() where worker.about.backend.isEmpty && !hasUncommitted(worker) {
            if let frame = worker.lastFrame ?? worker.unrecorded?.frame { confirm(frame, to: worker) }
        }
    }

    /// Whether an outcome of the worker waits for copies of its value, and so has no fact yet.
    private func hasUncommitted(_ worker: WorkerPeer) -> Bool {
        objectsInUse?.uncommitted.contains { $0.attempt.report.worker == worker.handle } == true
    }

    private func confirm(_ frame: UInt64, to worker: WorkerPeer) {
        worker.link.beginRecord(.recorded)
        worker.link.writer.uint64(frame)
        worker.link.endRecord()
    }

    /// Call it when all outcomes of the turn have their facts.
    mutating func confirmOutcomes() {
        var isComplete = true
        for worker in peers.allWorkers() where worker.about.backend.isEmpty {
            if let (frame, number) = worker.unrecorded, number <= recordedUpTo {
                confirm(frame, to: worker)
                worker.unrecorded = nil
            }
            if worker.unrecorded == nil, !hasUncommitted(worker), let frame = worker.lastFrame.take() {
                worker.unrecorded = (frame, state.lastNumber)
            }
            if worker.unrecorded != nil || worker.lastFrame != nil { isComplete = false }
        }
        returning.confirmationDue = isComplete ? .distantFuture : now + Limits.recordedInterval
    }
}
