// The verbs with which a running job starts steps and waits for them.
//
// An attempt that has given up its process, or has asked for a step that is not the recorded one, is over for
// the service. It gets no further step, and its outcome does not count. So a function that catches the
// exception with which its client tells it so cannot go a wrong way.

import Services
import TaskModel
import Wire

enum StepVerb: String {
    case step, steps, suspend
    case piece = "step_piece"
    case result = "step_result"
    case id = "step_id"
}

/// The arguments of `step`.
private struct Asking {
    let given: Arguments
    let request: StepRequest
    let definition: String
    let sleep: Microseconds?
    /// The bytes of the arguments that come before the payload, in calls of `step_piece`.
    let offset: Int

    init(_ call: Call) throws(ServiceFailure) {
        given = try call.arguments(
            "attempt", "name", "handled", "sleep_us", "definition", "fingerprint", "offset", "kind", "digest",
            "options", "function", "without_code")
        sleep = try given.number("sleep_us", in: 0...Limits.messageDelayMax)
        definition = try given.text("definition") ?? ""
        offset = Int(try given.number("offset", in: 0...Int64(Limits.stepArgumentBytesMax)) ?? 0)
        let fingerprint = try given.bytes("fingerprint") ?? []
        request = StepRequest(name: try given.nameOfStep(), fingerprint: fingerprint, isIdempotent: true)
        let isCall =
            !definition.isEmpty && call.values.count == 2
            && (1...Limits.stepFingerprintBytesMax).contains(fingerprint.count)
        guard sleep == nil ? isCall : request.isSleep && call.values.isEmpty else {
            throw ServiceFailure(
                .invalid, "a step has either a duration, or a definition, a fingerprint and two payloads")
        }
    }

    /// Why the recorded step is another one; nil if it is this one.
    func difference(from recorded: EnqueuedJob) throws(ServiceFailure) -> String? {
        guard let old = recorded.step?.request, old.fingerprint != request.fingerprint else { return nil }
        let path = JobDefinition.path(of: try given.text("function") ?? "", definedAs: definition)
        let before = old.isSleep ? "a sleep" : "a call of \(recorded.path)"
        let now = request.isSleep ? "a sleep" : "a call of \(path)"
        return before == now
            ? "was recorded as \(before) with other arguments or captured values. What differs from run to "
                + "run, such as the time or a random number, has to come from a step"
            : "was recorded as \(before), and is now \(now)"
    }
}

extension Arguments {
    fileprivate func nameOfStep() throws(ServiceFailure) -> String {
        if let name = try text("name"), (1...Limits.serviceNameBytesMax).contains(name.utf8.count) {
            return name
        }
        throw ServiceFailure(.invalid, "the name of a step has 1 to \(Limits.serviceNameBytesMax) bytes")
    }
}

extension Jobs {
    func call(_ call: Call, _ verb: StepVerb, _ host: ServiceHost) throws(ServiceFailure) {
        switch verb {
        case .step: try startStep(call, host)
        case .piece: try takePiece(call, host)
        case .result: try awaitStep(call, host)
        case .suspend: try suspend(call, host)
        case .id: try answerID(call, host)
        case .steps: try listSteps(call, host)
        }
    }

    /// The job whose running attempt has made the call.
    private func caller(of call: Call, _ arguments: Arguments, _ host: ServiceHost) throws(ServiceFailure)
        -> EnqueuedJob
    {
        let attempt = try arguments.number("attempt", in: 1...Int64(UInt32.max)) ?? 1
        guard let job = TaskID(call.name).flatMap({ state.tasks[$0] }), attempt >= job.past.attempt else {
            throw ServiceFailure(
                .invalid,
                "only the function of a job can have steps, and the task \(call.name) is not the present "
                    + "attempt of one; start the function with enqueue")
        }
        if let step = job.step {
            throw ServiceFailure(
                .invalid, "the step '\(step.request.name)' cannot have steps; start them in its job")
        }
        noteStart(of: job, attempt: attempt, host)
        if job.steps == nil { record(.beginRound(0, areOutdated: job.run?.nextDue != nil), of: job, host) }
        return job
    }

    // MARK: Starting

