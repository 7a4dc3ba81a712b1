package import TaskModel

/// The part of an outcome record with a fixed size. The detail and the parts follow it.
package struct OutcomeHead: Hashable, Sendable, BitwiseCopyable {
    package static let bytes = 48

    package var attempt: AttemptID
    package var status: OutcomeStatus
    package var reason: OutcomeReason
    /// Where the last attempt ran, and why there. A worker writes 0, and the scheduler fills it in.
    package var choice = BackendChoice.native
    package var parts: Int
    /// From the acceptance of the task to the start of the attempt.
    package var waitedMicroseconds: UInt32 = 0
    package var ranMicroseconds: UInt32 = 0
    package var worker: SessionID
    package var detailCount: Int
    /// How long the scheduler expected the last attempt to take, with everything that it waits for; 0 if that
    /// was unknown. A worker writes 0.
    package var estimatedMicroseconds: UInt32 = 0
    /// The offset of the detail. The parts follow the detail.
    package var detailStart = 0
    /// The cpu time of the attempt. It is sent with the first part, so whoever handles the parts sets it.
    package var cpu: Interval?

    package init(
        attempt: AttemptID, status: OutcomeStatus, reason: OutcomeReason, parts: Int, worker: SessionID,
        detailCount: Int = 0
    ) {
        self.attempt = attempt
        self.status = status
        self.reason = reason
        self.parts = parts
        self.worker = worker
        self.detailCount = detailCount
    }

    package var detail: Range<Int> { detailStart..<(detailStart + detailCount) }

    /// Moves the reader to the first part, after the detail.
    @_lifetime(body: copy body)
    package init(decoding body: inout ByteReader) throws(WireError) {
        let session = SessionID(try body.uint64("session"))
        let sequence = try body.uint64("sequence")
        let number = try body.uint32("attempt")
        attempt = AttemptID(task: TaskID(session: session, sequence: sequence), number: number)
        let rawStatus = try body.uint8("status")
        guard let status = OutcomeStatus(rawValue: rawStatus) else {
            throw WireError("unknown status \(rawStatus)")
        }
        self.status = status
        let rawReason = try body.uint8("reason")
        guard let reason = OutcomeReason(rawValue: rawReason) else {
            throw WireError("unknown reason \(rawReason)")
        }
        self.reason = reason
        choice = BackendChoice(rawValue: try body.uint8("choice"))
        parts = Int(try body.uint8("number of parts"))
        waitedMicroseconds = try body.uint32("waited")
        ranMicroseconds = try body.uint32("ran")
        worker = SessionID(try body.uint64("worker"))
        detailCount = Int(try body.uint32("detail length"))
        estimatedMicroseconds = try body.uint32("estimate")
        detailStart = body.offset
        // The text is validated here because it is passed on: invalid bytes from a worker must not end the
        // session of a client.
        if detailCount > 0 { _ = try body.string(detailCount, "detail") }
    }
}

package struct OutcomePartView: Hashable, Sendable, BitwiseCopyable {
    package let kind: OutcomePart
    package let payload: PayloadView
    /// The cpu time of the attempt. Only that of the first part counts.
    package let cpu: Interval?
}

extension ByteReader {
    @_lifetime(self: copy self)
    package mutating func outcomePart() throws(WireError) -> OutcomePartView {
        let word = try uint64("part kind")
        let rawKind = UInt8(truncatingIfNeeded: word)
        guard let kind = OutcomePart(rawValue: rawKind) else { throw WireError("unknown part \(rawKind)") }
        let cpu: Interval? = word & 0x100 == 0 ? nil : .microseconds(Int64(word >> 16))
        return OutcomePartView(kind: kind, payload: try payload(), cpu: cpu)
    }
}

extension ByteWriter {
    package mutating func outcomeHead(_ head: OutcomeHead) {
        let fields = (
            head.attempt.task.session.rawValue, head.attempt.task.sequence, head.attempt.number,
            head.status.rawValue, head.reason.rawValue, head.choice.rawValue, UInt8(head.parts),
            head.waitedMicroseconds, head.ranMicroseconds, head.worker.rawValue, UInt32(head.detailCount),
            head.estimatedMicroseconds
        )
        packed(fields)
    }

    /// Fills in what only the scheduler knows, in an outcome that a worker has written.
    /// - Parameter start: the offset of the body.
    package mutating func completeOutcome(
        at start: Int, choice: BackendChoice, waitedMicroseconds: UInt32, estimatedMicroseconds: UInt32
    ) {
        patch(choice.rawValue, at: start + 22)
        patch(waitedMicroseconds, at: start + 24)
        patch(estimatedMicroseconds, at: start + 44)
    }

    /// Writes the 8 bytes that precede the payload of a part.
    package mutating func outcomePartHead(_ kind: OutcomePart, cpu: Interval? = nil) {
        let time: UInt64 = cpu.map { UInt64(clamping: $0.nanoseconds / 1_000) << 16 | 0x100 } ?? 0
        uint64(time | UInt64(kind.rawValue))
    }

    /// Writes a complete outcome without a value, for tasks that the system itself ends.
    package mutating func outcomeRecord(
        _ type: RecordType, attempt: AttemptID, status: OutcomeStatus, reason: OutcomeReason, detail: String,
        worker: SessionID
    ) {
        let body = beginRecord(type)
        let head = OutcomeHead(
            attempt: attempt, status: status, reason: reason, parts: 0, worker: worker,
            detailCount: detail.utf8.count)
        outcomeHead(head)
        text(detail)
        endRecord(body)
    }
}

extension OutcomeHead {
    /// The entry of an exception summary with the size of a result that is larger than its worker's store.
    package static let resultBytesKey = "result_bytes"

    /// The neutral form of such a summary.
    package static func summary(resultBytes: Int) -> [UInt8] {
        var writer = ByteWriter()
        // A text and a number always have a neutral form.
        try? writer.neutral(.map([NeutralPair(.string(resultBytesKey), .int(Int64(resultBytes)))]))
        return writer.bytes
    }
}
