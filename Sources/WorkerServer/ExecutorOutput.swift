import Posix
import SessionTransport
import TaskModel
import Wire
import ZeroMQ

/// Bytes that are waiting to be written to an executor's socket. Small ones are collected and written once
/// per turn of the loop. Attachments are written directly from the frame in which they arrived.
///
/// It needs no limit of its own: an executor's pipeline holds at most `Limits.lookaheadMax` attempts, and
/// the worker keeps their frames in memory anyway.
struct ExecutorOutput: ~Copyable {
    private enum Piece {
        case bytes([UInt8])
        case part(MessagePart)
        /// A whole attachment: its length, with which the segment is passed.
        case segment(Segment)
    }

    /// Copying attachments up to this size is cheaper than writing them separately.
    private static let copiedBytesMax = 16 << 10

    private var pieces: [Piece] = []
    /// The number of bytes written of the first piece, or of the tail if there are no pieces.
    private var written = 0
    /// The bytes after the last piece.
    var tail = ByteWriter(capacity: 16 << 10)

    var isEmpty: Bool { pieces.isEmpty && tail.count == 0 }

    /// Appends an attachment: its length, followed by its bytes.
    mutating func attach(_ part: MessagePart) {
        if let segment = part.segment {
            seal()
            pieces.append(.segment(segment))
            return
        }
        tail.uint64(UInt64(part.message.count))
        if part.message.count <= Self.copiedBytesMax {
            part.message.withBytes { tail.raw($0) }
            return
        }
        seal()
        pieces.append(.part(part))
    }

    /// Turns the tail into a piece, so that a piece of another kind can follow.
    private mutating func seal() {
        guard tail.count > 0 else { return }
        pieces.append(.bytes(tail.take()))
    }

    mutating func removeAll() {
        pieces.removeAll()
        tail.removeAll()
        written = 0
    }

    /// Writes as much as the socket accepts. Returns false if something is left.
    mutating func flush(into socket: borrowing FileDescriptor) throws(PosixError) -> Bool {
        var done = 0
        defer { if done > 0 { pieces.removeFirst(done) } }
        while done < pieces.count {
            switch pieces[done] {
            case .bytes(let bytes):
                guard try unsafe write(bytes.span.bytes, into: socket) else { return false }
            case .segment(let segment):
                let header = Self.length(of: segment, flags: Record.segmentFlag)
                guard let sent = segment.send(with: header, into: socket) else {
                    pieces[done...done] = [.bytes(Self.length(of: segment)), .part(MessagePart(segment))]
                    continue
                }
                if sent == .wouldBlock { return false }
            case .part(let part):
                let complete = try part.message.withBytes { (bytes) throws(PosixError) in
                    try write(bytes, into: socket)
                }
                guard complete else { return false }
            }
            done += 1
            written = 0
        }
        guard tail.count > 0 else { return true }
        guard try flushTail(into: socket) else { return false }
        tail.removeAll()
        written = 0
        return true
    }

    private static func length(of segment: Segment, flags: UInt64 = 0) -> [UInt8] {
        var length = ByteWriter(capacity: 8)
        length.uint64(UInt64(segment.mapping.count) | flags)
        return length.take()
    }

    private mutating func flushTail(into socket: borrowing FileDescriptor) throws(PosixError) -> Bool {
        let bytes = tail.bytes
        return try unsafe write(bytes.span.bytes, into: socket)
    }

    private mutating func write(_ bytes: RawSpan, into socket: borrowing FileDescriptor) throws(PosixError)
        -> Bool
    {
        while written < bytes.byteCount {
            switch try socket.write(bytes.extracting(written..<bytes.byteCount)) {
            case .bytes(let count): written += count
            case .wouldBlock: return false
            case .endOfFile: return false
            }
        }
        return true
    }
}