    private func startStep(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        let asked = try Asking(call)
        let job = try caller(of: call, asked.given, host)
        let name = asked.request.name
        if let stop = job.steps?.stop { return host.answer(call, stop) }
        guard !job.isCancelled, let task = job.task else {
            throw ServiceFailure(
                .cancelled, "the step '\(name)' is not started, because its job is cancelled")
        }
        let steps = job.openSteps()
        if let recorded = steps.byName[name] {
            if let first = recorded.step?.asked, first.task == task, first.call != call.id {
                let why = "the job has two steps with the name '\(name)'; add a number or a key to the name"
                return refuse(call, of: job, why, host)
            }
            if let difference = try asked.difference(from: recorded) {
                let advice = "Restore the call and retry the job, give the step a new name, or retry anew"
                return refuse(call, of: job, "the step '\(name)' \(difference). \(advice)", host)
            }
        }
        for handled in try asked.given.texts("handled").compactMap({ steps.byName[$0] })
        where handled.end != nil && handled.step?.isHandled == false {
            record(.handle, of: handled, host)
        }
        if steps.byName[name] == nil { try add(asked, to: job, for: call, host) }
        guard let step = steps.byName[name] else { return host.answer(call, .null) }
        if let own = step.step { own.asked = (task, call.id) }
        let waits =
            step.end == nil && asked.sleep == nil && steps.unfinished <= Limits.waitingStepCallsMax
            && asked.offset == 0 && call.valueBytes <= Limits.waitingStepBytesMax
        guard waits else { return answer(call, about: step, host) }
        keep(call, for: name, among: steps)
    }

    /// Adds nothing if the beginning of its arguments is missing.
    private func add(_ asked: Asking, to job: EnqueuedJob, for call: Call, _ host: ServiceHost)
        throws(ServiceFailure)
    {
        let steps = job.openSteps()
        var request = asked.request
        let id = job.id(ofStep: request.name)
        guard steps.byName.count < Limits.stepsPerJobMax, state.jobs[id] == nil else {
            throw ServiceFailure(
                .limit,
                "the step '\(request.name)' is not started: a job has at most \(Limits.stepsPerJobMax) "
                    + "steps; let it enqueue another job for the rest")
        }
        try checkRoom(for: asked.offset + call.valueBytes, host)
        var arguments = call.values.last
        if asked.offset > 0, let rest = arguments {
            guard let first = steps.pieces.removeValue(forKey: request.name.exact),
                first.count == asked.offset
            else { return }
            arguments = EncodedValue(rest.codec, first + rest.bytes)
        }
        let definition = asked.sleep == nil ? try define(asked, in: job, for: call, host) : nil
        request.isIdempotent = definition?.isIdempotent ?? true
        let new = JobChange.NewJob(
            id: id, number: state.lastNumber + 1, key: "", function: definition?.template.function ?? "",
            path: definition?.path ?? "", enqueued: host.now, due: host.now + (asked.sleep ?? 0),
            client: job.client, rules: EnqueuedJob.Rules(), definition: definition?.name ?? "",
            arguments: arguments)
        record(.addStep(new, request, job: job.id), host)
        steps.byName[request.name]?.hasDelay = asked.sleep != nil
    }

    /// A step has the code of its job, so the name of the job's definition is part of its own.
    private func define(_ asked: Asking, in job: EnqueuedJob, for call: Call, _ host: ServiceHost)
        throws(ServiceFailure) -> JobDefinition?
    {
        let parent = try asked.given.flag("without_code") == true ? nil : job.definition?.template
        let source = parent?.hasSetups != true ? "" : job.definition?.name.prefix { $0 != "@" } ?? ""
        let name = "\(source)/\(asked.definition)"
        if let known = state.definitions[name] { return known }
        let template = try Job(call, asked.given, title: Job.titleOfEnqueued, host)
            .shared(withSetupsOf: parent)
        try checkRoom(for: template.bytes, host)
        record(.define(name, template), host)
        return state.definitions[name]
    }

    private func takePiece(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        let arguments = try call.arguments("attempt", "name", "offset")
        let name = try arguments.nameOfStep()
        let offset = Int(try arguments.number("offset", in: 0...Int64(Limits.stepArgumentBytesMax)) ?? 0)
        let steps = try caller(of: call, arguments, host).openSteps()
        guard call.values.count == 1, offset + call.valueBytes <= Limits.stepArgumentBytesMax else {
            throw ServiceFailure(
                .tooLarge, "the arguments of a step have at most \(Limits.stepArgumentBytesMax >> 20) MiB")
        }
        if offset == 0 { steps.pieces[name] = [] }
        try checkRoom(for: steps.pieces.values.reduce(call.valueBytes) { $0 + $1.count }, host)
        // After a failover, the earlier pieces are missing. The `step` that follows finds that out.
        if steps.pieces[name]?.count == offset {
            steps.pieces[name]?.append(contentsOf: call.values[0].bytes)
        }
        host.answer(call, .null)
    }

    private func refuse(_ call: Call, of job: EnqueuedJob, _ why: String, _ host: ServiceHost) {
        record(.mismatch(why), of: job, host)
        stopCalls(of: job, and: call, host)
    }

    // MARK: Waiting

