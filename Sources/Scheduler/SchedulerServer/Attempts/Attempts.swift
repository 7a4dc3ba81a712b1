import SchedulerCore
import TaskModel

/// Sends attempts to workers, moves the objects that they need, and takes their outcomes.
final class Attempts: Part {
    let tables: Tables
    private let outbox: Outbox
    private let assigner: AssignWriter
    private let staging: Staging
    let direct: DirectCalls
    let ends: AttemptEnds
    let traffic: StoreTraffic

    init(_ basics: Basics, catalog: Catalog, ledger: TaskLedger, results: Results) {
        tables = basics.tables
        outbox = basics.outbox
        assigner = AssignWriter(basics, catalog: catalog, ledger: ledger)
        staging = Staging(basics, catalog: catalog, assigner: assigner)
        direct = DirectCalls(basics, assigner: assigner)
        ends = AttemptEnds(
            basics, catalog: catalog, ledger: ledger, results: results, staging: staging, direct: direct)
        traffic = StoreTraffic(basics, results: results, staging: staging, ends: ends)
    }

    /// Notes a value for the next attempt.
    func supply(_ value: SuppliedValue) { assigner.supply(value) }

    func assign(_ task: TaskHandle, attempt: UInt32, rank: Int8, isCounted: Bool, to handle: WorkerHandle) {
        if let worker = peers.worker(handle),
            worker.disowned.isEmpty || !assigner.skipsDisowned(task, attempt: attempt, on: worker)
        {
            if assigner.needsObjects(task) {
                staging.dispatch(task, attempt: attempt, order: (rank, isCounted), to: worker)
            } else {
                assigner.assign(task, attempt: attempt, rank: rank, isCounted: isCounted, to: worker)
            }
        }
        assigner.endSupply()
    }

    func runInside(_ task: TaskHandle, attempt: UInt32, on handle: WorkerHandle) {
        if let worker = peers.worker(handle) { staging.sendInside(task, attempt: attempt, on: worker) }
        assigner.endSupply()
    }

    func stop(_ task: TaskHandle, attempt: UInt32, at handle: WorkerHandle) {
        ends.commitProtected(orOf: task)
        guard let worker = peers.worker(handle), !staging.recall(task, attempt: attempt) else { return }
        outbox.stop(AttemptID(task: tasks[task].id, number: attempt), at: worker)
    }

    func retract(_ task: TaskHandle, attempt: UInt32, at handle: WorkerHandle) {
        guard let worker = peers.worker(handle), !staging.recall(task, attempt: attempt) else { return }
        outbox.retract(AttemptID(task: tasks[task].id, number: attempt), at: worker)
    }
}
