// Reads large arguments, and values that are put, from a client in chunks. The submission comes first and in
// its order, with only the sizes. Its task waits until the bytes are in the scheduler's store.
//
// The uploads of a client are read one after the other, so only one is in memory outside of the store.

import ChunkTransport
import ObjectCore
import ObjectStore
import SchedulerCore
import SessionTransport
import TaskModel
import Wire
import ZeroMQ

final class ClientUpload {
    let task: TaskHandle
    let sequence: UInt64
    /// Nil for arguments.
    let replicasOfPut: Int?
    let builder: ValueBuilder
    /// The next chunk to request.
    var requested: ChunkCursor

    init(_ task: TaskHandle, sequence: UInt64, _ layout: ObjectLayout, chunkBytes: Int, replicasOfPut: Int?) {
        self.task = task
        self.sequence = sequence
        self.replicasOfPut = replicasOfPut
        builder = ValueBuilder(layout, chunkBytes: chunkBytes)
        requested = builder.next
    }
}

/// The uploads of one client, in the order of their tasks. Its credit limits their number.
struct ClientUploads {
    var queue: [ClientUpload] = []
    var window = ChunkWindow()
    /// The upload that is read at the chunk port. The others wait for it.
    var direct: (upload: ClientUpload, chunks: IncomingChunks)?
}

final class ClientValues: Part {
    let tables: Tables
    private let objects: ObjectTables
    private let ledger: TaskLedger
    private let tickets: Tickets
    private let chunks: ChunkSender
    private let outcomes: OutcomeWriter
    /// The clients that send at the chunk port.
    private var senders: [ClientPeer] = []

    init(
        _ basics: Basics, ledger: TaskLedger, tickets: Tickets, chunks: ChunkSender, outcomes: OutcomeWriter
    ) {
        tables = basics.tables
        objects = basics.objects
        self.ledger = ledger
        self.tickets = tickets
        self.chunks = chunks
        self.outcomes = outcomes
    }

    /// Reads the payload of a submission with the flag `isUploaded`.
    func uploadLayout(
        _ payload: PayloadView, _ bytes: RawSpan, from client: ClientPeer
    ) throws(WireError) -> ObjectLayout {
        guard client.takesChunks, payload.form == .inline, payload.buffers == 0 else {
            throw WireError("an upload that was not agreed on, or that has no sizes")
        }
        var reader = ByteReader(bytes.extracting(0..<payload.inline.upperBound), at: payload.inlineStart)
        let sizes = try reader.partSizes()
        let isMainInline = sizes[0] < Limits.inlineBytesMax
        let layout = ObjectLayout(codec: payload.codec, isMainInline: isMainInline, sizes: sizes)
        guard objects.isObject(bytes: layout.byteCount, of: client),
            sizes.count - (isMainInline ? 1 : 0) <= Limits.attachmentsPerRecordMax
        else { throw WireError("an upload of \(layout.byteCount) bytes in \(sizes.count) parts") }
        return layout
    }

    /// Starts the upload of a task that was just admitted.
    func begin(_ upload: ClientUpload, from client: ClientPeer) {
        guard core.awaitUpload(upload.task) else { return client.link.write(.ended(upload.sequence)) }
        objects.beginUse()
        objects[upload.task].isUploading = true
        client.uploads.queue.append(upload)
        requestChunks(from: client)
    }

    @_lifetime(body: copy body)
    func takeTransfer(
        _ record: Record, _ body: inout ByteReader, of frame: ReceivedFrame, from client: ClientPeer
    ) throws(WireError) {
        switch try ClientTransfer(decoding: &body) {
        case .chunk(let chunk):
            try record.expectEnd(body, attachments: 1)
            let bytes = frame.share(part: 1 + record.firstAttachment)
            // Other records of the frame may be kept for long.
            frame.dropAttachments(of: record)
            guard try client.uploads.window.answer(chunk.number, now: now) else { return }
            try take(chunk, bytes, from: client)
            requestChunks(from: client)
        case .received(let number):
            try record.expectEnd(body)
            guard try client.deliveries.window.answer(number, now: now) else { return }
            chunks.reviewDeliveries()
        case .ticketEnded(let number, let bytes, let failure):
            try record.expectEnd(body)
            tickets.takeProbe(number, failure: failure, of: client)
            if client.uploads.direct?.chunks.number == number { endTicket(of: client, failure: failure) }
            try chunks.endTicket(number, bytes: bytes, failure: failure, of: client)
            requestChunks(from: client)
        case .offer, .read, .ended, .ticket: throw WireError("a client only answers in transfers")
        }
    }

