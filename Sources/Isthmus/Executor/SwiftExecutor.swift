import Dispatch
import ExecutorRuntime
import Posix
import Synchronization
import TaskModel
import Wire

/// Runs the functions of a `TaskRegistry` for a worker, one at a time. Each call has its own Swift task,
/// which is cancelled when the worker asks to stop it.
final class SwiftExecutor: Sendable {
    private struct Running {
        let attempt: AttemptID
        let task: Task<Void, Never>
    }

    private struct State {
        var running: Running?
        /// The last attempt that the worker asked to stop. The request may arrive before the Swift task
        /// exists.
        var stopped: AttemptID?
    }

    private struct FunctionKey: Hashable {
        let session: SessionID
        let function: UInt32
    }

    /// A function that a session has defined.
    private struct Definition {
        let name: String
        /// Whether the function is called once per row of its argument.
        let isChunked: Bool
    }

    /// What the worker has told this executor about sessions and devices.
    private struct Known {
        var definitions: [FunctionKey: Definition] = [:]
        /// Sessions whose initializer threw, with the error text.
        var broken: [SessionID: String] = [:]
        var devices: [String] = []
    }

    private enum Ending {
        case outcome(ExecutorRuntime.TaskOutcome)
        /// A large value.
        case shared(Segment)
    }

    private let registry: TaskRegistry
    private let channel: ExecutorChannel
    private let state = Mutex(State())
    private let executable: String

    init(_ registry: TaskRegistry, channel: ExecutorChannel) {
        self.registry = registry
        self.channel = channel
        executable = (try? executablePath()) ?? CommandLine.arguments[0]
    }

    /// Serves the worker until it asks for shutdown. Blocks.
    func run() throws(ExecutorError) {
        _ = try channel.greeting()
        channel.onStop { [self] attempt, _ in cancel(attempt) }
        channel.ready([
            Field("kind", .string("swift")), Field("executable", .string(executable)),
            Field("functions", .string(registry.functions.keys.sorted().joined(separator: "\n"))),
        ])
        var known = Known()
        while true {
            switch channel.next() {
            case .function(let function):
                let key = FunctionKey(session: function.session, function: function.function)
                known.definitions[key] = definition(of: function)
            case .attempt(let attempt):
                switch ending(of: attempt, known) {
                case .outcome(let outcome): channel.finish(outcome)
                case .shared(let segment): channel.finish(.neutral, value: segment)
                }
            case .setup(let setup):
                let key = FunctionKey(session: setup.session, function: setup.function)
                // Initializers without a definition here are Python functions.
                guard let name = known.definitions[key]?.name else { continue }
                if let problem = problem(of: setup, name) { known.broken[setup.session] = problem }
            case .forgetSession(let session):
                known.definitions = known.definitions.filter { $0.key.session != session }
                known.broken[session] = nil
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
            case .shutdown: return
            }
        }
    }

    private func definition(of function: ReceivedFunction) -> Definition? {
        let bytes = function.record.bytes(of: function.definition)
        guard function.kind == .swift, let value = try? NeutralValue(decoding: bytes) else { return nil }
        if let name = value.string { return Definition(name: name, isChunked: false) }
        return value["name"]?.string.map { Definition(name: $0, isChunked: value["chunks"] == .bool(true)) }
    }

    private func ending(of attempt: ReceivedAttempt, _ known: Known) -> Ending {
        let session = attempt.attempt.task.session
        if let problem = known.broken[session] {
            return .outcome(.init(.lost, .initializerFailed, detail: problem))
        }
        let key = FunctionKey(session: session, function: attempt.assignment.function)
        let definition = known.definitions[key]
        guard let definition, let body = registry.functions[definition.name] else {
            let offered = registry.functions.keys.sorted().joined(separator: ", ")
            return Self.failure(
                "FunctionNotFound", .functionNotLoadable,
                "no Swift function \"\(definition?.name ?? "")\" is registered in \(executable); it has: "
                    + offered)
        }
        guard attempt.record.missing == 0 else {
            return Self.failure(
                "OutOfMemory", .argumentsNotLoadable,
                "\(definition.name): there is no memory in this executor for \(attempt.record.missing) bytes "
                    + "of arguments")
        }
        let arguments: [NeutralValue]
        do {
            var decoder = CallDecoder(attempt)
            arguments = try decoder.arguments()
        } catch {
            return Self.failure(
                "ArgumentsNotDecodable", .argumentsNotLoadable, "\(definition.name): \(error)")
        }
        let context = TaskContext(devices: known.devices, attemptID: attempt.attempt)
        let result = perform(
            { arguments in
                if definition.isChunked { return try await ChunkedCall(body).run(arguments) }
                return try await body.call(arguments)
            }, arguments, context)
        BufferedOutput.flush()
        return Self.ending(result, stopped: channel.takeStop())
    }

