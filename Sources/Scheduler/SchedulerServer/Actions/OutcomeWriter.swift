// Sends outcomes to clients: either that of the worker, with the waiting time filled in, or one that the
// scheduler created.

import ObjectStore
import SchedulerCore
import SessionTransport
import TaskModel
import Wire

extension SchedulerLoop {
    mutating func deliver(_ task: TaskHandle) {
        guard tasks.holds(task), let client = peers.client(tasks[task].client) else { return }
        if client.isJob { return reportEnd(of: task) }
        if client.batch != nil || batches.isInUse { keepResult(of: task, client) }
        guard tasks[task].isAwaited else { return }
        if objectsInUse?.unsettledPuts.contains(task) == true { return }
        if client.link.isBlocked {
            // Do not write to a blocked link. The outcome is stored anyway, and the link would need more
            // memory for records that its peer does not read.
            // An acknowledgement later in this turn may make room before the session knows that it was full.
            if client.deferred.isEmpty { unblockedClients.append(client) }
            client.deferred.append(task)
        } else {
            send(task, to: client)
        }
    }

    /// Sends the deferred outcomes of clients whose links are no longer blocked.
    ///
    /// Call it after all input of the turn. If an acknowledgement arrived between this and the flush, a link
    /// that is full here would not block its session, and nothing would report that the rest can be sent.
    mutating func deliverDeferred() {
        for client in unblockedClients where !client.isClosed { deliverDeferred(client) }
        unblockedClients.removeAll(keepingCapacity: true)
    }

    private mutating func deliverDeferred(_ client: ClientPeer) {
        var sent = 0
        for task in client.deferred {
            if client.link.isBlocked { break }
            sent += 1
            // The client may have released the task in the meantime. Its handle is then invalid, even if the
            // row is in use again.
            if core.snapshot(of: task) != nil, tasks.holds(task) { send(task, to: client) }
        }
        client.deferred.removeFirst(sent)
    }

    /// Handles a client's request for a value. It is sent with the outcome, or now if the outcome was
    /// already sent without it.
    mutating func want(_ sequence: UInt64, by client: ClientPeer) {
        guard let task = core.task(client.handle, sequence: sequence), tasks.holds(task) else {
            let id = TaskID(session: client.about.session, sequence: sequence)
            let detail =
                "the value of task \(id) is not here: it was released, or the task was never accepted"
            return sendLoss(id, .sessionClosed, detail, to: client)
        }
        tasks[task].isWanted = true
        guard tasks[task].isAwaited else { return sendExpected(sequence, to: client) }
        if tasks[task].omitsValue { deliver(task) }
    }

    private mutating func send(_ task: TaskHandle, to client: ClientPeer) {
        client.hasPendingRecords = true
        markDirty(client)
        if tasks[task].choice.backend >= client.backendsNamed { nameBackends(to: client) }
        if tasks[task].isMade, let made = tasks.made(task) {
            Self.write(made, of: tasks[task], over: client.link)
        } else if let outcome = tasks[task].outcome {
            let options = tasks[task].options
            let quiet = options != 0 && client.options.usable(options).quiet
            let objectBytes = objectsInUse?.tasks[task.index].flatMap { $0.hasValue ? $0.valueBytes : nil }
            // A released object is discarded, also right after it was computed again for this delivery.
            let isReleased = objectBytes != nil && core.isReleased(task)
            let omitsValue = isReleased || omitsValue(outcome, objectBytes, of: tasks[task], to: client)
            tasks[task].omitsValue = omitsValue
            if !omitsValue, tasks[task].result.contains(.attached) { noteFetch(by: task) }
            if !omitsValue, client.batch != nil { noteRead(task, of: client) }
            if quiet, outcome.head().status == .value {
                Self.writeHead(of: outcome, tasks[task], omitsValue: omitsValue, over: client.link)
            } else if omitsValue {
                Self.write(outcome, tasks[task], with: .left, over: client.link)
            } else if objectBytes != nil, let objects {
                fetchValue(of: task, for: client, objects)
            } else {
                Self.write(outcome, tasks[task], over: client.link)
            }
        } else {
            preconditionFailure("an outcome is delivered before it exists")
        }
    }

