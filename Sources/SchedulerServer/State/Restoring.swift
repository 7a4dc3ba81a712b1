// A new scheduler goes on from the records of a durable store. The core replays the facts. Meanwhile, the
// tables of the server are filled again: clients repeat nothing that is stored, so their definitions and
// submissions are read from the store in the same way as from a frame.

import Logging
import SchedulerCore
import SessionTransport
package import TaskModel
package import Wire
import ZeroMQ

extension SchedulerLoop {
    /// Call it before the first turn.
    /// - Parameters:
    ///   - records: all records of the store, in order.
    ///   - number: the number of the last one.
    package mutating func restore(
        _ records: some Sequence<StateRecord>, lastNumber number: UInt64, now: Instant
    ) throws(WireError) {
        self.now = now
        for record in records {
            try restore(record)
            forgetReplayed()
        }
        core.endReplay(lastNumber: number)
        recordedUpTo = number
        for client in peers.allClients() {
            client.unstored.removeAll()
            waitFor(client)
        }
        core.resume(now: now, into: &actions)
    }

    /// Removes the tasks that the replay of a fact has dropped. The other actions were for the peers of the
    /// previous scheduler.
    private mutating func forgetReplayed() {
        for case .forget(let task) in actions { forget(task) }
        actions.removeAll(keepingCapacity: true)
    }

    private mutating func restore(_ record: StateRecord) throws(WireError) {
        switch record.fact {
        case .sessionOpened(let id, _, _):
            core.replay(StoredFact(record.fact), into: &actions)
            guard let handle = core.session(id) else { return }
            let hello = Hello(role: .client, session: id, fields: record.hello, keyName: nil)
            peers.insert(ClientPeer(hello, handle, nil, OutgoingLink(), now: now))
        case .sessionClosed(let id):
            let client = core.session(id).flatMap { peers.client($0) }
            core.replay(StoredFact(record.fact), into: &actions)
            // Before the client, whose functions they use.
            forgetReplayed()
            if let client { remove(client) }
        case .submitted(let submission): try restore(submission, record)
        case .ended(let end): try restore(end, record)
        case .dispatched, .cancelled, .released, .restarted:
            core.replay(StoredFact(record.fact), into: &actions)
        }
    }

    private mutating func restore(
        _ stored: Fact.Submission, _ record: StateRecord
    ) throws(WireError) {
        guard let client = core.session(stored.task.session).flatMap({ peers.client($0) }) else { return }
        let frame = record.frame
        try frame.withBytes(of: 0) { (bytes: RawSpan) throws(WireError) in
            var reader = ByteReader(bytes, at: FrameHeader.bytes)
            var attachments = 0
            for position in 0..<record.recordCount {
                let part = try reader.record(attachmentsBefore: attachments)
                attachments += part.attachments
                if position + 1 < record.recordCount {
                    try take(part, bytes, of: frame, from: client)
                } else {
                    try restore(stored, part, bytes, of: frame, from: client)
                }
            }
        }
    }

    /// Finds the numbers that function, options and requirement have here, and gives the task its payload.
    private mutating func restore(
        _ stored: Fact.Submission, _ record: Record, _ bytes: RawSpan, of frame: ReceivedFrame,
        from client: ClientPeer
    ) throws(WireError) {
        var body = Self.body(record, bytes)
        let submission = try Submission(decoding: &body, flags: record.flags)
        guard let options = client.options.index(of: submission.options) else {
            throw WireError("the store lacks the options of \(stored.task)")
        }
        var stored = stored
        stored.function = try function(submission.function, submission.kind, of: client)
        do throws(SubmitRefusal) {
            let base = try requirement(stored.function, codec: submission.arguments.codec)
            let placement = client.options.usable(options).placement
            stored.requirement = try refine(base, placement, options: options, of: client)
            recall(placement, stored.requirement)
        } catch {
            throw WireError("the store has \(stored.task), which is refused now: \(error.message)")
        }
        var dependencies: [UInt64] = []
        var reader = ByteReader(bytes, at: submission.dependenciesStart)
        for _ in 0..<submission.dependencies { dependencies.append(try reader.uint64("dependency")) }
        core.replay(StoredFact(.submitted(stored), dependencies: dependencies), into: &actions)
        guard let task = core.task(stored.task) else { return }
        let size = Self.byteCount(submission.arguments, of: record, in: frame)
        functions[stored.function].tasks += 1
        let counted = min(size, Limits.countedPayloadBytesMax)
        client.payloadBytes += counted
        var entry = TaskEntry(
            id: stored.task, client: client.handle, submission: StoredRecord(record, of: frame),
            submissionBytes: UInt32(counted), function: stored.function, options: options)
        entry.isAwaited = false
        tasks.insert(entry, at: task)
    }

