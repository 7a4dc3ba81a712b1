import TaskModel
import Wire

/// The steps of the running job: named calls whose outcomes the cluster keeps for the job's later attempts.
///
///     registry.register(order) { cart in
///         let receipt = try await Steps.run("charge", Shop.charge(cart: cart), retries: 5)
///         try await Steps.sleep("cool off", for: .seconds(86_400))
///         return try await Steps.run("ship", ship(receipt))
///     }
///
/// When the job runs again, a step that has ended gives its recorded value or error, and one that still runs
/// is joined. **All code outside steps runs again.** A job that returns waits for its steps, and fails if it
/// has not read the error of one.
///
/// A job that has waited for three seconds, or begins a longer sleep, gives up its process, and runs again
/// when the step has ended. The wait then neither returns nor throws, so no `catch` can take it for a
/// failure: the process ends, without running `defer` blocks and child tasks. A job keeps its process if only
/// its child tasks wait, if it is not idempotent or has `concurrency`, and while it holds a lock of the
/// cluster or has an unfinished nested task.
///
/// It also keeps the process while that has a lock on a file, or a child process or a connection that was
/// started or used since the attempt began, and warns if that takes over a minute. A connection of a pool
/// counts until the pool closes it, because it may carry a transaction. So query a database in steps.
public enum Steps {
    /// Starts a step, and returns without waiting for it. So several steps can run side by side.
    ///
    /// - Parameters:
    ///   - name: unique in the job, with at most 255 bytes. The job fails if it has a name twice, or if the
    ///     function or the arguments for a name are no longer the recorded ones. The options and the code may
    ///     change, and the order of a `Dictionary` or a `Set` does not count.
    ///   - retries: takes the place of `options.retries`.
    ///   - options: those of any task. A step on another engine gets none of the files of its job.
    /// - Throws: `ServiceError` outside a job, and what `submit` throws.
    nonisolated(nonsending) public static func start<Value>(
        _ name: String, _ call: TaskCall<Value>, retries: TaskOptions.Retries? = nil,
        options: TaskOptions = TaskOptions()
    ) async throws -> Step<Value> {
        var options = options
        options.retries = retries ?? options.retries
        let job = try await JobAttempt.current(for: name)
        return Step(asked: try await job.start(name, StepCall(call, options, job.client)), job: job)
    }

    /// Starts a step and waits for its value; see ``start(_:_:retries:options:)`` and ``Step/value``.
    @discardableResult
    nonisolated(nonsending) public static func run<Value>(
        _ name: String, _ call: TaskCall<Value>, retries: TaskOptions.Retries? = nil,
        options: TaskOptions = TaskOptions()
    ) async throws -> Value {
        try await start(name, call, retries: retries, options: options).value
    }

    /// Lets the job sleep. A sleep is a step, so its name is unique in the job.
    ///
    /// It ends `duration` after the job has first reached it, whatever later attempts ask for, or when
    /// `ClusterJob.runNow` is called. A negative duration is zero.
    nonisolated(nonsending) public static func sleep(_ name: String, for duration: Duration) async throws {
        let job = try await JobAttempt.current(for: name)
        _ = try await job.value(of: job.startSleep(name, max(duration, .zero)), as: NoValue.self)
    }

    /// The id of a step, which a payment service can take as its idempotency key. It has 32 hex digits, and
    /// is the same in all attempts and after `ClusterJob.retry`, unless the job begins anew.
    ///
    /// - Parameter name: in a step, leave it out to get the step's own id. In a job, give the name of a step
    ///   that it has or will have, and pass the id as an argument.
    /// - Throws: `ServiceError` anywhere else.
    nonisolated(nonsending) public static func id(of name: String? = nil) async throws -> String {
        if let context = TaskContext.current {
            let endpoint = try await ServiceEndpoint(context.client, "jobs", context.task)
            let reply = try await endpoint.call("step_id", ["name": name.map { .string($0) }])
            if let id = reply.value.string { return id }
        }
        throw ServiceError(.invalid, "Steps.id() works only in a step, and Steps.id(of:) only in a job")
    }
}

/// A step of the running job, from `Steps.start`.
public struct Step<Value: Decodable & Sendable>: Sendable {
    let asked: AskedStep
    let job: JobAttempt

    /// Its name in the job.
    public var name: String { asked.name }

    /// Waits for the step to end, which may give up the process of the job; see ``Steps``.
    ///
    /// Do not race this against a timer, because the race could end otherwise in each attempt. Give the step
    /// a `timeout`. If the Swift task is cancelled, the step goes on.
    ///
    /// - Throws: what `RemoteTask.value` throws, and `ServiceError` with the code `stepMismatch`.
    nonisolated(nonsending) public var value: Value {
        get async throws { try await job.value(of: asked, as: Value.self) }
    }
}

extension ServiceError.Code {
    /// A job has a step's name twice, or a step is no longer the recorded one. The job fails with this
    /// error, even if its function catches it.
    public static let stepMismatch = ServiceError.Code(rawValue: "stepMismatch")
}
