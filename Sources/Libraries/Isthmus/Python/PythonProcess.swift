import Synchronization
import TaskModel
import Wire

/// The actor behind an interpreter. It is never restarted, so a handle cannot meet another object.
final class PythonProcess: Sendable {
    private struct Closure {
        let function: PythonFunction
        /// How many requests have ever contained it, and how many of these have ended.
        var begun = 0
        var ended = 0
    }

    private struct State {
        var end: IsthmusError?
        /// Objects without a handle, which the next request takes along.
        var released: [Int] = []
        var closures: [Int: Closure] = [:]
        var isTidying = false
        /// Whether Python may have dropped a closure since it was last asked.
        var mayHaveDropped = false
    }

    let lease: SessionLease
    let callOptions: TaskOptions
    let turns = PythonTurns()
    private let host: TaskHandle
    private let numbers = Atomic(PythonReference.firstFree)
    private let state = Mutex(State())

    private static let entry = TaskFunction.python("isthmus_bridge.objects.entry:call")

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
        let constructor = TaskFunction.python("isthmus_bridge.objects.entry:PythonInterpreter")
        let actor = ActorOptions(
            resources: options.resources, placement: options.placement, grace: options.grace)
        var ofHost = try actor.ofHost(ActorAbout(constructor, repeatsCalls: false), in: lease.session)
        (ofHost.name, ofHost.priority) = (options.name ?? ofHost.name, options.priority)
        var encoder = CallEncoder(constructor)
        host = try await lease.submitHost(constructor, try encoder.finish(), ofHost)
        var ofCalls = TaskOptions(
            timeout: options.timeout, deadline: options.deadline, grace: options.grace, isIdempotent: false,
            priority: options.priority, name: ofHost.name)
        ofCalls.role = .call(actor: host.entry.id.description)
        (self.lease, callOptions) = (lease, ofCalls)
        let end: @Sendable () -> Void = { [weak self] in self?.kill() }
        lease.interpreters.withLock { $0[host.entry.id] = end }
    }

    deinit {
        lease.interpreters.withLock { $0[host.entry.id] = nil }
        kill()
    }

    private func kill() {
        guard end == nil else { return }
        ended(with: .closed)
        _ = try? endpoint.post("kill", [:], kind: .awaited) { _ in }
    }

    private var id: String { host.entry.id.description }
    private var endpoint: ServiceEndpoint { ServiceEndpoint(lease.session, "actors", id, isOfTasks: false) }

    /// The error of all further calls; nil while the process is not known to have ended.
    var end: IsthmusError? { state.withLock { $0.end } }

    func nextNumber() -> Int { numbers.add(1, ordering: .relaxed).oldValue }

    func close() async {
        ended("it was closed")
        // It fails only without a session, with which the actor has ended too.
        _ = try? await endpoint.call("kill")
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
        let before = state.withLock { exchange(&$0, with: State(end: $0.end ?? error)) }
        turns.change()
        return before.end ?? error
    }

    /// Runs one task.
    nonisolated(nonsending) func send(_ request: PythonRequest, number: Int) async throws -> PythonReply {
        let released = try state.withLock { state in
            if let end = state.end { throw end }
            return exchange(&state.released, with: [])
        }
        defer {
            if !request.isCleanup { release([]) }
            withExtendedLifetime(request) {}
        }
        var options = callOptions
        if request.isCleanup { options.deadline = nil }
        do {
            let task = try await lease.session.submit(
                Self.entry, options, try request.encoding(number: number, released: released),
                dependencies: request.tasks, lease: lease)
            switch await task.value() {
            case .outcome(let outcome): return try PythonReply(outcome, task.entry, self, number: number)
            case .failed(let error): throw error
            case .interrupted: throw CancellationError()
            }
        } catch {
            throw noting(error, released)
        }
    }

    private func noting(_ error: any Error, _ released: [Int]) -> any Error {
        switch error as? IsthmusError {
        case .dependencyFailed(_, let cause)? where cause.taskFailure?.task == id: return ended("\(cause)")
        case .executorCrashed?, .memoryLimit?, .workerLost?: ended("\(error)")
        case .python(let exception)? where exception.task.detail.isEmpty: break
        // The task may not have run. Releasing twice does no harm.
        default: release(released)
        }
        return error
    }
}

// MARK: Freeing objects and closures

extension PythonProcess {
    /// Keeps a closure known while a request contains it, although Python may not have it yet.
    final class ClosureUse: Sendable {
        private let number: Int
        private let process: PythonProcess

        init(_ function: PythonFunction, _ process: PythonProcess) {
            (number, self.process) = (function.number, process)
            process.state.withLock { state in
                if state.end == nil {
                    state.closures[number, default: Closure(function: function)].begun += 1
                }
            }
        }

        deinit {
            process.state.withLock { state in
                if let index = state.closures.index(forKey: number) {
                    state.closures.values[index].ended += 1
                }
            }
            process.release([])
        }
    }

    var hasClosures: Bool { state.withLock { !$0.closures.isEmpty } }

    func closure(_ number: Int) -> PythonFunction? { state.withLock { $0.closures[number]?.function } }

    /// Frees objects with the next request, or soon. Python is then also asked which closures it still has.
    func release(_ numbers: [Int]) {
        let begins = state.withLock { state in
            guard state.end == nil, !numbers.isEmpty || !state.closures.isEmpty else { return false }
            state.released += numbers
            state.mayHaveDropped = !state.closures.isEmpty
            return !exchange(&state.isTidying, with: true)
        }
        guard begins else { return }
        Task.detached { [weak self] in
            var pause: Duration? = Limits.pythonReleaseDelay
            while let current = pause {
                try? await Task.sleep(for: current)
                pause = await self?.tidy(after: current)
            }
        }
    }

    private struct Tidied: Decodable {
        let dropped: [Int]
        /// Whether Python has threads that could call a closure, and whether one has just done so.
        let threads: Bool
        let served: Bool
    }

    /// Returns the pause before the next time; nil if nothing is left to do.
    private func tidy(after pause: Duration) async -> Duration? {
        let idle = state.withLock { state -> [Int: Int]? in
            state.isTidying = exchange(&state.mayHaveDropped, with: false) || !state.released.isEmpty
            guard state.isTidying else { return nil }
            return state.closures.compactMapValues { $0.begun == $0.ended ? $0.begun : nil }
        }
        guard let idle else { return nil }
        var request = PythonRequest(self, verb: "tidy", [.wantsValue, .isNested])
        request.isCleanup = true
        do {
            try await request.add([Array(idle.keys)])
            let tidied: Tidied = try await PythonCall.run(request).value()
            // Returned, so that they are dropped outside the lock.
            _ = state.withLock { state -> [Closure] in
                if tidied.threads || tidied.served { state.mayHaveDropped = true }
                let unused = tidied.dropped.filter { state.closures[$0]?.begun == idle[$0] }
                return unused.compactMap { state.closures.removeValue(forKey: $0) }
            }
            if tidied.served { return .zero }
            let longer = min(max(pause * 2, Limits.pythonReleaseDelay), Limits.pythonPollPauseMax)
            return tidied.threads ? longer : Limits.pythonReleaseDelay
        } catch {
            let isLost = lease.session.isOver || lease.session.id != host.entry.id.session
            return isLost ? nil : Limits.pythonPollPauseMax
        }
    }
}
