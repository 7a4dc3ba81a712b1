import ObjectStore
import SessionTransport
import TaskModel
import Wire
import WorkerServer
import ZeroMQ

class SlotAttempt {
    enum State { case waiting, queued, running }

    let head: Wire.Assignment
    /// The arguments, and then the inputs. Nil for one that has yet to come from the predecessor.
    var payloads: [StoredValue?] = []
    var state = State.waiting

    init(_ head: Wire.Assignment) { self.head = head }

    var id: AttemptID { head.attempt }
    var awaitsPredecessor: Bool { head.predecessor.map { payloads[1 + $0.dependency] == nil } ?? false }

    /// Takes the values of a record as an executor does.
    func load(_ sent: LineRecord) throws {
        var skipped = 0
        try sent.frame.forEachPayload(ofAssignment: sent.record) { (payload, _) throws(WireError) in
            guard !payload.form.isReference else { throw WireError("\(id) has a reference") }
            payloads.append(payload.form == .nothing ? nil : sent.value(payload, skipped: skipped))
            skipped += payload.attachments
        }
    }
}

/// A worker with the production `SchedulerLink`. In place of a core and executors, it only has slots.
class SlotWorker<Attempt: SlotAttempt>: RecordObserver {
    let link: SchedulerLink
    let slots: Int
    var attempts: [Attempt] = []
    /// The identities of the definitions, by session and number in the form of a task's id.
    var functions: [TaskID: Int] = [:]
    /// The outcomes that the transport would retain.
    var unrecorded: [(outcome: LineRecord, frame: UInt64)] = []

    init(slots: Int, link: SchedulerLink = SchedulerLink()) {
        (self.slots, self.link) = (slots, link)
        link.outgoing.observer = self
    }

    /// Returns the number of the frame that will have the record.
    func send(_ record: LineRecord, _ written: Line.Written) -> UInt64 { preconditionFailure("abstract") }
    func assign(_ head: Wire.Assignment, function: Int, _ record: LineRecord) throws {}
    func start(_ attempt: Attempt) { attempt.state = .running }
    func remove(_ attempt: Attempt) { attempts.removeAll { $0 === attempt } }
    /// Whether a running attempt stops when it is told to.
    func obeys() -> Bool { true }

    final func wrote(_ bytes: [UInt8], _ attachments: [MessagePart], to session: SessionID) {
        let record = LineRecord((bytes, attachments))
        let frame = send(record, (bytes, attachments))
        if link.keepsWork, record.record.type == .workerFinished { unrecorded.append((record, frame)) }
    }

    final func beginReturn() {
        link.beginReturn(repeating: exchange(&unrecorded, with: []).map(\.outcome.frame))
    }

    final func endReturn(unstarted: [AttemptID] = []) {
        link.endReturn(
            holding: attempts.map { HeldWork.Attempt($0.id, devices: $0.head.devices) }, unstarted: unstarted,
            sessions: Set(functions.keys.map(\.session.rawValue)).sorted().map { SessionID($0) })
    }

    func take(_ received: LineRecord) throws {
        var session: SessionID { SessionID(received.body.number(at: 0)) }
        var function: TaskID { TaskID(session: session, sequence: received.body.number(at: 8, bytes: 4)) }
        switch received.record.type {
        case .assign:
            let flags = received.record.flags
            let head = try received.read { body, _ in try Wire.Assignment(decoding: &body, flags: flags) }
            let key = TaskID(session: head.attempt.task.session, sequence: UInt64(head.function))
            guard let function = functions[key] else { throw WireError("\(head.attempt) has no function") }
            try assign(head, function: function, received)
        case .function: functions[function] = Int(received.body[16]) << 8 | Int(received.body[17])
        case .forgetWorkerFunction: functions[function] = nil
        case .retract, .stop:
            for id in try received.attempts {
                guard let attempt = attempts.first(where: { $0.id == id }) else { continue }
                if attempt.state != .running {
                    giveBack(attempt)
                } else if received.record.type == .stop, obeys() {
                    link.conclude(id, .cancelled, .clientRequest, "")
                    fail(attempt)
                }
            }
        case .forgetSession:
            for attempt in attempts where attempt.id.task.session == session { remove(attempt) }
            functions = functions.filter { $0.key.session != session }
        case .disown:
            let ids = try received.attempts
            link.adopted(except: ids)
            let dropped = attempts.filter { ids.contains($0.id) }
            dropped.forEach(remove)
            dropped.flatMap(followers).forEach(giveBack)
        case .recorded: unrecorded.removeAll { $0.frame <= received.body.number(at: 0) }
        case let type: throw WireError("a worker gets a record of type \(type)")
        }
    }

    final func has(_ attempt: Attempt) -> Bool { attempts.contains { $0 === attempt } }

    final func enqueue(_ attempt: Attempt) {
        attempt.state = .queued
        guard let predecessor = attempt.head.predecessor?.attempt else { return }
        if !attempts.contains(where: { $0.id == predecessor && $0.state != .waiting }) { giveBack(attempt) }
    }

    final func startAttempts() {
        while attempts.count(where: { $0.state == .running }) < slots,
            let attempt = attempts.first(where: { $0.state == .queued && !$0.awaitsPredecessor })
        {
            start(attempt)
        }
    }

    final func giveBack(_ attempt: Attempt) {
        guard has(attempt) else { return }
        link.giveBack(attempt.id)
        fail(attempt)
    }

    /// As an executor does. Without a value, it is an exception.
    final func writeOutcome(
        of attempt: Attempt, _ value: StoredValue?, ran: Interval, to output: OutgoingLink
    ) {
        var head = OutcomeHead(
            attempt: attempt.id, status: value == nil ? .exception : .value, reason: .none,
            parts: value == nil ? 0 : 1, worker: link.session)
        head.ranMicroseconds = ran.wireMicroseconds
        output.beginRecord(.workerFinished)
        output.writer.outcomeHead(head)
        if let value {
            output.writer.outcomePartHead(.value)
            output.appendPayload(value)
        }
        output.endRecord()
    }

    /// The attempt has ended without a value.
    final func fail(_ attempt: Attempt) {
        remove(attempt)
        followers(of: attempt).forEach(giveBack)
    }

    /// Returns the attempts that have waited for this value.
    final func handOn(_ value: StoredValue, of attempt: Attempt) -> [Attempt] {
        let followers = followers(of: attempt)
        for follower in followers {
            follower.payloads[1 + (follower.head.predecessor?.dependency ?? 0)] = value
        }
        return followers
    }

    private func followers(of attempt: Attempt) -> [Attempt] {
        attempts.filter {
            $0.head.predecessor?.attempt == attempt.id && $0.state == .queued && $0.awaitsPredecessor
        }
    }
}