    private mutating func restore(_ end: Fact.End, _ record: StateRecord) throws(WireError) {
        if let task = core.task(end.task), tasks.holds(task) {
            let frame = record.frame
            var names: [BackendName] = []
            let outcome = try frame.withBytes(of: 0) { (bytes: RawSpan) throws(WireError) in
                var reader = ByteReader(bytes, at: FrameHeader.bytes)
                var found = try reader.record(attachmentsBefore: 0)
                if found.type == .backends {
                    var body = ByteReader(body: found, of: bytes)
                    names = try body.backendNames()
                    found = try reader.record(attachmentsBefore: 0)
                }
                return StoredRecord(found, of: frame)
            }
            releaseArguments(of: task)
            let head = outcome.head()
            tasks.keep(outcome, for: task, waitedMicroseconds: head.waitedMicroseconds)
            tasks[task].choice = head.choice
            if let name = names.first?.name, let reason = head.choice.reason {
                tasks[task].choice = BackendChoice(backends.number(of: name) ?? 0, reason)
            }
            tasks[task].estimatedMicroseconds = head.estimatedMicroseconds
            tasks[task].attempt = end.attempt
        }
        core.replay(StoredFact(record.fact), into: &actions)
    }

    // MARK: Clients return

    /// The client is away and has some time to return.
    mutating func waitFor(_ client: ClientPeer) {
        peers.detach(client)
        absentClients.append((client, now + Limits.clientLease * 3))
    }

    /// Closes the sessions of clients that have not returned in time.
    mutating func closeAbsentClients() {
        while let (client, until) = absentClients.first, until <= now {
            absentClients.removeFirst()
            close(client, .gone)
        }
    }

    /// The client of a restored session is there again. It repeats what the store may lack.
    mutating func takeBack(_ client: ClientPeer, _ transport: TransportHandle) {
        guard let link = acceptor.link(transport) else { return }
        absentClients.removeAll { $0.client === client }
        peers.attach(client, to: transport, link)
        observer?.accepted(client.hello.session, link)
        client.isReturning = true
        client.restoredUpTo = core.snapshot(of: client.handle)?.watermark ?? 0
        client.acceptedUpTo = client.restoredUpTo
        client.acceptedSent = 0
        client.backendsNamed = 1
        client.deferred.removeAll()
        welcome(client, transport)
        acceptDue = min(acceptDue, now + Limits.acceptDelay)
        markDirty(client)
        logger.info("client is back", metadata: metadata(client.about))
    }

    /// The client lacks the outcome of a task that it submitted to the previous scheduler.
    mutating func sendExpected(_ sequence: UInt64, to client: ClientPeer) {
        if let task = core.task(client.handle, sequence: sequence) {
            guard tasks.holds(task), !tasks[task].isAwaited else { return }
            tasks[task].isAwaited = true
            return absorb(.outcomeWanted(task))
        }
        // The client has not released the task, so it was never admitted. A later submission is answered.
        guard sequence <= client.restoredUpTo else { return }
        let refusal = SubmitRefusal(
            reason: .limitExceeded, message: "the scheduler had refused it before it was restarted")
        sendRefusal(sequence, refusal, named: "", to: client)
    }
}

extension StateRecord {
    /// The records as a frame, which can be read like one that a peer has sent.
    fileprivate var frame: ReceivedFrame {
        let header = FrameHeader(
            kind: .data, records: UInt32(recordCount), session: SessionID(0), epoch: Epoch(0), acknowledged: 0
        )
        var bytes = ByteWriter(capacity: FrameHeader.bytes + records.count)
        bytes.frameHeader(header)
        bytes.raw(records)
        return ReceivedFrame(header: header, frame: Message(copying: bytes.bytes), attachments: attachments)
    }
}
