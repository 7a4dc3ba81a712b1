// The steps of one attempt of a job: starts them, and reads their outcomes.

import FoundationEssentials
import TaskModel
import Wire

extension Limits {
    /// The first page of an executable has its build id, and the sizes of its segments.
    fileprivate static let executableHeadBytes = 4_096
    /// That of the scheduler.
    fileprivate static let stepArgumentBytesMax = 80 << 20
    /// Arguments that do not fit into one call are sent in such pieces.
    fileprivate static let stepPieceBytes = 4 << 20
}

/// A step that this attempt has asked for.
final class AskedStep: Sendable {
    let name: String
    /// Nil for a sleep.
    let function: String?
    /// The reply that says how it has ended, or that the attempt is over for the service.
    let end = Promise<ServiceReply>()
    /// Done if the service says that it is a sleep for which the job gives up its process.
    let isLongSleep = Promise<Void>()
    /// The open call.
    fileprivate let request = ClientMutex<UInt64?>(nil)

    fileprivate init(_ name: String, function: String?) {
        self.name = name
        self.function = function
    }

    /// Sends the call, and follows an early answer with another call. It does not hold the client.
    fileprivate func ask(
        _ endpoint: ServiceEndpoint, _ verb: String, _ arguments: ServiceArguments, _ values: [EncodedValue]
    ) throws {
        let posted = try endpoint.post(verb, arguments, values, kind: .awaited) { [self] in
            take($0, endpoint)
        }
        request.withLock { $0 = max($0 ?? 0, posted) }
    }

    fileprivate func take(_ result: Result<ServiceReply, any Error>, _ endpoint: ServiceEndpoint) {
        guard case .success(let reply) = result, let id = reply.value["id"]?.string,
            ["scheduled", "retryable", "waiting", "running"].contains(reply.value["state"]?.string)
        else { return end.resolve(result) }
        if reply.value["long"] == .bool(true) { isLongSleep.resolve(.success(())) }
        do { try ask(endpoint.named(id), "step_result", [:], []) } catch { end.resolve(.failure(error)) }
    }
}

/// Any Swift task of the job may use it.
final class JobAttempt: Sendable {
    typealias Reading<Value> = @Sendable (JobOutcome) async throws -> Value

    private struct State {
        var count = 0
        /// The steps whose outcomes the job has not read, by their names, with the order of their start.
        var unread: [ExactName: (number: Int, step: AskedStep)] = [:]
        /// The steps whose errors the job has read since it last started one.
        var handled: [String] = []
        var hasEnded = false
    }

    private static let running = ClientMutex<[AttemptID: JobAttempt]>([:])

    /// Tells the service whether the job runs again with the same code.
    private static let code = Result {
        let image = try Data(contentsOf: URL(filePath: "/proc/self/exe"), options: .alwaysMapped)
        return blake2b128(Array(image.prefix(Limits.executableHeadBytes)))
    }

    let client: Client
    let run: JobRun
    private let context: TaskContext
    private let endpoint: ServiceEndpoint
    private let waits: StepWaits
    private let state = ClientMutex(State())

    /// What the job's client has shipped.
    var inherited: InheritedCode { InheritedCode.of(context.attemptID.task.session) }

    private init(_ context: TaskContext, _ run: JobRun, _ client: Client) {
        self.context = context
        self.run = run
        self.client = client
        endpoint = ServiceEndpoint(client, "jobs", context.task).bound
        waits = StepWaits(run, context.attemptID, endpoint)
    }

    static func current(for name: String) async throws -> JobAttempt {
        guard let context = TaskContext.current, let run = context.job else {
            throw ServiceError(
                .invalid,
                "only the function of a job can have steps, and '\(name)' is outside one: start its function "
                    + "with `enqueue`")
        }
        // The service records the step of such a job as cancelled, and reports it if no cleanup follows.
        if !run.isUnaware { try run.checkCancellation() }
        if let known = running.withLock({ $0[context.attemptID] }) { return known }
        let new = JobAttempt(context, run, try await context.client)
        return running.withLock { running in
            if let known = running[context.attemptID] { return known }
            running[context.attemptID] = new
            return new
        }
    }