    /// Runs an initializer. If it fails, returns the error text for the tasks of its session.
    private func problem(of setup: ReceivedSetup, _ name: String) -> String? {
        let opening = "the initializer \(name) of the session failed: "
        guard let body = registry.functions[name] else {
            return opening + "no Swift function of this name is registered in \(executable)"
        }
        let arguments: [NeutralValue]
        do {
            var decoder = CallDecoder(setup)
            arguments = try decoder.arguments()
        } catch {
            return opening + "\(error)"
        }
        let result = perform({ try await body.call($0) }, arguments, nil)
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
    private func perform(
        _ body: @escaping @Sendable ([NeutralValue]) async throws -> NeutralValue,
        _ arguments: [NeutralValue], _ context: TaskContext?
    ) -> Result<NeutralValue, any Error> {
        let box = ResultBox()
        let done = DispatchSemaphore(value: 0)
        let task = Task {
            do {
                let value = try await TaskContext.$current.withValue(context) {
                    try await AttemptWork.confirming { try await body(arguments) }
                }
                box.set(.success(value))
            } catch {
                box.set(.failure(error))
            }
            done.signal()
        }
        if let attempt = context?.attemptID {
            state.withLock { state in
                state.running = Running(attempt: attempt, task: task)
                if state.stopped == attempt { task.cancel() }
            }
        }
        done.wait()
        state.withLock { $0.running = nil }
        return box.take()
    }

    private func cancel(_ attempt: AttemptID) {
        state.withLock { state in
            state.stopped = attempt
            if let running = state.running, running.attempt == attempt { running.task.cancel() }
        }
    }
}

private final class ResultBox: Sendable {
    private let result = Mutex<Result<NeutralValue, any Error>?>(nil)

    func set(_ value: Result<NeutralValue, any Error>) { result.withLock { $0 = value } }
    func take() -> Result<NeutralValue, any Error> { result.withLock { $0.take()! } }
}

// MARK: Results as outcomes

extension SwiftExecutor {
    private static func ending(_ result: Result<NeutralValue, any Error>, stopped: StopReason?) -> Ending {
        switch result {
        case .success(let value):
            do {
                switch OutgoingPayload(try NeutralEncoding(value), isLocal: true) {
                case .bytes(let bytes):
                    return .outcome(.init(.value, parts: [.init(.value, .neutral, bytes)]))
                case .segment(let segment): return .shared(segment)
                case .original: preconditionFailure("an encoding is no task")
                }
            } catch {
                return failure("ResultTooLarge", .notSerializable, "the result cannot be sent: \(error)")
            }
        case .failure(let error):
            if let stopped { return .outcome(stopped.outcome) }
            switch error {
            case CallFailure.argumentsNotDecodable(let text):
                return failure("ArgumentsNotDecodable", .argumentsNotLoadable, text)
            case CallFailure.resultNotEncodable(let text):
                return failure("ResultNotEncodable", .notSerializable, text)
            default:
                return failure("\(type(of: error))", .none, "\(error)")
            }
        }
    }

    private static func failure(_ type: String, _ reason: OutcomeReason, _ text: String) -> Ending {
        var message = text
        if text.utf8.count > Limits.errorMessageBytesMax {
            message = String(decoding: text.utf8.prefix(Limits.errorMessageBytesMax), as: UTF8.self)
            message += " ... \(text.utf8.count - Limits.errorMessageBytesMax) bytes left out"
        }
        let summary = NeutralValue.map([
            NeutralPair(.string("class"), .string(type)), NeutralPair(.string("message"), .string(message)),
        ])
        // Encoding cannot fail: two strings always have a neutral form.
        let parts =
            (try? summary.encoded()).map {
                [ExecutorRuntime.TaskOutcome.Part(.exceptionSummary, .neutral, $0)]
            } ?? []
        return .outcome(.init(.exception, reason, detail: reason == .none ? "" : message, parts: parts))
    }
}
