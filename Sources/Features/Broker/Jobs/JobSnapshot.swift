import Services
import TaskModel
import Wire

extension JobState {
    func snapshot(_ write: (Change) -> Void) {
        for (name, definition) in definitions.sorted(by: { $0.key < $1.key }) {
            write(Change(defining: name, as: definition.template))
            for open in definition.sessions {
                write(Change("open", name, [open.session.number, Int64(bitPattern: open.nextSequence)]))
            }
        }
        for (name, rate) in rates.sorted(by: { $0.key < $1.key }) {
            write(Change("rate", name, [rate.count, rate.period] + Array(rate.starts)))
        }
        for name in paused.sorted() { write(Change("pause", name)) }
        for job in index.jobs() where !job.isGone { snapshot(job, write) }
    }

    private func snapshot(_ job: EnqueuedJob, _ write: (Change) -> Void) {
        let (isUnfinished, rule) = (job.end == nil, job.rateRule)
        let (definition, arguments) = (job.definition?.name ?? "", job.arguments.map { [$0] } ?? [])
        let numbers: [Int64] = [
            Self.version, job.number, job.enqueued, job.due, job.keptFor.usually,
            job.rate?.count ?? rule.count,
            job.rate?.period ?? rule.period, job.keptFor.afterFailure, job.client,
        ]
        let texts = [job.key, job.function, isUnfinished ? definition : "", rule.name, job.path]
        write(Change("job", job.id, numbers, texts: texts, values: isUnfinished ? arguments : []))
        for error in job.errors {
            write(Change("error", job.id, [error.attempt, error.time, -1], texts: [error.text]))
        }
        if job.hasBegun || job.attempt > 0 { write(Change(pastOf: job, hasBegun: job.hasBegun)) }
        if let task = job.task { write(Change(running: job, as: task)) }
        if job.isRunning { write(Change("start", job.id, [job.attempt, 0])) }
        if job.progress.done >= 0 { write(Change(job.progress, of: job)) }
        if job.isCancelled { write(Change("cancel", job.id)) }
        guard let end = job.end else { return }
        write(
            Change(
                "end", job.id, [end.time, Int64(job.outcome.count)], texts: [end.state.rawValue, job.error],
                values: job.outcome + job.output))
        if !arguments.isEmpty { write(Change("kept", job.id, texts: [definition], values: arguments)) }
    }
}

extension Change {
    init(defining name: String, as template: Job) {
        self.init("define", name, [1])
        template.append(to: &self)
    }

    init(running job: EnqueuedJob, as task: TaskID) {
        self.init("run", job.id, [task.session.number, Int64(bitPattern: task.sequence)])
    }

    init(_ progress: EnqueuedJob.Progress, of job: EnqueuedJob) {
        self.init("progress", job.id, [progress.done, progress.total], texts: [progress.message])
    }

    init(pastOf job: EnqueuedJob, hasBegun: Bool) {
        self.init("past", job.id, [job.attempt, hasBegun ? 1 : 0, job.retriesLeft ?? -1])
    }
}