    /// Whether the value is left out, because it is large and the client has not requested it.
    /// - Parameter objectBytes: the size of the value, if it is an object.
    private func omitsValue(
        _ outcome: StoredRecord, _ objectBytes: Int?, of entry: TaskEntry, to client: ClientPeer
    ) -> Bool {
        if let objectBytes { return !entry.isWanted && UInt64(objectBytes) > client.valueBytesMax }
        guard !entry.isWanted, UInt64(entry.outcomeBytes) > client.valueBytesMax,
            outcome.head().status == .value, let value = outcome.value()
        else { return false }
        return UInt64(outcome.byteCount(of: value)) > client.valueBytesMax
    }

    /// An engine has joined. From now on, clients send the calls with its objects there.
    mutating func announceBackends() {
        for client in peers.allClients()
        where client.transport != nil && client.backendsNamed < backends.names.count {
            client.hasPendingRecords = true
            markDirty(client)
            nameBackends(to: client)
        }
    }

    private func nameBackends(to client: ClientPeer) {
        client.backendsNamed = backends.names.count
        client.link.beginRecord(.backends)
        client.link.writer.backendNames(backends.all)
        client.link.endRecord()
    }

    private static func write(_ outcome: StoredRecord, _ entry: TaskEntry, over link: OutgoingLink) {
        link.beginRecord(.outcome)
        let start = link.writer.count
        outcome.frame.withBytes(of: 0) { bytes in link.writer.raw(bytes.extracting(outcome.body)) }
        link.writer.complete(entry, at: start)
        for attachment in 0..<Int(outcome.attachments) {
            link.attach(part: 1 + Int(outcome.firstAttachment) + attachment, of: outcome.frame)
        }
        link.endRecord()
    }

    /// Sends only the head of an outcome and its output, because the client will not request the value.
    /// The flag says that the value is large, so that the client releases it sooner.
    private static func writeHead(
        of outcome: StoredRecord, _ entry: TaskEntry, omitsValue: Bool, over link: OutgoingLink
    ) {
        var head = outcome.head()
        let printed =
            head.parts > 1
            ? outcome.parts { $0 == .standardOutput || $0 == .standardError || $0 == .log } : []
        head.parts = printed.count
        head.detailCount = 0
        entry.complete(&head)
        link.beginRecord(.outcome, flags: omitsValue ? Record.valueIsLeft : 0)
        link.writer.outcomeHead(head)
        append(printed, of: outcome, over: link)
        link.endRecord()
    }

    /// How an outcome contains its value.
    enum OutcomeValue {
        /// Not at all. The client can still request it.
        case left
        case whole(StoredValue)
        /// The client has its parts already.
        case transferred(StoredValue)

        var flags: UInt8 {
            switch self {
            case .left: Record.valueIsLeft
            case .whole: 0
            case .transferred: Record.valueIsTransferred
            }
        }
    }

    /// Sends an outcome with another value than the one in the worker's record.
    static func write(
        _ outcome: StoredRecord, _ entry: TaskEntry, with value: OutcomeValue, over link: OutgoingLink
    ) {
        link.beginRecord(.outcome, flags: value.flags)
        var head = outcome.head()
        let detail = outcome.detail()
        let parts = outcome.parts { $0 != .value }
        let cpu = outcome.parts { _ in true }.first?.view.cpu
        // The cpu time needs a part to be sent with.
        let needsEmptyPart = parts.isEmpty && cpu != nil
        head.parts = parts.count + (value.flags != Record.valueIsLeft || needsEmptyPart ? 1 : 0)
        entry.complete(&head)
        link.writer.outcomeHead(head)
        link.writer.text(detail)
        switch value {
        case .left where needsEmptyPart:
            link.writer.outcomePartHead(.log, cpu: cpu)
            link.writer.inlinePayload(.raw, [])
        case .left: break
        case .whole(let value):
            link.writer.outcomePartHead(.value, cpu: cpu)
            link.appendPayload(value)
        case .transferred(let value):
            link.writer.outcomePartHead(.value, cpu: cpu)
            link.writer.payloadHeader(value.codec, .attached, buffers: value.buffers, count: 0)
        }
        append(parts, of: outcome, cpu: cpu, over: link)
        link.endRecord()
    }

