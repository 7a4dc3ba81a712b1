import Dispatch
import ExecutorRuntime
import MetricReports
import Posix
import Synchronization
import TaskModel
import Wire

/// Runs the functions of a `TaskRegistry` for a worker, one at a time unless they are guests of a host. Each
/// call has its own Swift task, which is cancelled when the worker asks to stop it.
final class SwiftExecutor: Sendable {
    private struct Running {
        let attempt: AttemptID
        let task: Task<Void, Never>
        let job: JobRun?
    }

    private struct State {
        var running: Running?
        /// The last attempt that the worker asked to stop. The request may arrive before the Swift task
        /// exists.
        var stopped: AttemptID?
    }

    struct FunctionKey: Hashable {
        let session: SessionID
        let function: UInt32
    }

    /// A function that a session has defined.
    struct Definition {
        let name: String
        /// Whether the function is called once per row of its argument.
        let isChunked: Bool
        var caching: ResultCaching?
        /// Whether its outcomes say that the executable has been replaced.
        var checksBuild = false
        var isOfJobs = false
    }

    /// What the worker has told this executor about sessions and devices.
    struct Known {
        var definitions: [FunctionKey: Definition] = [:]
        /// The Python functions of setups, which are only passed on to nested clients.
        var pythonFunctions: [FunctionKey: ReceivedFunction] = [:]
        /// Sessions whose initializer threw, with the error text.
        var broken: [SessionID: String] = [:]
        /// The name and the arguments of each session's initializer, which count for cached results.
        var initializers: [SessionID: NeutralValue] = [:]
        var devices: [String] = []
        /// While it lives, every attempt is a call of it.
        var actor: (any HostedActor)?
        var actorAttempt: AttemptID?
    }

    /// An attempt whose function was found, and whose arguments were read.
    struct Call: Sendable {
        let name: String
        let function: TaskRegistry.Function
        let isChunked: Bool
        let arguments: CallArguments
        let actor: (any HostedActor)?
        let cached: CachedCall?
        let checksBuild: Bool
        let arrival: Arrival?
        let job: JobRun?

        /// For the outcome, once the call has ended.
        var detail: String? { checksBuild ? ReplacedBuild.warning : cached?.detail }

        /// - Parameter entered: see `HostedActor.call`.
        func run(entered: @Sendable () -> Void = {}) async throws -> NeutralValue {
            guard let arrival else { return try await call(entered) }
            var failedChunk: NeutralValue?
            do {
                return try await TaskHooks.run(arrival) {
                    let value = try await call(entered)
                    guard isChunked, let failure = ChunkedCall.FailedElement(in: value) else { return value }
                    failedChunk = value
                    throw failure
                }
            } catch {
                guard let failedChunk else { throw error }
                return failedChunk
            }
        }

        private func call(_ entered: @Sendable () -> Void) async throws -> NeutralValue {
            if let cached { return try await cached.run(arguments, isChunked: isChunked) }
            if let actor { return try await actor.call(arguments, entered: entered) }
            if isChunked { return try await ChunkedCall(function).run(arguments.positional) }
            return try await function.call(arguments)
        }
    }

    enum Preparation {
        case ready(Call)
        case failed(Ending)
    }

    let registry: TaskRegistry
    let channel: ExecutorChannel
    /// Whether a job has given up this process. It has to end, because the function of the job still holds
    /// whatever it has acquired.
    let isGivenUp = Atomic(false)
    private let state = ClientMutex(State())
    private let executable: String

    init(_ registry: TaskRegistry, channel: ExecutorChannel) {
        self.registry = registry
        self.channel = channel
        executable = (try? executablePath()) ?? CommandLine.arguments[0]
    }

    /// Serves the worker until it asks for shutdown. Blocks.
    func run() throws(ExecutorError) {
        _ = try channel.greeting()
        channel.onStop { [self] attempt, reason in cancel(attempt, reason) }
        channel.ready([
            Field("kind", .string("swift")), Field("executable", .string(executable)),
            Field("functions", .string(registry.functions.names.sorted().joined(separator: "\n"))),
        ])
        MetricReporter.shared.open(for: self, isPreferred: true, channel.report(metrics:))
        defer { MetricReporter.shared.close(for: self) }
        var known = Known()
        while true {
            switch channel.next() {
            case .attempt(let attempt) where attempt.assignment.mode.isHost:
                guard host(attempt, &known) else { return }
            case .attempt(let attempt): finish(ending(of: attempt, known))
            case .hostEnds: endHost(&known)
            case .shutdown(let isReplaced):
                if isReplaced { ClientsOfTasks.shutDown() }
                return
            case let other: learn(other, &known)
            }
            if isGivenUp.load(ordering: .acquiring) { leave() }
        }
    }

