// What the scheduler reports about the tasks of jobs.
//
// A job may have several tasks, one after the other, whose attempts are numbered through. A task is withdrawn
// before its next attempt if its function is paused, or if an earlier leader has made it: the scheduler does
// not know which numbers that one has used, and would go on with the next thousand.

import Services
import TaskModel
import Wire

extension Jobs {
    func leads(_ host: ServiceHost) {
        for session in jobs {
            for (sequence, _) in session.orderedRuns {
                let task = TaskID(session: session.session, sequence: sequence)
                guard let job = state.tasks[task], let arguments = job.arguments else { continue }
                job.isRestored = true
                host.run(session, sequence: sequence, arguments: arguments, isRepeated: true)
                if job.isCancelled { cancelTask(of: job, host) }
            }
        }
    }

    func follows(_ task: TaskID) -> Bool { state.tasks[task] != nil }

    func past(of task: TaskID) -> TaskPast? {
        guard let job = state.tasks[task], job.attempt > 0 else { return nil }
        return TaskPast(
            attempts: UInt32(clamping: job.attempt), retriesLeft: UInt16(clamping: job.retriesLeft ?? .max))
    }

    func withdraws(_ task: TaskID, mayHaveBegun: Bool, _ host: ServiceHost) -> Bool {
        guard let job = state.tasks[task], job.isRestored || state.isPaused(job.function, at: job.path) else {
            return false
        }
        if mayHaveBegun { noteBegun(job, host) }
        return true
    }

    func attemptStarted(_ attempt: AttemptID, _ host: ServiceHost) {
        if let job = state.tasks[attempt.task] { noteStart(of: job, attempt: Int64(attempt.number), host) }
    }

    private func noteBegun(_ job: EnqueuedJob, _ host: ServiceHost) {
        if !job.hasBegun { host.record(Change(pastOf: job, hasBegun: true), of: self) }
        answerWaiting(for: job, host)
    }

    func noteStart(of job: EnqueuedJob, attempt: Int64, _ host: ServiceHost) {
        guard attempt > job.attempt else { return }
        let step = Int64(Limits.attemptsPerEpoch)
        // No attempt with such a number is sent.
        if job.isRestored, attempt / step > job.attempt / step { return noteBegun(job, host) }
        noteInterruption(of: job, host)
        if let correction = job.rate?.correction(at: host.now) { host.record(correction, of: self) }
        host.record(Change("start", job.id, [attempt, host.now]), of: self)
        job.isUnwanted = false
        if job.isCancelled { cancelTask(of: job, host) }
        answerWaiting(for: job, host)
        guard let definition = job.definition, definition.trouble != nil else { return }
        definition.trouble = nil
        state.review(definition)
    }

    /// The running attempt is over, and has brought no outcome.
    private func noteInterruption(of job: EnqueuedJob, _ host: ServiceHost) {
        guard job.isRunning, job.errors.last?.attempt != job.attempt else { return }
        note("it was interrupted, as by the loss of its worker", of: job, retriesLeft: -1, host)
    }

    private func note(_ error: String, of job: EnqueuedJob, retriesLeft: Int64, _ host: ServiceHost) {
        let numbers = [job.attempt, host.now, retriesLeft]
        host.record(Change("error", job.id, numbers, texts: [Self.cut(error)]), of: self)
    }

    func attemptFailed(_ attempt: AttemptID, _ error: String, retriesLeft: UInt16, _ host: ServiceHost) {
        guard let job = state.tasks[attempt.task] else { return }
        noteStart(of: job, attempt: Int64(attempt.number), host)
        note(error, of: job, retriesLeft: min(Int64(retriesLeft), job.retriesLeft ?? .max), host)
    }

    func keep(_ outcome: KeptOutcome, of task: TaskID, _ host: ServiceHost) {
        guard let job = state.tasks[task] else { return }
        if job.isCancelled || outcome.status == .cancelled { return end(job, as: .cancelled, "", host) }
        noteStart(of: job, attempt: Int64(outcome.attempt), host)
        guard outcome.status == .value else {
            return end(
                job, as: .failed, outcome.problem, keeping: outcome.record, output: outcome.output, host)
        }
        // A small result must not be lost because further jobs have taken all room.
        let growth = outcome.record.byteCount - (job.arguments?.bytes.count ?? 0)
        let failed = room.spareBytes - (state.accounts.finishedBytes - state.accounts.failedBytes)
        if growth <= Limits.serviceRowBytes || host.hasRoom(for: growth + failed) {
            return end(job, as: .succeeded, outcome.problem, keeping: outcome.record, host)
        }
        let why = "there was no room for its value; delete failed jobs, or raise --broker-memory"
        end(job, as: .succeeded, why, answering: outcome.record, host)
    }

    /// A task with an outcome has passed `keep`, and is no longer known here.
    func taskEnded(_ task: TaskID, _ how: TaskEnd, _ host: ServiceHost) {
        guard let job = state.tasks[task], let definition = job.definition else { return }
        if job.isCancelled { return end(job, as: .cancelled, "", host) }
        switch how {
        case .succeeded: end(job, as: .succeeded, "its value was not reported", host)
        case .failed(let why): end(job, as: .failed, why, host)
        case .notRun(let why):
            taskWithdrawn(task, host)
            guard job.end == nil else { return }
            host.warn("jobs wait", "jobs of \(job.function) wait: \(why)")
            (definition.trouble, definition.pausedUntil) = (Self.cut(why), host.now + Limits.servingPause)
        }
    }

    func taskWithdrawn(_ task: TaskID, _ host: ServiceHost) {
        guard let job = state.tasks[task] else { return }
        if job.isCancelled || job.isUnwanted || isAskedToCancel(job) {
            return end(job, as: .cancelled, "", host)
        }
        noteInterruption(of: job, host)
        host.record(Change("return", job.id), of: self)
    }

    /// - Parameter unkept: an outcome that only those get who wait for it now.
    func end(
        _ job: EnqueuedJob, as how: EnqueuedJob.State, _ error: String, keeping outcome: [EncodedValue] = [],
        output: [EncodedValue] = [], answering unkept: [EncodedValue]? = nil, _ host: ServiceHost
    ) {
        if how == .failed { note(error, of: job, retriesLeft: -1, host) }
        let numbers = how == .succeeded ? [host.now] : [host.now, Int64(outcome.count)]
        let texts = [how.rawValue, Self.cut(error)]
        host.record(Change("end", job.id, numbers, texts: texts, values: outcome + output), of: self)
        if how == .failed {
            host.warn(
                "job",
                "the job \(job.id) (\(job.function)) has failed: \(job.error) (further failures in the next "
                    + "minute are not logged; `isthmus jobs --state failed` lists them)")
        }
        answerWaiting(for: job, with: unkept, host)
    }

    private static func cut(_ text: String) -> String {
        String(String.UnicodeScalarView(text.unicodeScalars.prefix(Limits.reasonCharactersMax)))
    }
}
