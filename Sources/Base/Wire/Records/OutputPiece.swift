package import TaskModel

/// A stretch of what an attempt has written to one stream.
package struct OutputPiece: Hashable, Sendable {
    package let attempt: AttemptID
    package let kind: OutcomePart
    /// How many bytes the attempt had written to the stream before these.
    package var offset: Int
    package var bytes: [UInt8]
    /// Whether the stream has ended, so that the outcome adds nothing to it.
    package var isLast = false

    package init(_ attempt: AttemptID, _ kind: OutcomePart, offset: Int, bytes: [UInt8]) {
        (self.attempt, self.kind, self.offset, self.bytes) = (attempt, kind, offset, bytes)
    }

    package var end: Int { offset + bytes.count }

    /// The line that stands for output which is missing.
    package static func note(missing count: Int) -> [UInt8] {
        count > 0 ? Array("[\(count) bytes before this were not kept]\n".utf8) : []
    }

    /// A part of an outcome. If it is longer than the usual limit, it may begin with a `note`.
    package init(_ attempt: AttemptID, _ kind: OutcomePart, part: [UInt8]) {
        self.init(attempt, kind, offset: 0, bytes: part)
        isLast = true
        let extra = part.dropLast(Limits.outputBytesPerTaskMax)
        let digits = extra.dropFirst().prefix(20).prefix { $0 != UInt8(ascii: " ") }
        guard let count = Int(String(decoding: digits, as: UTF8.self)), (1..<Self.offsetMax).contains(count),
            extra.starts(with: Self.note(missing: count))
        else { return }
        (offset, bytes) = (count, Array(part.dropFirst(Self.note(missing: count).count)))
    }

    /// Keeps sums from overflowing.
    private static let offsetMax = 1 << 60

    /// For a `report`.
    package var fields: [Field] {
        [
            Field("output", .bytes(bytes)), Field("session", .unsigned(attempt.task.session.rawValue)),
            Field("sequence", .unsigned(attempt.task.sequence)),
            Field("attempt", .unsigned(UInt64(attempt.number))),
            Field("stream", .unsigned(UInt64(kind.rawValue))), Field("offset", .unsigned(UInt64(offset))),
            Field("last", .flag(isLast)),
        ]
    }

    /// Nil if the report has none, or one of an unknown stream.
    package init?(_ fields: [Field]) {
        guard case .bytes(let bytes)? = fields["output"]?.value, let session = fields["session"]?.unsigned,
            let sequence = fields["sequence"]?.unsigned, let number = fields["attempt"]?.unsigned,
            let offset = fields["offset"]?.unsigned, offset < Self.offsetMax,
            let kind = OutcomePart(rawValue: UInt8(clamping: fields["stream"]?.unsigned ?? 0)),
            kind == .standardOutput || kind == .standardError
        else { return nil }
        let task = TaskID(session: SessionID(session), sequence: sequence)
        self.init(
            AttemptID(task: task, number: UInt32(clamping: number)), kind, offset: Int(offset), bytes: bytes)
        isLast = fields["last"]?.flag == true
    }
}

extension Limits {
    /// The end of each stream that is kept of an attempt without a value: over ten thousand lines, in which
    /// somebody will look for the cause.
    package static let failureOutputBytesMax = 1 << 20
}