    /// The worker starts another executor. Exit handlers could wait for the function that never returns.
    private func leave() -> Never {
        MetricReporter.shared.close(for: self)
        channel.fail("planned: a job has given up its process")
        exitAtOnce(0)
    }

    /// Takes note of work that is no attempt.
    func learn(_ work: Work, _ known: inout Known) {
        switch work {
        case .function(let function):
            let key = FunctionKey(session: function.session, function: function.function)
            known.pythonFunctions[key] = function.kind == .python ? function : nil
            known.definitions[key] = definition(of: function)
            known.definitions[key]?.isOfJobs = function.record.flags & Record.isOfJobs != 0
        case .setup(let setup):
            let key = FunctionKey(session: setup.session, function: setup.function)
            if let function = known.pythonFunctions[key] {
                return InheritedCode.take(setup, calling: function)
            }
            guard let name = known.definitions[key]?.name else { return }
            if let problem = problem(of: setup, name, &known) { known.broken[setup.session] = problem }
        case .forgetSession(let session):
            known.definitions = known.definitions.filter { $0.key.session != session }
            known.pythonFunctions = known.pythonFunctions.filter { $0.key.session != session }
            known.broken[session] = nil
            known.initializers[session] = nil
            InheritedCode.forget(session)
        case .forgetFunction(let session, let function):
            known.definitions[FunctionKey(session: session, function: function)] = nil
        case .devices(let list):
            known.devices = list.split(separator: ",").map(String.init)
            // Written only if it changes, which is once per process: other threads may read the
            // environment.
            for name in ["CUDA_VISIBLE_DEVICES", "HIP_VISIBLE_DEVICES"]
            where environmentVariable(name) != list {
                setEnvironmentVariable(name, list)
            }
        case .attempt, .hostEnds, .shutdown: preconditionFailure("the caller handles these")
        }
    }

    func finish(_ ending: Ending) {
        switch ending {
        case .outcome(let outcome): channel.finish(outcome)
        case .shared(let segment, let detail): channel.finish(.neutral, value: segment, detail: detail)
        }
    }

    private func definition(of function: ReceivedFunction) -> Definition? {
        let bytes = function.record.bytes(of: function.definition)
        guard function.kind == .swift, let value = try? NeutralValue(decoding: bytes) else { return nil }
        if let name = value.string { return Definition(name: name, isChunked: false) }
        return try? value["name"]?.string.map {
            Definition(
                name: $0, isChunked: value["chunks"] == .bool(true),
                caching: try value["cache"]?.decoded(as: ResultCaching.self),
                checksBuild: value["check_build"] == .bool(true))
        }
    }

    private func ending(of attempt: ReceivedAttempt, _ known: Known) -> Ending {
        switch prepare(attempt, known) {
        case .failed(let ending): return ending
        case .ready(let call):
            let context = TaskContext(
                devices: known.devices, attemptID: attempt.attempt, actor: known.actorAttempt, job: call.job)
            let result = perform(context) { try await call.run() }
            BufferedOutput.flush()
            let stopped = channel.takeStop()
            if let job = call.job, job.left.isDone { return giveUp(for: job) }
            return Self.ending(result, stopped: stopped, isChunked: call.isChunked).noting(call.detail)
        }
    }

    /// The ending of a job that gives up the process. The service ignores its value.
    func giveUp(for job: JobRun) -> Ending {
        job.end()
        isGivenUp.store(true, ordering: .releasing)
        return Self.ending(.success(.null), stopped: nil, isChunked: false)
    }

