// What a durable store keeps of each fact: as much as a new scheduler needs to go on.

import SchedulerCore
import SessionTransport
import TaskModel
import Wire

extension SchedulerLoop {
    func record(_ number: UInt64, _ entry: Action.Entry) {
        state.lastNumber = number
        guard state.isDurable else { return }
        let (fact, writer) = (core.fact(number), state.writer)
        observer?.records(fact)
        switch (fact, entry) {
        case (.sessionOpened(let id, _, _), _):
            guard let client = client(id), client.isDurable else { return }
            state.sessions.insert(id)
            writeOpening(of: client, writer)
            if client.hasLeft { writer.write(.clientLeft, id) }
        case (.sessionClosed(let id), _):
            if state.sessions.remove(id) != nil { writer.write(.sessionClosed, id) }
        case (.submitted(let submission), .submitted(let task)):
            guard let client = durableClient(of: task) else { return }
            let sequence = submission.task.sequence
            let count = client.unstored.prefix { $0.after < sequence }.count
            for (definition, _) in client.unstored[..<count] { writer.write(definition, of: client) }
            client.unstored.removeFirst(count)
            writeSubmission(of: task, at: submission.at, by: client, writer)
        case (.ended(let end), .ended(let task)):
            state.lastEnd = number
            if durableClient(of: task) != nil { writeEnd(of: task, at: end.at, writer) }
        case (.dispatched(let id, let attempt), _):
            if state.sessions.contains(id.session) { writer.write(dispatchOf: id, attempt) }
        case (.cancelled(let id), _):
            if state.sessions.contains(id.session) { writer.write(.cancelled, id.session, id.sequence) }
        case (.released(let id, let first, let count), _):
            if state.sessions.contains(id) { writer.write(.released, id, first, count) }
        case (.restarted, _): writer.write(.restarted, .scheduler, leadership.epoch.rawValue)
        case (.submitted, _), (.ended, _):
            preconditionFailure("a fact about a task has the task as its entry")
        }
    }

    func client(_ id: SessionID) -> ClientPeer? { core.session(id).flatMap { peers.client($0) } }

    /// Nil also if the session was closed in the turn that opened it. The store never hears of it.
    private func durableClient(of task: TaskHandle) -> ClientPeer? {
        guard tasks.holds(task), let client = peers.client(tasks[task].client), client.isDurable,
            !client.isClosed || state.sessions.contains(client.about.session)
        else { return nil }
        return client
    }

    func writeOpening(of client: ClientPeer, _ writer: CommitWriter) {
        writer.write(.sessionOpened, client.about.session) {
            writer.bytes.uint64(core.incarnation(of: client.handle))
            writer.time(client.about.connectedAt)
            writer.bytes.uint32(core.snapshot(of: client.handle)?.tasksMax ?? 0)
            writer.text(client.hello.keyName ?? "")
            writer.bytes.uint32(UInt32(client.hello.fields.count))
            writer.bytes.fields(client.hello.fields)
        }
    }

    func writeSubmission(of task: TaskHandle, at time: Instant, by client: ClientPeer, _ writer: CommitWriter)
    {
        let entry = tasks[task]
        if let submission = entry.submission {
            writer.write(batchOf: entry.id.sequence, by: client)
            return writer.write(submission: submission, of: client, at: time)
        }
        writer.write(.submittedAndEnded, entry.id.session) {
            writer.bytes.uint64(entry.id.sequence)
            writer.time(time)
            writer.bytes.uint32(client.options.number(at: entry.options))
            writer.bytes.uint8(entry.result.contains(.attached) ? 1 : 0)
        }
    }

    func writeEnd(of task: TaskHandle, at time: Instant, _ writer: CommitWriter) {
        let entry = tasks[task]
        guard let outcome = wholeOutcome(of: task) else {
            preconditionFailure("an ended task has an outcome")
        }
        let hasObject = hasObjects && outcome.storedValue() != nil
        writer.write(hasObject ? .endedWithObject : .ended, entry.id.session) {
            writer.time(time)
            // The next scheduler may number the backends differently.
            writer.text(entry.choice.backend == 0 ? "" : backends.name(entry.choice.backend))
            let start = writer.bytes.count
            writer.record(outcome)
            writer.bytes.complete(entry, at: start + Record.headerBytes)
        }
    }

    /// The outcome of an ended task as one record, also if the scheduler has made it.
    func wholeOutcome(of task: TaskHandle) -> StoredRecord? {
        if let ofPut = objectsInUse?.tasks[task.index]?.putOutcome { return ofPut }
        guard tasks[task].isMade, let made = tasks.made(task) else { return tasks[task].outcome }
        let link = OutgoingLink()
        Self.write(made, of: tasks[task], over: link)
        return StoredRecord(link.lastRecord, .ofNoPeer)
    }
}

extension CommitWriter {
    func write(_ definition: StoredRecord, of client: ClientPeer) {
        let start = definition.whole.lowerBound
        let type = definition.frame.withBytes(of: 0) { $0.copied(start..<start + 1) }[0]
        write(EntryKind(ofDefinition: RecordType(rawValue: type)), client.about.session) {
            record(definition)
        }
    }

    func write(submission: StoredRecord, of client: ClientPeer, at instant: Instant) {
        write(.submitted, client.about.session) {
            time(instant)
            record(submission)
        }
    }

    func write(dispatchOf task: TaskID, _ attempt: UInt32, isUndone: Bool = false) {
        write(isUndone ? .undispatched : .dispatched, task.session) {
            bytes.uint64(task.sequence)
            bytes.uint32(attempt)
        }
    }
}

extension StoredRecord {
    /// Whether both have the same body, and attachments of the same sizes.
    func isEqual(to other: StoredRecord) -> Bool {
        guard bodyCount == other.bodyCount, attachments == other.attachments else { return false }
        for attachment in 0..<Int(attachments) {
            let size = frame.byteCount(of: 1 + Int(firstAttachment) + attachment)
            guard size == other.frame.byteCount(of: 1 + Int(other.firstAttachment) + attachment) else {
                return false
            }
        }
        let body = frame.withBytes(of: 0) { $0.copied(self.body) }
        return body == other.frame.withBytes(of: 0) { $0.copied(other.body) }
    }
}
