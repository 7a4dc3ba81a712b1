// Single calls that belong to the cluster, and that any client finds by their ids. A job is only a row here
// until its time has come and its rate allows it. Then it gets a task, whose outcome is kept for a while.
//
//     Jobs.swift          the verbs that make and follow one job
//     JobListings.swift   the verbs that show jobs
//     JobChanges.swift    the verbs that retry, cancel, delete, update and pause them
//     JobState.swift      what lasts
//     JobStarter.swift    when a job gets its task
//     JobTasks.swift      what the scheduler reports about that
//     JobRoom.swift       which finished jobs give way to new work

import Services
import TaskModel
import Wire

final class Jobs: TaskFollower {
    let name = "jobs"
    let state = JobState()
    let room: JobRoom
    private let starter: JobStarter
    /// The calls that wait for the result of each job, or for the answer to `cancel`.
    private var waiting: [String: [Call]] = [:]

    init() {
        room = JobRoom(state)
        starter = JobStarter(state)
    }

    var bytes: Int { state.bytes }
    var spareBytes: Int { room.spareBytes }
    var wakeUp: Microseconds { min(starter.wakeUp, room.wakeUp) }
    var jobs: [Job] {
        state.definitions.values.flatMap(\.sessions).sorted { $0.session.rawValue < $1.session.rawValue }
    }

    func apply(_ change: Change) throws(WireError) { try state.apply(change) }
    func snapshot(_ write: (Change) -> Void) { state.snapshot(write) }
    func decide(_ host: ServiceHost) { starter.decide(for: self, host) }

    func clockWasSetBack(by step: Microseconds, _ host: ServiceHost) { state.setClockBack(by: step) }

    // MARK: Verbs

    func call(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        switch call.verb {
        case "define": try define(call, host)
        case "enqueue": try enqueue(call, host)
        case "progress": try noteProgress(call, host)
        case "list", "list_page": try list(call, isPage: call.verb == "list_page", host)
        case "list_functions": try listFunctions(call, host)
        case "list_memory": try listMemory(call, host)
        case "retry", "delete", "update", "cancel_many": try change(call, host)
        case "pause", "resume": try pause(call, host)
        case "cancel", "status", "result", "show", "read", "arguments":
            guard let job = state.jobs[call.name] else { return host.answer(call, .null) }
            try take(call, about: job, host)
        default: throw call.unknownVerb
        }
    }

    private func take(_ call: Call, about job: EnqueuedJob, _ host: ServiceHost) throws(ServiceFailure) {
        if call.verb == "show" { return try show(job, call, host) }
        if call.verb == "read" { return try read(job, call, host) }
        let stops =
            try call.arguments(among: call.verb == "cancel" ? ["running"] : []).flag("running") ?? true
        if call.verb == "status" { return host.answer(call, describe(job, host)) }
        if call.verb == "arguments" {
            // The definition of a command has the beginning of its command line.
            let command = job.definition.flatMap {
                $0.template.kind == .command ? $0.template.definition : nil
            }
            return host.answer(call, describe(job, host), values: [job.arguments, command].compactMap { $0 })
        }
        // The answer to `cancel` is true if the job has not begun and never will, which only the end of its
        // task can show.
        waiting[job.id, default: []].append(call)
        if call.verb == "cancel" { cancel(job, evenIfBegun: stops, host) }
        if call.verb == "cancel" || job.end != nil { answerWaiting(for: job, host) }
    }

    func changed(_ call: Call, _ host: ServiceHost) {
        waiting[call.name]?.removeAll { !$0.isOpen }
        if waiting[call.name]?.isEmpty == true { waiting[call.name] = nil }
    }

    private func define(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        let arguments = try call.arguments(among: Job.argumentNames)
        if state.definitions[call.name] == nil {
            // `Job` would leave out code for which there is no room.
            try checkRoom(for: call.valueBytes + (try arguments.bytes("options")?.count ?? 0), host)
            let template = try Job(call, arguments, title: Job.titleOfEnqueued, host)
            host.record(Change(defining: call.name, as: template), of: self)
        }
        host.answer(call, .null)
    }

