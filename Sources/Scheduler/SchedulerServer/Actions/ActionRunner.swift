// Performs the actions of the core, in order. Records are written directly into the links of the peers and
// are sent by the flush at the end of the turn, usually in one frame per peer.

import ObjectCore
import SchedulerCore
import SessionTransport
import TaskModel
import Wire

extension SchedulerLoop {
    /// Runs all pending actions, including those that are appended meanwhile.
    mutating func runActions() {
        while !actions.isEmpty {
            swap(&actions, &running)
            for position in running.indices { run(running[position]) }
            running.removeAll(keepingCapacity: true)
        }
    }

    private mutating func run(_ action: Action) {
        if let observer { observer.performs(action, on: task(of: action)) }
        switch action {
        case .record(let number, let entry):
            record(number, entry)
        case .accept(let session, let upTo):
            guard let client = peers.client(session) else { return }
            client.acceptedUpTo = max(client.acceptedUpTo, upTo)
            acceptDue = min(acceptDue, now + Limits.acceptDelay)
            // A task does not end before what it has submitted is accepted.
            if client.isInsideTask { client.hasPendingRecords = true }
            markDirty(client)
        case .supply(let value, let route, _):
            supplied.append(SuppliedValue(task: value, route: route))
        case .assign(let task, let attempt, let handle, let rank, let isCounted):
            if let worker = peers.worker(handle),
                worker.disowned.isEmpty || !skipsDisowned(task, attempt: attempt, on: worker)
            {
                if hasObjects, needsObjects(task) {
                    dispatch(task, attempt: attempt, order: (rank, isCounted), to: worker)
                } else {
                    assign(task, attempt: attempt, rank: rank, isCounted: isCounted, to: worker)
                }
            }
            supplied.removeAll(keepingCapacity: true)
        case .runInside(let task, let attempt, let handle):
            if let worker = peers.worker(handle) { sendInside(task, attempt: attempt, on: worker) }
            supplied.removeAll(keepingCapacity: true)
        case .retract(let task, let attempt, let handle):
            guard let worker = peers.worker(handle), !recall(task, attempt: attempt) else { return }
            worker.retracts.append(AttemptID(task: tasks[task].id, number: attempt))
            markDirty(worker)
        case .stop(let task, let attempt, let handle):
            if let objects = objectsInUse { commitProtected(objects, orOf: task) }
            guard let worker = peers.worker(handle), !recall(task, attempt: attempt) else { return }
            worker.stops.append(AttemptID(task: tasks[task].id, number: attempt))
            markDirty(worker)
        case .freeSlot(let task, let attempt, let handle):
            guard let worker = peers.worker(handle) else { return }
            var attempts = [AttemptID(task: tasks[task].id, number: attempt)]
            Self.send(.freeSlot, &attempts, over: worker.link)
        case .conclude(let task, let status, let reason, let cause):
            conclude(task, status, reason, cause: cause)
        case .deliver(let task):
            deliver(task)
        case .notifyStarted(let task):
            guard let client = peers.client(tasks[task].client) else { return }
            client.started.append(AttemptID(task: tasks[task].id, number: tasks[task].attempt))
            client.hasPendingRecords = true
            markDirty(client)
        case .forget(let task):
            forget(task)
        case .dropValue(let task, let handle):
            guard let worker = peers.worker(handle) else { return }
            forgetValue(of: tasks[task].id, on: worker)
        case .recompute(let task, let original): recompute(task, of: original)
        case .discardValue(let task): discardValue(of: task)
        case .deliverLoss(let task): deliverLoss(of: task)
        case .blame(let task, let handle): blame(task, for: handle)
        case .forgetSession(let handle, let session):
            guard let worker = peers.worker(handle) else { return }
            forget(session, on: worker)
        case .drain(let handle):
            guard let worker = peers.worker(handle) else { return }
            worker.isDraining = true
            sendDrain(to: worker, flags: worker.drainFlags)
        }
    }

    private mutating func blame(_ task: TaskHandle, for handle: WorkerHandle) {
        guard let worker = peers.worker(handle) else { return }
        ensureEntry(task)
        blames[tasks[task].id, default: []].append(Blame(worker: handle, name: worker.displayName))
        feed?.lost(
            task, AttemptID(task: tasks[task].id, number: tasks[task].attempt), with: worker, at: now)
    }

    private mutating func sendInside(_ task: TaskHandle, attempt: UInt32, on worker: WorkerPeer) {
        guard needsObjects(task) else { return runInside(task, attempt: attempt, on: worker) }
        dispatch(task, attempt: attempt, order: nil, to: worker)
    }

    func forget(_ session: SessionID, on worker: WorkerPeer) {
        worker.sentObjects = worker.sentObjects.filter { $0.session != session }
        worker.link.beginRecord(.forgetSession)
        worker.link.writer.uint64(session.rawValue)
        worker.link.endRecord()
    }

