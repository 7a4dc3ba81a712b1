// A step is a named call that a job has made. It is a row like a job, and gets its tasks in the same way. But
// it belongs to its job: it is in no listing, has no expiry of its own, and counts as memory of the job.
//
//     JobSteps.swift      what a job knows of its steps
//     StepCalls.swift     the verbs with which a running job starts steps and waits for them
//     StepChanges.swift   what follows for the steps when their job is cancelled, retried or dropped

import Services
import TaskModel
import Wire

extension Limits {
    /// A job that runs again asks for each of its steps, which takes about ten seconds for so many.
    static let stepsPerJobMax = 100_000
    /// As large as a value, so that one step can take the value of another.
    static let stepArgumentBytesMax = 80 << 20
    static let stepFingerprintBytesMax = 64
    /// A call that waits keeps its payloads, and a client has only so many such calls. So a `step` with more
    /// bytes, or beside so many unfinished steps, is answered at once.
    static let waitingStepBytesMax = 16 << 10
    static let waitingStepCallsMax = 1_000
}

/// What a job has asked for under one name.
struct StepRequest {
    var name: String
    /// Its client's hash of the function and the arguments. Empty for a sleep, which has no function.
    var fingerprint: [UInt8]
    var isIdempotent: Bool

    var isSleep: Bool { fingerprint.isEmpty }
}

/// What a row has in addition if it is a step.
final class StepOfJob {
    unowned let job: EnqueuedJob
    let request: StepRequest
    /// Whether it has failed, and the job has read the error and gone on to another step.
    var isHandled = false
    /// The last call that has asked for it, with the task of its job. It exists only at the leader.
    var asked: (task: TaskID, call: CallID)?

    init(_ request: StepRequest, of job: EnqueuedJob) {
        self.request = request
        self.job = job
    }

    var bytes: Int { request.name.utf8.count + request.fingerprint.count }
}

/// The steps of one job.
final class JobSteps {
    /// How often the job has begun anew.
    let round: Int64
    private(set) var byName: [ExactName: EnqueuedJob] = [:]
    private(set) var index = JobIndex()
    var unfinished = 0
    var bytes = 0
    /// Whether the arguments of the job were replaced, so that its next task begins anew.
    var areOutdated: Bool

    /// Whether the running attempt has given up its process. Its outcome then means nothing.
    var isSuspended = false
    /// The steps for which it has done so. The end of one of them empties this.
    var awaited: Set<ExactName> = []
    /// Why the running attempt fails, whatever its outcome is.
    var mismatch: String?

    // The rest exists only at the leader.

    /// The calls that wait for the end of each step, and the beginnings of large arguments, by its name.
    var calls: [ExactName: [Call]] = [:]
    var pieces: [ExactName: [UInt8]] = [:]
    /// Whether a step was added or has ended since the job was last lost.
    var hasAdvanced = false
    /// The latest task that this leader has given the job since it has steps. It sees all calls of that task.
    var replay: TaskID?

    init(round: Int64, areOutdated: Bool) {
        self.round = round
        self.areOutdated = areOutdated
    }

    /// In the order in which they were started.
    var all: [EnqueuedJob] { index.entries().compactMap(\.job) }

    func insert(_ step: EnqueuedJob, named name: String) -> Bool {
        guard byName.updateValue(step, forKey: name.exact) == nil else { return false }
        index.append(step)
        unfinished += 1
        hasAdvanced = true
        return true
    }

    func remove(_ step: EnqueuedJob, named name: String) {
        byName[name] = nil
        index.remove(step)
    }

    func attemptEnded() {
        isSuspended = false
        awaited = []
        mismatch = nil
        pieces = [:]
    }

    /// The end of the first awaited sleep; nil if the job also waits for a function.
    var endOfSleep: Microseconds? {
        let steps = awaited.compactMap { byName[$0] }
        return steps.allSatisfy { $0.step?.request.isSleep == true } ? steps.map(\.due).min() : nil
    }
}

extension EnqueuedJob {
    /// Whether it has no task until one of its steps ends.
    var awaitsSteps: Bool { run == nil && steps?.awaited.isEmpty == false }

    /// Its steps. A job gets them with `beginRound`, before anything else concerns them.
    func openSteps() -> JobSteps {
        let found = steps ?? JobSteps(round: 0, areOutdated: false)
        steps = found
        return found
    }

    /// It does not depend on anything that a failover could take back, so it is known before the step is
    /// stored. It is a hash (FNV-1a) because payment services take only short keys of ASCII.
    func id(ofStep name: String) -> String {
        let prime: UInt128 = 0x100_0000_0000_0000_0000_013b
        let basis: UInt128 = 0x6c62_272e_07bb_0142_62b8_2175_6295_c58d
        let hash = "\(name)/\(steps?.round ?? 0)/\(id)".utf8.reduce(basis) { ($0 ^ UInt128($1)) &* prime }
        return SessionID(UInt64(hash >> 64)).description
            + SessionID(UInt64(truncatingIfNeeded: hash)).description
    }
}