    private func enqueue(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        let arguments = try call.arguments(
            "definition", "delay_us", "at", "key", "keep_us", "rate", "rate_count", "rate_period_us")
        let longest = Limits.messageDelayMax
        let (delay, time) = (try arguments.number("delay_us", in: 0...longest), try arguments.number("at"))
        guard delay == nil || time == nil, (time ?? 0) <= host.now + longest else {
            throw ServiceFailure(
                .invalid, "a job has a delay or a time, not both, and at most 100 years ahead")
        }
        let keptFor = try arguments.number("keep_us", in: 0...longest)
        let (key, rate) = (try Self.name("key", arguments), try Self.name("rate", arguments))
        let count = try arguments.number("rate_count", in: 1...Limits.rateCountMax) ?? 0
        let period = try arguments.number("rate_period_us", in: 1...longest) ?? 0
        guard rate.isEmpty == (count == 0), rate.isEmpty == (period == 0) else {
            throw ServiceFailure(.invalid, "a rate needs a name, a count and a period")
        }
        guard let definitionName = try arguments.text("definition"), call.values.count == 1 else {
            throw ServiceFailure(.invalid, "a job needs a definition, and its arguments as one payload")
        }
        if let known = state.jobs[call.name] ?? state.keys[key] {
            return host.finish(call, .string(known.id), recording: nil)
        }
        guard let definition = state.definitions[definitionName] else { return host.answer(call, .null) }
        try checkRoom(for: call.valueBytes, host)
        let due = max(time ?? 0, host.now + (delay ?? 0))
        let numbers: [Int64] = [
            JobState.version, state.lastNumber + 1, host.now, due, keptFor ?? Limits.jobKeptDefault, count,
            period, keptFor ?? Limits.failedJobKeptDefault, call.id.session.number,
        ]
        let texts = [key, definition.template.function, definitionName, rate, definition.path]
        let change = Change("job", call.name, numbers, texts: texts, values: call.values)
        host.finish(call, .string(call.name), recording: change)
        state.jobs[call.name]?.hasDelay = delay != nil
    }

    private func checkRoom(for count: Int, _ host: ServiceHost) throws(ServiceFailure) {
        guard host.hasRoom(for: count + 2 * Limits.serviceRowBytes) else {
            throw ServiceFailure(
                .limit,
                "the services have no room for another job; \(state.jobs.count) jobs take \(bytes) bytes, of "
                    + "which failed ones \(state.accounts.failedBytes), and --broker-memory is "
                    + "\(host.bytesMax). Cancel or delete some (`isthmus jobs`), or raise it")
        }
    }

    /// Empty if it is not given.
    private static func name(_ key: String, _ arguments: Arguments) throws(ServiceFailure) -> String {
        guard let name = try arguments.text(key) else { return "" }
        if (1...Limits.serviceNameBytesMax).contains(name.utf8.count) { return name }
        throw ServiceFailure(.invalid, "the \(key) of a job has 1 to \(Limits.serviceNameBytesMax) bytes")
    }

    /// The job ends with its task, so that its key is not free while its function runs.
    func cancel(_ job: EnqueuedJob, evenIfBegun: Bool, _ host: ServiceHost) {
        guard job.end == nil, !job.isCancelled, evenIfBegun || !job.hasBegun else { return }
        if job.task == nil { return end(job, as: .cancelled, "", host) }
        if evenIfBegun { host.record(Change("cancel", job.id), of: self) }
        cancelTask(of: job, host)
    }

    func cancelTask(of job: EnqueuedJob, _ host: ServiceHost) {
        if let task = job.task { host.cancel(task: task, job.hasBegun ? .evenIfRunning : .unlessBegun) }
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
        guard let task = TaskID(call.name), let job = state.tasks[task], attempt >= job.attempt else {
            return host.answer(call, .bool(false))
        }
        noteStart(of: job, attempt: attempt, host)
        if progress != job.progress { host.record(Change(progress, of: job), of: self) }
        host.answer(call, .bool(true))
    }

    func isAskedToCancel(_ job: EnqueuedJob) -> Bool {
        waiting[job.id]?.contains { $0.verb == "cancel" && $0.isOpen } ?? false
    }

    func answerWaiting(for job: EnqueuedJob, with unkept: [EncodedValue]? = nil, _ host: ServiceHost) {
        for call in waiting.removeValue(forKey: job.id) ?? [] where call.isOpen {
            if call.verb == "cancel", job.end != nil || job.hasBegun {
                host.finish(call, .bool(job.end?.state == .cancelled && !job.hasBegun), recording: nil)
            } else if job.end != nil {
                answer(call, with: unkept ?? job.outcome, of: job, host)
            } else {
                waiting[job.id, default: []].append(call)
            }
        }
    }
}
