// Sends attempts that need objects. A worker with a store gets references, and fetches what it lacks. An
// engine, or a client that runs a task inside another one, needs the bytes. Such an attempt is *staged*: it
// waits here until the scheduler's own store has them.

import ObjectCore
import ObjectStore
import SchedulerCore
import SessionTransport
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

extension SchedulerLoop {
    /// Whether the arguments of the task or any of the supplied values are objects.
    func needsObjects(_ task: TaskHandle) -> Bool {
        guard let objects = objectsInUse else { return false }
        return storedArguments(of: task) != nil
            || supplied.contains { objects.tasks[$0.task.index]?.hasValue == true }
    }

    func storedArguments(of task: TaskHandle) -> StoredReference? {
        guard let objects = objectsInUse, let entry = objects.tasks[task.index] else { return nil }
        return entry.original.map { objects[$0].arguments } ?? entry.arguments
    }

    /// The object that is the value of a task; nil if there is none now.
    func storedValue(of task: TaskHandle) -> StoredReference? { objectsInUse?.tasks[task.index]?.value }

    /// Sends an attempt for which `needsObjects` is true, or stages it.
    mutating func dispatch(
        _ task: TaskHandle, attempt: UInt32, order: (rank: Int8, isCounted: Bool)?, to worker: WorkerPeer
    ) {
        guard let objects else { return }
        ensureEntry(task)
        (tasks[task].attempt, tasks[task].worker) = (attempt, worker.handle)
        // The core counts on these being there from now on, whatever happens to the attempt.
        sendAhead(to: worker)
        for index in supplied.indices where supplied[index].route == .ahead {
            supplied[index] = SuppliedValue(task: supplied[index].task, route: .reference)
        }
        let dispatch = Dispatch(
            task: task, attempt: AttemptID(task: tasks[task].id, number: attempt), worker: worker.handle,
            order: order, supplied: supplied)
        if let entry = objects.tasks[task.index], objects[entry.original ?? task].areArgumentsLost {
            let why =
                "was not run: its large arguments were lost with the store that held them; submit it again"
            return end(dispatch, .lost, .valueLost, why)
        }
        guard let needed = neededObjects(of: dispatch, at: worker, objects) else {
            return returnUnsent(dispatch)
        }
        if order != nil, let memoryMax = worker.store?.memoryMax {
            let bytes = needed.count == 1 ? needed[0].bytes : Set(needed).reduce(0) { $0 + $1.bytes }
            if bytes <= memoryMax { return write(dispatch, to: worker) }
            if moveToLargerStore(task, attempt: attempt, from: worker, bytes: bytes) { return }
            // The table of requirements is full. The worker returns the task, which then tries the others.
            if core.demand(of: task, needing: bytes, tooSmall: memoryMax) != nil {
                return write(dispatch, to: worker)
            }
            return refuse(dispatch, bytes: bytes, in: "any worker that can run it")
        }
        // Its predecessor would not wait for it.
        if dispatch.supplied.contains(where: { $0.route == .fromAttempt }) { return returnUnsent(dispatch) }
        let claim = objects.store.claim(needed, mayWait: true, now: now)
        objects.uses[claim] = .dispatch(dispatch)
        objects.staged[dispatch.attempt] = claim
    }

    /// Nil if one of them is missing.
    private func neededObjects(
        of dispatch: Dispatch, at worker: WorkerPeer, _ objects: ObjectTables
    ) -> [SizedObject]? {
        var needed = storedArguments(of: dispatch.task).map { [$0.object] } ?? []
        for value in dispatch.supplied where objects.tasks[value.task.index]?.hasValue == true {
            guard let reference = storedValue(of: value.task) else { return nil }
            if value.route == .withTask || !worker.sentObjects.contains(tasks[value.task].id) {
                needed.append(reference.object)
            }
        }
        return needed
    }

    /// The objects of a staged attempt are in memory.
    mutating func send(staged dispatch: Dispatch, _ objects: ObjectTables) {
        objects.staged[dispatch.attempt] = nil
        guard isCurrent(dispatch), let worker = peers.worker(dispatch.worker) else { return }
        // A value may have been lost or replaced meanwhile.
        guard let needed = neededObjects(of: dispatch, at: worker, objects),
            needed.allSatisfy({ objects.store.isInMemory($0.id) })
        else { return returnUnsent(dispatch) }
        for value in dispatch.supplied where value.route != .withTask {
            guard let reference = storedValue(of: value.task),
                worker.sentObjects.insert(tasks[value.task].id).inserted
            else { continue }
            sendAhead(objects.store.value(reference.object.id), of: tasks[value.task].id, to: worker)
        }
        write(dispatch, to: worker)
    }

