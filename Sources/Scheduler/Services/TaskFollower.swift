package import TaskModel
package import Wire

/// The outcome of a task, in a form that outlasts the task.
package struct KeptOutcome: Sendable {
    /// What a plain task would have been started again for, besides its `retries`.
    package enum Ending: Sendable {
        case ordinary
        /// The function asks to be called again after this time.
        case snoozed(Microseconds)
        /// Its executor has died.
        case crashed
        /// Its worker has died, and the task may be the cause.
        case workerDied
        /// Its worker has left, or an executor has died that it shared with other tasks.
        case workerLeft
        /// An earlier leader has made the task, and no worker has it.
        case schedulerLost
    }

    /// The options `retries` and `backoff` of a task.
    package struct Retries: Sendable {
        package let count: Int64
        /// The time before the retry with this number, from 1.
        package let delay: @Sendable (Int64) -> Microseconds

        package init(count: Int64, delay: @escaping @Sendable (Int64) -> Microseconds) {
            self.count = count
            self.delay = delay
        }
    }

    package let status: OutcomeStatus
    package let attempt: UInt32
    /// Why the task has no value, or why its value is not kept; otherwise empty.
    package let problem: String
    /// The body of an `outcome` record, and then its attachments. Empty if they cannot be kept.
    package let record: [EncodedValue]
    /// Of a task without a value: its standard output, standard error, log and traceback.
    package var output: [EncodedValue] = []
    package var ending = Ending.ordinary
    /// The class of its exception. Unlike `problem`, it quotes no argument, so the log may have it.
    package var errorType: String?
    /// The worker that could not load its function or its arguments.
    package var unfitWorker: SessionID?
    /// Nil if they do not apply to this outcome.
    package var retries: Retries?

    package init(_ status: OutcomeStatus, attempt: UInt32, problem: String, record: [EncodedValue]) {
        (self.status, self.attempt, self.problem, self.record) = (status, attempt, problem, record)
    }
}

/// What happened to the earlier tasks for the same work. The scheduler places the next one accordingly.
package struct TaskPast: Sendable {
    package var attempts: UInt32 = 0
    /// How many have ended as `crashed`, `workerDied` and `workerLeft`.
    package var crashes: UInt8 = 0
    package var deaths: UInt8 = 0
    package var absences: UInt8 = 0
    /// The latest last.
    package var unfitWorkers: [SessionID] = []

    package init() {}
}

extension Limits {
    /// How long a running attempt on a backend is taken to be loading its function, unless it ends earlier.
    /// It covers the import of large libraries, and long jobs with a rate lose this time for each turn.
    package static let engineLoadingMax: Microseconds = 10_000_000
}

/// A service that decides itself whether work is tried again. Each of its tasks makes one attempt.
package protocol TaskFollower: HostedService {
    /// Nil unless the task is one of its unfinished ones.
    func template(of task: TaskID) -> Job?
    func past(of task: TaskID) -> TaskPast?
    /// The task is running, or may have run. It may be told twice, and as late as the end of the task. The
    /// number is 0 if only an earlier leader has known it.
    func attemptStarted(_ attempt: AttemptID, _ host: ServiceHost)
    /// A worker reports a running attempt, whose function is called at this time at the latest. It may be
    /// told again with an earlier time.
    func attemptLoads(_ attempt: AttemptID, until end: Microseconds, _ host: ServiceHost)
    /// It comes before `taskEnded`, unless the task was not run.
    func keep(_ outcome: KeptOutcome, of task: TaskID, _ host: ServiceHost)
    /// An earlier leader has not stored the task.
    func taskIsMissing(_ task: TaskID, _ host: ServiceHost)
}

extension ServiceHost {
    package func follower(of task: TaskID) -> (any TaskFollower)? {
        followers.first { $0.template(of: task) != nil }
    }

    package func attemptStarted(_ attempt: AttemptID) {
        follower(of: attempt.task)?.attemptStarted(attempt, self)
        if attempt.number > 0 || !awaitsWorkers { endRecall(of: attempt.task) }
    }

    /// The outcome is only made if a service wants it.
    package func offerOutcome(of task: TaskID, _ outcome: (Job) -> KeptOutcome) {
        for follower in followers {
            if let job = follower.template(of: task) { return follower.keep(outcome(job), of: task, self) }
        }
    }

    package func taskIsMissing(_ task: TaskID) {
        follower(of: task)?.taskIsMissing(task, self)
        endRecall(of: task)
    }

    package func follow(restored task: TaskID) { hold(.follow(task)) }

    /// Its end is reported as usual. If the request comes too late, its start is.
    package func cancel(task: TaskID, _ scope: CancelScope) { hold(.cancel(task, scope)) }

    package func splitShare(of session: SessionID, among count: Int) {
        holdInOrder(.splitShare(session, among: count))
    }

    /// Closes a session that has no tasks, and is in no `JobTable`.
    package func close(session: SessionID) { hold(.closeJob(session)) }
}
