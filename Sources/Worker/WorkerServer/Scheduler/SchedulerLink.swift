package import SessionTransport
package import TaskModel
import Wire

/// Where a worker stands with its scheduler, and the records that it writes to it. Its owner does the IO.
package final class SchedulerLink {
    private enum Contact {
        /// Attempts go on without a scheduler for so long. Nobody needs them afterwards.
        case awaited(giveUpAt: Instant)
        case welcome
        case ended(restartAt: Instant)
    }

    private enum Adoption {
        /// The scheduler of the last welcome knows all attempts that are here, but has refused these.
        case settled(disowned: [AttemptID])
        /// The scheduler has not yet said what it adopts. That of this epoch was the last to know all.
        case awaited(knownIn: Epoch)
    }

    package private(set) var outgoing = OutgoingLink()
    package private(set) var session = SessionID(0)
    /// Whether the scheduler has said that it sends no more attempts in this session.
    package private(set) var isDrainConfirmed = false
    /// Whether the scheduler takes references to objects.
    private(set) var takesObjects = false
    /// It stays true while the connection is interrupted, because the session then loses nothing.
    private(set) var takesDebugMessages = false
    private(set) var reportAt = Instant.distantFuture
    /// The link did not take the last report, which may have announced a drain.
    private var isReportOwed = false
    private var contact = Contact.awaited(giveUpAt: .distantFuture)
    private var adoption = Adoption.settled(disowned: [])
    private var epoch = Epoch(0)
    private var trouble: (last: String?, quietUntil: Instant) = (nil, .origin)

    init() {}

    package var isWelcome: Bool { if case .welcome = contact { true } else { false } }
    package var awaitsAdoption: Bool { if case .awaited = adoption { true } else { false } }
    /// Whether the cluster is durable, so that the work of a session is worth keeping after its end.
    package var keepsWork: Bool { outgoing.retainsFrames }
    /// Reports are left out otherwise, so that they cannot pile up.
    package var takesReports: Bool { isWelcome && !outgoing.isBlocked }

    var wakeUp: Instant {
        switch contact {
        case .awaited(let due), .ended(let due): due
        case .welcome: .distantFuture
        }
    }

    func isGivingUpDue(now: Instant) -> Bool {
        if case .awaited(let due) = contact { now >= due } else { false }
    }

    func isRestartDue(now: Instant) -> Bool {
        if case .ended(let due) = contact { now >= due } else { false }
    }

    // MARK: Sessions

    func begin(_ session: SessionID, over outgoing: OutgoingLink) {
        (self.session, self.outgoing, isDrainConfirmed, reportAt) = (session, outgoing, false, .distantFuture)
        takesDebugMessages = false
        if case .ended = contact { contact = .awaited(giveUpAt: .distantFuture) }
    }

    func welcomed(_ welcome: Welcome, now: Instant) {
        (contact, epoch, reportAt) = (.welcome, welcome.epoch, now)
        takesObjects = welcome.fields["objects"]?.flag == true
        takesDebugMessages = true
        outgoing.retainsFrames = welcome.fields["durability"] != nil
        // This scheduler has given up the old session, and so no longer vouches for its attempts.
        if case .awaited(knownIn: epoch) = adoption { adoption = .awaited(knownIn: Epoch(0)) }
    }

    func interrupted(giveUpAt: Instant) { contact = .awaited(giveUpAt: min(wakeUp, giveUpAt)) }

    func confirmDrain() { isDrainConfirmed = true }

    /// Ends the session, and keeps nothing for the next one.
    func giveUp(restartAt: Instant) {
        (contact, adoption) = (.ended(restartAt: restartAt), .settled(disowned: []))
        (isDrainConfirmed, takesObjects, reportAt) = (false, false, .distantFuture)
        takesDebugMessages = false
        outgoing.retainsFrames = false
        _ = outgoing.takeUnrecorded()
    }

    /// Why there is no connection (a wrong key, no scheduler), if that is worth a line in the log.
    func news(in reason: String?, now: Instant) -> String? {
        guard reason != trouble.last else { return nil }
        // The search for a leader changes the reason many times a second.
        if keepsWork, reason != nil, now < trouble.quietUntil { return nil }
        trouble = (reason, reason == nil ? trouble.quietUntil : now + Limits.admissionLogInterval)
        return reason
    }

    // MARK: "Returning workers" in docs/internals/wire-protocol.md

    /// Repeats the outcomes that the last scheduler may not have stored. The store announces its copies next.
    func beginReturn(repeating frames: [ReceivedFrame]) {
        var disowned: Set<AttemptID> = []
        if case .settled(let refused) = adoption {
            (disowned, adoption) = (Set(refused), .awaited(knownIn: epoch))
            // The last scheduler may not have stored that these have run. The next one would then tell a
            // client that cancels their tasks that they have never begun.
            for attempt in refused { conclude(attempt, .cancelled, .clientRequest, "") }
        }
        do {
            for frame in frames { try repeatOutcomes(of: frame, except: disowned) }
        } catch {
            preconditionFailure("a frame that was written here cannot be read: \(error)")
        }
    }

    private func repeatOutcomes(of frame: ReceivedFrame, except disowned: Set<AttemptID>) throws(WireError) {
        for record in try frame.records() where record.type == .workerFinished {
            let attempt = try frame.readBody(of: record) { (body, _) throws(WireError) in
                try OutcomeHead(decoding: &body).attempt
            }
            if disowned.contains(attempt) { continue }
            // Without its flag, because the values that were held are gone.
            outgoing.beginRecord(.workerFinished)
            frame.withBytes(of: 0) { outgoing.writer.raw($0.extracting(record.body)) }
            for index in 0..<record.attachments {
                outgoing.attach(part: 1 + record.firstAttachment + index, of: frame)
            }
            outgoing.endRecord()
        }
    }

    func endReturn(holding held: [HeldWork.Attempt], unstarted: [AttemptID], sessions: [SessionID]) {
        guard case .awaited(let knownIn) = adoption else { preconditionFailure("no return has begun") }
        // If the unstarted ones were left out, those that must not start twice would end as lost.
        let attempts = held + unstarted.map { HeldWork.Attempt($0, devices: 0) }
        outgoing.beginRecord(.holding)
        HeldWork(epoch: knownIn, attempts: attempts, sessions: sessions).encode(into: &outgoing.writer)
        outgoing.endRecord()
        for attempt in unstarted { giveBack(attempt) }
    }

    func adopted(except disowned: [AttemptID]) { adoption = .settled(disowned: disowned) }

    // MARK: Records

    func giveBack(_ attempt: AttemptID, flags: UInt8 = 0) {
        write(.returned, CollectionOfOne(attempt), flags: flags)
    }

    func reportStarted(_ attempts: some Collection<AttemptID>, flags: UInt8 = 0) {
        if !attempts.isEmpty { write(.workerStarted, attempts, flags: flags) }
    }

    private func write(_ type: RecordType, _ attempts: some Collection<AttemptID>, flags: UInt8) {
        outgoing.beginRecord(type, flags: flags)
        outgoing.writer.uint32(UInt32(attempts.count))
        outgoing.writer.uint32(0)
        for attempt in attempts { outgoing.writer.attempt(attempt) }
        outgoing.endRecord()
    }

    /// Writes an outcome that no executor has made.
    func conclude(
        _ attempt: AttemptID, _ status: OutcomeStatus, _ reason: OutcomeReason, _ detail: String,
        parts: [(kind: OutcomePart, bytes: [UInt8])] = []
    ) {
        outgoing.beginRecord(.workerFinished)
        outgoing.writer.outcomeHead(
            OutcomeHead(
                attempt: attempt, status: status, reason: reason, parts: parts.count, worker: session,
                detailCount: detail.utf8.count))
        outgoing.writer.text(detail)
        for part in parts {
            outgoing.writer.outcomePartHead(part.kind)
            outgoing.writer.inlinePayload(part.kind == .exceptionSummary ? .neutral : .raw, part.bytes)
        }
        outgoing.endRecord()
    }

    func report(_ fields: [Field]) {
        outgoing.beginRecord(.report)
        outgoing.writer.uint32(UInt32(fields.count))
        outgoing.writer.uint32(0)
        outgoing.writer.fields(fields)
        outgoing.endRecord()
    }

    func reportSoon(now: Instant) { if isWelcome { reportAt = now } }

    func takeDueReport(every interval: Interval, now: Instant) -> Bool {
        guard now >= reportAt || isReportOwed && takesReports else { return false }
        (reportAt, isReportOwed) = (now + interval, !takesReports)
        return true
    }
}

extension ReceivedFrame {
    /// The positions of the reader are those in the bytes of the whole frame.
    func readBody<Result>(
        of record: Record, _ read: (inout ByteReader, RawSpan) throws(WireError) -> Result
    ) throws(WireError) -> Result {
        try withBytes(of: 0) { (bytes) throws(WireError) in
            var body = ByteReader(body: record, of: bytes)
            return try read(&body, bytes)
        }
    }
}
