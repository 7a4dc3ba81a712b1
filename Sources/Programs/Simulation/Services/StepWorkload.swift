// Jobs whose functions start steps and sleeps side by side, give up their processes, and are cancelled and
// retried.
//
// A step whose value is stored gets no further task, and one that is not idempotent starts at most once. Each
// attempt of the job reads the stored outcome. A confirmed job ends, and succeeds only with all its steps.

import ObjectStore
import SchedulerServer
import Services
import TaskModel
import Wire

final class StepWorkload: ServiceWorkload {
    /// A step as the function of its job asks for it, and what has happened to it.
    private final class Step {
        let label: UInt64
        /// Nil if it calls a function.
        let sleep: Interval?
        let isIdempotent: Bool
        var failures: Int
        var starts = 0
        var tasks: [TaskID] = []
        var due: Int64 = 0
        var end: (state: String, outcome: [EncodedValue])?

        init(in owner: ServicesWorkload) {
            let world = owner.world
            label = world.newNumber()
            sleep = world.random.happens(200) ? owner.aWhile() : nil
            isIdempotent = world.random.happens(600)
            failures = world.random.element(of: [0, 0, 0, 0, 1, 2])
        }
    }

    private final class Pipeline {
        /// The steps of a stage run side by side.
        let stages: [[Step]]
        var isStored = false
        var end: String?

        init(_ stages: [[Step]]) { self.stages = stages }

        var steps: [Step] { Array(stages.joined()) }
    }

    /// One call of a job's function.
    private final class Execution {
        let run: Run
        let user: ServiceUser
        var stages: ArraySlice<[Step]>
        var awaited: [UInt64] = []
        /// The handler of this call keeps the execution.
        weak var suspension: SimulatedCall?

        init(_ run: Run, as user: ServiceUser, of pipeline: Pipeline) {
            self.run = run
            self.user = user
            stages = pipeline.stages[...]
        }
    }

    unowned let owner: ServicesWorkload
    /// Both by their labels. A step has its label as its name.
    private var pipelines: [UInt64: Pipeline] = [:]
    private var steps: [UInt64: Step] = [:]
    /// By their ids in the store.
    private var storedPipelines: [String: Pipeline] = [:]
    private var storedSteps: [String: Step] = [:]
    private var confirmed: [String] = []

    init(_ owner: ServicesWorkload) { self.owner = owner }

    // MARK: Clients

    func act(as user: ServiceUser) {
        // Steps that are refused for room only make their jobs fail.
        if world.setting.hasLittleRoom { return }
        guard !confirmed.isEmpty, world.random.happens(500) else { return enqueue(as: user) }
        user.call("jobs", world.random.happens(250) ? "cancel" : "retry", world.random.element(of: confirmed))
    }

    private func enqueue(as user: ServiceUser) {
        let label = world.newNumber()
        let id = "pipeline \(label)"
        let pipeline = Pipeline(
            (0..<world.random.number(1...3)).map { _ in
                (0..<world.random.number(1...2)).map { _ in Step(in: owner) }
            })
        pipelines[label] = pipeline
        storedPipelines[id] = pipeline
        for step in pipeline.steps { steps[step.label] = step }
        user.call(
            "jobs", "define", "pipeline", ["kind": .int(1), "digest": EncodedValue.digest],
            values: [.function])
        user.call(
            "jobs", "enqueue", id, ["definition": .string("pipeline"), "keep_us": .int(20_000_000)],
            values: [Self.arguments(label)]
        ) { [self] _, reply in
            guard reply.value.string != nil else { return }
            world.expect(pipeline.isStored, "\(id) is confirmed and not stored")
            confirmed.append(id)
        }
    }

    private static func arguments(_ label: UInt64) -> EncodedValue {
        EncodedValue(.neutral, [0x91] + EncodedValue(label: label).bytes)
    }

    // MARK: Functions

    func starts(_ task: TaskID, argument: UInt64) -> Bool? {
        let label = EncodedValue.label(ofArgument: argument)
        guard let step = steps[label] else { return pipelines[label].map { _ in true } }
        world.count(service: .stepRan)
        step.starts += 1
        let isStored = step.tasks.contains(task)
        world.expect(runsAtOnce(step) || isStored, "the step \(label) starts before its task is stored")
        world.expect(step.isIdempotent || step.starts == 1, "a step that is not idempotent starts twice")
        step.failures -= 1
        return step.failures < 0
    }

    private func runsAtOnce(_ step: Step) -> Bool {
        step.isIdempotent && world.setting.scheduler.mayRunAtOnce
    }

    func plays(_ run: Run, argument: UInt64) -> Bool {
        guard let pipeline = pipelines[EncodedValue.label(ofArgument: argument)] else { return false }
        let execution = Execution(run, as: ServiceUser(client: owner.anyClient()), of: pipeline)
        run.after(world.upTo(.milliseconds(2))) { [self] in beginStage(of: execution) }
        watch(execution)
        return true
    }

    private func beginStage(of execution: Execution) {
        guard let stage = execution.stages.popFirst() else {
            return execution.run.finish(.value, .none, StoredValue(number: 0))
        }
        execution.awaited = stage.map(\.label)
        for step in stage { ask(for: step, in: execution) }
    }

