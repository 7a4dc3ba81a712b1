package import TaskModel

/// How an attempt ended, as reported by the code that ran it. `ExecutorChannel.finish` adds the attempt's
/// id, its timings and its output.
package struct TaskOutcome: Sendable {
    /// One part of the outcome. The channel adds standard output and error.
    package struct Part: Sendable {
        package let kind: OutcomePart
        package let codec: Codec
        package let bytes: [UInt8]

        package init(_ kind: OutcomePart, _ codec: Codec, _ bytes: [UInt8]) {
            self.kind = kind
            self.codec = codec
            self.bytes = bytes
        }
    }

    package var status: OutcomeStatus
    package var reason: OutcomeReason
    /// What happened and what to do, in plain text. Empty if the parts contain all information.
    package var detail: String
    package var parts: [Part]

    package init(
        _ status: OutcomeStatus, _ reason: OutcomeReason = .none, detail: String = "", parts: [Part] = []
    ) {
        self.status = status
        self.reason = reason
        self.detail = detail
        self.parts = parts
    }
}

/// Why a running attempt has to stop.
package enum StopReason: UInt8, Sendable, BitwiseCopyable {
    case cancelled = 1
    case timedOut = 2

    /// The outcome of an attempt that stopped because of this request.
    package var outcome: TaskOutcome {
        switch self {
        case .cancelled: TaskOutcome(.cancelled, .clientRequest)
        case .timedOut: TaskOutcome(.timedOut, .executionTimeout)
        }
    }
}

/// The worker's first message to an executor.
package struct Greeting: Sendable {
    package let worker: SessionID
    /// The folder of `isthmus_bridge`.
    package let bridge: String
    /// The resident memory that the executor may use, in bytes; 0 for no limit.
    package let memoryBytesMax: UInt64
}

/// The socket failed, or the worker violated the protocol.
package struct ExecutorError: Error, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}
