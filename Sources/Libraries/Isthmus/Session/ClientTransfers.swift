import SessionTransport
import TaskModel
import Wire
import ZeroMQ

/// The large values that cross a client's TCP link in chunks. It belongs to the client's loop.
///
/// The scheduler sets the pace, so the answers need no limit of their own. They are written at once, ahead of
/// requests that wait.
struct ClientTransfers {
    /// A value that is arriving. The neutral and raw codecs have a single part; of a pickle, which this
    /// client cannot read, only the main part is kept.
    private final class Download {
        let size: Int
        /// Nil if this process has no memory for it.
        var memory: Message?
        var arrived = 0

        init(size: Int) {
            self.size = size
            memory = Message(largeCount: size)
        }
    }

    /// Larger payloads are uploaded. The welcome says so, if the scheduler takes uploads.
    var uploadBytesMin = Int.max
    /// By the sequence numbers of their tasks.
    private var uploads: [UInt64: [UInt8]] = [:]
    private var downloads: [UInt64: Download] = [:]

    /// Keeps the bytes until the scheduler has read them, and writes a payload with their size instead.
    mutating func upload(_ bytes: [UInt8], of sequence: UInt64, over link: OutgoingLink) {
        uploads[sequence] = bytes
        var sizes = ByteWriter()
        sizes.partSizes([bytes.count])
        link.writer.inlinePayload(.neutral, sizes.bytes)
    }

    /// Handles a `transfer` record.
    mutating func take(
        _ record: Record, _ bytes: RawSpan, of frame: ReceivedFrame, answering link: OutgoingLink
    ) throws(WireError) {
        var body = ByteReader(body: record, of: bytes)
        switch try ClientTransfer(decoding: &body) {
        case .offer(let sequence, let sizes): downloads[sequence] = Download(size: sizes[0])
        case .chunk(let chunk):
            guard record.attachments == 1 else { throw WireError("a chunk without its bytes") }
            if chunk.part == 0 { try store(frame.share(part: 1 + record.firstAttachment), at: chunk) }
            link.write(.received(number: chunk.number))
        case .read(let chunk):
            guard let whole = uploads[chunk.sequence], chunk.part == 0, chunk.range.upperBound <= whole.count
            else { throw WireError("a request for bytes that were not announced") }
            link.write(.chunk(chunk), Array(whole[chunk.range]))
        case .ended(let sequence): (uploads[sequence], downloads[sequence]) = (nil, nil)
        case .received: throw WireError("a scheduler does not confirm chunks")
        }
    }

    /// Removes the main part of a value whose outcome has arrived. It is missing if there was no memory.
    mutating func takeValue(of sequence: UInt64) throws(WireError) -> MessagePart {
        guard let download = downloads.removeValue(forKey: sequence), download.arrived == download.size else {
            throw WireError("an outcome without the chunks of its value")
        }
        guard let memory = download.memory.take() else { return MessagePart(missing: download.size) }
        return MessagePart(memory)
    }

    private func store(_ bytes: MessagePart, at chunk: ClientTransfer.Chunk) throws(WireError) {
        guard let download = downloads[chunk.sequence], chunk.offset == download.arrived,
            chunk.range.upperBound <= download.size, bytes.message.count + bytes.missingBytes == chunk.count
        else { throw WireError("a chunk that does not continue its value") }
        if bytes.missingBytes > 0 { download.memory = nil }
        download.memory?.write(bytes.message, at: chunk.offset)
        download.arrived += chunk.count
    }
}
