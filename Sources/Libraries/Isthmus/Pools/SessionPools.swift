import Posix
import TaskModel
import Wire

/// The pools of a session that have calls. Their calls count as its unfinished tasks.
struct SessionPools {
    fileprivate(set) var busy: [ObjectIdentifier: PoolDispatcher] = [:]
    fileprivate(set) var openCalls = 0
    /// The tasks that wait for answers of pools. They count among the open calls.
    fileprivate var deferred: [TaskID: DeferredTask] = [:]
    /// The unfinished probes, for which nobody has to wait.
    var probes = 0
    fileprivate var due = Instant.distantFuture
    fileprivate var lastTended = Instant.origin
    /// While the loop tends them, it need not be woken.
    fileprivate var isTending = false
}

extension ClientSession {
    /// Takes the credit for a call, and suspends first if there is none.
    nonisolated(nonsending) func admit(
        poolCall call: CheckedCall, _ arguments: NeutralEncoding, _ dependencies: [TaskHandle]
    ) async throws -> (envelope: [UInt8], bytes: Int) {
        let admitted = try await admit(call, arguments, dependencies: dependencies, isValue: false)
        state.withLock { $0.pools.openCalls += 1 }
        return admitted
    }

    func poolCallEnded(bytes: Int) {
        let drained = state.withLock { state in
            state.credit.giveBack(bytes)
            state.pools.openCalls -= 1
            return state.takeDrained()
        }
        for waiter in drained { waiter.give(()) }
    }

    /// Submits a task without waiting. Its calls hold credit that the scheduler does not count.
    func post(
        forPool call: CheckedCall, _ arguments: NeutralEncoding, after envelope: [UInt8],
        _ dependencies: [TaskHandle], isBatch: Bool = false, _ observer: @escaping TaskEntry.Observer
    ) throws(IsthmusError) -> (entry: TaskEntry, unwritten: DirectMessage?) {
        let counted = min(envelope.count + arguments.count, Limits.countedPayloadBytesMax)
        state.withLock { $0.credit.overdraw(counted) }
        return try post(
            call, OutgoingPayload(arguments, after: envelope, isLocal: isLocal), counted: counted,
            dependencies.map { $0.entry.id }, isValue: false, parent: nil, observer: observer,
            directLimits: isBatch ? .batch : .call)
    }

    /// Submits an ordinary task on behalf of a call that holds credit. This neither waits for further credit,
    /// which such calls may all hold, nor fails while the client is closing.
    func post(
        overdrawing call: CheckedCall, _ arguments: NeutralEncoding, after envelope: [UInt8] = [],
        _ dependencies: [TaskHandle] = [], isValue: Bool = false, lease: SessionLease
    ) throws(IsthmusError) -> TaskHandle {
        let counted = min(envelope.count + arguments.count, Limits.countedPayloadBytesMax)
        state.withLock { $0.credit.overdraw(counted) }
        // Their values must not be released before the scheduler knows that this task needs them.
        defer { withExtendedLifetime(dependencies) {} }
        let (entry, _) = try post(
            call, OutgoingPayload(arguments, after: envelope, isLocal: isLocal), counted: counted,
            dependencies.map { $0.entry.id }, isValue: isValue)
        return TaskHandle(entry: entry, session: self, lease: lease)
    }

    func remember(_ task: DeferredTask) { state.withLock { $0.pools.deferred[task.entry.id] = task } }
    func forget(_ task: DeferredTask) { state.withLock { $0.pools.deferred[task.entry.id] = nil } }
    var deferredTasks: [DeferredTask] { state.withLock { Array($0.pools.deferred.values) } }

    /// False only for a task that is unfinished, and whose start was not reported.
    func hasStarted(_ task: TaskID) -> Bool {
        state.withLock { $0.entries[task.sequence]?.isStarted ?? true }
    }

    func hasLost(_ task: TaskID) -> Bool { isOver || id != task.session }

    var busyPools: [PoolDispatcher] { state.withLock { Array($0.pools.busy.values) } }

    // MARK: Timers

    func tend(_ pool: PoolDispatcher, at time: Instant) {
        let mustWake = state.withLock { state in
            if case .over = state.phase { return false }
            state.pools.busy[ObjectIdentifier(pool)] = pool
            guard time < state.pools.due else { return false }
            state.pools.due = time
            return !state.pools.isTending && state.mustWake()
        }
        if mustWake { wake.signal() }
    }

    func stopTending(_ pool: PoolDispatcher) {
        state.withLock { $0.pools.busy[ObjectIdentifier(pool)] = nil }
    }

    /// The loop calls it in each turn. Returns when the next one has to be.
    func tendPools(now: Instant) -> Instant {
        let (pools, due) = state.withLock { state -> ([PoolDispatcher], Instant) in
            let isWorthwhile =
                now >= state.pools.due || now - state.pools.lastTended >= Limits.directReportDelay
            if state.pools.busy.isEmpty { return ([], .distantFuture) }
            guard isWorthwhile else { return ([], state.pools.due) }
            (state.pools.due, state.pools.lastTended, state.pools.isTending) = (.distantFuture, now, true)
            return (Array(state.pools.busy.values), .distantFuture)
        }
        if pools.isEmpty { return due }
        for pool in pools { pool.tend() }
        return state.withLock { state in
            state.pools.isTending = false
            return state.pools.due
        }
    }

    /// Fails the calls that wait. It comes before the tasks fail, whose actors would otherwise get these.
    func failPools(_ error: IsthmusError) {
        for pool in busyPools { pool.fail(error) }
        state.withLock { state in
            if case .over = state.phase { (state.pools.busy, state.pools.due) = ([:], .distantFuture) }
        }
    }
}
