// The life of a guest: its queue, its attempts, and waits that could never end.

import TaskModel

extension Scheduler {
    /// Gives a new task its role. The calls of an actor are queued at once, because their order counts.
    @inline(never) mutating func share(_ task: TaskRow, _ sharing: Sharing) {
        let id = taskID(task)
        switch sharing {
        case .none: break
        case .pooled(let options, let kind):
            shared.join(task, as: .guest, .pool(id.session, options: options, tasks[task].requirement))
            shared[groupOf: task].kind = kind
            tasks[task].lane = .none
        case .actor(let concurrency, let restarts, let keepsSlot, let yields, let isOrdered):
            shared.join(task, as: .host, .actor(id))
            shared[groupOf: task].kind.concurrency = concurrency
            shared[groupOf: task].restartsLeft = restarts
            shared[groupOf: task].keepsSlot = keepsSlot
            shared[groupOf: task].yields = yields
            shared[groupOf: task].isOrdered = isOrdered
        case .call(let actor):
            shared.join(task, as: .guest, .actor(actor))
            tasks[task].lane = .none
            enqueue(guest: task, again: false)
        }
    }

    @inline(never) mutating func enqueue(guest task: TaskRow, again: Bool) {
        let (group, handle, sequence) = (shared[task].group, tasks.handle(task), tasks[task].sequence)
        shared.mark(group)
        if shared[task].isQueued { return }
        shared[task].isQueued = true
        let place = queue(of: sessions[tasks[task].session].id, in: group)
        guard again else { return shared.groups[group].queues[place].guests.fresh.append(handle) }
        var position = shared.groups[group].queues[place].guests.again.count
        while position > 0, shared.groups[group].isActor {
            let other = shared.groups[group].queues[place].guests.again[position - 1]
            if tasks.isCurrent(other), tasks[other.row].sequence > sequence { break }
            position -= 1
        }
        shared.groups[group].queues[place].guests.again.insert(handle, at: position)
    }

    /// The place of the session's queue in the group, which is created on first use. A standby sends no
    /// guests, so only this keeps its queues from growing.
    private mutating func queue(of session: SessionID, in group: Int) -> Int {
        if let place = shared.groups[group].queues.firstIndex(where: { $0.session == session }) {
            while let first = shared.groups[group].queues[place].guests.first, !isLive(first) {
                shared.groups[group].queues[place].guests.removeFirst()
            }
            return place
        }
        let open = shared.groups[group].queues.filter { self.session($0.session) != nil }
        shared.groups[group].queues = open + [(session, GuestQueue())]
        return open.count
    }

    /// The next guest of a queue if it is ready; otherwise none. Removes the entries that are out of date.
    mutating func front(ofQueue place: Int, in group: Int) -> TaskRow {
        while let handle = shared.groups[group].queues[place].guests.first {
            if isLive(handle), tasks[handle.row].isGuest {
                switch tasks[handle.row].phase {
                case .ready:
                    if isSuspended(handle.row) { return .none }
                    if stored.missing == 0 || !waitIfValueIsMissing(handle.row) { return handle.row }
                    continue
                case .waiting, .delayed:
                    if shared.groups[group].isActor, shared.groups[group].isOrdered { return .none }
                case .assigned where shared[handle.row].isUnconfirmed: return .none
                case .vacant, .following, .recording, .assigned, .inside, .ended, .settled: break
                }
                shared[handle.row].isQueued = false
            }
            shared.groups[group].queues[place].guests.removeFirst()
        }
        return .none
    }

    // MARK: Attempts

    /// Sends the first guest of a queue to a host that runs.
    mutating func seat(
        _ task: TaskRow, ofQueue place: Int, with host: TaskRow, now: Instant, into actions: inout [Action]
    ) {
        guard let worker = tasks[host].phase.holding?.worker else { preconditionFailure("a host runs") }
        shared[groupOf: task].queues[place].guests.removeFirst()
        shared[task].isQueued = false
        beginAttempt(task, into: &actions)
        sessions[tasks[task].session].remember(worker: worker)
        if backends.isInUse { noteInner(task, on: worker) }
        let holding = Holding(worker: worker, weight: 0, charged: 0, since: now)
        hold(guest: task, on: worker, with: host)
        counters.assigned += 1
        // A call that need not be recorded must not overtake one that is.
        if tasks[task].flags.contains(.idempotent), !shared.isCall(task) {
            tasks.enter(.assigned(holding), task)
            return assign(task, to: worker, into: &actions)
        }
        tasks.enter(.recording(holding), task)
        record(.dispatched(tasks.handle(task)), attempt: tasks[task].attempt, into: &actions)
        if log.keepsFacts { log.write(.dispatched(taskID(task), attempt: tasks[task].attempt)) }
    }

    /// - Parameter host: none for a guest that was adopted without its host.
    mutating func hold(guest task: TaskRow, on worker: WorkerRow, with host: TaskRow) {
        tasks.append(task, to: &workers[worker].guests)
        shared[task].host = host
        shared[task].hostAttempt = host == .none ? nil : shared[host].hostAttempt
        shared[groupOf: task].held += 1
        if host == .none { shared[groupOf: task].strays += 1 } else { shared[host].guests += 1 }
    }

