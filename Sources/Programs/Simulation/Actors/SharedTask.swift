import ObjectStore
import SessionTransport
import TaskModel
import Wire
import ZeroMQ

/// An actor, a call of one, or a task that may share its executor, and what is promised about it.
final class SharedTask: ClientTask {
    enum Role {
        case plain
        case pooled(concurrency: UInt64)
        case actor(concurrency: UInt64, restarts: UInt16)
        case call(SharedTask)
    }

    enum Behaviour { case returns, raises, ignoresStops, killsExecutor }

    let role: Role
    let behaviour: Behaviour
    let runTime: Interval
    unowned let client: Client
    /// Whether its client has got the value straight from the executor.
    var hasDirectValue = false
    /// The last attempt whose value has become an object.
    var madeObjectIn: UInt32?
    /// Whether some leader has ended it, which the store may not have.
    private var mayHaveEnded = false
    private var hasTimeout = false
    private var hostOfAttempt: [UInt32: AttemptID] = [:]

    // For an actor:
    private var runs: [Run] = []
    private var isOrdered = true
    /// The last of its attempts that has answered, and the epoch in which it has.
    private var answeredBy: (epoch: UInt64, attempt: UInt32) = (0, 0)
    /// By attempt and caller, the last call that has started. Under attempt 0, the last that has answered.
    private var lastCalls: [AttemptID: UInt64] = [:]

    private var world: World { client.world }

    init(_ role: Role, of client: Client) {
        self.role = role
        self.client = client
        let (world, number) = (client.world, client.world.random.below(200))
        behaviour =
            number < 10 ? .raises : number < 16 ? .ignoresStops : number < 17 ? .killsExecutor : .returns
        let short = [Interval](repeating: .microseconds(50), count: client is DirectCaller ? 12 : 2)
        runTime = world.upTo(world.random.element(of: short + [.milliseconds(20), .seconds(3)]))
        super.init(of: client)
        function = ClientFunction(number: actor == nil ? 1 : 2)
        (isIdempotent, hasTimeout) = (world.random.happens(900), world.random.happens(100))
        switch role {
        case .plain: break
        case .pooled(let concurrency):
            options = [Field("mode", .string("asyncio")), Field("concurrency", .unsigned(concurrency))]
        case .actor(let concurrency, let restarts):
            (isIdempotent, hasTimeout) = (restarts > 0, false)
            options = [
                Field("actor", .string("")), Field("concurrency", .unsigned(concurrency)),
                Field("restarts", .unsigned(UInt64(restarts))), Field("actor_yields", .flag(restarts == 0)),
            ]
            isOrdered = world.random.happens(850)
            if !isOrdered { options.append(Field("actor_unordered", .flag(true))) }
        case .call(let actor):
            (isIdempotent, hasTimeout) = (world.random.happens(200), world.random.happens(30))
            options = [Field("actor_call", .string("\(actor.id)"))]
            if world.random.happens(300) { options.append(Field("grace_ms", .unsigned(1_000))) }
        }
        if hasTimeout { options.append(Field("timeout_ms", .unsigned(1_000))) }
    }

    /// That of an idempotent call is only recorded to keep the calls in order.
    override var mayLackDispatch: Bool { !isIdempotent || actor != nil }

    var isActor: Bool { if case .actor = role { true } else { false } }
    var actor: SharedTask? { if case .call(let actor) = role { actor } else { nil } }
    var isDirect: Bool { flags & Submission.isDirect != 0 }
    var isOver: Bool { hasOutcome || client.hasLeft }
    /// Whether somebody has asked for its end, or its client may be gone.
    var isUnwanted: Bool { isCancelled || client.hasLeft || client.wasLost }
    private var hasLostProcess: Bool { runs.contains { !$0.isRunning } }
    private var mayBeOvertaken: Bool { actor?.isOrdered == false && !dependencies.isEmpty }
    var mayBeOver: Bool { mayHaveEnded || isUnwanted }

    /// That of a call may be too large for a direct answer, and also large enough to be an object.
    func makeValue() -> StoredValue {
        guard actor != nil, world.random.happens(150) else { return StoredValue(number: 0) }
        let bytes = [UInt8](repeating: 0, count: world.random.element(of: [2_000, 8_000, 8_000]))
        return StoredValue(codec: .pickle, inline: nil, attachments: [MessagePart(Message(copying: bytes))])
    }

