// Single calls that belong to the cluster, and that any client finds by their ids. A job is a stored row with
// a due time. It gets a task for each attempt, and keeps the outcome of the last one for a while.
//
//     Jobs.swift          the verbs, and those that follow one job
//     JobEnqueuing.swift  the verbs that make a job
//     JobListings.swift   the verbs that show jobs
//     JobChanges.swift    the verbs that retry, cancel, delete, update, hasten and pause them
//     JobState.swift      what lasts
//     JobStarter.swift    when a job gets a task
//     JobTasks.swift      what follows when that ends
//     JobAlarms.swift     deadlines and timeouts that outlast a task
//     JobRoom.swift       which finished jobs give way to new work
//     Steps/              the named calls of a job, whose outcomes it keeps

import Services
import TaskModel
import Wire

final class Jobs: TaskFollower {
    private enum Verb: String {
        case define, enqueue, progress, cancel, status, result, show, read, arguments, pause, resume, list
        case listPage = "list_page"
        case listFunctions = "list_functions"
        case listTotals = "list_totals"
        case listCounts = "list_counts"
        case listMemory = "list_memory"
    }

    /// The calls that wait for the end of one job, and for the answer to `cancel`.
    private struct OpenCalls {
        var results: [Call] = []
        var cancellations: [Call] = []

        var isEmpty: Bool { results.isEmpty && cancellations.isEmpty }
    }

    let name = "jobs"
    let state = JobState()
    let room: JobRoom
    let starter: JobStarter
    let scans = JobScans()
    /// The workers that could not load each job since its function was last called. It is not stored.
    var unfitWorkers: [ExactName: [SessionID]] = [:]
    private var waiting: [ExactName: OpenCalls] = [:]

    init() {
        room = JobRoom(state)
        starter = JobStarter(state)
    }

    var awaitedJobs: Set<String> { Set(waiting.keys.map(\.text)) }
    var bytes: Int { state.bytes }
    var functions: [Job] { state.definitions.values.map(\.template) }
    var spareBytes: Int { room.spareBytes }
    var wakeUp: Microseconds { min(starter.wakeUp, room.wakeUp, scans.wakeUp) }

    func decide(_ host: ServiceHost) {
        starter.decide(for: self, host)
        scans.tend(in: state, host)
    }

    func clockWasSetBack(by step: Microseconds, _ host: ServiceHost) { state.setClockBack(by: step) }

    // MARK: What lasts

    func record(_ change: JobChange, _ host: ServiceHost) { host.record(change.stored, of: self) }

    func record(_ event: JobEvent, of job: EnqueuedJob, _ host: ServiceHost) {
        record(.event(job: job.id, event), host)
    }

    func apply(_ change: Change) throws(WireError) {
        if let known = try JobChange(change), !state.apply(known) { throw change.misfit }
    }

    func snapshot(_ write: (Change) -> Void) { state.snapshot { write($0.stored) } }

    // MARK: Verbs

    func call(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        if let verb = StepVerb(rawValue: call.verb) { return try self.call(call, verb, host) }
        guard let verb = Verb(rawValue: call.verb) else {
            guard let action = JobAction(rawValue: call.verb) else { throw call.unknownVerb }
            return try change(call, by: action, host)
        }
        /// Answers the call if it names no job.
        func named() -> EnqueuedJob? {
            if let job = state.jobs[call.name] { return job }
            host.answer(call, .null)
            return nil
        }
        switch verb {
        case .define: try define(call, host)
        case .enqueue: try enqueue(call, host)
        case .progress: try noteProgress(call, host)
        case .list, .listPage: try list(call, isPage: verb == .listPage, host)
        case .listFunctions: try listFunctions(call, host)
        case .listTotals: try listTotals(call, host)
        case .listCounts: try listCounts(call, host)
        case .listMemory: try listMemory(call, host)
        case .pause, .resume: try setPaused(verb == .pause, call, host)
        case .show: if let job = named() { try show(job, call, host) }
        case .read: if let job = named() { try read(job, call, host) }
        case .status: if let job = named() { try answer(call, about: job, values: [], host) }
        case .arguments: if let job = named() { try answerArguments(of: job, call, host) }
        case .result: if let job = named() { try awaitResult(of: job, call, host) }
        case .cancel: if let job = named() { try awaitCancellation(of: job, call, host) }
        }
    }

    func recallsTasks(_ verb: String) -> Bool {
        [Verb.cancel.rawValue, Verb.pause.rawValue, JobAction.cancel.rawValue, JobAction.update.rawValue]
            .contains(verb)
    }

    private func answer(_ call: Call, about job: EnqueuedJob, values: [EncodedValue], _ host: ServiceHost)
        throws(ServiceFailure)
    {
        _ = try call.arguments()
        host.answer(call, describe(job, host), values: values)
    }

