// Queries of operators: listings, single tasks, and explanations.

package import TaskModel

extension Scheduler {
    package func status() -> StatusSnapshot {
        var status = StatusSnapshot()
        status.sessions = sessions.openCount
        status.workers = workers.openCount
        for worker in workers.rows where worker.isOpen && !worker.isDraining {
            status.slots += Int(worker.slots - worker.lent)
        }
        status.waiting = count(.waiting)
        status.delayed = count(.delayed)
        status.ready = count(.ready)
        status.held = count(.following) + count(.recording) + count(.assigned) + count(.inside)
        status.kept = count(.ended) + count(.settled)
        status.counters = counters
        return status
    }

    private func count(_ phase: TaskPhase) -> Int { tasks.counts[Int(phase.rawValue)] }

    /// The task; nil if it has been forgotten.
    package func snapshot(of handle: TaskHandle) -> TaskSnapshot? {
        isLive(handle) ? snapshot(handle.row) : nil
    }

    private func snapshot(_ task: TaskRow) -> TaskSnapshot {
        let row = tasks[task]
        var (holding, ending) = (row.phase.holding, row.phase.ending)
        if case .following(let behind) = row.phase { holding = behind }
        return TaskSnapshot(
            task: tasks.handle(task), id: taskID(task), function: row.function,
            requirement: row.requirement, phase: row.phase.name,
            started: row.flags.contains(.started), cancelled: !row.flags.isDisjoint(with: .anyCancel),
            attempt: row.attempt, worker: holding.map { workers.handle($0.worker) }, submitted: row.submitted,
            since: holding?.since ?? ending?.at ?? row.submitted, status: ending?.status ?? .value,
            reason: ending?.reason ?? .none, isConversion: row.flags.contains(.conversion))
    }

    /// Lists up to `limit` tasks that have not ended, in the order of their rows, starting at `row`.
    /// Replaces the content of `page`. Only a limited number of rows is examined, so a page may be short.
    ///
    /// - Returns: the row where the next page starts; nil at the end.
    package func tasks(from row: UInt32, limit: Int, into page: inout [TaskSnapshot]) -> UInt32? {
        page.removeAll(keepingCapacity: true)
        var index = Int(row)
        let last = min(tasks.rows.count, index + Limits.listedRowsMax)
        while index < last, page.count < limit {
            let row = TaskRow(index)
            switch tasks[row].phase {
            case .waiting, .following, .delayed, .ready, .recording, .assigned, .inside:
                if isOpen(row), !shared.isPoolHost(row) { page.append(snapshot(row)) }
            case .vacant, .ended, .settled: break
            }
            index += 1
        }
        return index < tasks.rows.count ? UInt32(index) : nil
    }

    package func snapshot(of handle: WorkerHandle) -> WorkerSnapshot? {
        workers.isCurrent(handle) ? snapshot(ofWorker: handle.row) : nil
    }

    private func snapshot(ofWorker worker: WorkerRow) -> WorkerSnapshot {
        let row = workers[worker]
        return WorkerSnapshot(
            worker: workers.handle(worker), id: row.id, slots: row.slots, held: row.held.count,
            started: row.started, lent: row.lent, draining: row.isDraining, finished: row.finished)
    }

    /// Lists all connected workers. Replaces the content of `page`.
    package func workers(into page: inout [WorkerSnapshot]) {
        page.removeAll(keepingCapacity: true)
        for worker in workers.rows.indices where workers.rows[worker].isOpen {
            page.append(snapshot(ofWorker: WorkerRow(worker)))
        }
    }

    package func snapshot(of handle: SessionHandle) -> SessionSnapshot? {
        sessions.isCurrent(handle) ? snapshot(ofSession: handle.row) : nil
    }

    private func snapshot(ofSession session: SessionRow) -> SessionSnapshot {
        SessionSnapshot(
            session: sessions.handle(session), id: sessions[session].id,
            unfinished: sessions[session].unfinished, tasksMax: sessions[session].tasksMax,
            watermark: sessions[session].watermark, accepted: sessions[session].accepted)
    }

    /// Lists all open sessions. Replaces the content of `page`.
    package func sessions(into page: inout [SessionSnapshot]) {
        page.removeAll(keepingCapacity: true)
        for session in sessions.rows.indices where sessions.rows[session].isOpen {
            page.append(snapshot(ofSession: SessionRow(session)))
        }
    }

    /// Lists the tasks that ended last, newest first. Replaces the content of `page`.
    package func ended(limit: Int, into page: inout [EndedTask]) {
        page.removeAll(keepingCapacity: true)
        for age in 0..<min(limit, history.count) { page.append(history[age]) }
    }

    /// Looks up an ended task in the history. This takes O(`Limits.endedTasksKeptMax`) time, so it is only
    /// meant for operators' requests.
    package func ended(_ id: TaskID) -> EndedTask? {
        for age in 0..<history.count where history[age].id == id { return history[age] }
        return nil
    }

    /// Whether the client has released the task. True for an invalid handle.
    package func isReleased(_ handle: TaskHandle) -> Bool {
        !isLive(handle) || tasks[handle.row].flags.contains(.released)
    }

