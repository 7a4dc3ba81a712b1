// The records of calls that a client sends straight to an executor; see docs/internals/direct-calls.md.

package import TaskModel

extension Limits {
    /// A longer call is reported as started, so its worker has to know it.
    package static let directCallTimeMax = startedReportAfter
    /// How long a client gathers the records of direct calls for its scheduler.
    package static let directReportDelay = Interval.milliseconds(5)
    /// The worker and the scheduler hear of a call too late to keep a shorter timeout or deadline.
    package static let directTimeLimitMillisecondsMin: UInt32 = 100
    /// An executor that is silent for this long is stopped or stuck, and its worker has to time the call.
    package static let directAnswerTimeout = Interval.seconds(1)
    /// After a connection has failed, so that a full executor is not tried for each call.
    package static let directConnectPause = Interval.milliseconds(100)
    /// An inline payload with its headers.
    package static let directMessageBytesMax = inlineBytesMax + 1_024
    /// The arguments or the value of a pool's batch. With its headers, it fits Linux's usual socket buffer.
    package static let directBatchBytesMax = 192 << 10
    package static let directBatchMessageBytesMax = directBatchBytesMax + 1_024
    /// A pool takes back a call whose start it has not heard of within 20 ms.
    package static let directBatchTimeMax = Interval.milliseconds(15)
    /// Of an executor, a client or the scheduler: a quarter of the usual limit of descriptors.
    package static let directConnectionsMax = 256
    /// The pairs of function and options that a client remembers for one actor.
    package static let directOffersKeptMax = 256
    /// The end of an executor's journal, which holds the record of a call that is not announced.
    package static let directJournalBytes = 128
}

/// How large and how long a direct call may be.
package enum DirectLimits: UInt8, Sendable {
    case call = 0
    /// For the batch of a pool.
    case batch = 1

    package init(code: UInt8) { self = code == 0 ? .call : .batch }

    package var payloadBytes: Int { self == .call ? Limits.inlineBytesMax : Limits.directBatchBytesMax }
    package var time: Interval { self == .call ? Limits.directCallTimeMax : Limits.directBatchTimeMax }
    package var messageBytes: Int {
        self == .call ? Limits.directMessageBytesMax : Limits.directBatchMessageBytesMax
    }
}

/// Where the executor of an actor listens.
package struct DirectAddress: Hashable, Sendable {
    package static let partBytes = 32

    package let name: [UInt8]
    package let key: [UInt8]

    package init(name: [UInt8], key: [UInt8]) { (self.name, self.key) = (name, key) }

    @_lifetime(body: copy body)
    package init(decoding body: inout ByteReader) throws(WireError) {
        let ranges = (try body.range(Self.partBytes, "name"), try body.range(Self.partBytes, "key"))
        (name, key) = (body.bytes.copied(ranges.0), body.bytes.copied(ranges.1))
    }

    package var abstractName: String { "isthmus-actor-" + String(decoding: name, as: UTF8.self) }

    /// The first message of a connection.
    /// - Parameter session: that of the client, or for a permit that of the worker.
    package func hello(_ session: SessionID, isPermit: Bool) -> [UInt8] {
        var writer = ByteWriter()
        writer.raw(key)
        writer.uint64(session.rawValue)
        writer.uint8(isPermit ? 1 : 0)
        return writer.bytes
    }

    /// Nil unless the message is a hello with this key.
    package func sender(ofHello message: [UInt8]) -> (session: SessionID, isPermit: Bool)? {
        guard message.count == key.count + 9, zip(message, key).reduce(0, { $0 | ($1.0 ^ $1.1) }) == 0 else {
            return nil
        }
        let session = message.dropFirst(key.count).prefix(8).reversed().reduce(0) { $0 << 8 | UInt64($1) }
        return (SessionID(session), message.last == 1)
    }

    /// The field of the report that takes it to the scheduler.
    package func field(of host: AttemptID) -> Field {
        var writer = ByteWriter()
        writer.attempt(host)
        writer.raw(name + key)
        return Field("direct", .bytes(writer.bytes))
    }

    package static func reported(in bytes: [UInt8]) throws(WireError)
        -> (host: AttemptID, DirectAddress)
    {
        var reader = unsafe ByteReader(bytes.span.bytes)
        return (try reader.attempt(), try DirectAddress(decoding: &reader))
    }
}