    /// When `tendTickets` has something to do, unless the store gets input before.
    var due: Instant { senders.allSatisfy(awaitsTicket) ? .distantFuture : .origin }

    /// Ends the uploads at the chunk port that are complete, have failed, or are not needed any more.
    func tendTickets() {
        for client in senders where !awaitsTicket(of: client) {
            var failure: String?
            if case .failed(let why) = client.uploads.direct?.chunks.state { failure = why }
            endTicket(of: client, failure: failure)
            if !client.isClosed { requestChunks(from: client) }
        }
    }

    private func awaitsTicket(of client: ClientPeer) -> Bool {
        guard let (upload, chunks) = client.uploads.direct, !client.isClosed else { return false }
        return [.connecting, .connected].contains(chunks.state)
            && awaitedUpload(upload.sequence, from: client) != nil
    }

    private func giveTicket(for upload: ClientUpload, at port: ChunkPort, to client: ClientPeer) {
        let (number, key) = (tickets.nextNumber(), ChunkPort.newKey())
        let chunks = IncomingChunks(number, key: key, at: port, connectingTo: nil, now: now)
        chunks.start(at: upload.builder.next, window: ChunkWindow(), now: now, upload.builder.open)
        client.uploads.direct = (upload, chunks)
        senders.append(client)
        tickets.give(.send, number, key: key, sequence: upload.sequence, at: .scheduler, to: client)
    }

    private func endTicket(of client: ClientPeer, failure: String?) {
        senders.removeAll { $0 === client }
        guard let (upload, chunks) = client.uploads.direct.take() else { return }
        tickets.count(bytes: chunks.receivedBytes)
        upload.requested = upload.builder.next
        guard !client.isClosed, awaitedUpload(upload.sequence, from: client) != nil else { return }
        if chunks.state == .complete { return finish(upload) }
        if chunks.state == .lacksMemory { return failForMemory(upload) }
        if let failure { tickets.close(.scheduler, for: client, because: failure) }
    }

    private func requestChunks(from client: ClientPeer) {
        while client.uploads.window.hasRoom, client.uploads.direct == nil,
            let upload = client.uploads.queue.first(where: { !$0.requested.isAtEnd })
        {
            if let port = objects.store.port, core.awaitsUpload(upload.task),
                tickets.usesPort(of: .scheduler, bytes: upload.requested.remainingBytes, for: client)
            {
                // The chunks that were requested in the session have to arrive first.
                if client.uploads.window.unanswered == 0 { giveTicket(for: upload, at: port, to: client) }
                return
            }
            let chunk = ClientTransfer.Chunk(
                number: client.uploads.window.add(now: now), sequence: upload.sequence,
                part: upload.requested.part, range: upload.requested.range)
            upload.requested.advance()
            client.link.write(.read(chunk))
        }
    }

    /// Nil if the task has ended since its chunk was requested.
    private func awaitedUpload(_ sequence: UInt64, from client: ClientPeer) -> ClientUpload? {
        client.uploads.queue.first { $0.sequence == sequence && core.awaitsUpload($0.task) }
    }

    private func take(
        _ chunk: ClientTransfer.Chunk, _ bytes: MessagePart, from client: ClientPeer
    ) throws(WireError) {
        guard let upload = awaitedUpload(chunk.sequence, from: client) else { return }
        let next = upload.builder.next
        guard chunk.part == next.part, chunk.range == next.range,
            bytes.message.count + bytes.missingBytes == chunk.count
        else { throw WireError("chunk \(chunk.number) is not the one that was requested") }
        guard bytes.missingBytes == 0 else { return failForMemory(upload) }
        bytes.message.withBytes { append($0, to: upload) }
    }

