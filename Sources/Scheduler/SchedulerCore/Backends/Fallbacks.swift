// Tasks that ask for an engine which is away.
//
// They first wait, because the engine or its connection may only restart. After `Limits.fallbackDelay`, they
// get another requirement, which every backend can meet, and run elsewhere. Tasks whose client does not want
// that are refused. Until the engine is back, the same happens to later tasks at once. An engine that has
// never joined is only away if it is expected. Otherwise its name may be wrong; see `Unserved.swift`.

package import TaskModel

/// What the server has learnt about an engine.
package enum BackendEvent: Sendable, BitwiseCopyable {
    /// Tasks with this requirement get the other one when the engine that they ask for is away.
    case substituteDefined(RequirementID, RequirementID)
    /// The engine that the requirement names should join within this time, unless it is already known.
    case expected(UInt8, namedBy: RequirementID, within: Interval)
    /// Only a worker that is started on demand meets this base. Its tasks wait so long for that worker.
    case onDemand(RequirementID, within: Interval)
    /// Functions of this kind run in this backend until they have been measured.
    case preferred(UInt8, for: WorkKind)
}

extension Scheduler {
    @inline(never) mutating func absorb(_ event: BackendEvent) {
        switch event {
        case .substituteDefined(let requirement, let other):
            var profile = backends.profile(requirement)
            profile.substitute = other
            backends.define(requirement, profile)
        case .expected(let backend, let requirement, let time):
            if !backends[backend].isKnown { backends[backend].startGrace = time }
            backends.know(backend, namedBy: [demands.base(requirement)])
        case .onDemand(let base, let time):
            unserved.onDemand[base] = time
        case .preferred(let backend, let kind):
            backends.prefer(backend, for: kind)
        }
    }

    /// When tasks with this requirement stop waiting for their engine; nil if it is not away.
    func endOfWait(_ requirement: RequirementID) -> Instant? {
        guard let since = awaySince(requirement) else { return nil }
        return since + (backends[backends.named(by: requirement)].startGrace ?? Limits.fallbackDelay)
    }

    /// Whether a new task is refused because its engine has no worker; nil if it asks for no such engine.
    @inline(never) func isRefusedByAbsence(_ requirement: RequirementID, now: Instant) -> Bool? {
        let backend = backends.named(by: requirement)
        guard backend != Backends.native, backends[backend].workers == 0 else { return nil }
        guard backends[backend].startGrace == nil, let since = awaySince(requirement) else { return false }
        return backends.profile(requirement).substitute == .none && now >= since + Limits.backendRejoinMax
    }

    /// Since when the engine that the requirement names is away; nil if it is there, is not known, or
    /// none is named.
    package func awaySince(_ requirement: RequirementID) -> Instant? {
        guard backends.isInUse else { return nil }
        let backend = backends.named(by: requirement)
        guard backend != Backends.native, backends[backend].isKnown else { return nil }
        let since = backends[backend].awaySince
        return since == .distantFuture ? nil : since
    }

    /// Whether ready tasks with this requirement can be placed, now or when a worker has room.
    func isServed(_ requirement: RequirementID) -> Bool {
        placement.isServed(requirement) && awaySince(requirement) == nil
    }

    /// Notes which engines have come or gone since the last turn.
    mutating func tendBackends(now: Instant) {
        backends.reconsiderAt = .distantFuture
        for index in 1...Limits.backendsMax {
            let backend = UInt8(index)
            guard backends[backend].isKnown else { continue }
            backends[backend].circuit.pass(now: now)
            let isHere = backends[backend].workers > 0 && backends[backend].circuit.state == .closed
            if isHere {
                if backends[backend].awaySince != .distantFuture { backends.changes += 1 }
                backends[backend].awaySince = .distantFuture
            } else if backends[backend].awaySince == .distantFuture {
                backends[backend].awaySince = now
                backends.changes += 1
                for base in backends.named.indices where backends.named[base] == backend {
                    noteUnserved([RequirementID(base)])
                    noteUnserved(demands.refinements(of: RequirementID(base)))
                }
            }
        }
    }

    /// Lets tasks run elsewhere whose engine has been away for too long, up to a limited number per turn.
    mutating func fallBack(now: Instant, into actions: inout [Action]) {
        var (position, budget) = (0, Limits.refusalsPerTurnMax)
        // Other requirements may be appended meanwhile.
        while position < unserved.entries.count, budget > 0 {
            let requirement = unserved.entries[position].requirement
            position += 1
            guard let end = endOfWait(requirement), now >= end else { continue }
            budget -= fallBack(requirement, atMost: budget, now: now, into: &actions)
        }
    }

    private mutating func fallBack(
        _ requirement: RequirementID, atMost budget: Int, now: Instant, into actions: inout [Action]
    ) -> Int {
        let substitute = backends.profile(requirement).substitute
        var count = 0
        for queue in ReadyQueues.queues(of: requirement) {
            while count < budget, queues.count(queue) > 0 {
                count += 1
                let task = tasks.front(queues.lanes[queues.frontLane(queue)])
                queues.remove(task, &tasks)
                if substitute != .none {
                    move(task, to: substitute, now: now)
                } else {
                    conclude(task, .refused, .unservable, now: now, into: &actions)
                    announce(now: now, into: &actions)
                }
            }
        }
        return count
    }

    /// Changes the requirement of a task that is in no queue.
    mutating func require(_ requirement: RequirementID, for task: TaskRow, evenIfGuest: Bool = false) {
        if tasks[task].isGuest, !evenIfGuest { return }
        let (session, priority) = (tasks[task].session, tasks[task].priority)
        tasks[task].requirement = requirement
        tasks[task].lane = queues.lane(
            ReadyQueues.queue(requirement, priority: priority), session: session,
            firstOfSession: &sessions[session].firstLane)
    }

    private mutating func move(_ task: TaskRow, to requirement: RequirementID, now: Instant) {
        require(requirement, for: task)
        queues.add(task, now: now, &tasks)
        noteIfUnserved(requirement)
        counters.fellBack += 1
    }
}
