import Services
import TaskModel
import Wire

extension JobState {
    func snapshot(_ write: (JobChange) -> Void) {
        for (name, definition) in definitions.sorted(by: { $0.key < $1.key }) {
            write(.define(name, definition.template))
        }
        for (_, rate) in rates.sorted(by: { $0.key < $1.key }) {
            write(.rate(rate.rule, starts: Array(rate.starts)))
        }
        for name in paused.sorted() { write(.pause(name)) }
        for (key, held) in heldKeys.sorted(by: { $0.key < $1.key }) {
            write(.hold(key: key, job: held.job, until: held.time))
        }
        for job in index.entries().lazy.compactMap(\.job) {
            write(.add(job.asEnqueued))
            job.steps { write(.step(job: job.id, $0)) }
        }
    }
}

extension EnqueuedJob {
    fileprivate var asEnqueued: JobChange.NewJob {
        var rules = rules
        if let rate { rules.rate = rate.rule }
        return JobChange.NewJob(
            id: id, number: number, key: key, function: function, path: path, enqueued: enqueued, due: due,
            client: client, rules: rules, definition: end == nil ? definition?.name ?? "" : "",
            arguments: end == nil ? arguments : nil)
    }

    /// The steps that lead from `asEnqueued` to its present state.
    fileprivate func steps(_ write: (JobStep) -> Void) {
        for error in errors { write(.error(error, retriesLeft: nil)) }
        if past != Past() || wait != (due > enqueued ? .delay : .notAtAll) {
            write(.wait(wait, until: due, past))
        }
        if let task { write(.run(task)) }
        if isRunning {
            write(.start(attempt: past.attempt, at: 0))
        } else if hasBegun {
            write(.begin(at: 0))
        }
        if let run, run.isRecalled { write(.recall(isOutdated: run.isOutdated, nextDue: run.nextDue)) }
        if progress.done >= 0 { write(.progress(progress)) }
        if isCancelled { write(.cancel) }
        if isUnwanted { write(.cancelUnlessBegun) }
        guard let end else { return }
        write(
            .end(
                JobStep.End(state: end.state, time: end.time, error: error, outcome: outcome, output: output))
        )
        if let definition, let arguments { write(.keep(definition: definition.name, arguments: arguments)) }
    }
}