    private func awaitStep(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        _ = try call.arguments()
        guard let row = state.jobs[call.name], let step = row.step, let steps = step.job.steps else {
            throw ServiceFailure(.cancelled, "the step \(call.name) was dropped with its job")
        }
        if let stop = steps.stop { return host.answer(call, stop) }
        if row.end != nil { return answer(call, about: row, host) }
        keep(call, for: step.request.name, among: steps)
    }

    private func keep(_ call: Call, for name: String, among steps: JobSteps) {
        steps.calls[name] = (steps.calls[name] ?? []).filter(\.isOpen) + [call]
    }

    func answerCalls(for row: EnqueuedJob, _ host: ServiceHost) {
        guard let step = row.step,
            let calls = step.job.steps?.calls.removeValue(forKey: step.request.name.exact)
        else { return }
        for call in calls where call.isOpen { answer(call, about: row, host) }
    }

    /// The reply is much shorter than a status, because a job that runs again reads one for each step.
    private func answer(_ call: Call, about step: EnqueuedJob, _ host: ServiceHost) {
        var pairs = [
            NeutralPair(.string("id"), .string(step.id)),
            NeutralPair(.string("state"), .string(step.state(at: host.now).rawValue)),
            NeutralPair(.string("task"), step.task.map { .string($0.description) } ?? .null),
            NeutralPair(.string("error"), step.error.isEmpty ? .null : .string(step.error)),
            NeutralPair(.string("left_us"), .int(step.end == nil ? max(step.notBefore - host.now, 0) : 0)),
        ]
        guard step.outcome.byteCount > Limits.serviceValueBytesMax else {
            return host.answer(call, .map(pairs), values: step.outcome)
        }
        pairs.append(NeutralPair(.string("sizes"), .array(step.outcome.map { NeutralValue($0.bytes.count) })))
        host.answer(call, .map(pairs))
    }

    private func suspend(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        let arguments = try call.arguments("attempt", "steps")
        let names = try arguments.texts("steps")
        let job = try caller(of: call, arguments, host)
        guard let steps = job.steps, steps.mismatch == nil else { return host.answer(call, .bool(false)) }
        if steps.isSuspended { return host.answer(call, .bool(true)) }
        // A job that is not idempotent must not run again, and one with new arguments would begin anew.
        guard job.definition?.isIdempotent == true, !steps.areOutdated, !names.isEmpty,
            names.allSatisfy({ steps.byName[$0].map { $0.end == nil } ?? false })
        else { return host.answer(call, .bool(false)) }
        record(.suspend(for: names), of: job, host)
        host.answer(call, .bool(true))
        stopCalls(of: job, and: nil, host)
    }

    private func stopCalls(of job: EnqueuedJob, and last: Call?, _ host: ServiceHost) {
        guard let steps = job.steps, let stop = steps.stop else { return }
        let calls = exchange(&steps.calls, with: [:]).values.joined() + (last.map { [$0] } ?? [])
        for call in calls.sorted(by: { $0.id < $1.id }) where call.isOpen { host.answer(call, stop) }
    }

    // MARK: Showing

    private func answerID(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        let name = try call.arguments("name").text("name")
        guard let row = TaskID(call.name).flatMap({ state.tasks[$0] }), (row.step == nil) == (name != nil)
        else { return host.answer(call, .null) }
        host.answer(call, .string(name.map(row.id(ofStep:)) ?? row.id))
    }

    private func listSteps(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        let arguments = try call.arguments("after", "limit")
        let after = try arguments.number("after") ?? 0
        let limit = Int(try arguments.number("limit", in: 1...Limits.listedJobsMax) ?? Limits.listedJobsMax)
        guard let job = state.jobs[call.name] else { return host.answer(call, .null) }
        let rest = job.steps?.index.entries(after: after) ?? []
        let page = rest.prefix(limit)
        let rows = page.compactMap(\.job).map { row in
            let name = NeutralPair(.string("name"), .string(row.step?.request.name ?? ""))
            let sleep = NeutralPair(.string("sleep"), .bool(row.step?.request.isSleep == true))
            return describe(row, host, adding: [name, sleep])
        }
        let next = page.count < rest.count ? page.last.map { NeutralValue.int($0.number) } : nil
        let total = NeutralValue(job.steps?.byName.count ?? 0)
        host.answer(
            call, NeutralValue(pairs: ["steps": .array(rows), "next": next ?? .null, "total": total]))
    }
}

extension JobSteps {
    /// The reply to all calls of an attempt that is over for the service.
    fileprivate var stop: NeutralValue? {
        if let mismatch { return NeutralValue(pairs: ["refused": .string(mismatch)]) }
        return isSuspended ? NeutralValue(pairs: ["suspended": .bool(true)]) : nil
    }
}