    private func append(_ bytes: RawSpan, to upload: ClientUpload) {
        // The only error is a lack of memory, which the outcome reports.
        guard (try? upload.builder.append(bytes)) != nil else { return failForMemory(upload) }
        if upload.builder.next.isAtEnd { finish(upload) }
    }

    private func failForMemory(_ upload: ClientUpload) {
        objects.endUpload(of: upload.task)
        objects[upload.task].lackedBytes = upload.builder.layout.byteCount
        absorb(.upload(.failed(upload.task)))
    }

    private func finish(_ upload: ClientUpload) {
        let (task, value) = (upload.task, upload.builder.finish())
        guard let header = tasks[task].submission?.frame.header else {
            preconditionFailure("a task that waits has its submission")
        }
        objects.endUpload(of: task)
        let reference = objects.storeSubmitted(value, for: task, replicas: upload.replicasOfPut ?? 1)
        guard upload.replicasOfPut != nil else {
            objects[task].arguments = reference
            return absorb(.upload(.argumentsArrived(task)))
        }
        absorb(.upload(.valueArrived(task, value.codec, bytes: value.byteCount)))
        keepPut(reference, for: task, header)
    }

    /// Refuses a value that is put while the store cannot make room for it. Arguments need no such check: the
    /// credit of their client bounds them, and they go when their task has run.
    func checkRoom(forPut bytes: Int, of client: ClientPeer) throws(SubmitRefusal) {
        if client.isLasting { return try checkRoom(forLastingPut: bytes) }
        guard objects.isObject(bytes: bytes, of: client), objects.store.isInTrouble,
            objects.store.freeBytes < bytes
        else { return }
        throw SubmitRefusal(
            reason: .limitExceeded,
            message:
                "the object store of the scheduler has no room for \(sizeText(bytes)): "
                + objects.store.report.trouble
        )
    }

    /// Keeps the value of a task that a client has put, as if a worker had returned it.
    func keepPut(
        _ payload: PayloadView, _ record: Record, of frame: ReceivedFrame, for task: TaskHandle,
        replicas: Int, from client: ClientPeer
    ) {
        let bytes = frame.byteCount(payload, of: record)
        if objects.isObject(bytes: bytes, of: client) {
            let value = frame.takeValue(payload, of: record)
            let reference = objects.storeSubmitted(value, for: task, replicas: replicas)
            return keepPut(reference, for: task, frame.header)
        }
        let outcome = outcome(ofPut: task, frame.header) {
            $0.appendPayload(payload, of: frame, firstAttachment: record.firstAttachment)
        }
        guard objects.isServedFromStore(put: bytes) else { return keep(outcome, ofPut: task) }
        keep(setAside(outcome, ofPut: task), ofPut: task)
        storePut(task, number: 0)
    }

    private func keepPut(_ reference: StoredReference, for task: TaskHandle, _ header: FrameHeader) {
        objects.setValue(reference, of: task)
        outcomes.holdBack(put: task)
        keep(outcome(ofPut: task, header) { $0.writer.stored(reference) }, ofPut: task)
    }

    private func keep(_ outcome: StoredRecord, ofPut task: TaskHandle) {
        ledger.releaseArguments(of: task)
        tasks.keep(outcome, for: task, waitedMicroseconds: 0)
    }

    private func outcome(ofPut task: TaskHandle, _ header: FrameHeader, writeValue: (OutgoingLink) -> Void)
        -> StoredRecord
    {
        let link = OutgoingLink()
        link.beginRecord(.workerFinished)
        link.writer.outcomeHead(
            OutcomeHead(
                attempt: AttemptID(task: tasks[task].id, number: 0), status: .value, reason: .none, parts: 1,
                worker: .scheduler))
        link.writer.outcomePartHead(.value)
        writeValue(link)
        link.endRecord()
        return StoredRecord(link.lastRecord, header)
    }

    // MARK: Lasting sessions

