internal import Posix
package import TaskModel
internal import Wire

/// A part of an outcome whose bytes are borrowed for the duration of a call.
@unsafe package struct BorrowedPart {
    package let kind: OutcomePart
    package let codec: Codec
    package let main: UnsafeRawBufferPointer
    /// The out-of-band buffers of a pickle.
    package let buffers: [UnsafeRawBufferPointer]

    package init(
        _ kind: OutcomePart, _ codec: Codec, _ main: UnsafeRawBufferPointer, buffers: [UnsafeRawBufferPointer]
    ) {
        unsafe self.kind = kind
        unsafe self.codec = codec
        unsafe self.main = unsafe main
        unsafe self.buffers = unsafe buffers
    }

    var isAttached: Bool { unsafe main.count >= Limits.inlineBytesMax }
    var attachments: Int { unsafe (isAttached ? 1 : 0) + buffers.count }
}

/// Records that are waiting to be sent to the worker. Small ones are collected. Large payloads are sent
/// immediately, directly from their memory.
struct OutcomeOutput: ~Copyable {
    private var writer = ByteWriter(capacity: 2 * ExecutorLimits.pendingBytesMax)
    /// The number of bytes of `writer` that the socket has accepted.
    private var sent = 0
    private var outcomes = 0
    private var journal = Journal()
    /// When data was last sent, or when the first pending outcome was written.
    private var waitingSince = Instant.origin

    var isEmpty: Bool { writer.count == 0 }

    func age(_ now: Instant) -> Interval { now - waitingSince }

    /// - Parameter head: of the outcome that was written last.
    /// - Parameter inBatch: whether the next attempt belongs to the same batch. Only values wait for that.
    func isDue(after head: OutcomeHead, inBatch: Bool, _ now: Instant) -> Bool {
        if outcomes >= ExecutorLimits.pendingOutcomesMax || writer.count >= ExecutorLimits.pendingBytesMax {
            return true
        }
        return inBatch
            ? head.status != .value : !isEmpty && age(now) >= ExecutorLimits.pendingAgeMax
    }

    /// Writes a record without attachments.
    mutating func record(_ type: RecordType, _ write: (inout ByteWriter) -> Void) {
        let body = writer.beginRecord(type)
        write(&writer)
        writer.endRecord(body)
    }

    mutating func attempts(_ type: RecordType, _ attempts: [AttemptID]) {
        let start = writer.count
        writer.attemptsRecord(type, attempts)
        journal.append(writer.bytes, from: start)
    }

    mutating func report(_ fields: Field...) {
        record(.report) { writer in
            writer.uint32(UInt32(fields.count))
            writer.uint32(0)
            writer.fields(fields)
        }
    }

    mutating func directAttempt(_ call: DirectAttempt, flags: UInt8 = 0) {
        let start = writer.count
        let body = writer.beginRecord(.directAttempt, flags: flags)
        call.encode(into: &writer)
        writer.endRecord(body)
        journal.append(writer.bytes, from: start)
    }

    /// Writes an outcome whose parts are all inline.
    mutating func inlineOutcome(
        _ head: OutcomeHead, detail: String, parts: [TaskOutcome.Part], _ now: Instant
    ) {
        begin(now)
        let start = writer.count
        record(.workerFinished) { writer in
            writer.outcomeHead(head)
            writer.text(detail)
            for part in parts {
                writer.outcomePartHead(part.kind, cpu: head.cpu)
                writer.inlinePayload(part.codec, part.bytes)
            }
        }
        journal.append(writer.bytes, from: start)
    }

    /// Writes an outcome with a single inline value, whose bytes are borrowed.
    mutating func inlineValue(_ head: OutcomeHead, _ codec: Codec, _ bytes: RawSpan, _ now: Instant) {
        begin(now)
        let start = writer.count
        let body = writer.beginRecord(.workerFinished)
        writer.outcomeHead(head)
        writer.outcomePartHead(.value, cpu: head.cpu)
        writer.payloadHeader(codec, .inline, count: bytes.byteCount)
        writer.raw(bytes)
        writer.endRecord(body)
        journal.append(writer.bytes, from: start)
    }