    private func ask(for step: Step, in execution: Execution) {
        let attempt = NeutralValue.int(Int64(execution.run.id.number))
        let name = NeutralValue.string("\(step.label)")
        if step.end != nil { world.count(service: .stepReplayed) }
        var options = ByteWriter()
        options.uint32(1)
        options.fields([
            step.isIdempotent ? Field("retries", .unsigned(1)) : Field("idempotent", .flag(false))
        ])
        var arguments: KeyValuePairs<String, NeutralValue> = [
            "attempt": attempt, "name": name, "definition": .string("step \(step.isIdempotent)"),
            "kind": .int(1), "digest": EncodedValue.digest, "options": .bytes(options.bytes),
            "fingerprint": .bytes(EncodedValue(label: step.label).bytes),
        ]
        if let sleep = step.sleep {
            arguments = ["attempt": attempt, "name": name, "sleep_us": .int(sleep.nanoseconds / 1_000)]
        }
        let values = step.sleep == nil ? [.function, Self.arguments(step.label)] : []
        execution.user.call("jobs", "step", "\(execution.run.id.task)", arguments, values: values) {
            [self] in take($1, about: step, in: execution)
        }.mayBeOutdated = true
    }

    private func take(_ reply: ServiceReply, about step: Step, in execution: Execution) {
        let run = execution.run
        world.expect(reply.value["refused"] == nil, "the step \(step.label) is refused: \(reply.value.brief)")
        guard run.isRunning else { return }
        if reply.value["suspended"] != nil { return giveUp(execution) }
        guard !reply.isError, let id = reply.value["id"]?.string, let state = reply.value["state"]?.string
        else { return run.snooze(for: .zero) }
        guard ["succeeded", "failed", "cancelled"].contains(state) else {
            execution.user.call("jobs", "step_result", id) { [self] in take($1, about: step, in: execution) }
                .mayBeOutdated = true
            return
        }
        guard state == "succeeded" else { return run.finish(.exception) }
        let isStored = step.end?.state == state && step.end?.outcome == reply.values
        world.expect(isStored, "the step \(step.label) gives another value than the stored one")
        execution.awaited.removeAll { $0 == step.label }
        if execution.awaited.isEmpty { beginStage(of: execution) }
    }

    /// A function that waits for long offers its process, which its steps may need.
    private func watch(_ execution: Execution) {
        execution.run.after(.milliseconds(50) + world.upTo(.seconds(1))) { [self] in
            let run = execution.run
            if execution.user.client.hasLeft { return run.snooze(for: .zero) }
            watch(execution)
            guard execution.suspension?.isOpen != true, !execution.awaited.isEmpty else { return }
            let names = NeutralValue.array(execution.awaited.map { .string("\($0)") })
            let call = execution.user.call(
                "jobs", "suspend", "\(run.id.task)", ["attempt": .int(Int64(run.id.number)), "steps": names]
            ) { [self] _, reply in
                if reply.isError { run.snooze(for: .zero) }
                if reply.value == .bool(true) { giveUp(execution) }
            }
            call.mayBeOutdated = true
            execution.suspension = call
        }
    }

    /// The function may catch the exception that suspends it, and return.
    private func giveUp(_ execution: Execution) {
        world.count(service: .jobSuspended)
        guard world.random.happens(300) else { return execution.run.snooze(for: .zero) }
        execution.run.finish(.value, .none, StoredValue(number: 0))
    }

    // MARK: The store

    func stored(_ change: Change, of service: String) {
        guard service == "jobs" else { return }
        if change.kind == "step", let step = UInt64(change.texts[3]).flatMap({ steps[$0] }) {
            world.expect(step.end?.state != "succeeded", "a step that has succeeded is started anew")
            let isNew = storedSteps.updateValue(step, forKey: change.name) == nil
            world.expect(isNew || step.end != nil, "a step is started anew beside its unfinished run")
            if !isNew { world.count(service: .stepRetried) }
            step.end = nil
            step.due = change.numbers[3]
        } else if let step = storedSteps[change.name] {
            stored(change, of: step)
        } else if let pipeline = storedPipelines[change.name] {
            stored(change, of: pipeline)
        }
    }

    private func stored(_ change: Change, of step: Step) {
        let hasValue = step.tasks.contains(where: owner.auditor.succeeded.contains)
        if change.kind == "run" {
            world.expect(step.end == nil && !hasValue, "a step that has finished runs again")
            step.tasks.append(TaskID(session: change.numbers[0], sequence: change.numbers[1]))
        }
        guard change.kind == "end" else { return }
        let state = change.texts[0]
        world.expect(step.end == nil, "the step \(step.label) ends twice")
        step.end = (state, change.values)
        guard state == "succeeded" else { return }
        // Only one leader has one clock.
        let isOver = change.numbers[0] >= step.due || world.redis.epoch != 1
        // The store has only the end of such a step, and not the outcome of its task.
        let hasRun = hasValue || runsAtOnce(step) && step.failures < 0
        world.expect(step.sleep == nil ? hasRun : isOver, "the step \(step.label) succeeds too early")
    }

    private func stored(_ change: Change, of pipeline: Pipeline) {
        if change.kind == "job" { pipeline.isStored = true }
        if change.kind == "retry" { pipeline.end = nil }
        guard change.kind == "end" else { return }
        let (state, error) = (change.texts[0], change.texts[1])
        world.expect(pipeline.end == nil, "\(change.name) ends twice")
        pipeline.end = state
        let ends = pipeline.steps.map { $0.end?.state }
        if state == "succeeded" {
            world.expect(ends.allSatisfy { $0 == state }, "\(change.name) succeeds without all its steps")
        } else if state == "failed" {
            let isLost = error.contains("worker") || error.contains("executor")
            let hasCause = ends.contains { $0 != nil && $0 != "succeeded" }
            world.expect(hasCause || isLost, "\(change.name) fails, and none of its steps has")
        }
    }

    var debt: String? {
        storedPipelines.filter { $1.isStored && $1.end == nil }.keys.min().map { "\($0) never ends" }
    }
}
