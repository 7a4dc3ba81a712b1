import ChunkTransport
import Posix
import SessionTransport
import TaskModel
import Wire
import ZeroMQ

/// The large values that cross a client's TCP link in chunks, in the session or at a chunk port. It belongs
/// to the client's loop.
///
/// The scheduler sets the pace, so the answers need no limit of their own. They are written at once, ahead of
/// requests that wait.
struct ClientTransfers {
    /// Larger payloads are uploaded. The welcome says so, if the scheduler takes uploads.
    var uploadBytesMin = Int.max
    /// By the sequence numbers of their tasks.
    private var uploads: [UInt64: MessagePart] = [:]
    private var downloads: [UInt64: ArrivingValue] = [:]
    /// Made for the first ticket.
    private var port: ChunkPort?
    private var newTickets: [ChunkTicket] = []
    private var running: [(ticket: ChunkTicket, transfer: ChunkTransfer)] = []

    /// Keeps the bytes until the scheduler has read them, and writes a payload with their size instead.
    mutating func upload(_ bytes: MessagePart, of sequence: UInt64, over link: OutgoingLink) {
        uploads[sequence] = bytes
        var sizes = ByteWriter()
        sizes.partSizes([bytes.message.count])
        link.writer.inlinePayload(.neutral, sizes.bytes)
    }

    /// Handles a `transfer` record.
    mutating func take(
        _ record: Record, _ bytes: RawSpan, of frame: ReceivedFrame, answering link: OutgoingLink
    ) throws(WireError) {
        var body = ByteReader(body: record, of: bytes)
        switch try ClientTransfer(decoding: &body) {
        case .offer(let sequence, let sizes): downloads[sequence] = ArrivingValue(sizes: sizes)
        case .chunk(let chunk):
            guard record.attachments == 1 else { throw WireError("a chunk without its bytes") }
            try store(frame.share(part: 1 + record.firstAttachment), at: chunk)
            link.write(.received(number: chunk.number))
        case .read(let chunk):
            guard let whole = uploads[chunk.sequence], chunk.part == 0,
                chunk.range.upperBound <= whole.message.count
            else { throw WireError("a request for bytes that were not announced") }
            link.write(.chunk(chunk), whole.message.withBytes { $0.copied(chunk.range) })
        case .ticket(let ticket): newTickets.append(ticket)
        case .ended(let sequence):
            (uploads[sequence], downloads[sequence]) = (nil, nil)
            newTickets.removeAll { $0.sequence == sequence }
            running.removeAll { $0.ticket.sequence == sequence }
        case .received, .ticketEnded: throw WireError("a scheduler does not answer in transfers")
        }
    }

    /// Removes the main part of a value whose outcome has arrived. It is missing if there was no memory.
    mutating func takeValue(of sequence: UInt64) throws(WireError) -> MessagePart {
        guard let download = downloads.removeValue(forKey: sequence), download.next.isAtEnd else {
            throw WireError("an outcome without the chunks of its value")
        }
        return download.finish()
    }

    private func store(_ bytes: MessagePart, at chunk: ClientTransfer.Chunk) throws(WireError) {
        guard let download = downloads[chunk.sequence], !download.next.isAtEnd,
            chunk.part == download.next.part, chunk.range == download.next.range,
            bytes.message.count + bytes.missingBytes == chunk.count
        else { throw WireError("a chunk that does not continue its value") }
        download.append(bytes)
    }

    // MARK: Tickets

    var wakeUp: Instant { port?.wakeUp ?? .distantFuture }

    /// Moves chunks at the ports, and answers the tickets that have ended. Call it in each turn.
    /// - Parameter token: with which `poller` reports input of the ports.
    mutating func turn(_ connector: Connector, _ poller: borrowing Poller, token: UInt64, now: Instant) {
        if newTickets.isEmpty, running.isEmpty { return }
        for ticket in newTickets {
            do {
                let port = try port ?? ChunkPort()
                if self.port == nil { try poller.watch(port.descriptor, token: token) }
                self.port = port
                let host = ticket.host.isEmpty ? connector.schedulerHost ?? "" : ticket.host
                running.append((ticket, try begin(ticket, .tcp(host: host, port: ticket.port), port, now)))
            } catch {
                connector.link.write(.ticketEnded(number: ticket.number, bytes: 0, failure: "\(error)"))
            }
        }
        newTickets = []
        port?.turn(now: now)
        running.removeAll { ticket, transfer in
            var failure = ""
            switch transfer.state {
            case .connecting: return false
            case .connected: if ticket.purpose != .probe { return false }
            case .complete: break
            case .lacksMemory: failure = "the client has no memory for it"
            case .failed(let why): failure = why
            }
            let bytes = (transfer as? IncomingChunks)?.receivedBytes ?? 0
            connector.link.write(.ticketEnded(number: ticket.number, bytes: bytes, failure: failure))
            return true
        }
    }

    private func begin(
        _ ticket: ChunkTicket, _ address: Address, _ port: ChunkPort, _ now: Instant
    ) throws(WireError) -> ChunkTransfer {
        switch ticket.purpose {
        case .probe:
            return ChunkTransfer(ticket.number, key: ticket.key, at: port, connectingTo: address, now: now)
        case .fetch:
            guard let download = downloads[ticket.sequence], !download.next.isAtEnd else { break }
            let chunks = IncomingChunks(
                ticket.number, key: ticket.key, at: port, connectingTo: address, now: now)
            chunks.start(at: download.next, window: ChunkWindow(), now: now) { download.open($0) }
            return chunks
        case .send:
            guard let bytes = uploads[ticket.sequence] else { break }
            return OutgoingChunks(
                [bytes], number: ticket.number, key: ticket.key, at: port,
                connectingTo: address, now: now)
        }
        throw WireError("a ticket for a value that is not on its way")
    }
}
