package import TaskModel
package import Wire

/// The outcome of a task, in a form that outlasts the task.
package struct KeptOutcome: Sendable {
    package let status: OutcomeStatus
    package let attempt: UInt32
    /// Why the task has no value, or why its value is not kept; otherwise empty.
    package let problem: String
    /// The body of an `outcome` record, and then its attachments. Empty if they cannot be kept.
    package let record: [EncodedValue]

    package init(_ status: OutcomeStatus, attempt: UInt32, problem: String, record: [EncodedValue]) {
        (self.status, self.attempt, self.problem, self.record) = (status, attempt, problem, record)
    }
}

/// A service that needs to know more about its tasks than that they have ended.
package protocol TaskFollower: HostedService {
    func follows(_ task: TaskID) -> Bool
    /// The task is running, or may have run. It may be told twice, and as late as the end of the task.
    func attemptStarted(_ attempt: AttemptID, _ host: ServiceHost)
    /// It comes before `taskEnded`, unless the task was not run.
    func keep(_ outcome: KeptOutcome, of task: TaskID, _ host: ServiceHost)
}

extension ServiceHost {
    package func attemptStarted(_ attempt: AttemptID) {
        followers.first { $0.follows(attempt.task) }?.attemptStarted(attempt, self)
    }

    /// The outcome is only made if a service wants it.
    package func offerOutcome(of task: TaskID, _ outcome: () -> KeptOutcome) {
        followers.first { $0.follows(task) }?.keep(outcome(), of: task, self)
    }

    /// Its end is reported as usual. If the request comes too late, its start is.
    package func cancel(task: TaskID, _ scope: CancelScope) { hold(.cancel(task, scope)) }

    /// Closes the session of a job that has no runs, and is in no `JobTable`.
    package func close(job: Job) { hold(.closeJob(job.session)) }
}