    func prepare(_ attempt: ReceivedAttempt, _ known: Known) -> Preparation {
        let session = attempt.attempt.task.session
        if let problem = known.broken[session] {
            return .failed(.outcome(.init(.lost, .initializerFailed, detail: problem)))
        }
        let key = FunctionKey(session: session, function: attempt.assignment.function)
        let definition = known.definitions[key]
        guard let definition, let function = registry.functions[definition.name] else {
            let offered = registry.functions.names.sorted().joined(separator: ", ")
            return .failed(
                Self.failure(
                    "FunctionNotFound", .functionNotLoadable,
                    "no Swift function \"\(definition?.name ?? "")\" is registered in \(executable); "
                        + "it has: " + offered))
        }
        guard attempt.record.missing == 0 else {
            return .failed(
                Self.failure(
                    "OutOfMemory", .argumentsNotLoadable,
                    "\(definition.name): there is no memory in this executor for \(attempt.record.missing) "
                        + "bytes of arguments"))
        }
        let arguments: CallArguments
        var decoder = CallDecoder(attempt)
        do {
            arguments = try decoder.arguments()
        } catch {
            return .failed(
                Self.failure(
                    "ArgumentsNotDecodable", .argumentsNotLoadable, "\(definition.name): \(error)"))
        }
        return .ready(
            Call(
                name: definition.name, function: function, isChunked: definition.isChunked,
                arguments: arguments,
                actor: known.actor,
                cached: definition.caching.map {
                    CachedCall(
                        function, $0, initializer: known.initializers[session] ?? .null,
                        headers: decoder.envelope?.keyedHeaders ?? [])
                },
                checksBuild: definition.checksBuild,
                arrival: decoder.envelope?.arrival(
                    at: definition.name, task: attempt.attempt.task.description,
                    attempt: Int(attempt.attempt.number)),
                job: definition.isOfJobs
                    ? JobRun(attempt.attempt, headers: decoder.envelope?.headers ?? [:]) : nil))
    }

    /// Runs an initializer. If it fails, returns the error text for the tasks of its session.
    private func problem(of setup: ReceivedSetup, _ name: String, _ known: inout Known) -> String? {
        let opening = "the initializer \(name) of the session failed: "
        guard let function = registry.functions[name] else {
            return opening + "no Swift function of this name is registered in \(executable)"
        }
        let arguments: CallArguments
        do {
            var decoder = CallDecoder(setup)
            arguments = try decoder.arguments()
        } catch {
            return opening + "\(error)"
        }
        let keywords = arguments.keywords.map { NeutralPair(.string($0.name), $0.value) }
        let call = NeutralValue.array([.string(name), .map(keywords)] + arguments.positional)
        // The sessions of nested tasks have the initializer of their parent, and a process runs it only once.
        let twin = known.initializers.first { $0.value == call }?.key
        known.initializers[setup.session] = call
        InheritedCode.keep(initializer: name, setup)
        if let twin { return known.broken[twin] }
        let result = perform(nil) { try await function.call(arguments) }
        // Output of an initializer belongs to no task, so it is attributed to the next one.
        BufferedOutput.flush()
        guard case .failure(let error) = result else { return nil }
        switch error {
        case CallFailure.argumentsNotDecodable(let text), CallFailure.resultNotEncodable(let text):
            return opening + text
        default: return opening + "\(type(of: error)): \(error)"
        }
    }

    /// Runs the function in a Swift task, so that it can be cancelled and may be `async`. Blocks until it
    /// has ended. `context` is nil for an initializer, which belongs to no task.
    func perform<Value: Sendable>(
        _ context: TaskContext?, _ body: @escaping @Sendable () async throws -> Value
    ) -> Result<Value, any Error> {
        let box = ResultBox<Value>()
        let job = context?.job
        let done = DispatchSemaphore(value: 0)
        job?.left.whenDone { _ in done.signal() }
        let task = Task(executorPreference: job) {
            box.set(await Self.result(in: context, of: body))
            done.signal()
        }
        if let attempt = context?.attemptID {
            state.withLock { state in
                state.running = Running(attempt: attempt, task: task, job: job)
                if state.stopped == attempt { outsideLocks { task.cancel() } }
            }
        }
        done.wait()
        state.withLock { $0.running = nil }
        return job?.left.isDone == true ? .failure(CancellationError()) : box.take()
    }

    /// Calls the function in the current Swift task.
    static func result<Value: Sendable>(
        in context: TaskContext?, of body: @Sendable () async throws -> Value
    ) async -> Result<Value, any Error> {
        do {
            let value = try await TaskContext.$current.withValue(context) {
                try await AttemptWork.confirming {
                    try await JobAttempt.finishingSteps {
                        try await ClusterMetrics.byDefault { try await body() }
                    }
                }
            }
            return .success(value)
        } catch {
            return .failure(error)
        }
    }

    private func cancel(_ attempt: AttemptID, _ reason: StopReason) {
        state.withLock { state in
            state.stopped = attempt
            guard let running = state.running, running.attempt == attempt else { return }
            outsideLocks { running.job?.stop(running.task, reason) ?? running.task.cancel() }
        }
    }
}

private final class ResultBox<Value: Sendable>: Sendable {
    private let result = ClientMutex<Result<Value, any Error>?>(nil)

    func set(_ value: Result<Value, any Error>) { result.withLock { $0 = value } }
    func take() -> Result<Value, any Error> { result.withLock { $0.take()! } }
}
