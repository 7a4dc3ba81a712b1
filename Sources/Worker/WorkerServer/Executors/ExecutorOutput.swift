import Posix
import SessionTransport
import TaskModel
import Wire
package import ZeroMQ

/// Bytes that are waiting to be written to an executor's socket. Small ones are collected and written once
/// per turn of the loop. Attachments are written directly from the frame in which they arrived.
///
/// It needs no limit of its own: an executor's pipeline holds at most `Limits.lookaheadMax` attempts, and
/// the worker keeps their frames in memory anyway.
package struct ExecutorOutput: ~Copyable {
    private enum Piece {
        case bytes([UInt8])
        case part(MessagePart)
        /// A whole attachment: its length, with which the segment is passed, and its number if it is kept.
        case segment(Segment, keptAs: UInt64?)
    }

    /// Copying attachments up to this size is cheaper than writing them separately.
    private static let copiedBytesMax = 16 << 10

    private var pieces: [Piece] = []
    /// The number of bytes written of the first piece, or of the tail if there are no pieces.
    private var written = 0
    /// The bytes after the last piece.
    var tail = ByteWriter(capacity: 16 << 10)
    private var kept = KeptSegments()

    /// Whether `flush` has nothing to write. It also has if a segment that the executor keeps was freed.
    var isEmpty: Bool { pieces.isEmpty && tail.count == 0 && !kept.hasObsolete }

    /// Appends an attachment: its length, followed by its bytes.
    mutating func attach(_ part: MessagePart) {
        if let segment = part.segment {
            attach(segment)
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

    private mutating func attach(_ segment: Segment) {
        switch kept.use(segment) {
        case .passed:
            seal()
            pieces.append(.segment(segment, keptAs: nil))
        case .passedAndKept(let number):
            seal()
            pieces.append(.segment(segment, keptAs: number))
        case .named(let number):
            tail.uint64(UInt64(segment.mapping.count) | Record.keptSegmentFlag)
            tail.uint64(number)
        }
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
        kept = KeptSegments()
    }

    /// Hands everything to a simulated executor. Each large attachment is a part of its own.
    package mutating func takeParts() -> [MessagePart] {
        seal()
        defer { removeAll() }
        return pieces.flatMap { piece -> [MessagePart] in
            switch piece {
            case .bytes(let bytes): [MessagePart(Message(copying: bytes))]
            case .part(let part): [part]
            case .segment(let segment, _):
                [MessagePart(Message(copying: Self.length(of: segment))), MessagePart(segment)]
            }
        }
    }

    /// Writes as much as the socket accepts. Returns false if something is left.
    mutating func flush(into socket: borrowing FileDescriptor) throws(PosixError) -> Bool {
        while let number = kept.takeObsolete() {
            let body = tail.beginRecord(.forgetSegment)
            tail.uint64(number)
            tail.endRecord(body)
        }
        var done = 0
        defer { if done > 0 { pieces.removeFirst(done) } }
        while done < pieces.count {
            switch pieces[done] {
            case .bytes(let bytes):
                guard try unsafe write(bytes.span.bytes, into: socket) else { return false }
            case .segment(let segment, let number):
                let sent = segment.send(with: Self.header(of: segment, keptAs: number), into: socket)
                if sent == .wouldBlock { return false }
                if let number { kept.sent(number, asSegment: sent != nil) }
                guard sent != nil else {
                    pieces[done...done] = [.bytes(Self.length(of: segment)), .part(MessagePart(segment))]
                    continue
                }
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

    private static func header(of segment: Segment, keptAs number: UInt64?) -> [UInt8] {
        var header = ByteWriter(capacity: 16)
        let flags = Record.segmentFlag | (number == nil ? 0 : Record.keptSegmentFlag)
        header.uint64(UInt64(segment.mapping.count) | flags)
        if let number { header.uint64(number) }
        return header.take()
    }

    private static func length(of segment: Segment) -> [UInt8] {
        var length = ByteWriter(capacity: 8)
        length.uint64(UInt64(segment.mapping.count))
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
