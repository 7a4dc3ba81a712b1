// The messages on the simulated network. They contain values instead of bytes, because the encoding is
// tested elsewhere and the cores never see it.

import TaskModel
import Wire

struct Frame {
    enum Kind: BitwiseCopyable {
        /// `generation`: the number of the node's process.
        case hello(epoch: Epoch, received: UInt64, begun: UInt64, generation: Int)
        /// `incarnation`: that of a client's session, which may come from the store.
        case welcome(
            epoch: Epoch, received: UInt64, begun: UInt64, incarnation: UInt64, heartbeat: Interval,
            lease: Interval)
        /// `hello`: the session is known, but not over this connection, so a hello is needed. Otherwise the
        /// session is refused for good.
        case refusal(hello: Bool)
        case data(UInt64, acknowledged: UInt64, epoch: Epoch)
        case acknowledge(UInt64, acknowledged: UInt64, epoch: Epoch)
        case resend(UInt64, acknowledged: UInt64, epoch: Epoch)
        case goodbye(epoch: Epoch)
    }

    let session: SessionID
    let kind: Kind
    var records: [Record] = []

    var isHandshake: Bool {
        switch kind {
        case .hello, .welcome, .refusal: true
        case .data, .acknowledge, .resend, .goodbye: false
        }
    }

    var fingerprint: UInt64 {
        let bits: UInt64 =
            switch kind {
            case .hello(_, let received, _, _): 1 << 56 ^ received
            case .welcome(_, let received, _, _, _, _): 2 << 56 ^ received
            case .refusal(let hello): 3 << 56 ^ (hello ? 1 : 0)
            case .data(let number, let acknowledged, _): 4 << 56 ^ number << 20 ^ acknowledged
            case .acknowledge(let number, let acknowledged, _): 5 << 56 ^ number << 20 ^ acknowledged
            case .resend(let number, let acknowledged, _): 6 << 56 ^ number << 20 ^ acknowledged
            case .goodbye: 7 << 56
            }
        return bits ^ session.rawValue ^ UInt64(records.count) << 48
    }
}

enum Record {
    // From a client.
    case submit(Submission)
    case cancel(UInt64, alsoRunning: Bool)
    /// A running task waits for other tasks, perhaps for this one, or continues. Its client may be able to
    /// run what it waits for.
    case blocked(AttemptID, on: UInt64?, canRunInside: Bool)
    case resumed(AttemptID)
    case release(first: UInt64, count: UInt64)
    /// To a restarted scheduler: the task with this sequence number was refused, so there is nothing to do.
    case skip(UInt64)
    /// To a restarted scheduler: the outcome of this task has not arrived.
    case expect(UInt64)
    /// A request for the value of this task, however large it is.
    case want(UInt64)
    // To a client.
    case accepted(upTo: UInt64)
    case outcome(Outcome)
    case started(AttemptID)
    case backends([BackendName])
    /// Run the attempt inside the task that waits for it, which this worker has.
    case runInside(Assignment, on: SessionID)
    // To a worker.
    /// Functions have no content here. The record only says that they are defined.
    case function(Definition)
    /// A function that is called before the first task of the session.
    case workerSetup(Definition)
    case forgetFunction(Definition)
    case assign(Assignment)
    case retract(AttemptID)
    case stop(AttemptID)
    case freeSlot(AttemptID)
    case forgetSession(SessionID)
    case drain
    case value(TaskID, Token, bytes: UInt32)
    case forgetValues([TaskID])
    // From a worker.
    case finished(Report)
    case workerStarted(AttemptID)
    case returned(AttemptID)
    case draining
}

/// A function of a session, by its number.
struct Definition: Hashable, BitwiseCopyable {
    let session: SessionID
    let number: UInt32
    /// The version of the function, because the number of a forgotten function can be used for another one.
    /// Versions do not matter for equality.
    var version: UInt32 = 0

    var fingerprint: UInt64 { session.rawValue ^ UInt64(number) << 40 ^ UInt64(version) << 48 }

    static func == (left: Definition, right: Definition) -> Bool {
        left.session == right.session && left.number == right.number
    }

    func hash(into hasher: inout Hasher) {
        hasher.combine(session)
        hasher.combine(number)
    }
}

struct Submission {
    let sequence: UInt64
    let spec: TaskSpec
    let dependencies: [UInt64]
    /// The task that submits this one, if it is one.
    var parent: TaskID?
    var isRepeated = false
}

/// A value that an attempt produced and others read. Equal tokens represent equal values.
struct Token: Hashable, BitwiseCopyable {
    let bits: UInt64

    init(of attempt: AttemptID) {
        bits = (attempt.fingerprint &* 0x9e37_79b9_7f4a_7c15) ^ UInt64(attempt.number)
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
    let rank: Int8
    /// The devices of the worker that the attempt may use, as a bit set.
    let devices: UInt64
    let isCounted: Bool
    /// The attempt that this one follows. Its value is the input `handedOn`.
    var predecessor: AttemptID?
    /// Whether the scheduler allows a batch, and whether the worker has sent it in one with the attempt
    /// before.
    var mayGather = false
    var isBatched = false
    /// The version of its function.
    var version: UInt32 = 0
    /// The session of the worker that received the attempt.
    var holder: SessionID?
}

/// What a worker reports about an attempt that has ended.
struct Report: BitwiseCopyable {
    let attempt: AttemptID
    var status: OutcomeStatus
    var reason: OutcomeReason
    var value: Token?
    var codec: Codec
    var ran: Interval
    var valueBytes: UInt32 = 0
    /// Whether the worker keeps the value.
    var isHeld = false

    static func lost(_ attempt: AttemptID, _ reason: OutcomeReason) -> Report {
        Report(attempt: attempt, status: .lost, reason: reason, value: nil, codec: .raw, ran: .zero)
    }
}
