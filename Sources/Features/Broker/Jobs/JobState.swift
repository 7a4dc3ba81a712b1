// What lasts of enqueued jobs. The name of a change is that of a definition, a rate or a job.
//
//     change     numbers
//     define     version, a `Job`
//     open       the session of the definition, its next sequence number
//     close, undefine
//     rate       count, period, the times of its starts. In a snapshot, or after a step of the clock
//     unrate
//     job        version, number, enqueued, due, kept for, its rate's count and period; texts: key, function,
//                definition, rate; value: the arguments. In a snapshot, a finished one has no definition
//     run        session, sequence number
//     start      attempt, the time that counts for its rate (0 in a snapshot)
//     progress   done, total; text: the message
//     return     it has not run, and waits again
//     cancel     its task is being stopped
//     end        time; texts: state, error; values: the outcome
//     expire

import Services
import TaskModel
import Wire

final class JobState {
    static let version: Int64 = 1

    private(set) var jobs: [String: EnqueuedJob] = [:]
    /// The unfinished jobs that have a key, and those that have a task.
    private(set) var keys: [String: EnqueuedJob] = [:]
    private(set) var tasks: [TaskID: EnqueuedJob] = [:]
    private(set) var definitions: [String: JobDefinition] = [:]
    private(set) var rates: [String: JobRate] = [:]
    private(set) var sessions = 0
    private(set) var lastNumber: Int64 = 0
    private(set) var bytes = 0
    /// When the leader has to look at each job, rate and definition. A standby only fills it.
    let agenda = WaitingLine()

    func apply(_ change: Change) throws(WireError) {
        var reader = ChangeReader(change)
        if change.kind == "define" || change.kind == "job", try reader.number() != Self.version {
            throw WireError("it has a job of the version \(change.numbers[0]); use a newer release")
        }
        switch change.kind {
        case "define":
            guard definitions[change.name] == nil else { throw change.misfit }
            let definition = JobDefinition(change.name, try Job(reading: &reader))
            definitions[change.name] = definition
            bytes += definition.template.bytes
            review(definition)
        case "open", "close", "undefine":
            guard let definition = definitions[change.name] else { throw change.misfit }
            try apply(change, to: definition, &reader)
        case "rate":
            let rate = try setRate(change.name, &reader)
            bytes -= rate.bytes
            rate.restore(starts: reader.numbers)
            bytes += rate.bytes
        case "unrate":
            guard let rate = rates.removeValue(forKey: change.name) else { throw change.misfit }
            bytes -= rate.bytes
            rate.leaveLine()
        case "job": try add(change, &reader)
        case "expire":
            guard let job = jobs.removeValue(forKey: change.name), job.end != nil else { throw change.misfit }
            bytes -= job.bytes
            job.leaveLine()
        case "run", "start", "progress", "return", "cancel", "end":
            guard let job = jobs[change.name], job.end == nil else { throw change.misfit }
            bytes -= job.bytes
            try apply(change, to: job, &reader)
            bytes += job.bytes
        default: throw change.unknownKind
        }
    }

    /// Puts it at the top of the agenda.
    func review(_ row: Waiting?) { if let row { agenda.put(row, at: 0) } }

    /// O(jobs).
    func setClockBack(by step: Microseconds) {
        for rate in rates.values {
            rate.clockSteps += step
            review(rate)
        }
        for definition in definitions.values where definition.pausedUntil > 0 {
            definition.pausedUntil -= step
            review(definition)
        }
        for job in jobs.values where job.hasDelay && job.end == nil {
            job.clockSteps += step
            if job.isIn(agenda) { agenda.put(job, at: job.notBefore) }
        }
    }

    func setTurn(of job: EnqueuedJob, _ hasTurn: Bool) {
        guard let rate = job.rate, job.hasTurn != hasTurn else { return }
        job.hasTurn = hasTurn
        rate.turns += hasTurn ? 1 : -1
        review(rate)
    }

    private func apply(
        _ change: Change, to definition: JobDefinition, _ reader: inout ChangeReader
    ) throws(WireError) {
        switch (change.kind, definition.session) {
        case ("open", nil):
            definition.session = try definition.template.copy(
                in: try reader.session(), nextSequence: try reader.unsigned())
            sessions += 1
        case ("close", let session?) where session.runs.isEmpty:
            definition.session = nil
            sessions -= 1
        case ("undefine", nil) where definition.users == 0:
            definitions[change.name] = nil
            bytes -= definition.template.bytes
            definition.leaveLine()
        default: throw change.misfit
        }
    }

    private func setRate(_ name: String, _ reader: inout ChangeReader) throws(WireError) -> JobRate {
        let rate = rates[name] ?? JobRate(name)
        if rates.updateValue(rate, forKey: name) == nil { bytes += rate.bytes }
        (rate.count, rate.period) = (try reader.number(), try reader.number())
        review(rate)
        return rate
    }

