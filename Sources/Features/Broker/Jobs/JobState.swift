// What lasts of enqueued jobs. The name of a change is that of a definition, a rate, a function or a job.
//
//     change     numbers
//     define     1, a `Job`
//     open       a session of the definition, its next sequence number
//     close      the session; without it, the only one
//     undefine
//     rate       count, period, the times of its starts. In a snapshot, or after a step of the clock
//     unrate
//     pause, resume
//     job        version, number, enqueued, due, kept for, its rate's count and period; texts: key, function,
//                definition, rate; value: the arguments. In a snapshot, a finished one has no definition.
//                Version 2 adds: kept for after a failure, the client; text: the function with its module
//     run        session, sequence number
//     start      attempt, the time that counts for its rate (0 in a snapshot)
//     progress   done, total; text: the message
//     error      attempt, time, the retries that are left (-1: as before); text: why the attempt has failed
//     past       the latest attempt, whether it has begun, the retries that are left (-1: all)
//     return     it waits again, for another task
//     cancel     its task is being stopped
//     end        time; texts: state, error; values: the outcome. With a second number, only so many values
//                are that, the others are its output, and the job keeps its arguments and its definition
//     kept       text: the definition of a finished job; value: its arguments. In a snapshot
//     retry      time, the client
//     update     text: its new definition
//     expire

import Services
import TaskModel
import Wire

final class JobState {
    static let version: Int64 = 2

    private(set) var jobs: [String: EnqueuedJob] = [:]
    private(set) var index = JobIndex()
    private(set) var accounts = JobAccounts()
    /// The unfinished jobs that have a key, and those that have a task.
    private(set) var keys: [String: EnqueuedJob] = [:]
    private(set) var tasks: [TaskID: EnqueuedJob] = [:]
    private(set) var definitions: [String: JobDefinition] = [:]
    private(set) var rates: [String: JobRate] = [:]
    /// Names of functions; see `JobFilter.names`.
    private(set) var paused: Set<String> = []
    private(set) var sessions = 0
    private(set) var lastNumber: Int64 = 0
    /// Of the definitions and the rates.
    private var sharedBytes = 0
    /// When the leader has to look at each job, rate and definition. A standby only fills it.
    let agenda = WaitingLine()
    /// The jobs that have ended, in the order in which they are dropped for room.
    let finished = WaitingLine()
    /// The due jobs of paused functions, and the lines of those that have to be looked at again.
    private(set) var parked = WaitingLine()
    var resumed: [WaitingLine] = []

    var bytes: Int { accounts.bytes + sharedBytes + paused.count * Limits.serviceRowBytes }

    func isPaused(_ function: String, at path: String) -> Bool {
        !paused.isEmpty && JobFilter.names(of: function, at: path).contains(where: paused.contains)
    }

