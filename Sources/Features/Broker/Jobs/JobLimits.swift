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
    /// So many backlogs of one client, and of all clients with the same code, share the slots. Further ones
    /// join the shortest, because each session has a copy of the code.
    static let clientSessionsMax = 8
    static let groupSessionsMax = 64
    /// The jobs that one call for many jobs looks at. A `ScanBudget` does not last for more.
    static let scannedJobsMax = 4_096
    /// How long a session and a definition stay after their last task. Executors keep the code meanwhile.
    static let definitionIdleTime: Microseconds = 60_000_000
    /// As many as the scheduler looks at when it places a task.
    static let unfitWorkersKeptMax = placementProbesMax
    /// More than any cluster has slots.
    static let limitCountMax: Int64 = 1_000_000
    /// A rate remembers the time of so many starts.
    static let rateCountMax: Int64 = 1_000_000
    /// A million jobs that are due at once must not keep the scheduler from its peers.
    static let jobStepsPerTurn = 2_000
    /// With the longest texts, so many rows fit into one reply.
    static let listedJobsMax: Int64 = 1_000
    static let progressMessageBytesMax = 1_000

    /// The unfinished tasks of one definition, and of one session. A few for each slot would not do, because
    /// jobs may wait for each other.
    static func jobTasksMax(slots: Int) -> Int { min(max(10_000, servedPerSlot * slots), Int(servedMax)) }
}
