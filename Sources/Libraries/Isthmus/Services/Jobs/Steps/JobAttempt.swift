// The steps of one attempt of a job: starts them, waits for them, and gives up the process meanwhile.

import Posix
import TaskModel
import Wire

extension Limits {
    /// A job gives up its process after it has waited for so long. That is longer than in Python, because the
    /// process ends, and its successor has to start.
    fileprivate static let stepPatience = Duration.seconds(3)
    /// The job then has to ask for all its steps again, so it waits longer for each step that it has.
    fileprivate static let patiencePerStep = Duration.milliseconds(1)
    /// A job that keeps its process for a resource gets a warning if it waits for longer than this.
    fileprivate static let keptProcessWarning = Duration.seconds(60)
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
    /// Done with the first reply, which shows that the service has the step.
    let arrived = Promise<Void>()
    /// The open call, and how long the step took at least when that was made.
    fileprivate let waiting = ClientMutex<(request: UInt64?, left: Duration)>((nil, .zero))

    fileprivate init(_ name: String, function: String?) {
        self.name = name
        self.function = function
    }

    /// Sends the call, and follows an early answer with another call. It does not hold the client.
    fileprivate func ask(
        _ endpoint: ServiceEndpoint, _ verb: String, _ arguments: ServiceArguments, _ values: [EncodedValue]
    ) throws {
        let request = try endpoint.post(verb, arguments, values, kind: .awaited) { [self] in
            take($0, endpoint)
        }
        waiting.withLock { $0.request = max($0.request ?? 0, request) }
    }

    fileprivate func take(_ result: Result<ServiceReply, any Error>, _ endpoint: ServiceEndpoint) {
        defer { arrived.resolve(.success(())) }
        guard case .success(let reply) = result, let id = reply.value["id"]?.string,
            ["scheduled", "retryable", "waiting", "running"].contains(reply.value["state"]?.string)
        else { return end.resolve(result) }
        if case .int(let left)? = reply.value["left_us"] {
            waiting.withLock { $0.left = .microseconds(left) }
        }
        do { try ask(endpoint.named(id), "step_result", [:], []) } catch { end.resolve(.failure(error)) }
    }
}

/// Any Swift task of the job may use it.
final class JobAttempt: Sendable {
    private struct State {
        var count = 0
        /// The steps whose outcomes the job has not read, by their names, with the order of their start.
        var unread: [ExactName: (number: Int, step: AskedStep)] = [:]
        var awaited: [String] = []
        /// The steps whose errors the job has read since it last started one.
        var handled: [String] = []
        var activeAt = ContinuousClock.now
        var hasEnded = false
    }

    private static let running = ClientMutex<[AttemptID: JobAttempt]>([:])

    let client: Client
    private let context: TaskContext
    private let endpoint: ServiceEndpoint
    private let state = ClientMutex(State())

    private init(_ context: TaskContext, _ client: Client) {
        self.context = context
        self.client = client
        endpoint = ServiceEndpoint(client, "jobs", context.task).bound
        context.exit?.noteSteps()
    }

    static func current(for name: String) async throws -> JobAttempt {
        guard let context = TaskContext.current else {
            throw ServiceError(
                .invalid, "the step '\(name)' is outside a job: start its function with `enqueue`")
        }
        try Task.checkCancellation()
        if let known = running.withLock({ $0[context.attemptID] }) { return known }
        let new = JobAttempt(context, try await context.client)
        return running.withLock { running in
            if let known = running[context.attemptID] { return known }
            running[context.attemptID] = new
            return new
        }
    }

    // MARK: Starting

    func startSleep(_ name: String, _ duration: Duration) throws -> AskedStep {
        let step = AskedStep(name, function: nil)
        var about = try describe(step)
        about["sleep_us"] = duration.microsecondsArgument
        try step.ask(endpoint, "step", about, [])
        return add(step)
    }

    func start(_ name: String, _ call: StepCall) async throws -> AskedStep {
        let step = AskedStep(name, function: call.function)
        let about = try describe(step).merging(call.about) { $1 }
        if call.definition.bytes.count + call.arguments.count <= Limits.serviceValueBytesMax {
            try step.ask(endpoint, "step", about, [call.definition, EncodedValue(.neutral, call.arguments)])
        } else {
            step.take(.success(try await sendInPieces(name, call, about)), endpoint)
        }
        return add(step)
    }

