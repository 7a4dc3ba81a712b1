// Reads large arguments, and values that are put, from a client in chunks. The submission comes first and in
// its order, with only the sizes. Its task waits until the bytes are in the scheduler's store.
//
// The uploads of a client are read one after the other, so only one is in memory outside of the store.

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
}

extension SchedulerLoop {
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
        guard isObject(bytes: layout.byteCount, of: client),
            sizes.count - (isMainInline ? 1 : 0) <= Limits.attachmentsPerRecordMax
        else { throw WireError("an upload of \(layout.byteCount) bytes in \(sizes.count) parts") }
        return layout
    }

    /// Starts the upload of a task that was just admitted.
    mutating func begin(_ upload: ClientUpload, from client: ClientPeer) {
        guard let objects, core.awaitUpload(upload.task) else {
            return client.link.write(.ended(upload.sequence))
        }
        hasObjects = true
        objects[upload.task].isUploading = true
        client.uploads.queue.append(upload)
        requestChunks(from: client)
    }

    @_lifetime(body: copy body)
    mutating func takeTransfer(
        _ record: Record, _ body: inout ByteReader, of frame: ReceivedFrame, from client: ClientPeer
    ) throws(WireError) {
        switch try ClientTransfer(decoding: &body) {
        case .chunk(let chunk):
            try Self.expectEnd(body, record, attachments: 1)
            let bytes = frame.share(part: 1 + record.firstAttachment)
            // Other records of the frame may be kept for long.
            frame.dropAttachments(of: record)
            guard try client.uploads.window.answer(chunk.number, now: now) else { return }
            try take(chunk, bytes, from: client)
            requestChunks(from: client)
        case .received(let number):
            try Self.expectEnd(body, record)
            if try client.deliveries.window.answer(number, now: now) { reviewDeliveries() }
        case .offer, .read, .ended: throw WireError("a client only answers in transfers")
        }
    }

    /// Drops what is left of the upload of a task, which is complete or not needed any more.
    func endUpload(of task: TaskHandle, _ objects: ObjectTables) {
        objects[task].isUploading = false
        guard let client = peers.client(tasks[task].client), !client.isClosed,
            let position = client.uploads.queue.firstIndex(where: { $0.task == task })
        else { return }
        client.link.write(.ended(client.uploads.queue.remove(at: position).sequence))
    }

    private func requestChunks(from client: ClientPeer) {
        while client.uploads.window.hasRoom,
            let upload = client.uploads.queue.first(where: { !$0.requested.isAtEnd })
        {
            let chunk = ClientTransfer.Chunk(
                number: client.uploads.window.add(now: now), sequence: upload.sequence,
                part: upload.requested.part, range: upload.requested.range)
            upload.requested.advance()
            client.link.write(.read(chunk))
        }
    }

    private mutating func take(
        _ chunk: ClientTransfer.Chunk, _ bytes: MessagePart, from client: ClientPeer
    ) throws(WireError) {
        // The task may have ended since the chunk was requested.
        guard let objects, let upload = client.uploads.queue.first(where: { $0.sequence == chunk.sequence }),
            core.awaitsUpload(upload.task)
        else { return }
        let next = upload.builder.next
        guard chunk.part == next.part, chunk.range == next.range,
            bytes.message.count + bytes.missingBytes == chunk.count
        else { throw WireError("chunk \(chunk.number) is not the one that was requested") }
        guard bytes.missingBytes == 0, (try? bytes.message.withBytes(upload.builder.append)) != nil else {
            endUpload(of: upload.task, objects)
            objects[upload.task].lackedBytes = upload.builder.layout.byteCount
            return absorb(.upload(.failed(upload.task)))
        }
        if upload.builder.next.isAtEnd { finish(upload, objects) }
    }

    private mutating func finish(_ upload: ClientUpload, _ objects: ObjectTables) {
        let (task, value) = (upload.task, upload.builder.finish())
        guard let header = tasks[task].submission?.frame.header else {
            preconditionFailure("a task that waits has its submission")
        }
        endUpload(of: task, objects)
        let reference = storeSubmitted(value, for: task, replicas: upload.replicasOfPut ?? 1, objects)
        guard upload.replicasOfPut != nil else {
            objects[task].arguments = reference
            return absorb(.upload(.argumentsArrived(task)))
        }
        absorb(.upload(.valueArrived(task, value.codec, bytes: value.byteCount)))
        keepPut(reference, for: task, header, objects)
    }
}