    private static func append(
        _ parts: [(view: OutcomePartView, firstAttachment: Int)], of outcome: StoredRecord,
        cpu: Interval? = nil, over link: OutgoingLink
    ) {
        for part in parts {
            link.writer.outcomePartHead(part.view.kind, cpu: cpu)
            link.appendPayload(part.view.payload, of: outcome.frame, firstAttachment: part.firstAttachment)
        }
    }

    /// Sends an outcome that the scheduler created. If a dependency failed, it contains the exception of
    /// that task, which the client can raise, and a summary that names the task.
    static func write(_ made: MadeOutcome, of entry: TaskEntry, over link: OutgoingLink) {
        link.beginRecord(.outcome)
        var head = OutcomeHead(
            attempt: AttemptID(task: entry.id, number: made.attempt), status: made.status,
            reason: made.reason,
            parts: 0, worker: made.worker, detailCount: made.detail.utf8.count)
        entry.complete(&head)
        // The exception and its traceback. Empty if the first failure was not an exception.
        let exception = entry.outcome?.parts { $0 == .value || $0 == .traceback } ?? []
        head.parts = exception.count + (made.firstCause == nil ? 0 : 1)
        link.writer.outcomeHead(head)
        link.writer.text(made.detail)
        if let outcome = entry.outcome { append(exception, of: outcome, over: link) }
        if let first = made.firstCause {
            link.writer.outcomePartHead(.exceptionSummary)
            link.appendPayload(.neutral, first.summary(adding: entry.outcome?.exceptionSummary()))
        }
        link.endRecord()
    }

    /// Answers a submission that was refused.
    mutating func sendRefusal(
        _ sequence: UInt64, _ refusal: SubmitRefusal, named name: String, to client: ClientPeer
    ) {
        let id = TaskID(session: client.about.session, sequence: sequence)
        let own = FirstCause(
            task: id, function: name, status: .refused, reason: refusal.reason, message: refusal.message)
        client.refused.keep(refusal.cause ?? own, of: sequence)
        let detail = "task \(id) was refused: \(refusal.message)"
        feed?.concluded(
            id, named: name,
            MadeOutcome(
                status: .refused, reason: refusal.reason, attempt: 0, worker: SessionID(0), detail: detail),
            at: now)
        client.link.beginRecord(.outcome)
        client.link.writer.outcomeHead(
            OutcomeHead(
                attempt: AttemptID(task: id, number: 0), status: .refused, reason: refusal.reason,
                parts: refusal.cause == nil ? 0 : 1, worker: SessionID(0), detailCount: detail.utf8.count))
        client.link.writer.text(detail)
        if let first = refusal.cause {
            client.link.writer.outcomePartHead(.exceptionSummary)
            client.link.appendPayload(.neutral, first.summary(adding: nil))
        }
        client.link.endRecord()
    }

    /// Answers the request for a value that is not available.
    mutating func sendLoss(_ id: TaskID, _ reason: OutcomeReason, _ detail: String, to client: ClientPeer) {
        client.hasPendingRecords = true
        markDirty(client)
        client.link.beginRecord(.outcome)
        client.link.writer.outcomeHead(
            OutcomeHead(
                attempt: AttemptID(task: id, number: 0), status: .lost, reason: reason, parts: 0,
                worker: SessionID(0), detailCount: detail.utf8.count))
        client.link.writer.text(detail)
        client.link.endRecord()
    }
}

extension TaskEntry {
    /// Fills in what only the scheduler knows.
    fileprivate func complete(_ head: inout OutcomeHead) {
        head.choice = choice
        head.waitedMicroseconds = waitedMicroseconds
        head.estimatedMicroseconds = estimatedMicroseconds
    }
}

extension ByteWriter {
    /// Fills in what only the scheduler knows, in an outcome that a worker has written.
    mutating func complete(_ entry: TaskEntry, at start: Int) {
        completeOutcome(
            at: start, choice: entry.choice, waitedMicroseconds: entry.waitedMicroseconds,
            estimatedMicroseconds: entry.estimatedMicroseconds)
    }
}
