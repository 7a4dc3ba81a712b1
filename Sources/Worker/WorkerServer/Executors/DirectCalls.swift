import SessionTransport
import TaskModel
import Wire
import WorkerCore

/// Handles announcements and inquiries; see docs/internals/direct-calls.md.
extension WorkerLoop {
    func take(directAttempt record: ExecutorRecord, of process: ExecutorProcess) throws(WireError) {
        let call = try process.input.withBody(record) { (body) throws(WireError) in
            var reader = ByteReader(body)
            return try DirectAttempt(decoding: &reader)
        }
        let id = call.assignment.attempt
        guard record.flags & DirectAttempt.answersInquiry == 0 else {
            if let handle = core.find(id) { absorb(.inquiryAnswered(handle)) }
            return
        }
        let isWanted = definitions.isOpen(id.task.session)
        if core.find(id) == nil { _ = try admit(direct: call) }
        guard let handle = core.find(id) else { return }
        absorb(.directCallBegan(handle, microsecondsAgo: (now - call.started).wireMicroseconds))
        if !isWanted { absorb(.attemptDisowned(handle)) }
    }

    func take(inquiry record: Record, of frame: ReceivedFrame) throws(WireError) {
        let call = try frame.readBody(of: record) { (body, _) throws(WireError) in
            try DirectAttempt(decoding: &body)
        }
        guard core.find(call.assignment.attempt) == nil else { return }
        guard let (_, executor) = try admit(direct: call) else {
            // The outcome of a crash may be among them, and has to come first.
            runActions()
            return link.giveBack(call.assignment.attempt)
        }
        executors[executor]?.write(.directAttempt) { call.encode(into: &$0) }
    }

    private func admit(direct call: DirectAttempt) throws(WireError) -> (AttemptHandle, in: ExecutorIndex)? {
        let session = call.assignment.attempt.task.session
        let wasOpen = definitions.isOpen(session)
        defer { if !wasOpen { definitions.forget(session) } }
        let function = definitions.row(of: call.assignment.function, in: session) { core.addFunction() }
        // The executor has the arguments, so the record that is kept is empty.
        let (frame, record) = try ReceivedFrame.holding(.directAttempt) { _ in }
        let attempt = AssignedAttempt(
            call.assignment, AttemptPayload(frame: frame, record: record, function: function, values: []))
        guard let admitted = core.admit(direct: attempt.order) else { return nil }
        definitions.retain(function)
        values.keep(attempt, as: admitted.0)
        return admitted
    }
}