    /// Writes the record itself, and returns the attachments that must follow it on the socket at once.
    mutating func outcome(
        _ head: OutcomeHead, detail: String, parts: [BorrowedPart], _ now: Instant
    ) -> [UnsafeRawBufferPointer] {
        begin(now)
        let start = writer.count
        var attachments: [UnsafeRawBufferPointer] = unsafe []
        for index in unsafe parts.indices {
            let part = unsafe parts[index]
            if unsafe part.isAttached { unsafe attachments.append(part.main) }
            unsafe attachments.append(contentsOf: part.buffers)
        }
        let body = unsafe writer.beginRecord(.workerFinished, attachments: attachments.count)
        writer.outcomeHead(head)
        writer.text(detail)
        for index in unsafe parts.indices {
            let part = unsafe parts[index]
            unsafe writer.outcomePartHead(part.kind, cpu: head.cpu)
            let count = unsafe part.main.count
            let buffers = unsafe part.buffers.count
            if unsafe part.isAttached {
                unsafe writer.payloadHeader(part.codec, .attached, buffers: buffers, count: 0)
            } else {
                unsafe writer.payloadHeader(part.codec, .inline, buffers: buffers, count: count)
                unsafe writer.raw(part.main.bytes)
            }
        }
        writer.endRecord(body)
        if unsafe attachments.isEmpty { journal.append(writer.bytes, from: start) }
        return unsafe attachments
    }

    private mutating func begin(_ now: Instant) {
        if outcomes == 0, waitingSince < now - ExecutorLimits.pendingAgeMax { waitingSince = now }
        outcomes += 1
    }

    /// Sends the pending data. If `waiting` is false, it sends only what the socket accepts now.
    mutating func flush(
        _ socket: ExecutorSocket, waiting: Bool, _ now: Instant
    ) throws(PosixError) -> Flushed {
        while sent < writer.count {
            switch try socket.write(writer.bytes, from: sent, waiting: waiting) {
            case .bytes(let count): sent += count
            case .wouldBlock: if !waiting { return .partly }
            case .endOfFile: return .endOfFile
            }
        }
        writer.removeAll()
        journal.clear()
        sent = 0
        outcomes = 0
        waitingSince = now
        return .all
    }

    /// Sends the pending data and the attachments of its last record, each preceded by its length. Large
    /// ones are passed as segments. `sealed` is a segment that may already contain one of them.
    mutating func flush(
        _ socket: ExecutorSocket, attachments: [UnsafeRawBufferPointer], sealed: Segment?, _ now: Instant
    ) throws(PosixError) -> Flushed {
        for index in unsafe attachments.indices {
            let attachment = unsafe attachments[index]
            let length = UInt64(attachment.count)
            if length >= Limits.sharedResultBytesMin {
                if case .endOfFile = try flush(socket, waiting: true, now) { return .endOfFile }
                if let sealed,
                    unsafe attachment.baseAddress == UnsafeRawPointer(sealed.mapping.memory.baseAddress),
                    socket.pass(sealed, with: length | Record.segmentFlag)
                {
                    continue
                }
                if socket.share(unsafe attachment.bytes, with: length | Record.segmentFlag) { continue }
            }
            writer.uint64(length)
            if case .endOfFile = try flush(socket, waiting: true, now) { return .endOfFile }
            var rest = unsafe attachment
            while unsafe !rest.isEmpty {
                switch try unsafe socket.write(rest, waiting: true) {
                case .bytes(let count): unsafe rest = UnsafeRawBufferPointer(rebasing: rest[count...])
                case .wouldBlock: continue
                case .endOfFile: return .endOfFile
                }
            }
        }
        return .all
    }

    enum Flushed {
        case all
        /// The socket is full, so some data is still pending.
        case partly
        case endOfFile
    }
}

extension Instant {
    static func - (left: Instant, right: Interval) -> Instant {
        Instant(nanoseconds: left.nanoseconds - right.nanoseconds)
    }
}