    /// Explains the current state of a task; nil for an invalid handle.
    package func explain(_ handle: TaskHandle) -> Explanation? {
        guard isLive(handle) else { return nil }
        let row = tasks[handle.row]
        switch row.phase {
        case .vacant:
            return nil
        case .waiting(let missing):
            if let value = stored.awaited[handle.row] { return .waitsForLostValue(tasks.handle(value)) }
            if stored.uploading.contains(handle.row) { return .waitsForUpload }
            if let pause = pause(of: handle.row) {
                if pause == .forDirectAnswer { return explainReady(guest: handle.row) }
                if pause == .atGate { return .waitsAtGate }
                if pause == .forClient { return .waitsForClient }
                return pause == .forWorker ? .waitsForItsWorker : .waitsForOriginal
            }
            return .waitsForDependencies(missing: missing, first: firstMissing(handle.row))
        case .delayed(let until):
            if let worker = stored.postponed[taskID(row)] { return .waitsForRoom(worker) }
            return .waitsForRetry(attempt: row.attempt + 1, until: until)
        case .ready:
            return row.isGuest ? explainReady(guest: handle.row) : explainReady(row)
        case .recording(let holding):
            return .recordsDispatch(workers.handle(holding.worker))
        case .following(let holding), .assigned(let holding):
            let worker = workers.handle(holding.worker)
            if row.flags.contains(.cancelled) {
                return .stopping(on: worker, attempt: row.attempt, since: holding.since)
            }
            if row.flags.contains(.expired) {
                return .expiring(on: worker, attempt: row.attempt, since: holding.since)
            }
            let isLent = row.flags.contains(.blocked) && !hasGivenUpSlot(handle.row)
            if isLent || holding.awaits != .none {
                return .blocked(
                    on: worker, attempt: row.attempt, since: holding.since,
                    awaited: awaited(by: holding), isLent: isLent)
            }
            return row.flags.contains(.started)
                ? .running(on: worker, attempt: row.attempt, since: holding.since)
                : .held(by: worker, attempt: row.attempt, since: holding.since)
        case .inside(let parent, let since):
            return .inside(parent, attempt: row.attempt, since: since)
        case .ended(let ending), .settled(let ending):
            let cause = TaskHandle(ending.cause, generation: ending.causeGeneration)
            return .ended(ending.status, ending.reason, cause: tasks.isCurrent(cause) ? cause : nil)
        }
    }

    /// The task that an attempt waits for, if that is known.
    private func awaited(by holding: Holding) -> TaskHandle? {
        guard holding.awaits != .none else { return nil }
        let handle = tasks.handle(holding.awaits)
        return isLive(handle) ? handle : nil
    }

    private func explainReady(_ row: TaskRecord) -> Explanation {
        let requirement = row.requirement
        if let since = awaySince(requirement), let end = endOfWait(requirement) {
            let mayFallBack = backends.profile(requirement).substitute != .none
            return .waitsForBackend(requirement, since: since, until: end, mayFallBack: mayFallBack)
        }
        if let paused = explainPauses(requirement) { return paused }
        let (providers, slots) = (placement.providerCount(row.requirement), placement.slots(row.requirement))
        if providers > 0, !demands.isPlain(row.requirement) {
            let kept = placement.reservation(of: row.requirement)
            return .waitsForResources(
                requirement, workers: providers, keptFree: kept == .none ? nil : workers.handle(kept))
        }
        if providers > 0 {
            return .waitsForSlot(requirement, slotWait(row, workers: providers, slots: slots))
        }
        if isExpected(row.requirement) { return .waitsForExpectedWorker(requirement) }
        var draining: UInt32 = 0
        for worker in workers.rows where worker.isOpen && worker.isDraining { draining += 1 }
        return .noWorkerProvides(
            requirement, workers: UInt32(workers.openCount), draining: draining,
            refusedAt: refusal(of: row.requirement))
    }

    private func slotWait(_ row: TaskRecord, workers providers: UInt32, slots: UInt32) -> SlotWait {
        let lane = queues.lanes[row.lane]
        var wait = SlotWait(
            workers: providers, slots: slots, held: 0, ahead: lane.count - 1, moreUrgent: 0,
            sessions: queues.queues[lane.queue].lanes)
        let level = ReadyQueues.level(of: lane.queue)
        for other in queues.queues.indices where ReadyQueues.level(of: QueueRow(other)) > level {
            wait.moreUrgent += queues.queues[other].tasks
        }
        for index in workers.rows.indices
        where workers.rows[index].isOpen
            && placement.requirements(of: WorkerRow(index)).contains(row.requirement)
        {
            let worker = workers.rows[index]
            wait.held += worker.held.count - worker.lent
            if !worker.isDraining, wait.slots > worker.lent { wait.slots -= worker.lent }
        }
        return wait
    }

    /// The first dependency of the task that has no value yet, or whose value is still being converted.
    func firstMissing(_ task: TaskRow) -> TaskHandle {
        let needsNeutral = tasks[task].flags.contains(.needsNeutral)
        var edge = tasks[task].producers
        while edge != .none {
            let producer = edges[edge].producer
            guard let ending = tasks[producer].phase.ending, ending.status == .value else {
                return tasks.handle(producer)
            }
            if needsNeutral, ending.conversion != .none, tasks[ending.conversion].phase.ending == nil {
                return tasks.handle(ending.conversion)
            }
            edge = edges[edge].nextOfConsumer
        }
        preconditionFailure("a waiting task misses something")
    }
}
