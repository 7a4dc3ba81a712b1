import SchedulerCore
import TaskModel

/// A task of the world of shared executors, and what is promised about it.
final class SharedTask {
    enum Behaviour { case returns, raises, ignoresStops, killsExecutor }

    let id: TaskID
    let sharing: Sharing
    let behaviour: Behaviour
    let runTime: Interval
    let timeout: Interval?
    let isIdempotent: Bool
    var dependency: UInt64?
    var isCancelled = false
    /// Whether it was cancelled even if it runs.
    var isStopped = false
    unowned let caller: DirectCaller?
    var (isDirect, hasDirectValue) = (false, false)
    var offer: DirectCaller.Offer?
    /// Whether its session is closed.
    var isDropped = false
    private(set) var status: OutcomeStatus?
    private var starts = 0
    private var hostOfAttempt: [UInt32: AttemptID] = [:]

    // For an actor:
    /// The attempts whose processes live.
    var processes: Set<UInt32> = []
    private(set) var answeredBy: UInt32 = 0
    /// By attempt and caller, the last call that has started. Under attempt 0, the last that has answered.
    private var lastCalls: [AttemptID: UInt64] = [:]

    private unowned let world: SharingWorld

    init(_ id: TaskID, _ sharing: Sharing, world: SharingWorld, caller: DirectCaller? = nil) {
        (self.id, self.sharing, self.world, self.caller) = (id, sharing, world, caller)
        let number = world.random.below(200)
        behaviour =
            number < 10 ? .raises : number < 16 ? .ignoresStops : number < 17 ? .killsExecutor : .returns
        let short = [Interval](repeating: .microseconds(50), count: caller == nil ? 2 : 12)
        runTime = world.upTo(world.random.element(of: short + [.milliseconds(20), .seconds(3)]))
        switch sharing {
        case .actor(_, let restarts, _, _): (isIdempotent, timeout) = (restarts > 0, nil)
        case .call:
            (isIdempotent, timeout) = (
                world.random.happens(200), world.random.happens(30) ? .seconds(1) : nil
            )
        case .pooled, .none:
            (isIdempotent, timeout) = (
                world.random.happens(900), world.random.happens(100) ? .seconds(1) : nil
            )
        }
    }

    var isActor: Bool { if case .actor = sharing { true } else { false } }
    var isOver: Bool { status != nil || isDropped }
    var actor: SharedTask? { if case .call(let id) = sharing { world.tasks[id] } else { nil } }

    var options: TaskOptions {
        var options = TaskOptions(idempotent: isIdempotent)
        (options.sharing, options.isDirect) = (sharing, isDirect)
        return options
    }

    /// An executor begins with an attempt.
    func starts(_ attempt: UInt32, in host: AttemptID?) {
        starts += 1
        hostOfAttempt[attempt] = host
        world.note("\(id) starts attempt \(attempt) in \(host.map { "\($0)" } ?? "a slot")")
        world.expect(isIdempotent || starts == 1, "what is not idempotent starts twice", id)
        world.expect(!hasDirectValue, "a call starts again whose caller has its value", id)
        if isActor {
            if starts > 1 { world.count(.actorRestarted) }
            if !processes.isEmpty { world.count(.twoProcessesOfOneActor) }
            processes.insert(attempt)
        }
        guard let actor else { return }
        guard let host, host.task == actor.id else {
            return world.expect(false, "a call runs outside its actor", id)
        }
        if dependency != nil { world.count(.callWaitedForValue) }
        let key = AttemptID(task: TaskID(session: id.session, sequence: 0), number: host.number)
        world.expect(
            actor.lastCalls[key] ?? 0 < id.sequence, "the calls of one caller start out of order", id)
        actor.lastCalls[key] = id.sequence
    }

    /// The scheduler commits its outcome.
    func ends(_ status: OutcomeStatus, _ reason: OutcomeReason, attempt: UInt32?) {
        world.note("\(id) ends as \(status), \(reason)")
        world.expect(self.status == nil, "a task ends twice", id)
        self.status = status
        world.expect(status == .value || !hasDirectValue, "a call fails whose caller has its value", id)
        caller?.deliver(self)
        switch (status, reason) {
        case (.value, _): answers(attempt)
        case (.cancelled, .clientRequest):
            world.expect(isCancelled, "a task ends as cancelled that nobody has cancelled", id)
            world.expect(
                caller == nil || isStopped || starts == 0, "a call has run and counts as not begun", id)
            world.count(isActor ? .actorKilled : .guestCancelled)
        case (.timedOut, _):
            // The time counts until the worker hears of the end, which takes a moment.
            let seen = runTime + .milliseconds(100)
            world.expect(timeout.map { $0 <= seen } ?? false, "a task times out that is short", id)
            world.count(.guestTimedOut)
        case (_, .dependencyFailed):
            world.expect(dependency != nil || actor?.isOver == true, "a call fails while its actor lives", id)
            let wasEnded = actor?.isCancelled == true || actor?.isDropped == true
            world.expect(
                !isDirect || isIdempotent || starts == 0 || wasEnded, "a lost call counts as not run", id)
            if actor?.isOver == true { world.count(.callOfEndedActor) }
        case (.exception, _): if isActor { world.count(.constructorFailed) }
        case (.lost, _): isLost(reason)
        case (.refused, _), (.cancelled, _): world.expect(false, "a task ends as \(status), \(reason)", id)
        }
    }

    private func answers(_ attempt: UInt32?) {
        guard let actor, let host = attempt.flatMap({ hostOfAttempt[$0] }) else { return }
        world.count(.callAnswered)
        // The scheduler hears of a direct call late. The permit keeps it from starting in an earlier attempt.
        world.expect(isDirect || host.number >= actor.answeredBy, "an actor answers from two places", id)
        actor.answeredBy = max(actor.answeredBy, host.number)
        guard case .actor(1, _, _, _) = actor.sharing else { return }
        let key = AttemptID(task: TaskID(session: id.session, sequence: 0), number: 0)
        world.expect(
            actor.lastCalls[key] ?? 0 < id.sequence, "the calls of one caller answer out of order", id)
        actor.lastCalls[key] = id.sequence
    }

    private func isLost(_ reason: OutcomeReason) {
        if actor != nil { world.count(.callLost) }
        if case .actor(_, .max, _, _) = sharing {
            world.expect(false, "an actor with restarts left is lost", id)
        }
        guard case .pooled = sharing, isIdempotent else { return }
        if behaviour == .killsExecutor { return world.count(.poisonBlamed) }
        // Faults may hit one task again and again.
        world.expect(world.options.faults != .none, "a guest is lost for what its neighbour has done", id)
    }
}
