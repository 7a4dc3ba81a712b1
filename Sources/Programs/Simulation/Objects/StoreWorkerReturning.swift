// A `StoreWorker` of a durable cluster keeps its work and its objects when its session ends, as
// `WorkerServer/Returning.swift` does.

import ObjectStore
import SessionTransport
import TaskModel
import Wire

extension StoreWorker {
    /// An outcome that the scheduler may not have stored.
    struct Report {
        let attempt: AttemptID
        let object: ObjectID?
        let frame: UInt64
        let record: Line.Written
    }

    /// Call it when an outcome was written.
    func keepOutcome(of attempt: AttemptID, object: ObjectID? = nil) {
        guard keepsWork else { return }
        unrecorded.append(
            Report(attempt: attempt, object: object, frame: line.nextFrame, record: line.lastRecord))
    }

    /// The leader has crashed.
    /// - Parameter isAwaited: whether the store of the state knows this worker.
    func loseLeader(isAwaited: Bool) {
        isPunctual = false
        if isGone { return }
        if isEmbedded || world.random.happens(200) { return kill() }
        guard line.epoch + 1 == world.scheduler.epoch else { return }
        let (lease, isLate) = (world.setting.workerLease, world.random.happens(200))
        if isLate { world.count(.workerLate) }
        isPunctual = isAwaited && !isLate && !isPaused
        let soon = Interval(nanoseconds: lease.nanoseconds / 4)
        line.reset(
            after: isLate ? world.random.interval(lease, lease * 2) : world.random.interval(.zero, soon))
    }

    func returnWithWork() {
        let unstarted = attempts.filter { $0.state == .waiting }
        for attempt in unstarted { remove(attempt) }
        (heldValues, isDrainConfirmed, awaitsAdoption) = ([:], false, true)
        joinAgain(fields: [Field("resumes", .flag(true))])
        for report in exchange(&unrecorded, with: []) {
            world.count(.outcomeRepeated)
            line.repeatWithoutFlags(report.record)
            keepOutcome(of: report.attempt, object: report.object)
        }
        store?.announceCopies()
        tendStore(isAnnouncing: true)
        for object in unrecorded.compactMap(\.object) { world.auditor.repeats(object, in: line.session) }
        let held = HeldWork(
            epoch: adoptedIn, attempts: (attempts + unstarted).map { HeldWork.Attempt($0.id, devices: 0) },
            sessions: Set(functions.keys.map(\.session.rawValue)).sorted().map { SessionID($0) })
        line.write(.holding) { held.encode(into: &$0.writer) }
        for attempt in unstarted { write(.returned, attempt.id) }
        if isDraining { reportDraining() }
    }

    func noteWelcome() {
        keepsWork = world.setting.isDurable
        if !awaitsAdoption {
            adoptedIn = Epoch(line.epoch)
        } else if adoptedIn == Epoch(line.epoch) {
            world.count(.returnedToSameLeader)
            adoptedIn = Epoch(0)
        }
    }

    func disown(_ ids: [AttemptID]) {
        (awaitsAdoption, adoptedIn) = (false, Epoch(line.epoch))
        unrecorded.removeAll { ids.contains($0.attempt) }
        let dropped = attempts.filter { ids.contains($0.id) }
        for attempt in dropped { remove(attempt) }
        for attempt in dropped { for follower in followers(of: attempt) { giveBack(follower) } }
    }
}