    private func add(_ change: Change, _ reader: inout ChangeReader) throws(WireError) {
        let job = try EnqueuedJob(change.name, reading: &reader)
        let (definitionName, rateName) = (try reader.text(), try reader.text())
        guard jobs.updateValue(job, forKey: job.id) == nil else { throw change.misfit }
        lastNumber = max(lastNumber, job.number)
        bytes += job.bytes
        if definitionName.isEmpty { return }
        guard let definition = definitions[definitionName], job.values.count == 1 else { throw change.misfit }
        job.definition = definition
        definition.users += 1
        if !rateName.isEmpty {
            let rate = try setRate(rateName, &reader)
            job.rate = rate
            rate.users += 1
        }
        if !job.key.isEmpty { keys[job.key] = job }
        agenda.put(job, at: job.notBefore)
    }

    private func apply(_ change: Change, to job: EnqueuedJob, _ reader: inout ChangeReader) throws(WireError)
    {
        switch change.kind {
        case "run":
            let task = TaskID(session: try reader.session(), sequence: try reader.unsigned())
            job.task = task
            guard let definition = job.definition else { return }
            guard let session = definition.session, session.session == task.session else {
                throw change.misfit
            }
            session.beginRun(task.sequence, for: job.number)
            definition.runBytes += job.values[0].bytes.count
            tasks[task] = job
            job.leaveLine()
            setTurn(of: job, true)
        case "start":
            (job.attempt, job.progress) = (try reader.number(), EnqueuedJob.Progress())
            job.hasBegun = true
            let time = try reader.number()
            if job.hasTurn, time != 0, let rate = job.rate {
                bytes -= rate.bytes
                rate.noteStart(at: time)
                bytes += rate.bytes
            }
            setTurn(of: job, false)
        case "progress":
            job.progress = EnqueuedJob.Progress(
                done: try reader.number(), total: try reader.number(), message: try reader.text())
        case "return":
            endRun(of: job)
            (job.task, job.attempt, job.progress) = (nil, 0, EnqueuedJob.Progress())
            review(job)
        case "cancel": job.isCancelled = true
        default:
            guard let state = EnqueuedJob.State(rawValue: try reader.text()) else { throw change.misfit }
            let time = try reader.number()
            endRun(of: job)
            if let definition = job.definition { definition.users -= 1 }
            if let rate = job.rate { rate.users -= 1 }
            if keys[job.key] === job { keys[job.key] = nil }
            (job.definition, job.rate) = (nil, nil)
            (job.end, job.error, job.values) = ((state, time), try reader.text(), change.values)
            agenda.put(job, at: time + job.keptFor)
        }
    }

    private func endRun(of job: EnqueuedJob) {
        setTurn(of: job, false)
        review(job.rate)
        review(job.definition)
        guard let task = job.task, let definition = job.definition else { return }
        tasks[task] = nil
        definition.session?.endRun(task.sequence)
        definition.runBytes -= job.values[0].bytes.count
    }

    func snapshot(_ write: (Change) -> Void) {
        for (name, definition) in definitions.sorted(by: { $0.key < $1.key }) {
            write(Change(defining: name, as: definition.template))
            guard let open = definition.session else { continue }
            write(Change("open", name, [open.session.number, Int64(bitPattern: open.nextSequence)]))
        }
        for (name, rate) in rates.sorted(by: { $0.key < $1.key }) {
            write(Change("rate", name, [rate.count, rate.period] + Array(rate.starts)))
        }
        for job in jobs.values.sorted(by: { $0.number < $1.number }) {
            let numbers = [Self.version, job.number, job.enqueued, job.due, job.keptFor]
            let rate: [Int64] = [job.rate?.count ?? 0, job.rate?.period ?? 0]
            let texts: [String] = [job.key, job.function, job.definition?.name ?? "", job.rate?.name ?? ""]
            write(
                Change("job", job.id, numbers + rate, texts: texts, values: job.end == nil ? job.values : []))
            if job.hasBegun, job.attempt == 0 {
                write(Change("start", job.id, [0, 0]))
            }
            if let task = job.task { write(Change(running: job, as: task)) }
            if job.attempt > 0 { write(Change("start", job.id, [job.attempt, 0])) }
            if job.progress.done >= 0 { write(Change(job.progress, of: job)) }
            if job.isCancelled { write(Change("cancel", job.id)) }
            guard let end = job.end else { continue }
            write(
                Change("end", job.id, [end.time], texts: [end.state.rawValue, job.error], values: job.values))
        }
    }
}

extension Change {
    init(defining name: String, as template: Job) {
        self.init("define", name, [JobState.version])
        template.append(to: &self)
    }

    init(running job: EnqueuedJob, as task: TaskID) {
        self.init("run", job.id, [task.session.number, Int64(bitPattern: task.sequence)])
    }

    init(_ progress: EnqueuedJob.Progress, of job: EnqueuedJob) {
        self.init("progress", job.id, [progress.done, progress.total], texts: [progress.message])
    }
}
