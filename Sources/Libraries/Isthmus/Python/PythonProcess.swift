import Synchronization
import TaskModel
import Wire

/// The actor behind an interpreter. It is never restarted, so a handle cannot meet another object.
final class PythonProcess: Sendable {
    private struct Closure {
        let body: PythonFunction.Body
        /// Whether this program still has the function. Python then keeps it too, even for a weak reference.
        var isHeld = true
    }

    private struct State {
        var end: IsthmusError?
        /// Faster than a look at `end`, which is large.
        var hasEnded = false
        /// Objects without a handle, which the next request takes along.
        var released: [Int] = []
        var closures: [Int: Closure] = [:]
        var isTidying = false
        /// Whether Python may have dropped a closure or got work for its event loop since it was last asked.
        var mayHaveChanged = false
        /// Ends the pause before it is asked.
        var alarm = Promise<Void>()
        /// The requests since the last pause began, and for how much longer they may stand in for asking.
        var requests = 0
        var quietFor = Duration.zero
        /// The reading of `patience` since which coroutines stand still.
        var pausedSince: Duration?
    }

    let lease: SessionLease
    private let call: CheckedCall
    let holds = PythonHolds()
    let calls = PythonOpenCalls()
    private let patience = PythonPatience()
    /// Whether any call is known to have had a coroutine.
    let hasAwaited = Atomic(false)
    let lookups = UnsentLookups()
    private let endpoint: ServiceEndpoint
    private let output: PythonOutput
    private let host: TaskHandle
    private let numbers = Atomic(PythonReference.firstFree)
    private let state = ClientMutex(State())

    private static let entry = TaskFunction.python("isthmus_bridge.executors.objects.entry:request")

    init(_ lease: SessionLease, _ options: TaskOptions) async throws {
        if let problem = options.problem { throw IsthmusError.invalidOptions(problem) }
        guard options.retries.count == 0, options.concurrency ?? 1 == 1, options.mode == .process,
            options.result == .neutral, options.replicas == nil
        else {
            throw IsthmusError.invalidOptions(
                "an interpreter runs each call once, one at a time, and keeps the result, so it has no "
                    + "retries, concurrency, mode, result or replicas: use several interpreters, or tasks")
        }
        guard !lease.session.isDetached else {
            throw IsthmusError.invalidOptions(
                "handles end with this program, so a detached client has no interpreter: use an ordinary one")
        }
        let constructor = TaskFunction.python("isthmus_bridge.executors.objects.entry:PythonInterpreter")
        let actor = ActorOptions(
            resources: options.resources, placement: options.placement, grace: options.grace)
        var ofHost = try actor.ofHost(ActorAbout(constructor, repeatsCalls: false), in: lease.session)
        (ofHost.name, ofHost.priority) = (options.name ?? ofHost.name, options.priority)
        ofHost.isOfInterpreter = true
        var encoder = CallEncoder(constructor)
        try encoder.append(Limits.pythonOutputBytesMax)
        host = try await lease.submitHost(constructor, try encoder.finish(), ofHost)
        var ofCalls = TaskOptions(
            timeout: options.timeout, deadline: options.deadline, grace: options.grace, isIdempotent: false,
            priority: options.priority, name: ofHost.name)
        ofCalls.role = .call(actor: host.entry.id.description)
        ofCalls.isOfInterpreter = true
        endpoint = ServiceEndpoint(lease.session, "actors", host.entry.id.description, isOfTasks: false)
        output = PythonOutput(endpoint)
        (self.lease, call) = (lease, try CheckedCall(Self.entry, ofCalls))
        let living: @Sendable () -> PythonProcess? = { [weak self] in self }
        lease.interpreters.withLock { $0[host.entry.id] = living }
    }

    deinit {
        // The state and the calls have closures and errors of the user's.
        let last = state.withLock { exchange(&$0, with: State()) }
        outsideLocks { [lease, endpoint, calls, task = host.entry.id] in
            lease.interpreters.withLock { $0[task] = nil }
            if !last.hasEnded { PythonProcess.kill(at: endpoint) }
            withExtendedLifetime(calls) {}
        }
    }

    func kill() {
        guard end == nil else { return }
        ended(with: .closed)
        Self.kill(at: endpoint)
    }

    private static func kill(at endpoint: ServiceEndpoint) {
        // It fails only without a session, with which the actor has ended too.
        _ = try? endpoint.post("kill", [:], kind: .awaited) { _ in }
    }

    private var id: String { host.entry.id.description }

    /// The error of all further calls; nil while the process is not known to have ended.
    var end: IsthmusError? { state.withLock { $0.end } }

    var hasEnded: Bool { state.withLock { $0.hasEnded } }
    var callOptions: TaskOptions { call.options }

    func nextNumber(count: Int = 1) -> Int { numbers.add(count, ordering: .relaxed).oldValue }

