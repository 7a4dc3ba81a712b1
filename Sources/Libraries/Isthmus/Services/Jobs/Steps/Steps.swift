import TaskModel
package import Wire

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
/// Waiting for a step keeps the process, and lends the slot. Only a long sleep gives the process up; see
/// ``sleep(_:for:keepProcess:)``. A job that runs again gets the recorded outcomes in their order, so a race
/// of child tasks ends in the same way. It fails with `stepMismatch` before it starts a new step while it
/// has skipped a recorded one, unless its code has changed.
///
/// A job that is cancelled gets `CancellationError` from the wait in which it is suspended, or else from its
/// next step. The steps that it starts after that are its cleanup, and run even in a cancelled Swift task.
public enum Steps {
    /// Starts a step, and returns without waiting for it. So several steps can run side by side.
    ///
    /// - Parameters:
    ///   - name: unique in the job, with at most 255 bytes. The job fails if it has a name twice, or if the
    ///     function or the arguments for a name are no longer the recorded ones. The options and the code may
    ///     change, and the order of a `Dictionary` or a `Set` does not count.
    ///   - retries: takes the place of `options.retries`.
    ///   - options: those of any task. A step on another engine gets none of the files of its job. If the
    ///     job has files and also variables or an initializer, that step is refused.
    /// - Throws: `ServiceError` outside a job, and what `submit` throws.
    nonisolated(nonsending) public static func start<Value>(
        _ name: String, _ call: TaskCall<Value>, retries: TaskOptions.Retries? = nil,
        options: TaskOptions = TaskOptions()
    ) async throws -> Step<Value> {
        var options = options
        options.retries = retries ?? options.retries
        let job = try await JobAttempt.current(for: name)
        return Step(asked: try await job.start(name, StepCall(call, options, of: job)), job: job)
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
    ///
    /// A sleep of more than 5 s gives up the process once the job waits for nothing but such sleeps, and none
    /// of its steps runs. That is a planned crash: no `catch` or `defer` runs, child tasks end, and the job
    /// later runs again from its beginning. The job keeps the process while it holds a lock or a message of
    /// the cluster, waits for a service or has an unfinished nested task, and if it is not idempotent. Jobs
    /// with `concurrency` give up their process when all of them sleep.
    ///
    /// - Parameter keepProcess: whether the job keeps its process, however long it sleeps.
    nonisolated(nonsending) public static func sleep(
        _ name: String, for duration: Duration, keepProcess: Bool = false
    ) async throws {
        let job = try await JobAttempt.current(for: name)
        let step = try job.startSleep(name, max(duration, .zero), keepsProcess: keepProcess)
        _ = try await job.value(of: step, as: NoValue.self)
    }

    /// Throws `CancellationError` if the job is cancelled. Its further steps are then its cleanup.
    ///
    /// Call this in a long computation. Isthmus cannot see that `Task.checkCancellation()` has thrown, so the
    /// next step would throw too, even in a `catch`. The job's error then names that step.
    public static func checkCancellation() throws {
        try TaskContext.current?.job?.checkCancellation()
        try Task.checkCancellation()
    }

    /// The id of a step, which a payment service can take as its idempotency key. It has 32 hex digits, and
    /// is the same in all attempts and after `ClusterJob.retry`, unless the job begins anew.
    ///
    /// - Parameter name: in a step, leave it out to get the step's own id. In a job, give the name of a step
    ///   that it has or will have, and pass the id as an argument.
    /// - Throws: `ServiceError` anywhere else.
    nonisolated(nonsending) public static func id(of name: String? = nil) async throws -> String {
        if let id = try await knownID(of: name) { return id }
        throw ServiceError(.invalid, "Steps.id() works only in a step, and Steps.id(of:) only in a job")
    }

    nonisolated(nonsending) static func knownID(of name: String?) async throws -> String? {
        guard let context = TaskContext.current, let run = context.job else { return nil }
        let endpoint = try await ServiceEndpoint(context.client, "jobs", context.task)
        try run.checkCancellation()
        let reply = try await run.shielding {
            try await endpoint.call("step_id", ["name": name.map { .string($0) }])
        }
        return reply.value.string
    }
}

/// A step of the running job, from `Steps.start`. As an argument of a call, it stands for its value: the call
/// waits for the step, and throws its error.
public struct Step<Value: Decodable & Sendable>: Sendable {
    let asked: AskedStep
    let job: JobAttempt

    /// Its name in the job.
    public var name: String { asked.name }

    /// Waits for the step to end. If the Swift task is cancelled, as after a race, the step goes on.
    ///
    /// The job gets an outcome when all its child tasks are suspended, or after one second.
    ///
    /// - Throws: what `RemoteTask.value` throws, `CancellationError`, and `ServiceError` with the code
    ///   `stepMismatch`.
    nonisolated(nonsending) public var value: Value {
        get async throws { try await job.value(of: asked, as: Value.self) }
    }
}

extension Step: TaskInput {
    /// A step stands for its value.
    public typealias InputValue = Value

    /// Always throws: a step can only be encoded as an argument of a call.
    public func encode(to encoder: any Encoder) throws {
        throw AwaitedValue.refusal(of: self, "the step '\(name)'", in: encoder)
    }
}

extension Step: NeutralRepresentable {
    package func neutralValue(_ dependencies: NeutralDependencies) -> NeutralValue {
        AwaitedValue("the value of the step \(name)", of: job.client) { reader in
            try await job.outcome(of: asked) { try $0.argument(for: reader) }
        }.placeholder(among: dependencies)
    }
}

extension ServiceError.Code {
    /// A job has a step's name twice, or has not retraced its recorded steps. The job fails with this error,
    /// even if its function catches it.
    public static let stepMismatch = ServiceError.Code(rawValue: "stepMismatch")
}