    /// An executor begins with an attempt.
    func begins(_ run: Run) {
        hostOfAttempt[run.id.number] = run.attempt.head.host
        world.expect(isIdempotent || starts == 1, "what is not idempotent starts twice", id)
        world.expect(
            starts == 1 || actor == nil || world.options.faults != .none || actor?.hasLostProcess == true,
            "a call starts twice although nothing has failed", id)
        world.expect(!hasDirectValue, "a call starts again whose caller has its value", id)
        if isActor {
            if starts > 1 { world.count(actor: .actorRestarted) }
            if runs.contains(where: \.isRunning) { world.count(actor: .twoProcessesOfOneActor) }
            // An actor that the store lacks is submitted again, and its attempts are numbered from 1 again.
            lastCalls = lastCalls.filter { $0.key.number != run.id.number }
            runs.append(run)
        }
        guard let actor else { return }
        guard let host = run.attempt.head.host, host.task == actor.id else {
            return world.complain("a call runs outside its actor", id)
        }
        if !dependencies.isEmpty { world.count(actor: .callWaitedForValue) }
        if run.executor?.direct.unannounced != nil, client.welcome?.epoch.rawValue == actor.answeredBy.epoch {
            world.expect(
                host.number >= actor.answeredBy.attempt, "a direct call starts in an earlier attempt", id)
        }
        // A new leader runs a call again whose submission the store lacks.
        if starts > 1, world.epoch > 1 { return }
        if mayBeOvertaken { return }
        world.expect(actor.isNext(id, in: host.number), "the calls of one caller start out of order", id)
    }

    private func isNext(_ call: TaskID, in attempt: UInt32) -> Bool {
        let key = AttemptID(task: TaskID(session: call.session, sequence: 0), number: attempt)
        return lastCalls.updateValue(call.sequence, forKey: key) ?? 0 < call.sequence
    }

    /// The leader of this epoch commits its outcome.
    func ends(_ status: OutcomeStatus, attempt: UInt32?, epoch: UInt64) {
        mayHaveEnded = true
        world.expect(
            status == .value || !hasDirectValue || client.hasLeft || client.wasLost,
            "a call fails whose caller has its value", id)
        guard status == .value, let actor, let host = attempt.flatMap({ hostOfAttempt[$0] }),
            epoch >= actor.answeredBy.epoch
        else { return }
        world.count(actor: .callAnswered)
        if epoch > actor.answeredBy.epoch {
            actor.answeredBy = (epoch, 0)
            actor.lastCalls = actor.lastCalls.filter { $0.key.number != 0 }
        }
        // The scheduler hears of a direct call late. The permit keeps it from starting in an earlier attempt.
        world.expect(
            isDirect || host.number >= actor.answeredBy.attempt, "an actor answers from two places", id)
        actor.answeredBy.attempt = max(actor.answeredBy.attempt, host.number)
        // Later calls do not wait while an object gets its second copy.
        guard case .actor(1, _) = actor.role, madeObjectIn != attempt, !mayBeOvertaken else { return }
        world.expect(actor.isNext(id, in: 0), "the calls of one caller answer out of order", id)
    }

    /// Its client gets the outcome.
    func judge(_ status: OutcomeStatus, _ reason: OutcomeReason) {
        world.expect(!hasOutcome, "a task ends twice", id)
        // The tasks of a lost client may have been ended or dropped.
        if client.wasLost { return }
        switch (status, reason) {
        case (.value, _): break
        case (.cancelled, .clientRequest):
            world.expect(isCancelled, "a task ends as cancelled that nobody has cancelled", id)
            world.expect(
                !(client is DirectCaller) || cancelScope == .evenIfRunning || starts == 0,
                "a call has run and counts as not begun", id)
            world.count(actor: isActor ? .actorKilled : .guestCancelled)
        case (.timedOut, _):
            // The time counts until the worker hears of the end, which a pause of the worker delays.
            world.expect(
                hasTimeout && (runTime > .milliseconds(900) || !client.workload.isAlone),
                "a task times out that is short", id)
            world.count(actor: .guestTimedOut)
        case (_, .dependencyFailed):
            world.expect(
                !dependencies.isEmpty || actor?.mayBeOver == true, "a call fails while its actor lives", id)
            world.expect(
                !isDirect || isIdempotent || starts == 0 || actor?.isUnwanted == true,
                "a lost call counts as not run", id)
            if actor?.mayBeOver == true { world.count(actor: .callOfEndedActor) }
        case (.exception, _): if isActor { world.count(actor: .constructorFailed) }
        case (.lost, _): judgeLoss()
        case (.refused, _), (.cancelled, _): world.complain("a task ends as \(status), \(reason)", id)
        }
    }

    private func judgeLoss() {
        if actor != nil { world.count(actor: .callLost) }
        if case .actor(_, .max) = role, !isCancelled {
            world.complain("an actor with restarts left is lost", id)
        }
        guard case .pooled = role, isIdempotent, !isCancelled else { return }
        if behaviour == .killsExecutor { return world.count(actor: .poisonBlamed) }
        // Faults may hit one task again and again.
        world.expect(world.options.faults != .none, "a guest is lost for what its neighbour has done", id)
    }
}