    // MARK: Releasing

    /// Releases the arguments of a task that will not be assigned again, its share of the client's credit,
    /// and its reference to the function.
    mutating func releaseArguments(of task: TaskHandle) {
        guard tasks.holds(task), tasks[task].dropArguments() else { return }
        feed?.closed(task)
        arguments.remove(task, counted: tasks[task].submissionBytes)
        if let client = peers.client(tasks[task].client) {
            client.payloadBytes -= Int(tasks[task].submissionBytes)
            if !client.jobTasks.isEmpty { peers.removeJobTask(tasks[task].id.sequence, of: client) }
        }
        if let objects = objectsInUse { releaseStoredArguments(of: task, objects) }
        releaseFunction(tasks[task].function)
    }

    mutating func forget(_ task: TaskHandle) {
        if let objects = objectsInUse { forgetObjects(of: task, objects) }
        if batches.isInUse, tasks.holds(task) { forgetResult(of: task) }
        if core.sharesExecutors, tasks.holds(task) { forgetIfActor(task) }
        releaseArguments(of: task)
        if !blames.isEmpty, tasks.holds(task) { blames[tasks[task].id] = nil }
        tasks.remove(task)
    }

    /// Tells the worker that it can drop the value, at the end of the turn or earlier if the space is
    /// needed.
    mutating func forgetValue(of task: TaskID, on worker: WorkerPeer) {
        worker.forgottenValues.append(task)
        if hasObjects { worker.sentObjects.remove(task) }
        markDirty(worker)
    }

    // MARK: Batched records

    mutating func markDirty(_ client: ClientPeer) {
        if client.isDirty { return }
        client.isDirty = true
        dirtyClients.append(client)
    }

    private mutating func markDirty(_ worker: WorkerPeer) {
        if worker.isDirty { return }
        worker.isDirty = true
        dirtyWorkers.append(worker)
    }

    /// Writes the records that were collected during the turn. If `accepted` is the only record for a
    /// client, it is delayed by up to `Limits.acceptDelay`. Usually an outcome follows soon, and one frame
    /// with both wakes the client only once.
    mutating func sendLists() {
        let isDue = now >= acceptDue
        var waiting = 0
        for client in dirtyClients where !client.isClosed {
            guard isDue || client.hasPendingRecords else {
                dirtyClients[waiting] = client
                waiting += 1
                continue
            }
            client.isDirty = false
            client.hasPendingRecords = false
            if client.acceptedUpTo > client.acceptedSent {
                client.acceptedSent = client.acceptedUpTo
                client.link.beginRecord(.accepted)
                client.link.writer.uint64(client.acceptedUpTo)
                client.link.endRecord()
            }
            Self.send(.started, &client.started, over: client.link)
        }
        dirtyClients.removeSubrange(waiting...)
        if waiting == 0 { acceptDue = .distantFuture }
        for worker in dirtyWorkers {
            worker.isDirty = false
            Self.send(.retract, &worker.retracts, over: worker.link)
            Self.send(.stop, &worker.stops, over: worker.link)
            forgetValues(on: worker)
        }
        dirtyWorkers.removeAll(keepingCapacity: true)
    }

    private static func send(_ type: RecordType, _ attempts: inout [AttemptID], over link: OutgoingLink) {
        if attempts.isEmpty { return }
        write(type, attempts, over: link)
        attempts.removeAll(keepingCapacity: true)
    }

    static func write(_ type: RecordType, _ attempts: [AttemptID], over link: OutgoingLink) {
        link.beginRecord(type)
        link.writer.uint32(UInt32(attempts.count))
        link.writer.uint32(0)
        for attempt in attempts { link.writer.attempt(attempt) }
        link.endRecord()
    }
}

extension SchedulerLoop {
    /// The task that an action concerns, for the observer.
    private func task(of action: Action) -> TaskID? {
        let task: TaskHandle
        switch action {
        case .record(_, let entry):
            switch entry {
            case .submitted(let handle), .dispatched(let handle), .cancelled(let handle), .ended(let handle):
                task = handle
            case .sessionOpened, .sessionClosed, .released, .restarted: return nil
            }
        case .supply(let handle, _, _), .assign(let handle, _, _, _, _), .retract(let handle, _, _),
            .runInside(let handle, _, _), .stop(let handle, _, _), .freeSlot(let handle, _, _),
            .conclude(let handle, _, _, _), .deliver(let handle),
            .notifyStarted(let handle), .forget(let handle), .dropValue(let handle, _),
            .blame(let handle, _), .recompute(let handle, _), .discardValue(let handle),
            .deliverLoss(let handle):
            task = handle
        case .accept, .forgetSession, .drain: return nil
        }
        if tasks.holds(task) { return tasks[task].id }
        return core.isCurrent(task) ? core.id(of: task) : nil
    }
}