    /// The host of an actor on this worker, which a returning worker names before its guests; or none.
    func adoptedHost(of task: TaskRow, on worker: WorkerRow) -> TaskRow {
        guard shared.isCall(task), let host = shared[groupOf: task].hosts.first,
            tasks[host].phase.holding?.worker == worker
        else { return .none }
        return host
    }

    /// The host whose current attempt has the guest; none if that attempt has ended.
    func host(of task: TaskRow) -> TaskRow {
        let role = shared[task]
        guard role.host != .none, shared.isHost(role.host), shared[role.host].hostAttempt == role.hostAttempt
        else { return .none }
        return role.host
    }

    @inline(never) mutating func unhold(guest task: TaskRow, from worker: WorkerRow) {
        tasks.unlink(task, from: &workers[worker].guests)
        tasks[task].flags.subtract(.ofAttempt)
        let host = host(of: task)
        (shared[task].host, shared[task].isUnconfirmed) = (.none, false)
        shared[groupOf: task].held -= 1
        shared.mark(shared[task].group)
        guard host != .none else { return shared[groupOf: task].strays -= 1 }
        shared[host].guests -= 1
        if shared[host].guests == 0 { shared[host].limit = .max }
        // It may have ended in the middle of a wait.
        if shared[groupOf: task].kind.concurrency == 1 { forgetWait(of: host) }
    }

    /// Whether the task is a call of an actor that has ended or is about to. Such a call is not lost: it
    /// fails with the reason of its actor.
    func isCallOfEndingActor(_ task: TaskRow) -> Bool {
        guard shared.isCall(task) else { return false }
        guard let host = shared[groupOf: task].hosts.first else { return !shared[task].wasDirect }
        if !isOpen(host) || tasks[host].flags.contains(.cancelled) { return true }
        // A direct call was lost together with its actor, and may be the cause.
        return tasks[host].phase.ending != nil && !shared[task].wasDirect
    }

    /// Makes a ready guest an ordinary task, which gets an executor to itself.
    mutating func runAlone(_ task: TaskRow, now: Instant) {
        shared.leave(task)
        require(tasks[task].requirement, for: task, evenIfGuest: true)
        queues.add(task, now: now, &tasks)
        noteIfUnserved(tasks[task].requirement)
    }

    // MARK: Waits

    /// The attempt whose slot is lent when this one waits: that of its host if it is a guest.
    func waiter(_ handle: TaskHandle, _ attempt: UInt32) -> (TaskHandle, UInt32) {
        guard shared.isInUse, isLive(handle), tasks[handle.row].isGuest, tasks[handle.row].attempt == attempt,
            tasks[handle.row].phase.name == .assigned
        else { return (handle, attempt) }
        let host = host(of: handle.row)
        return host == .none ? (handle, attempt) : (tasks.handle(host), tasks[host].attempt)
    }

    /// Refuses the call that closes a cycle: an actor that runs one call at a time waits for it, directly or
    /// through other tasks and actors, and it is queued at this very actor.
    /// - Parameter caller: the call that waits, or the host if the wait is outside of its calls.
    mutating func breakCycle(
        of host: TaskRow, in caller: TaskRow, awaiting awaited: TaskRow, now: Instant,
        into actions: inout [Action]
    ) {
        guard shared.isActorHost(host), shared[groupOf: host].kind.concurrency == 1 else { return }
        var task = awaited
        for _ in 0..<Limits.innerTaskSearchMax where task != .none {
            let row = tasks[task]
            if row.phase.ending != nil || row.phase.name == .vacant { return }
            if shared.isCall(task), shared[task].group == shared[host].group {
                // Reports of waits that are over may still be on their way.
                guard now - row.submitted >= Limits.actorCycleGrace else { return }
                // A worker may report a call as started before it learns that a direct call is ahead of it.
                // If another call waits, that one runs, and this one cannot have started.
                if tasks[task].flags.contains(.started), tasks[task].phase.name == .assigned,
                    caller == host || caller == task
                {
                    return
                }
                return refuse(call: task, now: now, into: &actions)
            }
            task = next(after: task)
        }
    }

    /// What the task waits for, as far as that is known.
    private func next(after task: TaskRow) -> TaskRow {
        let row = tasks[task]
        if row.phase.name == .waiting || row.phase.name == .following { return nextMissing(row) }
        guard shared.isCall(task) else { return row.phase.holding?.awaits ?? .none }
        guard shared[groupOf: task].kind.concurrency == 1, let host = shared[groupOf: task].hosts.first else {
            return .none
        }
        return tasks[host].phase.holding?.awaits ?? .none
    }

    private mutating func refuse(call task: TaskRow, now: Instant, into actions: inout [Action]) {
        if case .assigned(let holding) = tasks[task].phase {
            guard !tasks[task].flags.contains(.retracting) else { return }
            shared[task].isRefused = true
            retract(task, from: holding.worker, into: &actions)
        } else if tasks[task].phase.name == .ready {
            conclude(task, .refused, .unservable, now: now, into: &actions)
            announce(now: now, into: &actions)
        }
    }
}