/// Allows a client to make further calls like one that has just ended.
package struct DirectOffer: Hashable, Sendable {
    package let options: UInt32
    package let worker: SessionID
    package let address: DirectAddress
    package let assignment: Assignment
    package let limits: DirectLimits

    package init(
        options: UInt32, worker: SessionID, address: DirectAddress, assignment: Assignment,
        limits: DirectLimits
    ) {
        (self.options, self.worker, self.address, self.assignment) = (options, worker, address, assignment)
        self.limits = limits
    }

    @_lifetime(body: copy body)
    package init(decoding body: inout ByteReader) throws(WireError) {
        options = try body.uint32("options")
        limits = DirectLimits(code: try body.uint8("limits"))
        try body.skip(3, "zero")
        worker = SessionID(try body.uint64("worker"))
        address = try DirectAddress(decoding: &body)
        assignment = try Assignment(decoding: &body, flags: 0)
    }

    package func encode(into writer: inout ByteWriter) {
        writer.uint32(options)
        writer.uint32(UInt32(limits.rawValue))
        writer.uint64(worker.rawValue)
        writer.raw(address.name + address.key)
        writer.assignmentHead(assignment)
    }
}

/// Says that the client gets no value from the executor, so the call goes on through the scheduler.
package struct DirectEnd: Hashable, Sendable {
    private static let hasNotBegun: UInt8 = 1

    package let sequence: UInt64
    package let worker: SessionID
    package let hostAttempt: UInt32
    package let mayHaveBegun: Bool

    package init(_ call: Assignment, worker: SessionID, mayHaveBegun: Bool) {
        (sequence, hostAttempt) = (call.attempt.task.sequence, call.host?.number ?? 0)
        (self.worker, self.mayHaveBegun) = (worker, mayHaveBegun)
    }

    @_lifetime(body: copy body)
    package init(decoding body: inout ByteReader, flags: UInt8) throws(WireError) {
        sequence = try body.uint64("sequence")
        worker = SessionID(try body.uint64("worker"))
        hostAttempt = try body.uint32("attempt of the host")
        try body.skip(4, "zero")
        mayHaveBegun = flags & Self.hasNotBegun == 0
    }

    /// With its header.
    package var record: [UInt8] {
        var writer = ByteWriter()
        let body = writer.beginRecord(.directEnd, flags: mayHaveBegun ? 0 : Self.hasNotBegun)
        writer.uint64(sequence)
        writer.uint64(worker.rawValue)
        writer.uint32(hostAttempt)
        writer.uint32(0)
        writer.endRecord(body)
        return writer.bytes
    }
}

/// From an executor, it announces a direct call. Towards an executor, it asks whether the call has begun.
package struct DirectAttempt: Hashable, Sendable, BitwiseCopyable {
    /// The flag with which an executor sends an inquiry back. If the call has begun, it was announced before.
    package static let answersInquiry: UInt8 = 1

    package let started: Instant
    package let assignment: Assignment

    package init(_ assignment: Assignment, started: Instant = .origin) {
        (self.assignment, self.started) = (assignment, started)
    }

    @_lifetime(body: copy body)
    package init(decoding body: inout ByteReader) throws(WireError) {
        started = Instant(nanoseconds: Int64(bitPattern: try body.uint64("start")))
        assignment = try Assignment(decoding: &body, flags: 0)
        guard assignment.host != nil else { throw WireError("a direct attempt names no host") }
    }

    package func encode(into writer: inout ByteWriter) {
        writer.uint64(UInt64(bitPattern: started.nanoseconds))
        writer.assignmentHead(assignment)
    }
}
