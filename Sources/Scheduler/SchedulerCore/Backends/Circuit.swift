// Protects tasks from an engine that fails (a "circuit breaker"; M. Nygard, Release It!, 2007).
//
//     closed ──▶ open ──▶ half-open ──▶ closed
//       several    rest      a probe      slow start
//       failures   ◀──────── succeeds
//                  a probe fails: it rests for twice as long
//
// Only failures of the engine count: the loss of its worker, or of attempts. An engine loses many attempts
// at once, so failures within a short time count once. If the same function fails again and again, it is
// probably the cause itself, so that counts only once as well.

import TaskModel

struct Circuit: BitwiseCopyable {
    /// The raw values are those of the metric `isthmus_backend_state`.
    enum State: UInt8, BitwiseCopyable {
        case closed = 0
        case halfOpen = 1
        case open = 2
    }

    private(set) var state = State.closed
    /// The number of attempts that may be there at once by choice.
    private(set) var allowed = Limits.slowStartAttempts
    private var failures: UInt8 = 0
    /// When a failure last counted. Those that follow within a short time do not.
    private var countedAt = Instant(nanoseconds: .min / 2)
    private var failedFunction = FunctionKey.none
    /// The number of probes that may still be sent.
    private var probes: UInt32 = 0
    private var rest = Limits.backendRestMin
    /// When the rest ends, or when further probes are sent because the earlier ones gave no result.
    private var retryAt = Instant.distantFuture

    var isPassable: Bool { state == .closed || state == .halfOpen && probes > 0 }

    /// Only necessary while no attempt can be sent.
    var wakeUp: Instant { isPassable ? .distantFuture : retryAt }

    /// An attempt was sent.
    mutating func sent() { if state == .halfOpen, probes > 0 { probes -= 1 } }

    mutating func succeeded() {
        if state == .open { return }
        if state == .halfOpen { startSlowly() }
        state = .closed
        failures = 0
        failedFunction = .none
        if allowed < .max / 2 { allowed += 1 }
        if allowed > Limits.slowStartAttempts * 16 { rest = Limits.backendRestMin }
    }

    /// - Parameter function: that of the lost attempt; none if the engine's worker was lost.
    mutating func failed(_ function: FunctionKey, now: Instant) {
        let isSame = now - countedAt < Limits.backendFailureInterval
        let isOfFunction = function != .none && function == failedFunction
        failedFunction = function
        if state == .open || state == .closed && (isSame || isOfFunction) { return }
        countedAt = now
        failures = min(failures + 1, Limits.backendFailuresMax)
        guard state == .halfOpen || failures >= Limits.backendFailuresMax else { return }
        state = .open
        retryAt = now + rest
        rest = min(rest * 2, Limits.backendRestMax)
    }

    /// The number of the function may be given to another one, whose failure has to count.
    mutating func forget(_ function: FunctionKey) { if failedFunction == function { failedFunction = .none } }

    /// The engine has joined, or is there again.
    mutating func startSlowly() { allowed = Limits.slowStartAttempts }

    mutating func pass(now: Instant) {
        guard state != .closed, now >= retryAt else { return }
        state = .halfOpen
        probes = Limits.backendProbes
        retryAt = now + rest
    }
}
