import Posix
internal import Wire
internal import ZeroMQ

/// Headers and parts of messages that could not be written yet, in order. They are shared, not copied.
struct UnsentParts {
    private var parts: [MessagePart] = []
    /// For each part, whether it is the last one of its message, and whether it is passed as a segment.
    private var marks: [(endsMessage: Bool, isSegment: Bool)] = []
    /// The index of the first part that is not completely written.
    private var first = 0
    /// The number of bytes of that part that were written.
    private var skipped = 0
    private(set) var messages = 0

    var isEmpty: Bool { first == parts.count }

    mutating func append(_ part: MessagePart, endsMessage: Bool) {
        parts.append(part)
        marks.append((endsMessage, false))
        if endsMessage { messages += 1 }
    }

    /// Appends a part in shared memory. Its header is written when it is known how the part travels.
    mutating func append(segment part: MessagePart, endsMessage: Bool) {
        append(part, endsMessage: endsMessage)
        marks[marks.count - 1].isSegment = true
    }

    /// Writes as much as the socket accepts. Returns true if anything was written.
    mutating func write(to descriptor: borrowing FileDescriptor) throws(PosixError) -> Bool {
        var moved = false
        while !isEmpty {
            guard case .bytes(let count) = try writeOnce(to: descriptor) else { break }
            moved = true
            account(count)
        }
        return moved
    }

    private mutating func writeOnce(to descriptor: borrowing FileDescriptor) throws(PosixError) -> Transferred
    {
        if marks[first].isSegment {
            if let sent = parts[first].segment?.send(with: headOfFirst(Zmtp.segment), into: descriptor) {
                return sent == .wouldBlock ? sent : .bytes(parts[first].message.count)
            }
            marks[first].isSegment = false
            parts.insert(MessagePart(Message(copying: headOfFirst(0))), at: first)
            marks.insert((false, false), at: first)
        }
        let count = marks[first...].prefix(FileDescriptor.gatheredPartsMax).prefix { !$0.isSegment }.count
        return try descriptor.write(parts[first..<(first + count)], skipping: skipped)
    }

    private func headOfFirst(_ flags: UInt8) -> [UInt8] {
        var head = ByteWriter(capacity: 9)
        head.uint8(flags | Zmtp.long | (marks[first].endsMessage ? 0 : Zmtp.more))
        head.uint64(UInt64(parts[first].message.count).byteSwapped)
        return head.take()
    }

    /// Records that this many bytes were written, possibly of several parts.
    mutating func account(_ count: Int) {
        var left = count + skipped
        while first < parts.count, left >= parts[first].message.count {
            left -= parts[first].message.count
            if marks[first].endsMessage { messages -= 1 }
            first += 1
        }
        skipped = left
        if isEmpty {
            removeAll()
        } else if first > parts.count / 2 {
            // Written parts are only removed when they are more than half, so the cost per part stays
            // constant.
            parts.removeFirst(first)
            marks.removeFirst(first)
            first = 0
        }
    }

    mutating func removeAll() {
        parts.removeAll(keepingCapacity: true)
        marks.removeAll(keepingCapacity: true)
        first = 0
        skipped = 0
        messages = 0
    }
}

extension MessagePart: LendsBytes {
    package func lend(_ body: (RawSpan) -> Void) { message.withBytes { body($0) } }
}