    func apply(_ change: Change) throws(WireError) {
        var reader = ChangeReader(change)
        let version = change.kind == "define" || change.kind == "job" ? try reader.number() : 1
        guard (1...Self.version).contains(version) else {
            throw WireError("it has a job of the version \(version); use a newer release")
        }
        switch change.kind {
        case "define":
            guard definitions[change.name] == nil else { throw change.misfit }
            let definition = JobDefinition(change.name, try Job(reading: &reader))
            definitions[change.name] = definition
            sharedBytes += definition.template.bytes
            review(definition)
        case "open", "close", "undefine":
            guard let definition = definitions[change.name] else { throw change.misfit }
            try apply(change, to: definition, &reader)
        case "rate":
            let rate = setRate(
                .init(name: change.name, count: try reader.number(), period: try reader.number()))
            sharedBytes -= rate.bytes
            rate.restore(starts: reader.numbers)
            sharedBytes += rate.bytes
        case "unrate":
            guard let rate = rates.removeValue(forKey: change.name) else { throw change.misfit }
            sharedBytes -= rate.bytes
            rate.leaveLine()
        case "pause":
            paused.insert(change.name)
            for definition in definitions.sorted(by: { $0.key < $1.key }) { review(definition.value) }
        case "resume":
            paused.remove(change.name)
            resumed.append(exchange(&parked, with: WaitingLine()))
        case "job": try add(change, version: version, &reader)
        case "expire":
            guard let job = jobs.removeValue(forKey: change.name), job.end != nil else { throw change.misfit }
            accounts.remove(job)
            job.leaveLine()
            job.finished.take()?.leaveLine()
            review(job.definition)
            index.remove(job)
        default: try applyToJob(change, &reader)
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

    func noteDue(_ job: EnqueuedJob) {
        guard job.notBefore != 0 else { return }
        accounts.remove(job)
        job.isDue = true
        accounts.add(job)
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
        if change.kind == "open" {
            let (session, next) = (try reader.session(), try reader.unsigned())
            definition.sessions.append(try definition.template.copy(in: session, nextSequence: next))
            sessions += 1
        } else if change.kind == "close" {
            let place = definition.sessions.firstIndex {
                [nil, $0.session.number].contains(change.numbers.first)
            }
            guard let place, definition.sessions.remove(at: place).runs.isEmpty else { throw change.misfit }
            sessions -= 1
        } else {
            guard definition.sessions.isEmpty, definition.users == 0 else { throw change.misfit }
            definitions[change.name] = nil
            sharedBytes -= definition.template.bytes
            definition.leaveLine()
        }
    }

    private func setRate(_ rule: EnqueuedJob.RateRule) -> JobRate {
        let rate = rates[rule.name] ?? JobRate(rule.name)
        if rates.updateValue(rate, forKey: rule.name) == nil { sharedBytes += rate.bytes }
        (rate.count, rate.period) = (rule.count, rule.period)
        review(rate)
        return rate
    }

    // MARK: One job

    private func add(_ change: Change, version: Int64, _ reader: inout ChangeReader) throws(WireError) {
        var definitionName = ""
        let job = try EnqueuedJob(change.name, version: version, reading: &reader, named: &definitionName)
        guard jobs.updateValue(job, forKey: job.id) == nil else { throw change.misfit }
        lastNumber = max(lastNumber, job.number)
        index.append(job)
        defer { accounts.add(job) }
        if definitionName.isEmpty { return }
        guard let definition = definitions[definitionName], change.values.count == 1 else {
            throw change.misfit
        }
        job.definition = definition
        enter(job, rate: job.rateRule.name.isEmpty ? nil : setRate(job.rateRule))
    }

    private func enter(_ job: EnqueuedJob, rate: JobRate?) {
        job.rate = rate
        if let rate { rate.users += 1 }
        if !job.key.isEmpty { keys[job.key] = job }
        agenda.put(job, at: job.notBefore)
    }

    private func applyToJob(_ change: Change, _ reader: inout ChangeReader) throws(WireError) {
        let ofUnfinished = ["run", "start", "progress", "error", "past", "return", "cancel", "end"]
        let needsEnd = change.kind == "kept" || change.kind == "retry"
        guard needsEnd || change.kind == "update" || ofUnfinished.contains(change.kind) else {
            throw change.unknownKind
        }
        guard let job = jobs[change.name], change.kind == "update" || (job.end != nil) == needsEnd else {
            throw change.misfit
        }
        accounts.remove(job)
        defer { accounts.add(job) }
        switch change.kind {
        case "end": try end(job, change, &reader)
        case "retry": try retry(job, change, &reader)
        case "kept", "update":
            guard let definition = definitions[try reader.text()] else { throw change.misfit }
            if change.kind == "kept" { job.arguments = try reader.value() }
            if change.kind == "update" { leaveDefinition(job, for: definition) }
            job.definition = definition
        default: try advance(job, change, &reader)
        }
    }

    private func advance(_ job: EnqueuedJob, _ change: Change, _ reader: inout ChangeReader) throws(WireError)
    {
        switch change.kind {
        case "run":
            let task = TaskID(session: try reader.session(), sequence: try reader.unsigned())
            job.task = task
            guard let definition = job.definition else { return }
            guard let session = definition.sessions.first(where: { $0.session == task.session }) else {
                throw change.misfit
            }
            session.beginRun(task.sequence, for: job.number)
            definition.runBytes += job.arguments?.bytes.count ?? 0
            tasks[task] = job
            job.leaveLine()
            setTurn(of: job, true)
        case "start":
            (job.attempt, job.progress) = (try reader.number(), EnqueuedJob.Progress())
            (job.hasBegun, job.isRunning) = (true, job.attempt > 0)
            let time = try reader.number()
            if job.hasTurn, time != 0, let rate = job.rate {
                sharedBytes -= rate.bytes
                rate.noteStart(at: time)
                sharedBytes += rate.bytes
            }
            setTurn(of: job, false)
        case "progress":
            job.progress = EnqueuedJob.Progress(
                done: try reader.number(), total: try reader.number(), message: try reader.text())
        case "error":
            job.note(.init(attempt: try reader.number(), time: try reader.number(), text: try reader.text()))
            if case let left = try reader.number(), left >= 0 { job.retriesLeft = left }
        case "past":
            (job.attempt, job.hasBegun) = (try reader.number(), try reader.number() != 0)
            let left = try reader.number()
            job.retriesLeft = left < 0 ? nil : left
        case "return":
            endRun(of: job)
            // It has waited in the line of its definition before.
            (job.task, job.progress, job.rank) = (nil, EnqueuedJob.Progress(), job.rank ?? 0)
            review(job)
        default: job.isCancelled = true
        }
    }

    private func end(_ job: EnqueuedJob, _ change: Change, _ reader: inout ChangeReader) throws(WireError) {
        guard let state = EnqueuedJob.State(rawValue: try reader.text()) else { throw change.misfit }
        let time = try reader.number()
        endRun(of: job)
        if let rate = job.rate.take() { rate.users -= 1 }
        if keys[job.key] === job { keys[job.key] = nil }
        if reader.numbers.isEmpty { (job.definition, job.arguments) = (nil, nil) }
        let count = Int(clamping: max(reader.numbers.first ?? .max, 0))
        (job.outcome, job.output) = (
            Array(change.values.prefix(count)), Array(change.values.dropFirst(count))
        )
        (job.end, job.error) = ((state, time), try reader.text())
        agenda.put(job, at: job.expiry)
        let place = EnqueuedJob.Finished(job)
        job.finished = place
        finished.put(place, at: time + (state == .failed ? Limits.messageDelayMax : 0))
    }

    private func retry(_ job: EnqueuedJob, _ change: Change, _ reader: inout ChangeReader) throws(WireError) {
        guard job.definition != nil, job.arguments != nil else { throw change.misfit }
        job.finished.take()?.leaveLine()
        _ = try reader.number()
        // It is due at once, also if it was cancelled before its time.
        (job.due, job.client) = (job.enqueued, try reader.number())
        (job.end, job.error, job.outcome, job.output) = (nil, "", [], [])
        (job.task, job.retriesLeft, job.progress, job.rank) = (nil, nil, EnqueuedJob.Progress(), nil)
        (job.isCancelled, job.isUnwanted, job.hasBegun) = (false, false, false)
        enter(job, rate: job.rateRule.name.isEmpty ? nil : rates[job.rateRule.name] ?? setRate(job.rateRule))
    }

    private func leaveDefinition(_ job: EnqueuedJob, for new: JobDefinition) {
        if let old = job.definition, old.probe === job { old.probe = nil }
        review(job.definition)
        (job.function, job.path, job.rank) = (new.template.function, new.path, nil)
        guard job.end == nil else { return }
        setTurn(of: job, false)
        agenda.put(job, at: job.notBefore)
    }

    private func endRun(of job: EnqueuedJob) {
        setTurn(of: job, false)
        review(job.rate)
        review(job.definition)
        (job.isRunning, job.isRestored) = (false, false)
        guard let task = job.task, let definition = job.definition else { return }
        tasks[task] = nil
        definition.sessions.first { $0.session == task.session }?.endRun(task.sequence)
        definition.runBytes -= job.arguments?.bytes.count ?? 0
    }
}
