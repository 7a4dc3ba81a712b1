// What the checks of tasks read from the records of the protocol.

import TaskModel
import Wire

/// A value that an attempt produced and others read. Equal tokens represent equal values.
struct Token: Hashable, BitwiseCopyable {
    let bits: UInt64

    init(of attempt: AttemptID) {
        let word = attempt.task.session.rawValue ^ attempt.task.sequence << 32 ^ UInt64(attempt.number)
        bits = (word &* 0x9e37_79b9_7f4a_7c15) ^ UInt64(attempt.number)
    }

    init(bits: UInt64) { self.bits = bits }

    /// Represents a value that the executor passes on from another attempt.
    static let handedOn = Token(bits: 0)
}

struct Outcome: BitwiseCopyable {
    let attempt: AttemptID
    let status: OutcomeStatus
    let reason: OutcomeReason
    /// Set if the status is `value`.
    let value: Token?
    /// The dependency that failed, if the scheduler names one.
    var cause: TaskID?
    var choice = BackendChoice.native
    /// How long the scheduler expected it to take, in microseconds; 0 if that was unknown.
    var estimate: UInt32 = 0
    /// Whether the value was left out, because it is large.
    var isLeft = false
}

/// An attempt, as it is sent to a worker.
struct Assignment {
    struct Input: BitwiseCopyable {
        /// The task that produced the value, even if the value was converted afterwards.
        let task: TaskID
        var value: Token
        /// Set if the worker holds the value, under this task, and is to use its own copy.
        var reference: TaskID?
    }

    let attempt: AttemptID
    let spec: TaskSpec
    /// Whether the attempt converts its only input to neutral form.
    let isConversion: Bool
    var inputs: [Input]
    /// The devices of the worker that the attempt may use, as a bit set.
    let devices: UInt64
    /// The attempt that this one follows. Its value is the input `handedOn`.
    var predecessor: AttemptID?
    /// Whether the scheduler allows the executor to gather outcomes.
    var mayGather = false
    /// The session of the worker that received the attempt.
    var holder: SessionID?
}

/// What a worker reports about an attempt that has ended.
struct Report: BitwiseCopyable {
    let attempt: AttemptID
    var status: OutcomeStatus
    var reason: OutcomeReason
    var value: Token?

    init(_ end: AttemptEnd) {
        (attempt, status, reason) = (end.head.attempt, end.head.status, end.head.reason)
        value = end.payload.value?.number.map(Token.init)
    }
}

extension Outcome {
    init(_ end: AttemptEnd) throws {
        let cause = try end.summary.flatMap { try NeutralValue(decoding: $0)["task"]?.string }
        self.init(
            attempt: end.head.attempt, status: end.head.status, reason: end.head.reason,
            value: Report(end).value, cause: cause.flatMap { TaskID($0) },
            choice: end.head.choice, estimate: end.head.estimatedMicroseconds,
            isLeft: end.flags & Record.valueIsLeft != 0)
    }
}
