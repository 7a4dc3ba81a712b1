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
        case part(ReceivedFrame, Int)
        case held(HeldValue.Part)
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

    /// Appends a part of a frame as an attachment: its length, followed by its bytes.
    mutating func attach(part: Int, of frame: ReceivedFrame) {
        let count = frame.byteCount(of: part)
        tail.uint64(UInt64(count))
        if count <= Self.copiedBytesMax {
            frame.withBytes(of: part) { tail.raw($0) }
            return
        }
        seal()
        pieces.append(.part(frame, part))
    }

    /// Appends a part of a held value as an attachment.
    mutating func attach(_ part: HeldValue.Part) {
        if case .segment(let segment) = part {
            seal()
            pieces.append(.segment(segment))
            return
        }
        tail.uint64(UInt64(part.byteCount))
        if part.byteCount <= Self.copiedBytesMax {
            part.withBytes { tail.raw($0) }
            return
        }
        seal()
        pieces.append(.held(part))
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
            case .part(let frame, let part):
                let complete = try frame.withBytes(of: part) { (bytes) throws(PosixError) in
                    try write(bytes, into: socket)
                }
                guard complete else { return false }
            case .segment(let segment):
                let length = UInt64(segment.mapping.count) | Record.segmentFlag
                guard let sent = try? segment.send(with: length, into: socket) else {
                    // The system limits how many descriptors of a user are in sockets at once.
                    pieces.replaceSubrange(done...done, with: Self.copy(of: segment))
                    continue
                }
                if sent == .wouldBlock { return false }
            case .held(let part):
                let complete = try part.withBytes { (bytes) throws(PosixError) in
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

    /// The bytes of a segment as an ordinary attachment.
    private static func copy(of segment: Segment) -> [Piece] {
        var length = ByteWriter(capacity: 8)
        length.uint64(UInt64(segment.mapping.count))
        return [.bytes(length.take()), .held(.segment(segment))]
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