    private func describe(_ step: AskedStep) throws -> ServiceArguments {
        let handled = try state.withLock { state in
            guard !state.hasEnded else {
                throw ServiceError(.invalid, "the step '\(step.name)' was started after its job had ended")
            }
            return exchange(&state.handled, with: [])
        }
        return [
            "attempt": NeutralValue(context.attempt), "name": .string(step.name),
            "handled": handled.isEmpty ? nil : .array(handled.map { .string($0) }),
        ]
    }

    private func add(_ step: AskedStep) -> AskedStep {
        state.withLock { state in
            state.count += 1
            state.activeAt = .now
            state.unread[step.name] = (state.count, step)
        }
        return step
    }

    /// The service answers with null while it has neither the step nor all pieces.
    private func sendInPieces(_ name: String, _ call: StepCall, _ about: ServiceArguments) async throws
        -> ServiceReply
    {
        guard call.arguments.count <= Limits.stepArgumentBytesMax else {
            throw IsthmusError.limit(
                "the arguments of the step '\(name)' have \(call.arguments.count) bytes, and at most "
                    + "\(Limits.stepArgumentBytesMax >> 20) MiB are allowed: let it read the data from a file"
            )
        }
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
        let reply = try await end(of: step)
        if let why = reply.value["refused"]?.string { throw ServiceError(.stepMismatch, why) }
        let ending = reply.value["state"]?.string
        state.withLock { state in
            let isFirst = state.unread.removeValue(forKey: step.name.exact) != nil
            if isFirst, ending != "succeeded" { state.handled.append(step.name) }
        }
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
        return try await JobOutcome(record, function: function).value(as: type, client)
    }

    private func end(of step: AskedStep) async throws -> ServiceReply {
        state.withLock { $0.awaited.append(step.name) }
        defer {
            state.withLock { state in
                if let place = state.awaited.lastIndex(of: step.name) { state.awaited.remove(at: place) }
                state.activeAt = .now
            }
        }
        let exit = context.exit.flatMap { $0.isInFunctionTask ? $0 : nil }
        if let exit, step.function == nil {
            await step.arrived.wait()
            if step.waiting.withLock({ $0.left }) > patience { try await leave(through: exit, for: step) }
        }
        while !step.end.isDone {
            await client.lease.session.wait(for: step.end, within: exit.map { _ in patience })
            if step.end.isDone { break }
            try Task.checkCancellation()
            if let exit, state.withLock({ $0.activeAt }) + patience <= .now {
                try await leave(through: exit, for: step)
            }
        }
        guard let reply = try step.end.result?.get() else { preconditionFailure("the step has ended") }
        if reply.value["suspended"] != nil {
            // The service says so to all waits. Whichever hears it first ends the attempt.
            await Self.stay(taking: context.exit)
        }
        return reply
    }

    private var patience: Duration {
        Limits.stepPatience + Limits.patiencePerStep * state.withLock { $0.count }
    }

    /// Returns only if the job has to go on waiting.
    private func leave(through exit: AttemptExit, for step: AskedStep) async throws {
        // Nested tasks would end with the process.
        guard !AttemptWork.isBusy(context.attemptID),
            client.lease.session.state.withLock({ $0.entries.isEmpty })
        else { return }
        if let held = (exit.resources ?? ResourceWatch(excusingEarlier: false)).find() {
            let wait = max(step.waiting.withLock { $0.left }, .now - state.withLock { $0.activeAt })
            guard wait > Limits.keptProcessWarning else { return }
            return exit.warn(
                "a job keeps its process during a long wait, because \(held) would otherwise end too early. "
                    + "To free the process, use it only in steps, or end it before the wait")
        }
        let names = Set(state.withLock { $0.awaited }).sorted().map { NeutralValue.string($0) }
        let arguments: ServiceArguments = ["attempt": NeutralValue(context.attempt), "steps": .array(names)]
        if try await endpoint.call("suspend", arguments).value == .bool(true) {
            await Self.stay(taking: exit)
        }
    }

    /// Never returns, not even if the Swift task is cancelled.
    private static func stay(taking exit: AttemptExit?) async {
        exit?.take()
        let never = Waiter<Void>()
        await never.value
        withExtendedLifetime(never) {}
    }

    // MARK: The end

    /// Runs the function of the current task. A job succeeds only after its steps, and not if one has failed
    /// without its notice.
    static func finishingSteps<Value>(_ body: () async throws -> Value) async throws -> Value {
        guard let attempt = TaskContext.current?.attemptID else { return try await body() }
        do {
            let value = try await body()
            if let job = running.withLock({ $0[attempt] }) {
                for step in job.unread { _ = try await job.value(of: step, as: NoValue.self) }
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
            if let request = step.waiting.withLock({ $0.request }) {
                client.lease.session.cancelCall(request)
            }
        }
    }
}
