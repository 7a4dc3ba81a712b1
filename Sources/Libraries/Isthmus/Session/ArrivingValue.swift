import ChunkTransport
import Posix
import SessionTransport
import TaskModel
import ZeroMQ

/// A value that reaches a client in chunks. The neutral and raw codecs have a single part; of a pickle, which
/// this client cannot read, only the main part is kept. Without memory, the chunks are only counted.
final class ArrivingValue {
    private let size: Int
    /// A segment gets its pages in a second thread. The message is for small values, or if the system
    /// refuses.
    private var segment: SegmentWriter?
    private var message: Message?
    private(set) var next: ChunkCursor

    init(sizes: [Int]) {
        size = sizes[0]
        next = ChunkCursor(sizes: sizes, chunkBytes: Limits.pieceBytesMax)
        if size >= LargeMemory.bytesMin, LargeMemory.isAvailable(size) {
            // After a refusal, the message below holds the same bytes.
            segment = try? SegmentWriter(count: size)
        }
        if segment == nil { message = Message(largeCount: size) }
    }

    /// Takes the next chunk from the session.
    func append(_ chunk: MessagePart) {
        defer { next.advance() }
        guard next.part == 0 else { return }
        if chunk.missingBytes > 0 {
            segment = nil
            message = nil
        }
        message?.write(chunk.message, at: next.offset)
        do { try chunk.message.withBytes { try segment?.write($0, at: next.offset) } } catch { segment = nil }
    }

    /// Takes the next chunk from a chunk port. Returns false if it is not genuine.
    func open(_ chunk: ArrivedChunk) -> Bool {
        if next.part == 0 {
            let range = next.range
            var isGenuine = message?.withMutableBytes { chunk.open(into: &$0, at: range.lowerBound) }
            do {
                isGenuine = try isGenuine ?? segment?.fill(range) { chunk.open(into: &$0, at: 0) }
            } catch {
                segment = nil
            }
            if isGenuine == false { return false }
        }
        next.advance()
        return true
    }

    /// The main part, once all chunks have arrived. It is missing if there was no memory.
    func finish() -> MessagePart {
        if let whole = message.take() { return MessagePart(whole) }
        // Sealing fails for a lack of memory or descriptors. A missing part makes the task throw.
        return (try? segment?.seal()).map { MessagePart($0) } ?? MessagePart(missing: size)
    }
}