    /// Waits for the present calls, and frees the dropped objects, which may have something to write or to
    /// say.
    func drain() async {
        await calls.awaitEnd()
        guard state.withLock({ $0.isTidying }) else { return }
        var request = PythonRequest(self, verb: "same", .isUrgent)
        // nil always encodes. If the request fails, the objects are freed at the end of the process.
        try? await request.add([nil])
        _ = try? await PythonCall.run(request)
    }

    func close() async {
        let waits = calls.isEmpty && lease.session.awaitAgain(host.entry)
        ended("it was closed")
        // It fails only without a session, with which the actor has ended too.
        let wasAlive = (try? await endpoint.call("kill").value) == .bool(true)
        guard waits, wasAlive else { return lease.session.stopAwaiting(host.entry.id) }
        // Its task ends when the process has exited, so its files are whole then.
        let exit = Waiter<TaskEnd>()
        host.entry.wait(exit)
        _ = await exit.value
        await lease.session.forwarder.printed()
    }

    @discardableResult private func ended(_ reason: String) -> IsthmusError {
        let detail =
            "task \(id) has ended, and its objects with it. Make them again: the interpreter starts another "
            + "process when it is used. The reason: \(reason)"
        let failure = TaskFailure(
            task: id, function: "Python interpreter", attempt: 0, worker: "", detail: detail, output: "")
        return ended(with: .lost(failure))
    }

    @discardableResult private func ended(with error: IsthmusError) -> IsthmusError {
        // The closures are dropped outside the lock, because they may hold handles.
        let before = state.withLock { exchange(&$0, with: State(end: $0.end ?? error, hasEnded: true)) }
        holds.change()
        calls.wake()
        return before.end ?? error
    }

    /// Runs one task.
    nonisolated(nonsending) func send(_ request: PythonRequest, number: Int) async throws -> PythonReply {
        let released = try state.withLock { state in
            if state.hasEnded, let end = state.end { throw end }
            state.requests += 1
            return exchange(&state.released, with: [])
        }
        let isUpkeep = request.isUpkeep
        if !isUpkeep { holds.runningRequests.add(1, ordering: .relaxed) }
        defer {
            if !isUpkeep { holds.runningRequests.subtract(1, ordering: .relaxed) }
            if !isUpkeep, !request.flags.contains(.isAnswer) || !request.isCleanup { release([]) }
            withExtendedLifetime(request) {}
        }
        var taken: [UnsentLookups.Entry] = []
        do {
            let task: TaskHandle
            do {
                // Other requests take them along too until this one has its place in the order.
                let all = lookups.all(and: request.lookups)
                task = try await lease.session.submit(
                    request.isCleanup ? cleanup(isUpkeep: request.isUpkeep) : call,
                    try request.encoding(number: number, released: released, lookups: all),
                    dependencies: request.tasks, lease: lease)
                if !all.isEmpty { lookups.remove(all.lazy.map { $0.number }) }
                taken = all.map(UnsentLookups.Entry.init)
            }
            let end = await output.value(of: task)
            switch end {
            case .outcome(let outcome):
                let reply = try PythonReply(outcome, task.entry, self, number: number)
                if reply.kind == .later { lookups.add(taken) }
                return reply
            case .failed(let error): throw error
            case .interrupted: throw CancellationError()
            }
        } catch {
            lookups.add(taken)
            throw noting(error, released)
        }
    }

    private func cleanup(isUpkeep: Bool) throws(IsthmusError) -> CheckedCall {
        var options = call.options
        options.deadline = nil
        if isUpkeep { options.timeout? += Limits.pythonPollPauseMax }
        return try CheckedCall(Self.entry, options)
    }

    private func noting(_ error: any Error, _ released: [Int]) -> any Error {
        switch error as? IsthmusError {
        case .dependencyFailed(let failure, let cause)? where cause.taskFailure?.task == id:
            // `end` says that a call has not begun, so that it may be made again in another process.
            let end = ended("\(cause)")
            return failure.mayHaveBegun && end != .closed ? IsthmusError.lost(failure) : end
        case .executorCrashed?, .memoryLimit?, .workerLost?: ended("\(error)")
        case .python(let exception)? where exception.task.detail.isEmpty: break
        // The task may not have run. Releasing twice does no harm.
        default: release(released)
        }
        return error
    }
}

// MARK: Freeing objects and closures, and running the event loop

extension PythonProcess {
    /// Keeps the body of a function until neither language refers to it.
    func keep(_ function: PythonFunction) {
        let number = function.number
        let isNew = state.withLock {
            $0.end == nil && $0.closures.updateValue(Closure(body: function.body), forKey: number) == nil
        }
        guard isNew else { return }
        let freed: @Sendable () -> Void = { [weak self] in
            self?.state.withLock { $0.closures[number]?.isHeld = false }
            self?.release([])
        }
        function.whenFreed.withLock { $0.append(freed) }
    }

