import ChunkTransport
import ObjectStore
import SessionTransport
import TaskModel
import Wire
import ZeroMQ

/// The transfers of one link of a client; see "Transfers of clients" in docs/internals/wire-protocol.md.
final class ClientChunks {
    private unowned let client: ObjectClient
    private let epoch: UInt64?
    private var uploads: [UInt64: StoredValue] = [:]
    private var downloads: [UInt64: (sizes: [Int], parts: [[UInt8]])] = [:]
    /// The number of the ticket with which each value is being fetched.
    private var tickets: [UInt64: UInt64] = [:]
    private var (lastRead, lastChunk) = (UInt64(0), UInt64(0))
    /// The chunks whose answers are held back; nil unless the client stalls.
    private var unanswered: [UInt64]?
    private var stalledInWave = -1

    init(of client: ObjectClient) {
        self.client = client
        epoch = client.welcome?.epoch.rawValue
    }

    private var world: World { client.world }
    private var isOpen: Bool { client.chunks === self && client.welcome != nil }
    var isEmpty: Bool { uploads.isEmpty && downloads.isEmpty }

    /// Returns the sizes that stand for a payload, and keeps that until it has been read.
    func announce(_ payload: StoredValue, of sequence: UInt64) -> StoredValue {
        uploads[sequence] = payload
        var sizes = ByteWriter()
        sizes.partSizes(payload.layout.sizes)
        return StoredValue(codec: payload.codec, inline: sizes.bytes, attachments: [])
    }

    func take(_ received: ReceivedRecord) throws {
        switch try received.read({ body, _ in try ClientTransfer(decoding: &body) }) {
        case .offer(let sequence, let sizes):
            downloads[sequence] = (sizes, sizes.map { _ in [] })
            if stalledInWave < world.wave, world.random.happens(100) { stall() }
        case .chunk(let chunk):
            try keep(chunk, received.frame.share(part: 1 + received.record.firstAttachment).message.bytes)
        case .read(let chunk): try answer(read: chunk)
        case .ended(let sequence):
            if downloads.removeValue(forKey: sequence) != nil { world.count(object: .deliveryAbandoned) }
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
        world.count(object: .deliveredInChunks)
        return StoredValue(codec: codec, inline: parts.reduce([], +), attachments: [])
    }

    private func keep(_ chunk: ClientTransfer.Chunk, _ bytes: [UInt8]) throws {
        lastChunk += 1
        guard chunk.number == lastChunk, let parts = downloads[chunk.sequence]?.parts,
            chunk.part < parts.count, chunk.offset == parts[chunk.part].count, chunk.count == bytes.count
        else { throw WireError("\(chunk) is not the next one of an offer") }
        downloads[chunk.sequence]?.parts[chunk.part] += bytes
        if unanswered?.append(chunk.number) == nil { write(.received(number: chunk.number)) }
        client.interrupt(chunk.sequence)
    }

    private func answer(read chunk: ClientTransfer.Chunk) throws {
        lastRead += 1
        guard chunk.number == lastRead, let payload = uploads[chunk.sequence] else {
            throw WireError("\(chunk) is read out of order, or after the end of its upload")
        }
        world.count(object: .chunkUploaded)
        client.interrupt(chunk.sequence)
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
        world.plan(after: stalls ? Limits.deliveryPatience * 2 : world.draw(world.setting.latency)) {
            [self] in
            guard tickets[ticket.sequence] == ticket.number, isOpen else { return }
            world.attempt { try fetchChunk(with: ticket, fetched: fetched) }
        }
    }

    private func fetchChunk(with ticket: ChunkTicket, fetched: Int) throws {
        guard let (sizes, parts) = downloads[ticket.sequence] else {
            throw WireError("a ticket without an offer")
        }
        var next = ChunkCursor(sizes: sizes, chunkBytes: client.setting.chunkBytes)
        try next.advance(bytes: parts.reduce(0) { $0 + $1.count })
        if next.isAtEnd {
            world.count(object: ticket.host.isEmpty ? .fetchedAtScheduler : .fetchedAtWorker)
            return end(ticket, fetched, failure: "")
        }
        let worker = world.workers.first { $0.life == ticket.port && !$0.isGone }
        let store = ticket.host.isEmpty ? world.leader?.store : worker?.store
        // A new leader uses the same numbers again, but with other keys.
        guard epoch == world.epoch, let served = store?.local.offeredParts(of: ticket.number)
        else {
            world.count(object: .ticketWithdrawn)
            return end(ticket, fetched, failure: "closed")
        }
        if world.random.happens(50) {
            world.count(object: .ticketFailed)
            return end(ticket, fetched, failure: "cut")
        }
        downloads[ticket.sequence]?.parts[next.part] += served[next.part].message.bytes[next.range]
        client.interrupt(ticket.sequence)
        use(ticket, fetched: fetched + next.range.count)
    }

    private func end(_ ticket: ChunkTicket, _ bytes: Int, failure: String) {
        tickets[ticket.sequence] = nil
        write(.ticketEnded(number: ticket.number, bytes: bytes, failure: failure))
    }

    /// Answers no chunks for so long that the scheduler may need the room of their values.
    private func stall() {
        guard unanswered == nil else { return }
        world.count(object: .clientStalled)
        (unanswered, stalledInWave) = ([], world.wave)
        world.plan(after: Limits.deliveryPatience * 2) { [self] in
            for number in unanswered.take() ?? [] { write(.received(number: number)) }
        }
    }

    private func write(_ transfer: ClientTransfer, _ bytes: [UInt8]? = nil) {
        guard isOpen else { return }
        client.write(.transfer) {
            transfer.encode(into: &$0.writer)
            if let bytes { $0.attach(bytes) }
        }
    }
}