    mutating func fail(staged dispatch: Dispatch, _ failure: ClaimFailure, _ objects: ObjectTables) {
        objects.staged[dispatch.attempt] = nil
        guard isCurrent(dispatch) else { return }
        switch failure {
        case .unavailable, .noRoom: returnUnsent(dispatch)
        case .tooLarge(let bytes): refuse(dispatch, bytes: bytes, in: "the scheduler, which passes them on")
        case .noMemory(let bytes):
            end(
                dispatch, .refused, .limitExceeded,
                "was not run: \(Self.lackOfMemory(bytes, of: "its arguments"))")
        }
    }

    /// Drops a staged attempt and reports it as returned. Returns false if it was sent.
    mutating func recall(_ task: TaskHandle, attempt: UInt32) -> Bool {
        guard let objects = objectsInUse,
            let claim = objects.staged.removeValue(forKey: AttemptID(task: tasks[task].id, number: attempt)),
            case .dispatch(let dispatch) = objects.uses.removeValue(forKey: claim)
        else { return false }
        objects.store.release(claim, now: now)
        returnUnsent(dispatch)
        return true
    }

    /// Does the same for all attempts that wait here for a worker, the newest first.
    mutating func recallStaged(for worker: WorkerPeer, _ objects: ObjectTables) {
        for claim in objects.staged.values.sorted(by: { $0.rawValue > $1.rawValue }) {
            guard case .dispatch(let dispatch) = objects.uses[claim], dispatch.worker == worker.handle,
                dispatch.order != nil, isCurrent(dispatch)
            else { continue }
            _ = recall(dispatch.task, attempt: dispatch.attempt.number)
        }
    }

    /// Whether the task still waits for this attempt.
    func isCurrent(_ task: TaskHandle, _ attempt: UInt32, on worker: WorkerHandle) -> Bool {
        guard let state = core.snapshot(of: task), state.attempt == attempt else { return false }
        return state.phase == .inside || state.worker == worker
    }

    private func isCurrent(_ dispatch: Dispatch) -> Bool {
        isCurrent(dispatch.task, dispatch.attempt.number, on: dispatch.worker)
    }

    private mutating func write(_ dispatch: Dispatch, to worker: WorkerPeer) {
        supplied = dispatch.supplied
        defer { supplied.removeAll(keepingCapacity: true) }
        guard let (rank, isCounted) = dispatch.order else {
            return runInside(dispatch.task, attempt: dispatch.attempt.number, on: worker)
        }
        assign(
            dispatch.task, attempt: dispatch.attempt.number, rank: rank, isCounted: isCounted, to: worker,
            flags: worker.store == nil ? 0 : Record.needsObjects)
    }

    /// Writes a reference to the object, or its bytes if the receiver has no store.
    func append(_ reference: StoredReference, over link: OutgoingLink, at worker: WorkerPeer) {
        if worker.store != nil, link === worker.link {
            link.writer.stored(reference)
        } else if let objects {
            link.appendPayload(objects.store.value(reference.object.id))
        }
    }

    // MARK: Attempts that are not sent

    /// The core places the task again, and first has missing values computed.
    private mutating func returnUnsent(_ dispatch: Dispatch) {
        if let objects { objects.hasNews = true }
        guard dispatch.order == nil else {
            return absorb(
                .attemptReturned(dispatch.task, attempt: dispatch.attempt.number, by: dispatch.worker))
        }
        let report = AttemptReport(
            task: dispatch.task, attempt: dispatch.attempt.number, worker: dispatch.worker, status: .lost,
            reason: .none, codec: .raw, ranMicroseconds: 0)
        _ = core.finishInside(report, now: now, into: &actions)
    }

    private mutating func refuse(_ dispatch: Dispatch, bytes: Int, in place: String) {
        let why =
            "was refused: its arguments have \(sizeText(bytes)) together, more than the object "
            + "store of \(place); raise --object-memory, or combine the values in several steps"
        end(dispatch, .refused, .limitExceeded, why)
    }

    private mutating func end(
        _ dispatch: Dispatch, _ status: OutcomeStatus, _ reason: OutcomeReason, _ why: String
    ) {
        guard let worker = peers.worker(dispatch.worker) else { return }
        if let objects { objects.hasNews = true }
        // For a task inside another one, `lost` would mean that it is returned.
        endUnsent(
            dispatch.task, dispatch.attempt.number, at: worker, isInside: dispatch.order == nil,
            dispatch.order == nil ? .refused : status, reason, why)
    }
}
