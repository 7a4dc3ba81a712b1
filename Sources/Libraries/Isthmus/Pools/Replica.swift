import TaskModel

extension Limits {
    /// After so many lone calls in a row that were not direct, a pool takes its actor to be far away.
    static let indirectCallsMin = 8
    /// From this many waiting calls for each actor on, it is faster to send short ones ahead than directly.
    static let poolBacklogMin = 64
    /// The work that is then sent ahead. It hides the way there and back, and a slow actor holds back little.
    static let poolAheadTime = Interval.milliseconds(5)
    static let poolAheadCallsMax = 256
    /// The methods whose options a pool keeps ready. A class with `__getattr__` has any number.
    static let poolMethodsKeptMax = 256
}

/// An actor of a pool, and what the pool knows about it.
///
/// Unchecked because its variables are only used under the lock of its pool.
final class Replica: @unchecked Sendable {
    enum Role { case joining, member, leaving }

    enum Health {
        /// It gets no calls until it has answered a probe.
        case unknown
        case probed
        case ready
        case ended(IsthmusError)
    }

    let actor: RemoteActor
    /// The suffix of its name.
    let number: Int
    let version: PoolVersion
    var role = Role.joining
    var health = Health.unknown
    /// Its unfinished tasks, without a probe; and those among them behind which nothing is sent ahead.
    var load = 0
    var longTasks = 0
    /// When its last task or probe has ended, and how long that had waited for the actor.
    var lastEnd = Instant.origin
    var lastWait = Interval.zero
    /// What the scheduler has last said of it.
    var report = ActorReport()
    /// Set if it lacks a method that is to take batches. It then gets no call at all.
    var refusal: IsthmusError?

    private var calls: [String: (kind: CallKind, call: CheckedCall)] = [:]
    /// The kind of its last call that has returned, and how long that has run.
    private var measured: (kind: CallKind, ran: Interval)?
    /// What a lone call takes besides its run time.
    private var trip = Interval.zero
    private var indirectCalls = 0

    init(_ actor: RemoteActor, number: Int, version: PoolVersion) {
        self.actor = actor
        self.number = number
        self.version = version
    }

    var isReady: Bool { if case .ready = health { true } else { false } }
    var isProbed: Bool { if case .probed = health { true } else { false } }
    var end: IsthmusError? { if case .ended(let error) = health { error } else { nil } }

    /// The function and the options with which this actor gets a call.
    /// - Parameter poolRepeats: whether the pool repeats a call that was lost, in place of the scheduler.
    func call(of kind: CallKind, poolRepeats: Bool) throws(IsthmusError) -> CheckedCall {
        if let refusal { throw refusal }
        if let known = calls[kind.method], known.kind === kind { return known.call }
        var options = kind.call.options
        options.role = .call(actor: actor.id)
        if poolRepeats, options.retries.count == 0, !options.isStream { options.isIdempotent = false }
        let call = try CheckedCall(actor.about.isSwift ? actor.about.dispatcher : kind.call.function, options)
        if calls.count >= Limits.poolMethodsKeptMax { calls = [:] }
        calls[kind.method] = (kind, call)
        return call
    }

    func learn(from task: PoolTask, _ kind: CallKind, ran: Interval, now: Instant) {
        measured = (kind, max(ran, .microseconds(1)))
        guard task.isAlone else { return }
        indirectCalls = task.isDirect ? 0 : indirectCalls + 1
        let latest = Interval(nanoseconds: (now - task.sentAt).nanoseconds - ran.nanoseconds)
        // One late answer says little.
        trip = indirectCalls > 1 ? min(latest, trip + trip) : latest
    }

    /// How many calls of this kind it may have besides those that it can run.
    func callsAhead(of kind: CallKind, hasBacklog: Bool) -> Int {
        guard let measured, measured.kind === kind, longTasks == 0 else { return 0 }
        let forTrip = indirectCalls >= Limits.indirectCallsMin ? trip : .zero
        let time = hasBacklog ? max(forTrip, Limits.poolAheadTime) : forTrip
        return min(Int(time.nanoseconds / measured.ran.nanoseconds), Limits.poolAheadCallsMax)
    }
}
