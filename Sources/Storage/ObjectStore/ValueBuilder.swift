package import ChunkTransport
package import Posix
import SessionTransport
import TaskModel
package import Wire
import ZeroMQ

/// Assembles an object from its chunks, in their order. Large parts go directly into shared memory.
package final class ValueBuilder {
    package let layout: ObjectLayout
    package private(set) var next: ChunkCursor
    private var parts: [MessagePart] = []
    /// The memory of the incomplete part: a segment if there is one, otherwise the message.
    private var segment: SegmentWriter?
    private var message = Message()

    package init(_ layout: ObjectLayout, chunkBytes: Int) {
        self.layout = layout
        next = ChunkCursor(layout, chunkBytes: chunkBytes)
    }

    /// Takes the bytes of `next`. Throws if there is no memory for them.
    package func append(_ bytes: RawSpan) throws(PosixError) {
        let (size, range) = (layout.sizes[next.part], next.range)
        precondition(bytes.byteCount == range.count, "a chunk has the size that the cursor says")
        if range.lowerBound == 0 { try beginPart(size) }
        if let segment {
            try segment.write(bytes, at: range.lowerBound)
        } else {
            message.write(bytes, at: range.lowerBound)
        }
        if range.upperBound == size { try endPart() }
        next.advance()
    }

    /// Decrypts the bytes of `next` into their place. Returns false if they are not genuine.
    package func open(_ chunk: ArrivedChunk) throws(PosixError) -> Bool {
        let (size, range) = (layout.sizes[next.part], next.range)
        if range.lowerBound == 0 { try beginPart(size) }
        let inSegment = try segment?.fill(range) { chunk.open(into: &$0, at: 0) }
        guard inSegment ?? message.withMutableBytes({ chunk.open(into: &$0, at: range.lowerBound) }) else {
            return false
        }
        if range.upperBound == size { try endPart() }
        next.advance()
        return true
    }

    /// The object, once the cursor is at its end.
    package func finish() -> StoredValue {
        addEmptyParts()
        return StoredValue(layout, parts: parts)
    }

    private func beginPart(_ size: Int) throws(PosixError) {
        addEmptyParts()
        segment = size >= Limits.segmentBytesMin ? try? SegmentWriter(count: size) : nil
        guard segment == nil else { return }
        guard let memory = Message(largeCount: size) else { throw PosixError("no memory", code: 0) }
        message = memory
    }

    private func endPart() throws(PosixError) {
        if let segment = segment.take() { return parts.append(MessagePart(try segment.seal())) }
        var whole = Message()
        swap(&whole, &message)
        parts.append(MessagePart(whole))
    }

    private func addEmptyParts() {
        while parts.count < next.part { parts.append(MessagePart(Message())) }
    }
}
