import TaskModel

/// What is visible of an engine from outside.
struct EngineHistory {
    private(set) var workers = 0
    /// Whether it is unknown if the scheduler knows the engine: after a restart, it only does if a stored
    /// task asks for it.
    private(set) var isUncertain = false
    /// Since when it has no worker, or has lost tasks without a success in between.
    private(set) var awaySince: Instant?
    /// Since when it has no worker, if it has had one.
    private var emptySince: Instant?
    /// When it was last away for long.
    private var wasAway: Instant?
    /// Whether it has failed since it last was certainly available.
    private var hasFailed = false
    private var failures = FailureCount()
    /// The number of attempts that it has ended since its first worker joined.
    private var successes = 0

    /// The scheduler was restarted.
    static func afterRestart(_ now: Instant) -> EngineHistory {
        var history = EngineHistory()
        history.awaySince = now
        history.isUncertain = true
        return history
    }

    /// Until when it certainly gets nothing.
    var restsUntil: Instant { failures.restsUntil }

    /// The number of attempts that it may have at once by choice; nil if that is uncertain.
    var attemptsMax: Int? { failures.isUncertain ? nil : Int(Limits.slowStartAttempts) + successes }

    mutating func came(_ now: Instant) {
        if workers == 0 { successes = 0 }
        workers += 1
        emptySince = nil
        isUncertain = false
        if !hasFailed { isBack(now) }
    }

    mutating func went(_ now: Instant) {
        workers -= 1
        guard workers == 0 else { return }
        awaySince = awaySince ?? now
        emptySince = now
    }

    /// - Parameter sent: when the attempt was sent; nil if that is uncertain.
    mutating func succeeded(sent: Instant?, _ now: Instant) {
        successes += 1
        guard failures.end(sent: sent, now) else { return }
        hasFailed = false
        if workers > 0 { isBack(now) }
    }

    /// - Parameter function: nil if it lost a worker.
    mutating func failed(_ function: Definition?, _ now: Instant) {
        awaySince = awaySince ?? now
        hasFailed = true
        failures.count(function, now)
    }

    /// An attempt has ended of which nobody outside can tell whether it still counts.
    mutating func endedConversion(isLost: Bool, _ now: Instant) {
        if isLost || failures.hasSome { failures.isUncertain = true }
        if isLost { failed(nil, now) } else { succeeded(sent: nil, now) }
    }

    private mutating func isBack(_ now: Instant) {
        if hasBeenAway(now) { wasAway = now }
        awaySince = nil
    }

    private func hasBeenAway(_ now: Instant) -> Bool {
        awaySince.map { now - $0 >= Limits.fallbackDelay.atLeast } ?? false
    }

    /// Whether new tasks that may not run elsewhere need not wait for it.
    func isDown(_ now: Instant) -> Bool {
        workers == 0 && awaySince.map { now - $0 >= Limits.backendRejoinMax.atLeast } ?? false
    }

    /// Whether tasks that ask for it have to wait, because it may return soon.
    /// - Parameter turn: the previous turn of the scheduler.
    func isAwaited(since turn: Instant, _ now: Instant) -> Bool {
        guard let emptySince, emptySince < turn else { return false }
        return !hasBeenAway(now)
    }

    /// Whether a task that arrived at this time may have given up waiting for the engine.
    func mayBeLeft(since arrival: Instant, _ now: Instant) -> Bool {
        hasBeenAway(now) || wasAway.map { $0 >= arrival } ?? false
    }
}

/// Counts failures without a success in between. When the engine has begun to rest, it is not visible from
/// outside for how long, until it ends an attempt that it was sent after the last failure.
private struct FailureCount {
    private var failures = 0
    /// When a failure last counted. Those that follow within a short time do not.
    private var countedAt: Instant?
    private var failedAt: Instant?
    private var function: Definition?
    private(set) var restsUntil = Instant.origin
    var isUncertain = false

    var hasSome: Bool { failures > 0 }

    mutating func count(_ function: Definition?, _ now: Instant) {
        let isOfFunction = function != nil && function == self.function
        self.function = function
        failedAt = now
        if isUncertain || isOfFunction { return }
        if let countedAt {
            if now - countedAt < Limits.backendFailureInterval.atLeast { return }
            // Clocks differ, so the scheduler may have seen a shorter or a longer time.
            isUncertain = now - countedAt < Limits.backendFailureInterval.atMost
        }
        countedAt = now
        failures += 1
        guard failures >= Int(Limits.backendFailuresMax), !isUncertain else { return }
        restsUntil = now + Limits.backendRestMin.atLeast
        isUncertain = true
    }

    /// An attempt has ended well.
    /// - Returns: whether the engine is certainly available now.
    mutating func end(sent: Instant?, _ now: Instant) -> Bool {
        if isUncertain, let failedAt {
            guard let sent, sent > failedAt, now - failedAt > Limits.backendFailureInterval.atMost else {
                return false
            }
            isUncertain = false
        }
        failures = 0
        function = nil
        return true
    }
}
