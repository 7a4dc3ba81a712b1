// Checks the executors: which attempts run on a worker at the same time, and which resources they use
// together.

import TaskModel

extension Auditor {
    /// What the executors of a worker are currently running.
    struct Usage {
        var attempts = 0
        /// Attempts that run in an additional slot; see `steppedAside`.
        var aside: Set<AttemptID> = []
        var amounts = Amounts(cpus: 0)
        /// How much of each gpu is used, in thousandths, and by how many attempts.
        var devices = [(taken: Int64, attempts: Int)](repeating: (0, 0), count: 64)
    }

    /// - isAside: whether the attempt runs behind one that has given up its slot.
    func runStarted(_ assignment: Assignment, on node: Int, isAside: Bool) {
        let id = assignment.attempt.task
        usages[node].attempts += 1
        usages[node].amounts.add(assignment.spec.request.amounts)
        if isAside { steppedAside(assignment, on: node) }
        checkRoom(for: assignment.spec.request, on: node, id)
        takeDevices(assignment, on: node)
        referee?.started(id)
        guard !isInternal(id) else { return }
        // The store may lack outcomes that a crashed scheduler knew, so its inputs cannot be checked. The
        // result of this run is ignored anyway.
        let isOrphaned = assignment.holder.flatMap { worker($0) }?.isOrphaned ?? false
        if !isOrphaned { checkInputs(assignment) }
        judgeWaitingAhead(assignment)
        _ = update(id) { task in
            task.runs += 1
            if !task.spec.isIdempotent, task.runs > 1 {
                world.complain("a task that is not idempotent was started \(task.runs) times", id)
            }
        }
        checkNeverCalled(id)
    }

    /// The scheduler has given the slot of a waiting attempt to others.
    func slotFreed(by attempt: AttemptID, on worker: SessionID?) {
        guard let worker = worker.flatMap({ self.worker($0) }) else { return }
        worker.freed.insert(attempt)
    }

    /// Whether its attempt may have been stopped because too many attempts of its worker wait for others.
    func mayWaitTooMuch(_ task: Task) -> Bool {
        task.spec.behaviour == .parent && setting.has(.fewWaiting)
    }

    /// From now on, the worker uses the slot of this attempt for others.
    func steppedAside(_ assignment: Assignment, on node: Int) {
        guard usages[node].aside.insert(assignment.attempt).inserted else { return }
        usages[node].attempts -= 1
        usages[node].amounts[.cpu] -= assignment.spec.request.amounts[.cpu]
        if usages[node].aside.count > setting.waitingMax {
            complain("more attempts wait on worker \(node) than allowed", assignment.attempt.task)
        }
    }

    func runEnded(_ assignment: Assignment, on node: Int) { releaseRoom(assignment, node) }

    /// The executor died while it was running this attempt.
    /// - isAlone: whether it ran nothing else.
    func runVanished(_ assignment: Assignment, on node: Int, isAlone: Bool) {
        releaseRoom(assignment, node)
        _ = update(assignment.attempt.task) { task in
            task.runsVanished += 1
            if !isAlone { task.runsVanishedBesideOthers += 1 }
        }
    }

    /// The attempt uses too much memory, so its executor is killed.
    func memoryExceeded(_ attempt: AttemptID) { _ = update(attempt.task) { $0.memoryExceeded += 1 } }

    /// The attempt was written to an executor that died before it could start it.
    func runNeverBegan(_ attempt: AttemptID) { _ = update(attempt.task) { $0.runsVanished += 1 } }

    /// Checks that the attempts on a worker use no more than it offers, and run only where the labels match.
    private func checkRoom(for request: PlacementRequest, on node: Int, _ id: TaskID) {
        let offer = world.workers[node - 1].offer
        let usage = usages[node]
        if usage.attempts > offer.slots {
            complain("worker \(node) runs \(usage.attempts) attempts in \(offer.slots) slots", id)
        }
        if let kind = offer.amounts.missing(for: usage.amounts) {
            complain(
                "attempts on worker \(node) take \(usage.amounts[kind]) of \(kind), and it offers "
                    + "\(offer.amounts[kind])", id)
        }
        if !offer.suits(request) { complain("worker \(node) runs a task that its labels exclude", id) }
        note(request, usage, offer)
    }

    private func note(_ request: PlacementRequest, _ usage: Usage, _ offer: WorkerOffer) {
        if request.labels != 0 { world.coverage.count(.affinity) }
        if request.avoids != 0 { world.coverage.count(.antiAffinity) }
        guard usage.attempts > 1 else { return }
        for kind in Amounts.Kind.allCases where usage.amounts[kind] == offer.amounts[kind] {
            if usage.amounts[kind] == request.amounts[kind] { continue }
            switch kind {
            case .cpu: if usage.attempts < offer.slots { world.coverage.count(.cpusUsedUp) }
            case .memory: world.coverage.count(.memoryUsedUp)
            case .gpu: world.coverage.count(.gpusUsedUp)
            case .custom: world.coverage.count(.customUsedUp)
            }
        }
        if usage.attempts > Int(offer.amounts[.cpu] / 1_000) { world.coverage.count(.cpusDivided) }
    }

    /// Checks that an attempt has the gpus that it asked for, and that no gpu is overcommitted.
    private func takeDevices(_ assignment: Assignment, on node: Int) {
        let (id, devices) = (assignment.attempt.task, assignment.devices)
        let asked = assignment.spec.request.amounts[.gpu]
        if devices.nonzeroBitCount != asked / 1_000 + (asked % 1_000 > 0 ? 1 : 0) {
            complain(
                "an attempt asks for \(asked) thousandths of gpus and has \(devices.nonzeroBitCount)", id)
        }
        forEach(in: devices) { device in
            usages[node].devices[device].taken += min(asked, 1_000)
            usages[node].devices[device].attempts += 1
            let use = usages[node].devices[device]
            if use.attempts > 1 { world.coverage.count(.gpuShared) }
            if use.taken > 1_000 || device >= world.workers[node - 1].offer.amounts[.gpu] / 1_000 {
                complain("gpu \(device) of worker \(node) is given out \(use.taken) thousandths", id)
            }
        }
    }

    private func forEach(in devices: UInt64, _ body: (Int) -> Void) {
        for device in 0..<64 where devices & 1 << UInt64(device) != 0 { body(device) }
    }

    private func releaseRoom(_ assignment: Assignment, _ node: Int) {
        forEach(in: assignment.devices) { device in
            usages[node].devices[device].taken -= min(assignment.spec.request.amounts[.gpu], 1_000)
            usages[node].devices[device].attempts -= 1
        }
        usages[node].amounts.subtract(assignment.spec.request.amounts)
        if usages[node].aside.remove(assignment.attempt) == nil {
            usages[node].attempts -= 1
        } else {
            usages[node].amounts[.cpu] += assignment.spec.request.amounts[.cpu]
        }
        referee?.ended(assignment.attempt.task)
    }
}
