// A worker of a durable cluster keeps its work when its scheduler is replaced. In a new session, it repeats
// the outcomes that the old scheduler may not have stored, and then names the objects and the attempts that
// it still has. See "Returning workers" in docs/internals/wire-protocol.md.

import Logging
import ObjectStore
import Posix
import SessionTransport
import TaskModel
import Wire
import WorkerCore

extension WorkerLoop {
    /// Whether the work of this session is worth keeping after its end.
    var canReturn: Bool {
        if case .leaving = stage { return false }
        return connector?.link.retainsFrames == true
    }

    /// Whether a drained worker has to stay, because it may have to repeat outcomes to the next scheduler.
    func waitsForStore() -> Bool {
        guard connector?.link.retains(.workerFinished) == true else { return false }
        if !isWelcome, !isWaitForStoreLogged {
            logger.notice("waiting for a scheduler, because outcomes are not stored yet")
            isWaitForStoreLogged = true
        }
        return true
    }

    func noteDurability(of welcome: Welcome) {
        if let link = connector?.link { link.retainsFrames = welcome.fields["durability"] != nil }
        epoch = welcome.epoch
        if !awaitsAdoption {
            adoptedIn = welcome.epoch
        } else if adoptedIn == welcome.epoch {
            // This scheduler has given up the old session, and so no longer vouches for its attempts.
            adoptedIn = Epoch(0)
        }
    }

    /// Begins a new session with the attempts of the old one.
    func returnWithWork() {
        guard let connector else { return }
        logger.notice(
            "the session has ended; joining anew with what runs",
            metadata: ["attempts": "\(core.attemptCount)"])
        let building = packages.lasting
        let unstarted = endSession(keeping: Set(building.map(\.id)))
        keptDefinitions.expectSetupsAgain()
        planToGiveUp()
        connector.restart(
            session: SessionID(randomUInt64()), fields: helloFields() + [Field("resumes", .flag(true))],
            now: now)
        let link = connector.link
        for frame in link.takeUnrecorded() { repeatOutcomes(of: frame, over: link) }
        disowned = []
        store.announceCopies(now: now)
        tendStore()
        let attempts =
            core.heldAttempts().map { HeldWork.Attempt($0.id, devices: $0.devices) }
            + building + unstarted.map { HeldWork.Attempt($0, devices: 0) }
        link.beginRecord(.holding)
        HeldWork(epoch: adoptedIn, attempts: attempts, sessions: definitions.openSessions)
            .encode(into: &link.writer)
        link.endRecord()
        // If they were left out, those that must not start twice would end as lost.
        for attempt in unstarted { writeAttempt(.returned, attempt) }
        awaitsAdoption = true
    }

    private func repeatOutcomes(of frame: ReceivedFrame, over link: OutgoingLink) {
        guard let records = try? frame.records() else {
            preconditionFailure("a frame that was written here cannot be read")
        }
        for record in records where record.type == .workerFinished && !isDisowned(record, of: frame) {
            // Without its flag, because the values that were held are gone.
            link.beginRecord(.workerFinished)
            frame.withBytes(of: 0) { link.writer.raw($0.extracting(record.body)) }
            for index in 0..<record.attachments {
                link.attach(part: 1 + record.firstAttachment + index, of: frame)
            }
            link.endRecord()
        }
    }

    private func isDisowned(_ outcome: Record, of frame: ReceivedFrame) -> Bool {
        if disowned.isEmpty { return false }
        let head = try? frame.withBytes(of: 0) { (bytes: RawSpan) throws(WireError) in
            var body = ByteReader(body: outcome, of: bytes)
            return try OutcomeHead(decoding: &body)
        }
        return head.map { disowned.contains($0.attempt) } ?? false
    }

    /// The scheduler has adopted all attempts but these.
    func disown(_ attempts: [AttemptID]) {
        (awaitsAdoption, adoptedIn, disowned) = (false, epoch, Set(attempts))
        for attempt in attempts {
            guard !dropWaiting(attempt), let handle = core.find(attempt) else { continue }
            core.absorb(.attemptDisowned(handle), now: now, into: &actions)
        }
    }
}
