import TaskModel
package import Wire

/// A submitted task, whose value can be awaited.
///
/// As an argument of another `submit`, it is replaced by its value. When the last copy of this handle is
/// gone, the cluster discards the outcome, but the task still runs.
public struct RemoteTask<Value: Decodable & Sendable>: Sendable {
    let handle: TaskHandle

    /// The task's id, as `isthmus explain` takes it. A call of a pool with `serving` has that of the task in
    /// which an actor has taken it, and until then an empty one. So has a task that waits for such a call.
    public var id: String { handle.task?.description ?? "" }

    /// Whether the task has ended, successfully or not.
    public var isDone: Bool {
        if handle.entry.end != nil { return true }
        if case .call = handle.entry.options.role {
            handle.session.watchDirectAnswer(to: handle.ticket?.firstTask ?? handle.entry.id)
        }
        return false
    }

    /// Whether a Swift task waits for it.
    package var isAwaited: Bool { handle.entry.isAwaited }

    /// The value. Suspends until the task has ended.
    ///
    /// A value of more than 1 MiB stays in the cluster until it is awaited here or another task needs it.
    ///
    /// - Throws: `IsthmusError` if the task has no value, or the error of a Swift function if that is
    ///   `Codable` and this program has its type. `CancellationError`, at once, if the awaiting Swift task is
    ///   cancelled; this task is cancelled then too, even if it is running, unless it is detached or
    ///   attached, or another Swift task still awaits it. So are the tasks that it depends on, once they have
    ///   no `RemoteTask` and no other task needs them.
    public var value: Value {
        get async throws {
            // Nobody reads it, so it needs no neutral form, and may stay in the cluster.
            if Value.self == NoValue.self, let nothing = NoValue() as? Value {
                if let error = try await outcome.error { throw error.restored }
                return nothing
            }
            do {
                return switch await handle.value() {
                case .outcome(let outcome) where handle.entry.isAttached && pickledBytes != nil:
                    try await converted(outcome)
                case .outcome(let outcome): try outcome.value(as: Value.self, of: handle.entry)
                case .failed(let error): throw error
                case .interrupted: throw CancellationError()
                }
            } catch {
                handle.session.forwarder.failures.note(error)
                throw error.restored
            }
        }
    }

    /// How the task ended: attempt, worker, timings, output and error. Suspends until the task has ended.
    /// If the awaiting Swift task is cancelled, this task is cancelled too, as with `value`.
    ///
    /// - Throws: `IsthmusError` if there is no outcome because the connection was lost or the client was
    ///   closed; `CancellationError` if the awaiting Swift task is cancelled. An exception of the function
    ///   is not thrown; it is in `TaskOutcome.error`.
    public var outcome: TaskOutcome {
        get async throws {
            switch await handle.end() {
            case .outcome(let outcome): outcome.outcome(of: handle.entry)
            case .failed(let error): throw error
            case .interrupted: throw CancellationError()
            }
        }
    }

    /// What the task wrote to standard output, standard error and the log.
    ///
    /// - Throws: the same errors as `outcome`.
    public var output: TaskOutput {
        get async throws { try await outcome.output }
    }

    /// What the task is doing now: its Python call stack, or a sentence that says why there is none.
    ///
    /// This also works while compiled code holds the GIL. For a Swift function or a command, the text
    /// describes its processes. It never contains the values of variables.
    ///
    /// - Throws: `IsthmusError` if the client is closed or has lost its session.
    public func stack() async throws -> String {
        if isDone { return "Task \(self.id) has ended.\n" }
        let id = id
        if id.isEmpty { return "The call waits in its pool.\n" }
        let endpoint = ServiceEndpoint(handle.session, DebugMessage.service, id, isOfTasks: false)
        return try await endpoint.call("stack").decoded()
    }

    /// Asks the cluster to stop the task. The outcome shows whether the request came in time.
    ///
    /// - Parameter running: whether to stop the task if it is already running. This raises an exception
    ///   inside a Python function, or cancels the `Task` of a Swift function; after the grace period, the
    ///   executor is killed. If false, the task ends as cancelled only if its function was never called.
    public func cancel(running: Bool = true) { handle.cancel(running: running) }

    /// This task as an element of an array or dictionary that is an argument.
    public var argument: TaskArgument { TaskArgument(self) }
}

extension RemoteTask: Encodable {
    /// Always throws: a task can only be encoded by `submit`.
    public func encode(to encoder: any Encoder) throws {
        throw AwaitedValue.refusal(of: self, "task \(id)", in: encoder)
    }
}

extension RemoteTask: NeutralRepresentable {
    package func neutralValue(_ dependencies: NeutralDependencies) -> NeutralValue {
        .dependency(dependencies.index(of: handle.entry.id, owner: handle))
    }
}

/// An argument of any type, so that arrays and dictionaries can mix values and tasks:
/// `submit(f, [TaskArgument(1), task.argument])`.
public struct TaskArgument: Encodable, Sendable {
    let content: any Encodable & Sendable

    /// Wraps anything that `submit` accepts.
    public init(_ content: any Encodable & Sendable) { self.content = content }

    /// Encodes the wrapped value.
    public func encode(to encoder: any Encoder) throws { try content.encode(to: encoder) }
}

extension TaskArgument: NeutralRepresentable {
    package func neutralValue(_ dependencies: NeutralDependencies) throws -> NeutralValue {
        try NeutralValue(encoding: content, dependencies: dependencies)
    }
}
