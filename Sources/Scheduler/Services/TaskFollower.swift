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
    /// Of a task without a value: its standard output, standard error, log and traceback.
    package var output: [EncodedValue] = []

    package init(_ status: OutcomeStatus, attempt: UInt32, problem: String, record: [EncodedValue]) {
        (self.status, self.attempt, self.problem, self.record) = (status, attempt, problem, record)
    }
}

/// What earlier tasks, or earlier leaders, have used up of the attempts of a task.
package struct TaskPast: Sendable {
    package let attempts: UInt32
    package let retriesLeft: UInt16

    package init(attempts: UInt32, retriesLeft: UInt16) {
        (self.attempts, self.retriesLeft) = (attempts, retriesLeft)
    }
}

/// A service that needs to know more about its tasks than that they have ended.
package protocol TaskFollower: HostedService {
    func follows(_ task: TaskID) -> Bool
    /// The task is running, or may have run. It may be told twice, and as late as the end of the task.
    func attemptStarted(_ attempt: AttemptID, _ host: ServiceHost)
    func past(of task: TaskID) -> TaskPast?
    /// The attempt has ended without a value, and another one follows.
    func attemptFailed(_ attempt: AttemptID, _ error: String, retriesLeft: UInt16, _ host: ServiceHost)
    /// Whether the task has to end instead of beginning its next attempt. `taskWithdrawn` then follows.
    func withdraws(_ task: TaskID, mayHaveBegun: Bool, _ host: ServiceHost) -> Bool
    func taskWithdrawn(_ task: TaskID, _ host: ServiceHost)
    /// It comes before `taskEnded`, unless the task was not run.
    func keep(_ outcome: KeptOutcome, of task: TaskID, _ host: ServiceHost)
}

extension ServiceHost {
    package func follower(of task: TaskID) -> (any TaskFollower)? { followers.first { $0.follows(task) } }

    package func taskWithdrawn(_ task: TaskID) {
        follower(of: task)?.taskWithdrawn(task, self)
        hold(.release(task))
    }

    package func attemptStarted(_ attempt: AttemptID) {
        follower(of: attempt.task)?.attemptStarted(attempt, self)
    }

    /// The outcome is only made if a service wants it.
    package func offerOutcome(of task: TaskID, _ outcome: () -> KeptOutcome) {
        follower(of: task)?.keep(outcome(), of: task, self)
    }

    /// Its end is reported as usual. If the request comes too late, its start is.
    package func cancel(task: TaskID, _ scope: CancelScope) { hold(.cancel(task, scope)) }

    /// Closes the session of a job that has no runs, and is in no `JobTable`.
    package func close(job: Job) { hold(.closeJob(job.session)) }
}
