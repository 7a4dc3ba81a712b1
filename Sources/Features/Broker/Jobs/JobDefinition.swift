import Services
import TaskModel
import Wire

/// A function with its options and code, which jobs share. It has sessions only while it has tasks, so any
/// number of definitions can wait.
final class JobDefinition: Waiting {
    /// A digest. A Python client adds "@" and the module of the function.
    let name: String
    let template: Job
    /// The function with its module, as in "shop:invoice".
    let path: String
    var sessions: [Job] = []
    /// Its jobs, those of them that have ended, and the size of the arguments of those that have a task.
    var users = 0
    var finishedUsers = 0
    var runBytes = 0

    // The rest exists only at the leader.

    /// The jobs that only wait for room among its tasks, and behind them those that wait out its trouble.
    let ready = ReadyJobs()
    var idleSince: Microseconds?
    /// Why its last task could not be run, and when the next one is tried.
    var trouble: String?
    var pausedUntil: Microseconds = 0
    /// The job that waits for a turn of its rate to make that try.
    weak var probe: EnqueuedJob?
    /// The client whose job each session has got last.
    private var clients: [SessionID: Int64] = [:]

    init(_ name: String, _ template: Job) {
        (self.name, self.template) = (name, template)
        let parts = name.split(separator: "@", maxSplits: 1)
        path = parts.count == 2 ? "\(parts[1]):\(template.function)" : template.function
        super.init(number: .max)
    }

    /// Options that cannot be read were refused with the definition.
    private(set) lazy var isIdempotent = (try? template.optionFields())?["idempotent"]?.flag ?? true

    var runs: Int { sessions.reduce(0) { $0 + $1.runs.count } }

    /// The scheduler shares its slots among sessions, so a client does not join another one's backlog.
    /// - Returns: nil if a session has to be opened.
    func session(for client: Int64, slots: Int, mayOpen: Bool) -> Job? {
        if let own = sessions.first(where: { clients[$0.session] == client }) { return own }
        guard let least = sessions.min(by: { $0.runs.count < $1.runs.count }) else { return nil }
        // Only tasks of one session can share an executor.
        let canOpen = mayOpen && sessions.count < Limits.definitionSessionsMax && template.concurrency == 1
        if canOpen, least.runs.count >= max(slots, 1) { return nil }
        clients[least.session] = client
        return least
    }

    func forgetClients() { clients = [:] }
}

/// A line in which clients take turns (start-time fair queueing): a job's rank follows that of its client's
/// last job, or of the job that has left the line last.
final class ReadyJobs {
    private let line = WaitingLine()
    private var lastRanks: [Int64: Int64] = [:]
    private var served: Int64 = 0

    var first: EnqueuedJob? { line.first as? EnqueuedJob }

    /// A job that has been here before keeps its rank.
    func put(_ job: EnqueuedJob) {
        if job.rank == nil {
            if lastRanks.count > 2 * line.count + 16 { lastRanks = lastRanks.filter { $1 > served } }
            job.rank = max(lastRanks[job.client] ?? 0, served) + 1
            lastRanks[job.client] = job.rank
        }
        line.put(job, at: job.rank ?? 0)
    }

    func putLast(_ job: EnqueuedJob) { line.put(job, at: .max) }

    func noteServed(_ job: EnqueuedJob) { served = max(served, job.rank ?? 0) }
}