    // MARK: Starting

    func startSleep(_ name: String, _ duration: Duration, keepsProcess: Bool) throws -> AskedStep {
        let step = AskedStep(name, function: nil)
        let about: ServiceArguments = ["sleep_us": duration.microsecondsArgument]
        try add(step, about, keepsProcess: keepsProcess) { try step.ask(endpoint, "step", $0, []) }
        return step
    }

    func start(_ name: String, _ call: StepCall) async throws -> AskedStep {
        let step = AskedStep(name, function: call.function)
        if call.definition.bytes.count + call.arguments.count <= Limits.serviceValueBytesMax {
            let values = [call.definition, EncodedValue(.neutral, call.arguments)]
            try add(step, call.about) { try step.ask(endpoint, "step", $0, values) }
            return step
        }
        guard call.arguments.count <= Limits.stepArgumentBytesMax else {
            throw IsthmusError.limit(
                "the arguments of the step '\(name)' have \(call.arguments.count) bytes, and at most "
                    + "\(Limits.stepArgumentBytesMax >> 20) MiB are allowed: let it read the data from a file"
            )
        }
        let about = try add(step, call.about) { _ in }
        // A Swift task of its own is not cancelled, so the step starts in every attempt that reaches it.
        let reply = await Task { [self] in try await sendInPieces(name, call, about) }.result
        step.take(reply, endpoint)
        return step
    }

    /// Numbers the step, and sends it under the same lock, so that the numbers arrive in order.
    @discardableResult
    private func add(
        _ step: AskedStep, _ call: ServiceArguments, keepsProcess: Bool = true,
        send: (ServiceArguments) throws -> Void
    ) throws -> ServiceArguments {
        var about = call
        about["attempt"] = NeutralValue(context.attempt)
        about["name"] = .string(step.name)
        about["build"] = .bytes(try Self.code.get())
        about["seen"] = .int(waits.seen)
        if run.cleansUp { about["cleanup"] = .bool(true) }
        try state.withLock { state in
            guard !state.hasEnded else {
                throw ServiceError(.invalid, "the step '\(step.name)' was started after its job had ended")
            }
            about["number"] = NeutralValue(state.count + 1)
            if !state.handled.isEmpty { about["handled"] = .array(state.handled.map { .string($0) }) }
            try send(about)
            state.count += 1
            state.handled = []
            state.unread[step.name] = (state.count, step)
        }
        waits.add(step, keepsProcess: keepsProcess)
        return about
    }

    /// The service answers with null while it has neither the step nor all pieces.
    private func sendInPieces(_ name: String, _ call: StepCall, _ about: ServiceArguments) async throws
        -> ServiceReply
    {
        let last = about.merging(["offset": NeutralValue(call.arguments.count)]) { $1 }
        while true {
            let reply = try await endpoint.call("step", last, [call.definition, EncodedValue(.neutral, [])])
            guard case .null = reply.value else { return reply }
            for offset in stride(from: 0, to: call.arguments.count, by: Limits.stepPieceBytes) {
                let place: ServiceArguments = [
                    "attempt": NeutralValue(context.attempt), "name": .string(name),
                    "offset": NeutralValue(offset),
                ]
                let piece = Array(call.arguments[offset...].prefix(Limits.stepPieceBytes))
                try await endpoint.call("step_piece", place, [EncodedValue(.neutral, piece)])
            }
        }
    }

    // MARK: Waiting

    func value<Value: Decodable & Sendable>(of step: AskedStep, as type: Value.Type) async throws -> Value {
        try await outcome(of: step) { [client] in try await $0.value(as: type, client) }
    }

    func outcome<Value: Sendable>(of step: AskedStep, _ read: @escaping Reading<Value>) async throws -> Value
    {
        try await run.shielding { [self] in try await wait(for: step, read) }
    }