    var hasClosures: Bool { state.withLock { !$0.closures.isEmpty } }

    func closure(_ number: Int) -> PythonFunction.Body? { state.withLock { $0.closures[number] }?.body }

    /// Frees objects with the next request, or soon. Python is then also asked which closures it still has.
    func release(_ numbers: [Int]) {
        let begins = state.withLock { state in
            guard !state.hasEnded else { return false }
            for number in numbers { state.released.append(number) }
            state.mayHaveChanged = true
            return !exchange(&state.isTidying, with: true)
        }
        guard begins else { return }
        Task.detached { [weak self] in
            var pause: Duration? = Limits.pythonReleaseDelay
            while let current = pause {
                let alarm = self?.state.withLock { $0.alarm }
                await alarm?.wait(within: current)
                pause = await self?.tidy(after: current)
            }
        }
    }

    /// A call waits for its coroutine, so the next pause is left out.
    func runEventLoop() {
        hasAwaited.store(true, ordering: .relaxed)
        release([])
        state.withLock { $0.alarm }.resolve(.success(()))
    }

    private struct Tidied: Decodable {
        let dropped: [Int]
        /// Whether Python has threads that could call a closure, and whether one has just done so.
        let threads: Bool
        let served: Bool
        /// The calls whose coroutines have ended.
        let ended: [Int]
        let loop: EventLoop
        let awaits: Bool
        /// Whether a lock was released that Swift had taken with `acquire()`.
        let unlocked: Bool
    }

    private enum EventLoop: String, Decodable {
        case idle, busy
        /// It has made way for other requests, or waits for a closure.
        case interrupted, blocked
        /// It stands still, because a Swift task has the interpreter to itself.
        case paused
    }

    /// Ends the calls whose coroutines have stood still for too long. A deadline ends them by itself.
    private func limitPause(of loop: EventLoop) {
        let earlier = state.withLock { exchange(&$0.pausedSince, with: nil) }
        guard loop == .paused, callOptions.deadline == nil, calls.areWaiting else { return }
        let since = earlier ?? patience.mark
        if patience.isExhausted(since: since, by: holds) {
            return calls.wake(with: .failure(PythonHolds.failure))
        }
        state.withLock { $0.pausedSince = since }
    }

    /// Returns the pause before the next time; nil if nothing is left to do.
    private func tidy(after pause: Duration) async -> Duration? {
        // A loop of short calls takes the releases along, and each request beside it would end its direct
        // calls.
        let isPutOff = state.withLock { state in
            state.quietFor -= Limits.pythonReleaseDelay
            return exchange(&state.requests, with: 0) >= Limits.pythonBusyRequestsMin
                && state.quietFor > .zero
                && !state.alarm.isDone
        }
        if isPutOff { return Limits.pythonReleaseDelay }
        let idle = state.withLock { state -> [Int]? in
            state.isTidying = exchange(&state.mayHaveChanged, with: false) || !state.released.isEmpty
            guard state.isTidying else { return nil }
            state.alarm = Promise()
            return state.closures.compactMap { $1.isHeld ? nil : $0 }
        }
        guard let idle else { return nil }
        var request = PythonRequest(self, verb: "tidy", [.wantsValue, .isUrgent])
        request.isCleanup = true
        do {
            try await request.add([idle, Limits.pythonPollPauseMax / .seconds(1)])
            let tidied: Tidied = try await PythonCall.run(request).value()
            if tidied.awaits { hasAwaited.store(true, ordering: .relaxed) }
            calls.wake(tidied.ended)
            if tidied.unlocked { holds.change() }
            limitPause(of: tidied.loop)
            // Returned, so that they are dropped outside the lock.
            _ = state.withLock { state -> [Closure] in
                let isQuiet = !tidied.threads && !tidied.served && tidied.loop == .idle
                if !isQuiet { state.mayHaveChanged = true }
                state.quietFor = isQuiet ? Limits.pythonPollPauseMax : .zero
                return tidied.dropped.compactMap { state.closures.removeValue(forKey: $0) }
            }
            if tidied.served || tidied.loop == .busy { return .zero }
            if tidied.loop == .interrupted, calls.areWaiting { return .zero }
            let longer = min(max(pause * 2, Limits.pythonReleaseDelay), Limits.pythonPollPauseMax)
            return tidied.threads && tidied.loop == .idle ? longer : Limits.pythonReleaseDelay
        } catch {
            // `cancelAll` means the calls that wait, too.
            if case IsthmusError.cancelled = error { calls.wake(with: .failure(error)) } else { calls.wake() }
            state.withLock { $0.mayHaveChanged = $0.end == nil }
            let isLost = lease.session.isOver || lease.session.id != host.entry.id.session
            return isLost ? nil : Limits.pythonPollPauseMax
        }
    }
}
