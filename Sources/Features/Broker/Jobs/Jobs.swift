// Single calls that belong to the cluster, and that any client finds by their ids. A job is only a row here
// until its time has come and its rate allows it. Then it gets a task, whose outcome is kept for a while.
//
//     Jobs.swift         the verbs, and what the scheduler reports
//     JobState.swift     what lasts
//     JobStarter.swift   when a job gets its task

import Services
import TaskModel
import Wire

final class Jobs: TaskFollower {
    let name = "jobs"
    private let state = JobState()
    private let starter: JobStarter
    /// The calls that wait for the result of each job, or for the answer to `cancel`.
    private var waiting: [String: [Call]] = [:]

    init() { starter = JobStarter(state) }

    var bytes: Int { state.bytes }
    var wakeUp: Microseconds { starter.wakeUp }
    var jobs: [Job] {
        state.definitions.values.compactMap(\.session).sorted { $0.session.rawValue < $1.session.rawValue }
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
        case "list": try list(call, host)
        case "cancel":
            let stops = try call.arguments("running").flag("running") ?? true
            guard let job = state.jobs[call.name] else { return host.answer(call, .null) }
            cancel(job, call, evenIfBegun: stops, host)
        case "status", "result":
            _ = try call.arguments()
            guard let job = state.jobs[call.name] else { return host.answer(call, .null) }
            if call.verb == "status" { return host.answer(call, job.describe(at: host.now)) }
            waiting[job.id, default: []].append(call)
            if job.end != nil { answerWaiting(for: job, host) }
        default: throw call.unknownVerb
        }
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
            let template = try Job(call, arguments, title: "jobs", host)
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
        let keptFor = try arguments.number("keep_us", in: 0...longest) ?? Limits.jobKeptDefault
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
        let change = Change(
            "job", call.name,
            [JobState.version, state.lastNumber + 1, host.now, due, keptFor, count, period],
            texts: [key, definition.template.function, definitionName, rate], values: call.values)
        host.finish(call, .string(call.name), recording: change)
        state.jobs[call.name]?.hasDelay = delay != nil
    }

    private func checkRoom(for count: Int, _ host: ServiceHost) throws(ServiceFailure) {
        guard host.hasRoom(for: count + 2 * Limits.serviceRowBytes) else {
            throw ServiceFailure(
                .limit,
                "the services have no room for another job; \(state.jobs.count) jobs take \(bytes) of their "
                    + "\(host.bytes) bytes. Give jobs a shorter `keep`, or raise --broker-memory")
        }
    }

    /// Empty if it is not given.
    private static func name(_ key: String, _ arguments: Arguments) throws(ServiceFailure) -> String {
        guard let name = try arguments.text(key) else { return "" }
        if (1...Limits.serviceNameBytesMax).contains(name.utf8.count) { return name }
        throw ServiceFailure(.invalid, "the \(key) of a job has 1 to \(Limits.serviceNameBytesMax) bytes")
    }

    /// The answer is true if the job has not begun and never will, which only the end of its task can show.
    /// The job ends with that task, so that its key is not free while its function runs.
    private func cancel(_ job: EnqueuedJob, _ call: Call, evenIfBegun: Bool, _ host: ServiceHost) {
        waiting[job.id, default: []].append(call)
        if job.hasBegun, !evenIfBegun { return answerWaiting(for: job, host) }
        if job.end == nil, job.task == nil { return end(job, as: .cancelled, "", host) }
        if job.end == nil, !job.isCancelled {
            if evenIfBegun { host.record(Change("cancel", job.id), of: self) }
            cancelTask(of: job, host)
        }
        answerWaiting(for: job, host)
    }

    private func cancelTask(of job: EnqueuedJob, _ host: ServiceHost) {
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

    private func list(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        let arguments = try call.arguments("state", "limit")
        let wanted = try arguments.choice("state", of: EnqueuedJob.State.self)
        let limit = Int(try arguments.number("limit", in: 1...Limits.listedJobsMax) ?? Limits.listedJobsMax)
        var (latest, least) = ([EnqueuedJob](), Int64.min)
        func trim() { latest = Array(latest.sorted { $0.number > $1.number }.prefix(limit)) }
        for job in state.jobs.values where job.number > least {
            guard wanted == nil || job.state(at: host.now) == wanted else { continue }
            latest.append(job)
            guard latest.count == 2 * limit else { continue }
            trim()
            least = latest[limit - 1].number
        }
        trim()
        host.answer(call, .array(latest.map { $0.describe(at: host.now) }))
    }

    private func answerWaiting(for job: EnqueuedJob, _ host: ServiceHost) {
        for call in waiting.removeValue(forKey: job.id) ?? [] where call.isOpen {
            if call.verb == "cancel", job.end != nil || job.hasBegun {
                host.finish(call, .bool(job.end?.state == .cancelled && !job.hasBegun), recording: nil)
            } else if job.end != nil {
                host.answer(call, job.describe(at: host.now), values: job.values)
            } else {
                waiting[job.id, default: []].append(call)
            }
        }
    }

    // MARK: Tasks

    func leads(_ host: ServiceHost) {
        for session in jobs {
            for (sequence, _) in session.orderedRuns {
                let task = TaskID(session: session.session, sequence: sequence)
                guard let job = state.tasks[task] else { continue }
                host.run(session, sequence: sequence, arguments: job.values[0], isRepeated: true)
                if job.isCancelled { cancelTask(of: job, host) }
            }
        }
    }

    func follows(_ task: TaskID) -> Bool { state.tasks[task] != nil }

    func attemptStarted(_ attempt: AttemptID, _ host: ServiceHost) {
        if let job = state.tasks[attempt.task] { noteStart(of: job, attempt: Int64(attempt.number), host) }
    }

    private func noteStart(of job: EnqueuedJob, attempt: Int64, _ host: ServiceHost) {
        guard attempt > job.attempt else { return }
        if let correction = job.rate?.correction(at: host.now) { host.record(correction, of: self) }
        host.record(Change("start", job.id, [attempt, host.now]), of: self)
        if job.isCancelled { cancelTask(of: job, host) }
        answerWaiting(for: job, host)
        guard let definition = job.definition, definition.trouble != nil else { return }
        definition.trouble = nil
        state.review(definition)
    }

    func keep(_ outcome: KeptOutcome, of task: TaskID, _ host: ServiceHost) {
        guard let job = state.tasks[task] else { return }
        if job.isCancelled || outcome.status == .cancelled { return end(job, as: .cancelled, "", host) }
        noteStart(of: job, attempt: Int64(outcome.attempt), host)
        let how: EnqueuedJob.State = outcome.status == .value ? .succeeded : .failed
        // A small result must not be lost because further jobs have taken all room.
        let growth = outcome.record.reduce(-job.values[0].bytes.count) { $0 + $1.bytes.count }
        if growth <= Limits.serviceRowBytes || host.hasRoom(for: growth) {
            return end(job, as: how, outcome.problem, keeping: outcome.record, host)
        }
        let why = "there was no room for its value; give jobs a shorter `keep`, or raise --broker-memory"
        end(job, as: how, how == .failed ? outcome.problem : why, host)
    }

    /// A task with an outcome has passed `keep`, and is no longer known here.
    func taskEnded(_ task: TaskID, _ how: TaskEnd, _ host: ServiceHost) {
        guard let job = state.tasks[task], let definition = job.definition else { return }
        let isAsked = waiting[job.id]?.contains { $0.verb == "cancel" && $0.isOpen } ?? false
        if job.isCancelled { return end(job, as: .cancelled, "", host) }
        switch how {
        case .succeeded: end(job, as: .succeeded, "its value was not reported", host)
        case .failed(let why): end(job, as: .failed, why, host)
        case .notRun where isAsked: end(job, as: .cancelled, "", host)
        case .notRun(let why):
            host.record(Change("return", job.id), of: self)
            host.warn("jobs wait", "jobs of \(job.function) wait: \(why)")
            (definition.trouble, definition.pausedUntil) = (Self.cut(why), host.now + Limits.servingPause)
        }
    }

    private func end(
        _ job: EnqueuedJob, as how: EnqueuedJob.State, _ error: String, keeping outcome: [EncodedValue] = [],
        _ host: ServiceHost
    ) {
        let texts = [how.rawValue, Self.cut(error)]
        host.record(Change("end", job.id, [host.now], texts: texts, values: outcome), of: self)
        if how == .failed {
            host.warn(
                "job",
                "the job \(job.id) (\(job.function)) has failed: \(job.error) "
                    + "(further failures in the next minute are not logged; a client's jobs() lists them)")
        }
        answerWaiting(for: job, host)
    }

    private static func cut(_ text: String) -> String {
        String(String.UnicodeScalarView(text.unicodeScalars.prefix(Limits.reasonCharactersMax)))
    }
}