    private func wait<Value: Sendable>(for step: AskedStep, _ read: Reading<Value>) async throws -> Value {
        let wait = waits.begin(for: step)
        defer { waits.end(wait) }
        await client.lease.session.wait(for: step.end)
        guard !Task.isCancelled, let reply = try step.end.result?.get() else { throw try interruption() }
        if let why = reply.value["refused"]?.string { throw ServiceError(.stepMismatch, why) }
        if reply.value["suspended"] != nil { await leave() }
        // Decoding may take a task, so it comes before the turn.
        let outcome: Result<Value, any Error>
        do { outcome = .success(try await decode(reply, of: step, read)) } catch {
            outcome = .failure(error)
        }
        waits.noteReady(wait)
        await client.lease.session.wait(for: wait.turn)
        guard wait.turn.isDone else { throw try interruption() }
        let isCancelled = reply.value["job_cancelled"] == .bool(true)
        let hasFailed = !isCancelled && reply.value["state"]?.string != "succeeded"
        state.withLock { state in
            let isFirst = state.unread.removeValue(forKey: step.name.exact) != nil
            if isFirst, hasFailed { state.handled.append(step.name) }
        }
        if isCancelled { throw run.beginCleanup() }
        return try outcome.get()
    }

    /// The error of a wait whose Swift task is cancelled, with its job or by its parent.
    private func interruption() throws -> CancellationError {
        try run.checkCancellation()
        return CancellationError()
    }

    /// Never returns, not even if the Swift task is cancelled.
    private func leave() async {
        run.left.resolve(.success(()))
        let never = Waiter<Void>()
        await never.value
        withExtendedLifetime(never) {}
    }

    private func decode<Value>(
        _ reply: ServiceReply, of step: AskedStep, _ read: Reading<Value>
    ) async throws -> Value {
        let ending = reply.value["state"]?.string
        if ending == "succeeded", Value.self == NoValue.self, let nothing = NoValue() as? Value {
            return nothing
        }
        let function = step.function ?? "sleep"
        guard ending != "cancelled" else {
            throw IsthmusError.cancelled(
                TaskFailure(
                    task: reply.value["task"]?.string ?? "", function: function, attempt: 0, worker: "",
                    detail: "the step '\(step.name)' was cancelled", output: ""))
        }
        let record = try await client.job(reply.value["id"]?.string ?? "").record(in: reply)
        guard !record.isEmpty else {
            let why = reply.value["error"]?.string ?? ""
            throw ServiceError(.limit, "the step '\(step.name)' has no outcome: \(why)")
        }
        return try await read(JobOutcome(record, function: function))
    }

    // MARK: The end

    /// Runs the function of the current task. A job succeeds only after its steps, and not if one has failed
    /// without its notice. It does not wait for a sleep that has lost a race.
    static func finishingSteps<Value>(_ body: () async throws -> Value) async throws -> Value {
        guard let context = TaskContext.current, let run = context.job else { return try await body() }
        defer { run.end() }
        let attempt = context.attemptID
        do {
            let value = try await body()
            if let job = running.withLock({ $0[attempt] }) {
                for step in job.unread where step.function != nil {
                    _ = try await job.value(of: step, as: NoValue.self)
                }
                job.close()
            }
            return value
        } catch {
            running.withLock { $0[attempt] }?.close()
            throw error
        }
    }

    private var unread: [AskedStep] {
        state.withLock { $0.unread.values.sorted { $0.number < $1.number } }.map(\.step)
    }

    private func close() {
        state.withLock { $0.hasEnded = true }
        _ = Self.running.withLock { $0.removeValue(forKey: context.attemptID) }
        // The outcome waits for the end of these calls, so it cannot overtake a step that was started.
        for step in unread where !step.end.isDone {
            if let request = step.request.withLock({ $0 }) {
                client.lease.session.cancelCall(request)
            }
        }
    }
}
