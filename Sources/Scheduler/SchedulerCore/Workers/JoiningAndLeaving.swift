// Workers join, drain and leave. The attempts of a lost worker return to the front of their queues, oldest
// first.

package import TaskModel

extension Scheduler {
    /// Adds a worker. There can be at most `Limits.workersMax` at once; the caller refuses further ones.
    /// - Parameters:
    ///   - slots: how many attempts it can run at once.
    ///   - provides: the bases of requirements that it serves, according to its executors.
    ///   - resources: what its attempts share; nil for one cpu per slot.
    ///   - backend: 0 for the cluster's own workers; otherwise the number of the engine that it represents,
    ///     which `provides` names.
    ///   - byChoice: the bases of ordinary tasks that an engine can also run.
    ///   - storeBytes: the size of its object store, if it has one.
    package mutating func openWorker(
        _ id: SessionID, slots: UInt32, provides: [RequirementID], resources: Resources? = nil,
        labels: [UInt32] = [], backend: UInt8 = 0, byChoice: [RequirementID] = [], storeBytes: Int? = nil
    ) -> WorkerHandle {
        precondition(workers.openCount < Limits.workersMax, "workers within Limits.workersMax")
        let worker = workers.open(id, slots: slots)
        workers[worker].hasStore = storeBytes != nil
        if backend != Backends.native { join(worker, backend, provides) }
        let offer = Offer(
            provides: provides.sorted(),
            resources: resources ?? Resources(cpu: UInt64(slots) * Resources.plain[Resources.cpu]),
            labels: labels, byChoice: byChoice, storeBytes: storeBytes ?? 0, worker: id)
        placement.add(worker, offer, demands, load: load(worker), backend: backend)
        return workers.handle(worker)
    }

    /// Whether a task that must not start twice was assigned when its worker had no connection any more.
    private func isSingleAttemptUnsent(_ task: TaskRow, to worker: WorkerRow) -> Bool {
        let row = tasks[task]
        guard !row.flags.contains(.idempotent), !row.isGuest, !shared.isHost(task),
            takeover.attemptsBeforeAdoption[tasks.handle(task)] == nil, let holding = row.phase.holding
        else { return false }
        // Within one turn, the order of the two is not known.
        return holding.since > workers[worker].cutOffAt
    }

    /// Removes a worker that was lost or said goodbye. Its attempts run elsewhere, or end. O(number of its
    /// attempts).
    mutating func closeWorker(
        _ handle: WorkerHandle, _ departure: Departure, now: Instant, into actions: inout [Action]
    ) {
        guard workers.isCurrent(handle) else { return }
        let worker = handle.row
        startDraining(handle)
        heldValues.lose(worker)
        // If all slots are known to be busy, the other attempts had certainly not started.
        let isFull = workers[worker].started >= workers[worker].slots && !workers[worker].gathers
        // From the newest to the oldest, so that the oldest will be first in its queue.
        while workers[worker].held.tail != .none || workers[worker].guests.tail != .none {
            let guest = workers[worker].guests.tail
            let task = guest == .none ? workers[worker].held.tail : guest
            let hadLeft = tasks[task].phase.name == .assigned
            let mayRun = tasks[task].flags.contains(.started) || !isFull || guest != .none
            unhold(task)
            if !isOpen(task) {
                // Its session is closed, and its row will be dropped with the session.
                tasks.enter(.ready(since: now), task)
            } else if hadLeft, isSingleAttemptUnsent(task, to: worker) {
                requeueIfWanted(task, now: now, into: &actions)
            } else if hadLeft {
                let wasMissed = tasks[task].phase.holding?.since ?? .origin >= workers[worker].cutOffAt
                lose(
                    task, mayRun && !wasMissed ? departure.loss : .none, with: handle, now: now,
                    into: &actions)
            } else {
                requeue(task, now: now)
            }
            announce(now: now, into: &actions)
        }
        // Followers are not blamed: they had not started, or it cannot be known whether they had.
        while workers[worker].following.tail != .none {
            let task = workers[worker].following.tail
            guard case .following(let holding) = tasks[task].phase else {
                preconditionFailure("what follows is in that phase")
            }
            noteRun(of: task, into: &actions)
            leaveChain(task, holding, now: now, into: &actions)
            announce(now: now, into: &actions)
        }
        backends[workers[worker].backend].ended += workers[worker].finished
        if departure != .closed { noteLoss(of: worker, now: now) }
        workers.close(worker)
        sessions.forget(worker: worker)
    }

    /// Drains a worker on request of an operator: it gets no more tasks, and is told to leave.
    mutating func drainWorker(_ handle: WorkerHandle, into actions: inout [Action]) {
        guard workers.isCurrent(handle), !workers[handle.row].isDraining else { return }
        startDraining(handle)
        actions.append(.drain(handle))
    }

    mutating func startDraining(_ handle: WorkerHandle) {
        guard workers.isCurrent(handle), !workers[handle.row].isDraining else { return }
        if !failing.isEmpty { renewPatience(after: handle) }
        workers[handle.row].isDraining = true
        shared.markAll()
        let backend = workers[handle.row].backend
        if backend != Backends.native { backends[backend].workers -= 1 }
        let provided = placement.requirements(of: handle.row)
        placement.remove(handle.row)
        noteUnserved(provided)
    }

    /// The connected worker with this session id.
    package func worker(_ id: SessionID) -> WorkerHandle? { workers.find(id).map { workers.handle($0) } }

    package func id(of worker: WorkerHandle) -> SessionID {
        precondition(workers.isCurrent(worker), "a stale worker handle has no id")
        return workers[worker.row].id
    }
}
