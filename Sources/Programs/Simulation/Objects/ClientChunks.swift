import ChunkTransport
import ObjectStore
import SessionTransport
import TaskModel
import Wire
import ZeroMQ

/// The transfers of one link of a client; see "Transfers of clients" in docs/internals/wire-protocol.md.
final class ClientChunks {
    /// Called with the sequence of a task whose transfer is not complete.
    var onProgress: (UInt64) -> Void = { _ in }

    private unowned let world: ObjectWorld
    private let line: Line
    private var uploads: [UInt64: StoredValue] = [:]
    private var downloads: [UInt64: (sizes: [Int], parts: [[UInt8]])] = [:]
    /// The number of the ticket with which each value is being fetched.
    private var tickets: [UInt64: UInt64] = [:]
    private var (lastRead, lastChunk) = (UInt64(0), UInt64(0))
    /// The chunks whose answers are held back; nil unless the client stalls.
    private var unanswered: [UInt64]?
    private var stalledInWave = -1

    init(over line: Line, world: ObjectWorld) {
        self.line = line
        self.world = world
    }

    var isEmpty: Bool { uploads.isEmpty && downloads.isEmpty }

    /// Writes the sizes in place of a payload, and keeps that until it has been read.
    func announce(_ payload: StoredValue, of sequence: UInt64, over link: OutgoingLink) {
        uploads[sequence] = payload
        var sizes = ByteWriter()
        sizes.partSizes(payload.layout.sizes)
        link.writer.inlinePayload(payload.codec, sizes.bytes)
    }

    func take(_ received: LineRecord) throws {
        switch try received.read({ body, _ in try ClientTransfer(decoding: &body) }) {
        case .offer(let sequence, let sizes):
            downloads[sequence] = (sizes, sizes.map { _ in [] })
            if stalledInWave < world.wave, world.random.happens(100) { stall() }
        case .chunk(let chunk):
            try keep(chunk, received.frame.share(part: 1 + received.record.firstAttachment).message.bytes)
        case .read(let chunk): try answer(read: chunk)
        case .ended(let sequence):
            if downloads.removeValue(forKey: sequence) != nil { world.count(.deliveryAbandoned) }
            (uploads[sequence], tickets[sequence]) = (nil, nil)
        case .ticket(let ticket): use(ticket, fetched: 0)
        case .received, .ticketEnded: throw WireError("the scheduler answers a chunk")
        }
    }

    /// The value of an outcome that follows its chunks.
    func takeValue(of sequence: UInt64, _ codec: Codec) throws -> StoredValue {
        guard let (sizes, parts) = downloads.removeValue(forKey: sequence), parts.map(\.count) == sizes else {
            throw WireError("the outcome of task \(sequence) comes before all its chunks")
        }
        world.count(.deliveredInChunks)
        return StoredValue(codec: codec, inline: parts.reduce([], +), attachments: [])
    }

    private func keep(_ chunk: ClientTransfer.Chunk, _ bytes: [UInt8]) throws {
        lastChunk += 1
        guard chunk.number == lastChunk, let parts = downloads[chunk.sequence]?.parts,
            chunk.part < parts.count, chunk.offset == parts[chunk.part].count, chunk.count == bytes.count
        else { throw WireError("\(chunk) is not the next one of an offer") }
        downloads[chunk.sequence]?.parts[chunk.part] += bytes
        if unanswered?.append(chunk.number) == nil { write(.received(number: chunk.number)) }
        onProgress(chunk.sequence)
    }

    private func answer(read chunk: ClientTransfer.Chunk) throws {
        lastRead += 1
        guard chunk.number == lastRead, let payload = uploads[chunk.sequence] else {
            throw WireError("\(chunk) is read out of order, or after the end of its upload")
        }
        world.count(.chunkUploaded)
        onProgress(chunk.sequence)
        write(.chunk(chunk), payload.copy(chunk.range, ofPart: chunk.part))
    }

    /// Reads one chunk after the other from the store, as long as it serves them and the connection holds.
    private func use(_ ticket: ChunkTicket, fetched: Int) {
        if ticket.purpose == .probe {
            return end(ticket, 0, failure: world.random.happens(100) ? "blocked" : "")
        }
        tickets[ticket.sequence] = ticket.number
        let stalls = stalledInWave < world.wave && world.random.happens(100)
        if stalls { stalledInWave = world.wave }
        world.plan(after: stalls ? Limits.deliveryPatience * 2 : world.linkDelay()) { [self] in
            guard tickets[ticket.sequence] == ticket.number, line.receiver != nil else { return }
            world.attempt { try fetchChunk(with: ticket, fetched: fetched) }
            if line.receiver != nil { line.flush() }
        }
    }

    private func fetchChunk(with ticket: ChunkTicket, fetched: Int) throws {
        guard let (sizes, parts) = downloads[ticket.sequence] else {
            throw WireError("a ticket without an offer")
        }
        var next = ChunkCursor(sizes: sizes, chunkBytes: world.setting.chunkBytes)
        try next.advance(bytes: parts.reduce(0) { $0 + $1.count })
        if next.isAtEnd {
            world.count(ticket.host.isEmpty ? .fetchedAtScheduler : .fetchedAtWorker)
            return end(ticket, fetched, failure: "")
        }
        let worker = world.workers.first { $0.life == ticket.port && !$0.isGone }
        let store = ticket.host.isEmpty ? world.scheduler.store : worker?.store
        // A new leader uses the same numbers again, but with other keys.
        guard line.epoch == world.scheduler.epoch, let served = store?.local.offeredParts(of: ticket.number)
        else {
            world.count(.ticketWithdrawn)
            return end(ticket, fetched, failure: "closed")
        }
        if world.random.happens(50) {
            world.count(.ticketFailed)
            return end(ticket, fetched, failure: "cut")
        }
        downloads[ticket.sequence]?.parts[next.part] += served[next.part].message.bytes[next.range]
        onProgress(ticket.sequence)
        use(ticket, fetched: fetched + next.range.count)
    }

    private func end(_ ticket: ChunkTicket, _ bytes: Int, failure: String) {
        tickets[ticket.sequence] = nil
        write(.ticketEnded(number: ticket.number, bytes: bytes, failure: failure))
    }

    /// Answers no chunks for so long that the scheduler may need the room of their values.
    private func stall() {
        guard unanswered == nil else { return }
        world.count(.clientStalled)
        (unanswered, stalledInWave) = ([], world.wave)
        world.plan(after: Limits.deliveryPatience * 2) { [self] in
            for number in unanswered.take() ?? [] { write(.received(number: number)) }
            if line.receiver != nil { line.flush() }
        }
    }

    private func write(_ transfer: ClientTransfer, _ bytes: [UInt8]? = nil) {
        line.link.write(transfer, bytes)
        line.endRecord()
    }
}
