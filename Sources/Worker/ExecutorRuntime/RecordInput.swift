internal import Posix
internal import TaskModel
internal import Wire

/// Splits the bytes from the socket into records. Many small records are read with one system call. Large
/// attachments are read directly into memory of their own.
struct RecordInput: ~Copyable, Sendable {
    private var buffer = [UInt8](repeating: 0, count: ExecutorLimits.inputBytes)
    private var start = 0
    private var end = 0
    /// How many bytes from `start` on the next step needs, if there are too few.
    private var wanted = 0
    /// The record whose attachments are being received: its header, its body, and the complete attachments.
    /// These are separate properties instead of one optional struct, because the compiler does not release
    /// values that are overwritten through an optional in a noncopyable struct
    /// (Tests/Tidy/compiler_fault.swift).
    private var unfinished: RecordHeader?
    private var body: [UInt8] = []
    private var attachments: [Attachment] = []
    /// The attachment that is being received, and how many of its bytes have arrived.
    private var filling: Attachment?
    private var filled = 0
    /// Segments that have arrived, and whose attachments are still in the buffer.
    private var segments: [PassedSegment?] = []
    /// The segments that the worker may name instead of passing them, by their numbers.
    private var kept: [UInt64: KeptSegment] = [:]
    /// The size of the attachments received since the heap was last trimmed.
    private var untrimmed = 0

    /// Reads once. Afterwards, call `next` until it returns nil.
    mutating func read(_ socket: ExecutorSocket, waiting: Bool) throws(PosixError) -> Transferred {
        if let filling, filling.missing == 0, start == end {
            let rest = unsafe UnsafeMutableRawBufferPointer(rebasing: filling.buffer[filled...])
            let read = try unsafe socket.read(into: rest, waiting: waiting)
            if case .bytes(let count) = read { filled += count }
            return read
        }
        makeRoom()
        let read = try socket.read(into: &buffer, at: end, waiting: waiting, segments: &segments)
        if case .bytes(let count) = read { end += count }
        return read
    }

    /// There is time for it before a wait, when the values of earlier tasks have been freed.
    mutating func trimHeap() {
        guard untrimmed > ExecutorLimits.untrimmedBytesMax else { return }
        untrimmed = 0
        Heap.trim()
    }

    private mutating func makeRoom() {
        if start == end {
            start = 0
            end = 0
        }
        guard start + wanted > buffer.count || buffer.count - end < ExecutorLimits.inputBytes / 8 else {
            return
        }
        buffer.moveToFront(start..<end)
        end -= start
        start = 0
        if wanted > buffer.count {
            buffer.append(contentsOf: repeatElement(0, count: wanted - buffer.count))
        }
    }

    mutating func next() throws(WireError) -> ReceivedRecord? {
        let header: RecordHeader
        if let unfinished {
            header = unfinished
        } else {
            guard let (taken, body) = try takeRecord() else { return nil }
            guard taken.attachments > 0 else {
                return ReceivedRecord(type: taken.type, flags: taken.flags, body: body, attachments: [])
            }
            header = taken
            unfinished = taken
            self.body = body
        }
        while attachments.count < header.attachments {
            guard try takeAttachment() else { return nil }
        }
        let whole = ReceivedRecord(
            type: header.type, flags: header.flags, body: body, attachments: attachments)
        unfinished = nil
        body = []
        attachments = []
        return whole
    }

    private mutating func takeRecord() throws(WireError) -> (RecordHeader, [UInt8])? {
        guard has(Record.headerBytes) else { return nil }
        var reader = unsafe ByteReader(buffer.span.bytes, at: start)
        let header = try reader.recordHeader()
        guard has(Record.headerBytes + header.bodyCount) else { return nil }
        let body = start + Record.headerBytes
        start = body + header.bodyCount
        return (header, Array(buffer[body..<start]))
    }

    /// Returns false if more has to be read first.
    private mutating func takeAttachment() throws(WireError) -> Bool {
        guard let attachment = try startedAttachment() else { return false }
        let count = attachment.count + attachment.missing
        let available = min(end - start, count - filled)
        if available > 0 {
            if attachment.missing == 0 {
                attachment.fill(at: filled, from: buffer, start..<(start + available))
            }
            start += available
            filled += available
        }
        guard filled == count else {
            wanted = 0
            return false
        }
        attachments.append(attachment)
        filling = nil
        return true
    }

    /// The attachment that is being received, or the next one; nil if its length has not arrived yet.
    private mutating func startedAttachment() throws(WireError) -> Attachment? {
        if let filling { return filling }
        guard has(8) else { return nil }
        var reader = unsafe ByteReader(buffer.span.bytes, at: start)
        let length = try reader.uint64("attachment length")
        let count = length & ~(Record.segmentFlag | Record.keptSegmentFlag)
        guard count <= Limits.payloadBytesMax else {
            throw WireError("attachment of \(count) bytes, at most \(Limits.payloadBytesMax)")
        }
        let isPassed = length & Record.segmentFlag != 0
        if length & Record.keptSegmentFlag != 0 {
            guard end - start >= 16 else {
                wanted = 16
                return nil
            }
            let number = try reader.uint64("segment")
            start += 16
            return try takeKeptSegment(number, count: Int(count), isPassed: isPassed)
        }
        start += 8
        if isPassed { return try takeSegment(count: Int(count)) }
        let attachment = Attachment(count: Int(count))
        filling = attachment
        filled = 0
        untrimmed += Int(count)
        return attachment
    }

    private mutating func takeSegment(count: Int) throws(WireError) -> Attachment {
        let mapping = try passedSegment()?.map()
        guard mapping?.count ?? count == count else {
            throw WireError("an attachment of \(count) bytes came without a segment of that size")
        }
        filled = count
        return Attachment(mapping, count: count)
    }

    private mutating func takeKeptSegment(
        _ number: UInt64, count: Int, isPassed: Bool
    ) throws(WireError) -> Attachment {
        if isPassed { kept[number] = KeptSegment(try passedSegment(), count: count) }
        guard let segment = kept[number], segment.count == count else {
            throw WireError("an attachment of \(count) bytes names segment \(number), which is not kept")
        }
        filled = count
        return Attachment(segment)
    }

    private mutating func passedSegment() throws(WireError) -> PassedSegment? {
        guard !segments.isEmpty else { throw WireError("an attachment came without its segment") }
        return segments.removeFirst()
    }

    /// Attachments that have already named the segment can still use it.
    mutating func forgetSegment(_ number: UInt64) { kept[number] = nil }

    private mutating func has(_ count: Int) -> Bool {
        wanted = end - start >= count ? 0 : count
        return wanted == 0
    }
}

extension [UInt8] {
    /// Moves a range of bytes to the front.
    fileprivate mutating func moveToFront(_ range: Range<Int>) {
        unsafe withUnsafeMutableBytes { bytes in
            guard !range.isEmpty, range.lowerBound > 0 else { return }
            unsafe bytes.baseAddress!.copyMemory(
                from: bytes.baseAddress! + range.lowerBound, byteCount: range.count)
        }
    }
}