    // The large values of sessions that outlive their client or their scheduler. Objects are lost with their
    // stores, so such a value must either be in its outcome, or follow from outcomes and submissions:
    //
    //     a result with a lineage   is an object. Its outcome refers to it, and its submission is kept
    //     any other result          is in its outcome. So are those of a batch, which outlive the workers
    //     a value that was put      is in its outcome. It is an object too, which stores can fetch
    //     arguments                 stay in their submission
    //
    // A new leader knows the objects but not their holders. Workers announce their copies when they return.
    // What nobody has is computed again when it is needed, like any lost value. The object of a recomputation
    // is not recorded, so only this leader knows it.

    /// Without this limit, a client could fill the memory of the scheduler, and then that of each successor.
    private func checkRoom(forLastingPut bytes: Int) throws(SubmitRefusal) {
        guard bytes > configuration.objects.objectBytesMin, objects.hasStore else { return }
        var used = objects.lastingPutBytes
        // A release may have arrived just before.
        for case .forget(let task) in actions where objects[task].putOutcome != nil {
            used -= objects[task].valueBytes
        }
        let limit = configuration.objects.memoryMax
        guard used + bytes > limit else { return }
        throw SubmitRefusal(
            reason: .limitExceeded,
            message:
                "it has \(sizeText(bytes)), and \(sizeText(used)) are in use. What durable sessions and "
                + "batches put stays in the scheduler's memory, at most \(sizeText(limit)); release values, "
                + "forget batches with `isthmus results`, or raise the scheduler's --object-memory")
    }

    /// Keeps an outcome with the bytes of a value, and returns one that refers to its object.
    private func setAside(_ whole: StoredRecord, ofPut task: TaskHandle) -> StoredRecord {
        let reference = Self.value(of: whole).reference(as: ObjectID(task: tasks[task].id, number: 0))
        objects.expectValue(reference, of: task)
        objects.keep(putOutcome: whole, of: task)
        // One copy is enough, because the outcome can replace it.
        objects[task].protection.isRecomputable = true
        return outcome(ofPut: task, whole.frame.header) { $0.writer.stored(reference) }
    }

    /// Makes an object of the outcome that was set aside. Both share the memory.
    func storePut(_ task: TaskHandle, number: UInt32) {
        guard let whole = objects[task].putOutcome else { return }
        let id = ObjectID(task: tasks[task].id, number: number)
        objects.bringBack(
            objects.store.add(Self.value(of: whole), as: id, now: now), of: task, at: .scheduler)
    }

    private static func value(of outcome: StoredRecord) -> StoredValue {
        guard let (payload, first) = outcome.value() else { preconditionFailure("a put has a value") }
        return StoredValue(payload, of: outcome.frame, firstAttachment: first)
    }

    // MARK: A new leader

    /// Notes the object of a recorded outcome, if it has one. Call it while the task has its submission.
    func restoreValue(_ outcome: inout StoredRecord, _ end: Fact.End, of task: TaskHandle) -> ValueStorage {
        guard objects.hasStore, end.status == .value, end.valueBytes >= Limits.heldValueBytesMin else {
            return .outcome
        }
        if let reference = outcome.storedValue() {
            objects.beginUse()
            objects.expectValue(reference, of: task)
            // Reads are not recorded, because each would have to wait for the store.
            tasks[task].isValueSeen = reference.digest != nil
            guard tasks[task].submission != nil, core.isIdempotent(task) else { return .stored }
            objects[task].protection.isRecomputable = true
            return ledger.lineages.keepLineage(of: task)
        }
        let isPut = end.attempt == 0 && !tasks[task].result.contains(.attached)
        guard isPut, objects.isServedFromStore(put: Self.value(of: outcome).byteCount) else {
            return .outcome
        }
        outcome = setAside(outcome, ofPut: task)
        return .stored
    }

    /// Only a leader tends its store, so a standby puts nothing into it.
    func storeRestoredPuts(of client: ClientPeer) {
        for task in core.tasks(of: client.handle) { storePut(task, number: 0) }
    }
}

extension ReceivedFrame {
    /// Moves the only payload of a record out of the frame.
    func takeValue(_ payload: PayloadView, of record: Record) -> StoredValue {
        defer { dropAttachments(of: record) }
        return StoredValue(payload, of: self, firstAttachment: record.firstAttachment)
    }
}
