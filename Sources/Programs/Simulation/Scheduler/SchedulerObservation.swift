// Passes on to the workloads what a scheduler does, and keeps track of its links.

import SchedulerCore
import SchedulerServer
import SessionTransport
import TaskModel
import Wire
import ZeroMQ

extension SchedulerNode: SchedulerObserver, RecordObserver {
    func accepted(_ session: SessionID, _ link: OutgoingLink) {
        link.observer = self
        links[session]?.sentThrough = 0
        world.coverage.sessionActions.count(.ask)
        tell(.accepted(session))
    }

    func lost(_ session: SessionID, _ departure: Departure) {
        links[session]?.begun = nil
        if departure != .closed { world.clientSessions[session]?.wasLost = true }
        tell(.lost(session, departure))
    }

    func closes(_ session: SessionID, _ departure: Departure) {
        world.note("\(name) gives up \(session), which is \(departure)")
        links[session]?.begun = nil
        tell(.closes(session, departure))
    }

    func expels(_ session: SessionID, _ reason: String) {
        links[session]?.begun = nil
        if world.clientSessions[session]?.brokenFrame != nil { return world.coverage.count(.protocolBroken) }
        world.complain("the scheduler takes a record as malformed: \(reason)", nil)
    }

    func takes(_ record: Record, of frame: ReceivedFrame, from session: SessionID) {
        let isValid = frame.header.number <= world.clientSessions[session]?.brokenFrame ?? .max
        world.expect(isValid, "a client has broken the protocol, and its session goes on")
        tell(.takes(ReceivedRecord(record: record, frame: frame), from: session))
    }

    func submitted(_ task: TaskID, _ admission: Admission) {
        switch admission {
        case .admitted: world.note("\(name) has admitted \(task)")
        case .refused(let refusal): world.note("\(name) refuses \(task): \(refusal)")
        case .duplicate: break
        case .malformed(let error): world.complain("a submission is taken as malformed: \(error)", task)
        }
        tell(.submitted(task, admission))
    }

    func finished(_ attempt: AttemptID, _ status: OutcomeStatus, _ verdict: SchedulerCore.Verdict) {
        world.note("\(name) judges \(attempt): \(status), \(verdict)")
        tell(.finished(attempt, status, verdict))
    }

    func adopted(_ attempt: AttemptID, by worker: SessionID) {
        world.note("\(name) adopts \(attempt) of \(worker)")
        tell(.adopted(attempt, by: worker))
    }

    func refused(_ task: TaskID) { tell(.refused(task)) }
    func records(_ fact: Fact) { tell(.records(fact)) }

    func absorbs(_ event: SchedulerCore.Event) {
        if let name = SchedulerEventName(event) { world.coverage.schedulerEvents.count(name) }
        tell(.absorbs(event))
    }

    func performs(_ action: SchedulerCore.Action, on task: TaskID?) {
        if case .conclude(_, let status, let reason, _) = action {
            world.note(task) { "\(name) concludes it as \(status), \(reason)" }
        }
        tell(.performs(action, on: task))
    }

    func wrote(_ bytes: [UInt8], _ attachments: [MessagePart], to session: SessionID) {
        world.attempt {
            let record = try ReceivedRecord(bytes, attachments)
            try world.note(record) { "\(name) tells \(session)" }
            tell(.wrote(record, to: session))
        }
    }

    // MARK: Links

    /// Whether the scheduler still has this session, and not a later one with the same id.
    func keeps(_ session: SessionID, begun: UInt64) -> Bool { links[session]?.begun == begun }

    func noteArrival(of frame: Frame, over connection: Connection) throws {
        if frame.isHandshake {
            let hello = try frame.handshake()
            // The hello of an earlier session with the same id does not renew the lease.
            guard hello.received == 0 || hello.fields["begun"]?.unsigned == links[hello.session]?.begun else {
                return
            }
            links[hello.session, default: Link()].connection = connection
            links[hello.session]?.lastArrival = world.now
            return
        }
        // Nor does a frame for the previous scheduler.
        let header = try frame.received().header
        guard links[header.session]?.connection === connection, header.epoch.rawValue >= world.epoch else {
            return
        }
        links[header.session]?.lastArrival = world.now
    }

    func noteSending(_ frame: Frame) throws {
        if frame.isHandshake {
            let answer = try frame.handshake()
            world.coverage.sessionActions.count(answer.kind == .welcome ? .sendWelcome : .sendRefusal)
            if answer.kind == .welcome { links[answer.session]?.begun = answer.fields["begun"]?.unsigned }
            return
        }
        let sent = try frame.received()
        let (session, number) = (sent.header.session, sent.header.number)
        guard sent.header.kind == .data, number > links[session]?.sentThrough ?? 0 else { return }
        links[session]?.sentThrough = number
        for record in try ReceivedRecord.all(in: sent) {
            tell(.sends(record, to: session, epoch: sent.header.epoch.rawValue))
        }
    }
}
