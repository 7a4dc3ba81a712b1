// Sends attempts that need objects. A worker with a store gets references, and fetches what it lacks. An
// engine, or a client that runs a task inside another one, needs the bytes. Such an attempt is *staged*: it
// waits here until the scheduler's own store has them.

import ObjectCore
import ObjectStore
import SchedulerCore
import TaskModel
import Wire

/// An attempt that the core has placed.
struct Dispatch {
    let task: TaskHandle
    let attempt: AttemptID
    let worker: WorkerHandle
    /// Nil if the task runs inside another one.
    let order: (rank: Int8, isCounted: Bool)?
    var supplied: [SuppliedValue]
}

final class Staging: Part {
    let tables: Tables
    private let objects: ObjectTables
    private let catalog: Catalog
    private let assigner: AssignWriter

    /// The claims of attempts that have not been sent yet.
    private var staged: [AttemptID: ClaimID] = [:]

    init(_ basics: Basics, catalog: Catalog, assigner: AssignWriter) {
        tables = basics.tables
        objects = basics.objects
        self.catalog = catalog
        self.assigner = assigner
    }

    /// Sends an attempt for which `needsObjects` is true, or stages it.
    func dispatch(
        _ task: TaskHandle, attempt: UInt32, order: (rank: Int8, isCounted: Bool)?, to worker: WorkerPeer
    ) {
        catalog.definitions.ensureEntry(task)
        (tasks[task].attempt, tasks[task].worker) = (attempt, worker.handle)
        let dispatch = Dispatch(
            task: task, attempt: AttemptID(task: tasks[task].id, number: attempt), worker: worker.handle,
            order: order, supplied: assigner.sendValuesAlone(to: worker))
        if let entry = objects.entry(task), objects[entry.original ?? task].areArgumentsLost {
            let why =
                "was not run: its large arguments were lost with the store that held them; submit it again"
            return end(dispatch, .lost, .valueLost, why)
        }
        guard let needed = neededObjects(of: dispatch, at: worker) else { return returnUnsent(dispatch) }
        if order != nil, let memoryMax = worker.store?.memoryMax {
            let bytes = needed.count == 1 ? needed[0].bytes : Set(needed).reduce(0) { $0 + $1.bytes }
            if bytes <= memoryMax { return assigner.write(dispatch, to: worker) }
            if moveToLargerStore(task, attempt: attempt, from: worker, bytes: bytes) { return }
            // The table of requirements is full. The worker returns the task, which then tries the others.
            if core.demand(of: task, needing: bytes, tooSmall: memoryMax) != nil {
                return assigner.write(dispatch, to: worker)
            }
            return refuse(dispatch, bytes: bytes, in: "any worker that can run it")
        }
        // Its predecessor would not wait for it.
        if dispatch.supplied.contains(where: { $0.route == .fromAttempt }) { return returnUnsent(dispatch) }
        staged[dispatch.attempt] = objects.claim(needed, for: .dispatch(dispatch))
    }

    /// Nil if one of them is missing.
    private func neededObjects(of dispatch: Dispatch, at worker: WorkerPeer) -> [SizedObject]? {
        var needed = objects.storedArguments(of: dispatch.task).map { [$0.object] } ?? []
        for value in dispatch.supplied where objects.entry(value.task)?.hasValue == true {
            guard let reference = objects.storedValue(of: value.task) else { return nil }
            if value.route == .withTask || !worker.sentObjects.contains(tasks[value.task].id) {
                needed.append(reference.object)
            }
        }
        return needed
    }

    /// The objects of a staged attempt are in memory.
    func send(staged dispatch: Dispatch) {
        staged[dispatch.attempt] = nil
        guard isCurrent(dispatch), let worker = peers.worker(dispatch.worker) else { return }
        // A value may have been lost or replaced meanwhile.
        guard let needed = neededObjects(of: dispatch, at: worker),
            needed.allSatisfy({ objects.store.isInMemory($0.id) })
        else { return returnUnsent(dispatch) }
        for value in dispatch.supplied where value.route != .withTask {
            guard let reference = objects.storedValue(of: value.task),
                worker.sentObjects.insert(tasks[value.task].id).inserted
            else { continue }
            assigner.sendAhead(objects.store.value(reference.object.id), of: tasks[value.task].id, to: worker)
        }
        assigner.write(dispatch, to: worker)
    }

