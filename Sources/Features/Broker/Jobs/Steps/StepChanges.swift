// What follows for the steps when their job is suspended, cancelled, retried or dropped.

import Services
import TaskModel
import Wire

extension Jobs {
    /// Decides about a job whose attempt was over for the service before its task ended. Returns false for
    /// any other job.
    func settleStopped(_ job: EnqueuedJob, with outcome: KeptOutcome, _ host: ServiceHost) -> Bool {
        guard let steps = job.steps, job.run?.nextDue == nil else { return false }
        if let why = steps.mismatch {
            // The function may have caught the error, and so have any outcome.
            let isRaised =
                outcome.status == .exception
                && TextSearch(String(why.prefix(Limits.serviceNameBytesMax))).occurs(in: outcome.problem)
            note(why, of: job, host)
            end(job, as: .failed, why, keeping: isRaised ? outcome.record : [], output: outcome.output, host)
            return true
        }
        guard steps.isSuspended else { return false }
        var past = job.past
        past.attempt = max(past.attempt - 1, 0)
        record(.awaitSteps(past), of: job, host)
        return true
    }

    /// A job that races its steps, or decides by anything outside of them, can take another way when it runs
    /// again, and then has done both. That is no error, because a deployment may remove a step too.
    func warnOfSkippedSteps(of job: EnqueuedJob, in task: TaskID, _ host: ServiceHost) {
        guard let steps = job.steps, steps.replay == task,
            let skipped = steps.all.lazy.compactMap(\.step).first(where: { $0.asked?.task != task })
        else { return }
        host.warn(
            "skipped step of \(job.function)",
            "the job \(job.id) of \(job.function) has taken another way when it ran again: an earlier "
                + "attempt started the step '\(skipped.request.name)', and the last one did not. Unless its "
                + "code has changed, let it decide only by the values and errors of steps")
    }

    func cancelSteps(of job: EnqueuedJob, _ host: ServiceHost) {
        for step in unfinishedSteps(of: job) { cancel(step, evenIfBegun: true, host) }
    }

    /// A cancelled job ends with the last of its steps, so that none runs beside a retry or another job with
    /// its key. Returns whether it has to wait for that.
    func awaitsCancelledSteps(_ job: EnqueuedJob, _ host: ServiceHost) -> Bool {
        cancelSteps(of: job, host)
        guard let name = unfinishedSteps(of: job).first?.step?.request.name else { return false }
        if !job.isCancelled { record(.cancel, of: job, host) }
        record(.suspend(for: [name]), of: job, host)
        record(.awaitSteps(job.past), of: job, host)
        return true
    }

    /// Ends the sleeps of the job, and the waits of its steps for a retry. Returns whether it had any.
    func hastenSteps(of job: EnqueuedJob, _ host: ServiceHost) -> Bool {
        let early = unfinishedSteps(of: job).filter { $0.run == nil && host.now < $0.notBefore }
        for step in early { record(.wait(.notAtAll, until: host.now, step.past), of: step, host) }
        return !early.isEmpty
    }

    /// Drops a job that has ended, with its steps.
    func expire(_ job: EnqueuedJob, _ host: ServiceHost) {
        abandonSteps(of: job, host)
        record(.expire(job: job.id), host)
    }

    func beginAnew(_ job: EnqueuedJob, _ host: ServiceHost) {
        guard let steps = job.steps else { return }
        abandonSteps(of: job, host)
        record(.beginRound(steps.round + 1), of: job, host)
    }

    /// The steps that run again if the job is retried: those without a value, except that an error stays
    /// recorded if the job has gone on after it. A step that is now successful would take the job another
    /// way, and so a card could be charged beside the one to which the job had fallen back.
    func stepsToRetry(of job: EnqueuedJob) -> [EnqueuedJob] {
        let failed = (job.steps?.all ?? []).filter { $0.end != nil && $0.end?.state != .succeeded }
        let unhandled = failed.filter { $0.step?.isHandled == false }
        func isCause(_ step: EnqueuedJob) -> Bool {
            !step.error.isEmpty && TextSearch(step.error).occurs(in: job.error)
        }
        // The job may have raised the error again after a step that has cleaned up.
        guard !unhandled.contains(where: isCause), let cause = failed.last(where: isCause) else {
            return unhandled
        }
        return unhandled + [cause]
    }

    /// Its unfinished steps end now, without waiting for their tasks.
    private func abandonSteps(of job: EnqueuedJob, _ host: ServiceHost) {
        for step in unfinishedSteps(of: job) {
            if step.run != nil, let task = step.task { host.cancel(task: task, .evenIfRunning) }
            end(step, as: .cancelled, "", host)
        }
    }

    private func unfinishedSteps(of job: EnqueuedJob) -> [EnqueuedJob] {
        guard let steps = job.steps, steps.unfinished > 0 else { return [] }
        return steps.all.filter { $0.end == nil }
    }
}
