package import TaskModel

/// What a worker still has from an earlier scheduler: the body of a `holding` record.
package struct HeldWork: Hashable, Sendable {
    package struct Attempt: Hashable, Sendable, BitwiseCopyable {
        package let id: AttemptID
        /// The gpus that it was given, as a bit set.
        package let devices: UInt64

        package init(_ id: AttemptID, devices: UInt64) {
            self.id = id
            self.devices = devices
        }
    }

    /// The epoch of the last scheduler that is known to have accepted all these attempts.
    package let epoch: Epoch
    package let attempts: [Attempt]
    /// The sessions of clients of which the worker keeps anything.
    package let sessions: [SessionID]

    package init(epoch: Epoch, attempts: [Attempt], sessions: [SessionID]) {
        self.epoch = epoch
        self.attempts = attempts
        self.sessions = sessions
    }

    @_lifetime(body: copy body)
    package init(decoding body: inout ByteReader) throws(WireError) {
        let ids = try body.attempts()
        attempts = zip(ids, try body.numbers(ids.count, as: UInt64.self)).map { Attempt($0, devices: $1) }
        epoch = Epoch(try body.uint64("epoch"))
        let count = Int(try body.uint32("number of sessions"))
        sessions = try body.numbers(count, as: UInt64.self).map { SessionID($0) }
    }

    package func encode(into writer: inout ByteWriter) {
        writer.uint32(UInt32(attempts.count))
        writer.uint32(0)
        for attempt in attempts { writer.attempt(attempt.id) }
        writer.numbers(attempts.map(\.devices))
        writer.uint64(epoch.rawValue)
        writer.uint32(UInt32(sessions.count))
        writer.numbers(sessions.map(\.rawValue))
    }
}