    private func answerArguments(of job: EnqueuedJob, _ call: Call, _ host: ServiceHost)
        throws(ServiceFailure)
    {
        // The definition of a command has the beginning of its command line.
        let command = job.definition.flatMap { $0.template.kind == .command ? $0.template.definition : nil }
        try answer(call, about: job, values: [job.arguments, command].compactMap { $0 }, host)
    }

    private func awaitResult(of job: EnqueuedJob, _ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        _ = try call.arguments()
        waiting[job.id, default: OpenCalls()].results.append(call)
        answerWaiting(for: job, host)
    }

    /// The answer is true if the job has not begun and never will, which only the end of its task can show.
    private func awaitCancellation(of job: EnqueuedJob, _ call: Call, _ host: ServiceHost)
        throws(ServiceFailure)
    {
        let arguments = try call.arguments("running", "cleanup")
        let stops = try arguments.flag("running") ?? true
        let cleansUp = try arguments.flag("cleanup") ?? true
        waiting[job.id, default: OpenCalls()].cancellations.append(call)
        cancel(job, evenIfBegun: stops, cleansUp: cleansUp, host)
        answerWaiting(for: job, host)
    }

    func whyUnanswered(_ call: Call, _ host: ServiceHost) -> String? {
        guard call.verb == Verb.result.rawValue, let job = state.jobs[call.name] else { return nil }
        let summary = "it is \(job.state(at: host.now).rawValue)"
        return ([summary] + obstacles(to: job, host)).joined(separator: "; ")
    }

    func changed(_ call: Call, _ host: ServiceHost) {
        waiting[call.name]?.results.removeAll { !$0.isOpen }
        waiting[call.name]?.cancellations.removeAll { !$0.isOpen }
        if waiting[call.name]?.isEmpty == true { waiting[call.name] = nil }
    }

    /// The job ends with its task, so that its key is not free while its function runs.
    func cancel(_ job: EnqueuedJob, evenIfBegun: Bool, cleansUp: Bool, _ host: ServiceHost) {
        if evenIfBegun, job.end != nil { cancelSteps(of: job, host) }
        guard job.end == nil, evenIfBegun || !job.hasBegun && !job.isCancelled else { return }
        if job.cancellation == .atOnce || job.cancellation == .withJob { return }
        if evenIfBegun, cleansUp, beginCleanup(of: job, host) { return }
        if evenIfBegun, job.run != nil || job.isCancelled || job.runsInProcess {
            record(.cancel(.atOnce), of: job, host)
        }
        if job.runsInProcess { return interruptProcess(for: job, host) }
        if job.run == nil { return end(job, as: .cancelled, "", host) }
        cancelTask(of: job, host)
        if evenIfBegun { cancelSteps(of: job, host) }
    }

    private func noteProgress(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        let arguments = try call.arguments("attempt", "done", "total", "message")
        let attempt = try arguments.number("attempt", in: 1...Int64(UInt32.max)) ?? 1
        let progress = EnqueuedJob.Progress(
            done: try arguments.number("done", in: 0...Int64.max) ?? 0,
            total: try arguments.number("total", in: 0...Int64.max) ?? -1,
            message: try arguments.text("message") ?? "")
        guard progress.message.utf8.count <= Limits.progressMessageBytesMax else {
            throw ServiceFailure(.invalid, "a message has at most \(Limits.progressMessageBytesMax) bytes")
        }
        guard let task = TaskID(call.name), let job = state.tasks[task], attempt >= job.past.attempt else {
            return host.answer(call, .bool(false))
        }
        noteStart(of: job, attempt: attempt, host)
        noteCall(of: job, host)
        if progress != job.progress { record(.progress(progress), of: job, host) }
        host.answer(call, .bool(true))
    }

    func isAskedToCancel(_ job: EnqueuedJob) -> Bool {
        waiting[job.id]?.cancellations.contains(where: \.isOpen) ?? false
    }

    func answerWaiting(for job: EnqueuedJob, with unkept: [EncodedValue]? = nil, _ host: ServiceHost) {
        guard job.end != nil || job.hasBegun, let calls = waiting.removeValue(forKey: job.id.exact) else {
            return
        }
        for call in calls.cancellations where call.isOpen {
            host.finish(call, .bool(job.end?.state == .cancelled && !job.hasBegun), recording: nil)
        }
        guard job.end != nil else {
            if !calls.results.isEmpty { waiting[job.id] = OpenCalls(results: calls.results) }
            return
        }
        for call in calls.results where call.isOpen {
            answer(call, with: unkept ?? job.outcome, of: job, host)
        }
    }
}
