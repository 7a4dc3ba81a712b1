import Services
import TaskModel

extension Limits {
    /// How long a finished job is kept unless it asks for another time. At 100 small jobs a second, that
    /// takes a quarter of the default `--broker-memory`.
    static let jobKeptDefault: Microseconds = 3_600_000_000
    /// Long enough for a holiday after an outage.
    static let failedJobKeptDefault: Microseconds = 14 * 86_400_000_000
    /// Time to read an outcome that takes several replies.
    static let largeOutcomeKeptMin: Microseconds = 60_000_000
    /// Twice the retries that Sidekiq makes in three weeks.
    static let attemptErrorsKeptMax = 50
    /// So many clients with a backlog of one function share the slots. Each session has a copy of its code.
    static let definitionSessionsMax = 8
    /// The jobs that one call looks at and changes. Each takes a few milliseconds.
    static let scannedJobsMax = 20_000
    static let changedJobsMax = 1_000
    /// How long a definition keeps its session after its last task. Executors keep its code meanwhile.
    static let definitionIdleTime: Microseconds = 60_000_000
    /// The unfinished tasks of one definition; more on a cluster with so many slots that it needs them.
    static let definitionRunsMax = 10_000
    /// A rate remembers the time of so many starts.
    static let rateCountMax: Int64 = 1_000_000
    /// A million jobs that are due at once must not keep the scheduler from its peers.
    static let jobStepsPerTurn = 2_000
    /// With the longest texts, so many rows fit into one reply.
    static let listedJobsMax: Int64 = 1_000
    static let progressMessageBytesMax = 1_000
}
