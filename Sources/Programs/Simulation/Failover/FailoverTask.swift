import ObjectStore
import TaskModel
import Wire

/// What a client has asked for, and what the auditor has seen of it.
final class FailoverTask: ClientTask {
    /// An outcome, as the store or a client has it.
    struct End: Equatable {
        let task: TaskID
        let status: OutcomeStatus
        let reason: OutcomeReason
        let value: UInt64?

        init(_ body: ArraySlice<UInt8>) {
            let body = Array(body)
            task = TaskID(session: SessionID(body.number(at: 0)), sequence: body.number(at: 8))
            status = OutcomeStatus(rawValue: body[20]) ?? .lost
            reason = OutcomeReason(rawValue: body[21]) ?? .malformed
            let part = OutcomeHead.bytes + Int(body.number(at: 40, bytes: 4))
            value =
                status == .value && body.count >= part + 16 + PayloadView.headerBytes
                ? body.number(at: part + 8 + PayloadView.headerBytes) : nil
        }
    }

    unowned let client: DurableClient
    /// Its argument, or its value if that is put.
    let label: UInt64
    let inputs: [FailoverTask]
    /// The task to which it is attached.
    var original: FailoverTask?
    var (isPut, usesGPU, isInvalid, raises) = (false, false, false, false)

    var mayBeCancelled = false
    /// Whether it may be cancelled although it has begun.
    var mayBeStopped = false
    var mustNotStart = false
    var isFetched = false

    /// The epochs in which the store got its submission and its outcome.
    var submittedIn: UInt64?
    var endedIn: UInt64?
    /// The stored outcome. Without durability, the first one that was sent.
    var end: End?
    var (isDispatchStored, isReleaseStored) = (false, false)
    var retainedAt: Instant?
    var assignments: [(attempt: UInt32, epoch: UInt64)] = []
    /// The numbers of returned attempts, which may be used again.
    var returned: Set<UInt32> = []
    /// Whether an attempt was sent that no worker has returned.
    var mayBeHeld = false
    /// Whether the store had its job, and not that job's end, when it got this task.
    var hasLivingJob = false

    init(of client: DurableClient, inputs: [FailoverTask]) {
        self.client = client
        self.inputs = inputs
        label = client.world.newNumber()
        super.init(of: client)
        dependencies = inputs.map(\.id.sequence)
        parent = client.job?.id
        payload = StoredValue(number: label)
    }

    override var mayLackDispatch: Bool { !isIdempotent && !mayBeHeld }

    /// Whether what it submits belongs to a batch.
    var isJob: Bool { client.kind == .detached || client.job != nil }

    /// For a task of a job: whether nothing but its own end may take it away. A job may have been given up,
    /// and have run to its end elsewhere, before the submissions of its first attempt arrive.
    var mustRun: Bool {
        guard let job = client.job else { return true }
        return !isPut && hasLivingJob && job.mustRun && !job.mayBeCancelled && !client.mayBeForgotten
    }

}