    func fail(staged dispatch: Dispatch, _ failure: ClaimFailure) {
        staged[dispatch.attempt] = nil
        guard isCurrent(dispatch) else { return }
        switch failure {
        case .unavailable, .noRoom: returnUnsent(dispatch)
        case .tooLarge(let bytes): refuse(dispatch, bytes: bytes, in: "the scheduler, which passes them on")
        case .noMemory(let bytes):
            end(
                dispatch, .refused, .limitExceeded,
                "was not run: \(lackOfMemory(bytes, of: "its arguments"))")
        }
    }

    /// Drops a staged attempt and reports it as returned. Returns false if it was sent.
    func recall(_ task: TaskHandle, attempt: UInt32) -> Bool {
        guard objects.isInUse,
            let claim = staged.removeValue(forKey: AttemptID(task: tasks[task].id, number: attempt)),
            case .dispatch(let dispatch) = objects.takeUse(claim)
        else { return false }
        objects.store.release(claim, now: now)
        returnUnsent(dispatch)
        return true
    }

    /// Does the same for all attempts that wait here for a worker, the newest first.
    func recallStaged(for worker: WorkerPeer) {
        for claim in staged.values.sorted(by: { $0.rawValue > $1.rawValue }) {
            guard case .dispatch(let dispatch) = objects.uses[claim], dispatch.worker == worker.handle,
                dispatch.order != nil, isCurrent(dispatch)
            else { continue }
            _ = recall(dispatch.task, attempt: dispatch.attempt.number)
        }
    }

    private func isCurrent(_ dispatch: Dispatch) -> Bool {
        isCurrent(dispatch.task, dispatch.attempt.number, on: dispatch.worker)
    }

    // MARK: Attempts that are not sent

    /// The core places the task again, and first has missing values computed.
    private func returnUnsent(_ dispatch: Dispatch) {
        tables.decideAgain()
        guard dispatch.order == nil else {
            return absorb(
                .attemptReturned(dispatch.task, attempt: dispatch.attempt.number, by: dispatch.worker))
        }
        let report = AttemptReport(
            task: dispatch.task, attempt: dispatch.attempt.number, worker: dispatch.worker, status: .lost,
            reason: .none, codec: .raw, ranMicroseconds: 0)
        _ = core.finishInside(report, now: now, into: &actions)
    }

    private func refuse(_ dispatch: Dispatch, bytes: Int, in place: String) {
        let why =
            "was refused: its arguments have \(sizeText(bytes)) together, more than the object "
            + "store of \(place); raise --object-memory, or combine the values in several steps"
        end(dispatch, .refused, .limitExceeded, why)
    }

    private func end(_ dispatch: Dispatch, _ status: OutcomeStatus, _ reason: OutcomeReason, _ why: String) {
        guard let worker = peers.worker(dispatch.worker) else { return }
        tables.decideAgain()
        // For a task inside another one, `lost` would mean that it is returned.
        assigner.endUnsent(
            dispatch.task, dispatch.attempt.number, at: worker, isInside: dispatch.order == nil,
            dispatch.order == nil ? .refused : status, reason, why)
    }

    func sendInside(_ task: TaskHandle, attempt: UInt32, on worker: WorkerPeer) {
        guard assigner.needsObjects(task) else {
            return assigner.runInside(task, attempt: attempt, on: worker)
        }
        dispatch(task, attempt: attempt, order: nil, to: worker)
    }

    // MARK: Tasks that are too large for the store of their worker

    /// Has a task placed again at a store that can hold so many bytes. Returns false if there is none.
    private func moveToLargerStore(
        _ task: TaskHandle, attempt: UInt32, from worker: WorkerPeer, bytes: Int
    ) -> Bool {
        guard let size = worker.store?.memoryMax, bytes > size else { return false }
        catalog.placements.makeRoomForRequirements()
        // `intern` fails if the table of requirements is full. The task is then not moved.
        guard let demand = core.demand(of: task, needing: bytes, tooSmall: size),
            let requirement = try? catalog.placements.intern(demand)
        else { return false }
        objects.beginUse()
        absorbValueEvent(.outgrew(task, attempt: attempt, at: worker.handle, requirement))
        return true
    }

    /// Has a task run again if its worker has dropped its result, and another store can hold that. Returns
    /// whether it does.
    func repeatAtLargerStore(_ ended: EndedAttempt) -> Bool {
        let report = ended.report
        absorb(.taskMayHaveRun(report.task))
        guard let worker = peers.worker(report.worker),
            core.mayRunAgain(report.task, after: report.attempt, on: report.worker),
            case .int(let bytes)? = ended.outcome.exceptionSummary()?[OutcomeHead.resultBytesKey]
        else { return false }
        return moveToLargerStore(report.task, attempt: report.attempt, from: worker, bytes: Int(bytes))
    }
}
