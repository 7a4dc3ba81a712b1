import Posix
import TaskModel
import Wire
package import ZeroMQ

/// A record that an executor sent. Its body is in the input buffer and valid until the next call of `next`.
struct ExecutorRecord {
    let type: RecordType
    let flags: UInt8
    /// Header and body.
    let whole: Range<Int>
    /// Body alone.
    let body: Range<Int>
    let attachments: [MessagePart]
}

/// Splits the bytes from an executor's socket into records. Large attachments are read directly into arrays
/// of their own.
package struct ExecutorInput: ~Copyable {
    private static let bufferBytes = 256 << 10
    /// A value of maximum size, and the other parts of an outcome.
    private static let attachedBytesMax = Limits.payloadBytesMax + Limits.outcomeTextBytesMax

    private var buffer: [UInt8]
    private var filled = 0
    private var consumed = 0

    /// A record whose attachments have not all arrived. Its header and body begin at `consumed`.
    private var open: RecordHeader?
    private var attachments: [MessagePart] = []
    /// The attachment that is being read, and how many of its bytes have arrived.
    private var current: [UInt8] = []
    private var currentCount = 0
    private var isReadingAttachment = false
    private var attachmentBytes = 0
    private var segments = ReceivedSegments()
    /// Whether the executor has ever passed a segment.
    private(set) var hasPassedSegment = false
    /// The attachments that a simulated executor passes in place of segments.
    private var passed: [MessagePart] = []

    /// - Parameter isSimulated: the simulator has thousands of executors, so their buffers start small.
    init(isSimulated: Bool) {
        buffer = [UInt8](repeating: 0, count: isSimulated ? 256 : Self.bufferBytes)
    }

    /// Takes a record of a simulated executor. Its attachments are not copied.
    package mutating func append(_ record: [UInt8], _ attachments: [MessagePart]) {
        var writer = ByteWriter()
        writer.raw(record)
        for part in attachments { writer.uint64(UInt64(part.message.count) | Record.segmentFlag) }
        passed += attachments
        buffer.replaceSubrange(filled..<min(buffer.count, filled + writer.count), with: writer.bytes)
        filled += writer.count
    }

    /// Reads once.
    mutating func read(from socket: borrowing FileDescriptor) throws(PosixError) -> Transferred {
        if isReadingAttachment {
            let result = try socket.read(into: &current, at: currentCount)
            if case .bytes(let count) = result { currentCount += count }
            return result
        }
        if filled == buffer.count { makeRoom() }
        let result = try segments.read(from: socket, into: &buffer, at: filled)
        if case .bytes(let count) = result { filled += count }
        return result
    }

    /// Gives access to the body of the last record that `next` returned.
    func withBody<Result, Failure: Error>(
        _ record: ExecutorRecord, _ read: (RawSpan) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        try unsafe read(buffer.span.bytes.extracting(record.body))
    }

    /// Whether the last read left space in the buffer, so that probably nothing more is waiting.
    var hasRoom: Bool { isReadingAttachment ? currentCount < current.count : filled < buffer.count }

    /// Replaces the input by bytes that did not arrive over the socket. A record that was cut off by the end
    /// of the executor is dropped.
    mutating func restart(with bytes: [UInt8]) {
        filled = 0
        consumed = 0
        open = nil
        attachments = []
        isReadingAttachment = false
        if bytes.count > buffer.count { buffer = bytes }
        buffer.replaceSubrange(0..<bytes.count, with: bytes)
        filled = bytes.count
    }

    /// The next complete record.
    mutating func next() throws(WireError) -> ExecutorRecord? {
        if let header = open { return try continued(header) }
        guard filled - consumed >= Record.headerBytes else {
            compact()
            return nil
        }
        let header: RecordHeader
        do {
            var reader = unsafe ByteReader(buffer.span.bytes, at: consumed)
            header = try reader.recordHeader()
        }
        guard filled - consumed >= Record.headerBytes + header.bodyCount else {
            compact()
            return nil
        }
        if header.attachments == 0 { return record(header) }
        open = header
        attachmentBytes = 0
        return try continued(header)
    }

    /// Consumes the header and body at `consumed`.
    private mutating func record(_ header: RecordHeader) -> ExecutorRecord {
        let start = consumed
        let body = (start + Record.headerBytes)..<(start + Record.headerBytes + header.bodyCount)
        consumed = body.upperBound
        let taken = attachments
        attachments = []
        open = nil
        return ExecutorRecord(
            type: header.type, flags: header.flags, whole: start..<body.upperBound, body: body,
            attachments: taken)
    }

    /// Reads the attachments, which follow the body. Their bytes are removed from the buffer, so that the
    /// body stays in place and is directly followed by the next record.
    private mutating func continued(_ header: RecordHeader) throws(WireError) -> ExecutorRecord? {
        let bodyEnd = consumed + Record.headerBytes + header.bodyCount
        while attachments.count < header.attachments {
            if isReadingAttachment {
                guard currentCount == current.count else { return nil }
                attachments.append(MessagePart(Message(sharing: current)))
                current = []
                isReadingAttachment = false
                continue
            }
            guard filled - bodyEnd >= 8 else { return nil }
            var reader = unsafe ByteReader(buffer.span.bytes, at: bodyEnd)
            let length = try reader.uint64("attachment length")
            let count = length & ~Record.segmentFlag
            guard count <= UInt64(Limits.payloadBytesMax),
                attachmentBytes + Int(count) <= Self.attachedBytesMax
            else {
                throw WireError("attachments of more than \(Self.attachedBytesMax) bytes")
            }
            attachmentBytes += Int(count)
            if length == count {
                try beginAttachment(Int(count), after: bodyEnd)
            } else {
                try takeSegment(Int(count), after: bodyEnd)
            }
        }
        return record(header)
    }

    private mutating func takeSegment(_ count: Int, after bodyEnd: Int) throws(WireError) {
        let part = passed.isEmpty ? segments.take(count: count).map { MessagePart($0) } : passed.removeFirst()
        guard let part else {
            throw WireError("a result of \(count) bytes, for which the worker has no memory or descriptor")
        }
        attachments.append(part)
        hasPassedSegment = true
        move((bodyEnd + 8)..<filled, to: bodyEnd)
        filled -= 8
    }

    private mutating func beginAttachment(_ count: Int, after bodyEnd: Int) throws(WireError) {
        guard LargeMemory.isAvailable(count) else {
            throw WireError("a result of \(count) bytes, for which the worker has no memory")
        }
        let start = bodyEnd + 8
        let present = min(count, filled - start)
        // Safe: all byte values are valid, and the array is only returned in a record once reads have filled
        // it.
        current = unsafe [UInt8](unsafeUninitializedCapacity: count) { _, initialized in initialized = count }
        LargeMemory.prepare(&current)
        current.replaceSubrange(0..<present, with: buffer[start..<(start + present)])
        currentCount = present
        isReadingAttachment = true
        move((start + present)..<filled, to: bodyEnd)
        filled -= 8 + present
    }

    private mutating func compact() {
        guard consumed > 0 else { return }
        if consumed == filled {
            consumed = 0
            filled = 0
        } else if consumed > buffer.count / 2 {
            slide()
        }
    }

    private mutating func slide() {
        let left = filled - consumed
        move(consumed..<filled, to: 0)
        consumed = 0
        filled = left
    }

    /// Moves bytes towards the start of the buffer. The ranges may overlap.
    private mutating func move(_ range: Range<Int>, to start: Int) {
        precondition(range.upperBound <= buffer.count && start <= range.lowerBound, "bytes move forward only")
        // Safe: the precondition ensures that source and target are inside the buffer.
        unsafe buffer.withUnsafeMutableBytes { bytes in
            guard let base = bytes.baseAddress else { return }
            unsafe (base + start).copyMemory(from: base + range.lowerBound, byteCount: range.count)
        }
    }

    private mutating func makeRoom() {
        if consumed > 0 { slide() }
        guard filled == buffer.count else { return }
        buffer.append(contentsOf: [UInt8](repeating: 0, count: buffer.count))
    }
}
