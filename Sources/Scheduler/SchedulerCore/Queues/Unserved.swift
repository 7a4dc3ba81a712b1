// Tasks that no worker can run.
//
// A requirement is *unserved* while it has ready tasks, but no worker that accepts tasks meets it. If an
// *expected* worker could run the tasks, they wait for it. Otherwise a grace period begins, because it is
// normal for a short time that a worker is starting or reconnecting. After that, the tasks are refused: most
// likely a name is misspelt, and a task that waits forever would not reveal that. If all workers are known
// or expected, there is no grace period, and such a task is refused when it is submitted. While there are
// neither workers nor expected ones, tasks wait without limit, because it is not known yet what the cluster
// will offer. A worker that is started *on demand* is the only one for its requirements, and has a grace
// period of its own.
//
// A requirement is added to the list when one of its tasks becomes ready or its last worker leaves. The next
// `decide` that finds it served or without tasks removes it. So requirements that are served cost nothing.

import TaskModel

struct UnservedRequirements: ~Copyable {
    struct Entry: BitwiseCopyable {
        var requirement: RequirementID
        /// The start of the grace period, when workers were present but none met the requirement.
        /// `distantFuture` before that.
        var since = Instant.distantFuture
    }

    var entries: [Entry] = []
    var expected: [ExpectedWorker] = []
    /// The bases whose worker is started on demand, with the time that it may take to join.
    var onDemand: [RequirementID: Interval] = [:]
    private var isListed: [Bool] = []
    /// The requirements of the tasks that an earlier scheduler had accepted. Their grace period does not
    /// begin before `restoredUntil`, because their workers may be starting again too.
    var restored: Set<RequirementID> = []
    var restoredUntil = Instant.origin

    func startOfGrace(_ requirement: RequirementID, now: Instant) -> Instant {
        now < restoredUntil && restored.contains(requirement) ? restoredUntil : now
    }

    mutating func insert(_ requirement: RequirementID) {
        while isListed.count <= Int(requirement) { isListed.append(false) }
        if isListed[Int(requirement)] { return }
        isListed[Int(requirement)] = true
        entries.append(Entry(requirement: requirement))
    }

    /// The caller must remove the entry from `entries`.
    mutating func unlist(_ requirement: RequirementID) { isListed[Int(requirement)] = false }

    func contains(_ requirement: RequirementID) -> Bool {
        requirement < isListed.count && isListed[Int(requirement)]
    }

    func since(_ requirement: RequirementID) -> Instant {
        for entry in entries where entry.requirement == requirement { return entry.since }
        return .distantFuture
    }
}

/// What a worker will offer that has not joined yet, as announced by its operator. It counts as having every
/// kind of executor, because its Pythons and Swift functions are only known when it joins.
package struct ExpectedWorker: Hashable, Sendable {
    package var resources: Resources
    /// The numbers of labels, which the server assigns.
    package var labels: [UInt32]
    /// For a pool of the autoscaler, the label of its workers. While one of them is connected, its executors
    /// are known, and nothing else is expected of the pool.
    package var poolLabel: UInt32?

    package init(resources: Resources, labels: [UInt32] = []) {
        self.resources = resources
        self.labels = labels
    }
}

extension Scheduler {
    /// A worker will join that offers this.
    package mutating func expect(_ worker: ExpectedWorker) {
        if !unserved.expected.contains(worker) { unserved.expected.append(worker) }
    }

    private func isOnDemand(_ requirement: RequirementID) -> Bool {
        !unserved.onDemand.isEmpty && unserved.onDemand[demands.base(requirement)] != nil
    }

    /// How long tasks with this requirement wait while it is unserved; nil for no limit.
    private func grace(of requirement: RequirementID) -> Interval? {
        guard isOnDemand(requirement), !placement.isServed(demands.base(requirement)) else {
            return settings.unservableGrace
        }
        return unserved.onDemand[demands.base(requirement)]
    }

    /// Whether an expected worker could run tasks with this requirement.
    func isExpected(_ requirement: RequirementID) -> Bool {
        if isOnDemand(requirement) { return false }
        let base = demands.base(requirement)
        for expected in unserved.expected {
            let offer = Offer(provides: [base], resources: expected.resources, labels: expected.labels)
            if offer.serves(requirement, demands), !hasMember(expected) { return true }
        }
        return false
    }

    /// Whether it is known what the cluster offers or will offer.
    private var isClusterKnown: Bool {
        (placement.workerCount > 0 || !unserved.expected.isEmpty) && !takeover.awaitsWorkers
    }

    /// Whether a task with this requirement is refused when it is submitted.
    func isRefusedAtOnce(_ requirement: RequirementID, now: Instant) -> Bool {
        if backends.isInUse, let isRefused = isRefusedByAbsence(requirement, now: now) { return isRefused }
        guard settings.unservableGrace == .zero, !placement.isServed(requirement), !isOnDemand(requirement),
            awaySince(requirement) == nil, unserved.startOfGrace(requirement, now: now) == now
        else { return false }
        return isClusterKnown && !isExpected(requirement)
    }

    /// Whether this is a call of an actor on a worker that is started on demand. Such a worker meets only
    /// the requirement of the actor, so the call's own says nothing about whether it can run.
    @inline(never) func callsWorkerOnDemand(_ sharing: Sharing) -> Bool {
        guard case .call(let actor) = sharing, let group = shared.numbers[.actor(actor)],
            let host = shared.groups[group].hosts.first
        else { return false }
        return isOnDemand(tasks[host].requirement)
    }

    /// Called when a task with this requirement becomes ready.
    mutating func noteIfUnserved(_ requirement: RequirementID) {
        if !placement.isServed(requirement) || backends.isInUse && !isServed(requirement) {
            unserved.insert(requirement)
        }
    }

    /// Called when a worker that met these requirements no longer accepts tasks.
    mutating func noteUnserved(_ requirements: [RequirementID]) {
        for requirement in requirements where queues.readyCount(requirement) > 0 {
            noteIfUnserved(requirement)
        }
    }

    /// Refuses tasks whose requirement has been unserved for the grace period, up to a limited number per
    /// turn.
    mutating func refuseUnserved(now: Instant, into actions: inout [Action]) {
        if unserved.entries.isEmpty { return }
        let isTiming = isClusterKnown
        var budget = Limits.refusalsPerTurnMax
        var kept = 0
        for position in unserved.entries.indices {
            var entry = unserved.entries[position]
            if awaySince(entry.requirement) != nil {
                entry.since = .distantFuture  // See `fallBack`.
            } else if let grace = grace(of: entry.requirement), isTiming || isOnDemand(entry.requirement),
                !isExpected(entry.requirement)
            {
                entry.since = min(entry.since, unserved.startOfGrace(entry.requirement, now: now))
                if !placement.isServed(entry.requirement), now >= entry.since + grace {
                    budget -= refuse(entry.requirement, atMost: budget, now: now, into: &actions)
                }
            } else {
                entry.since = .distantFuture
            }
            if isServed(entry.requirement) || queues.readyCount(entry.requirement) == 0 {
                unserved.unlist(entry.requirement)
            } else {
                unserved.entries[kept] = entry
                kept += 1
            }
        }
        unserved.entries.removeSubrange(kept..<unserved.entries.count)
    }

    private mutating func refuse(
        _ requirement: RequirementID, atMost budget: Int, now: Instant, into actions: inout [Action]
    ) -> Int {
        var refused = 0
        for queue in ReadyQueues.queues(of: requirement) {
            while refused < budget, queues.count(queue) > 0 {
                let task = tasks.front(queues.lanes[queues.frontLane(queue)])
                queues.remove(task, &tasks)
                conclude(task, .refused, .unservable, now: now, into: &actions)
                // Announce each end immediately, because the end of the next task may remove this one.
                announce(now: now, into: &actions)
                refused += 1
            }
        }
        return refused
    }

    /// The end of the next grace period.
    var unservedWakeUp: Instant {
        var wakeUp = Instant.distantFuture
        for entry in unserved.entries {
            if let end = endOfWait(entry.requirement) { wakeUp = min(wakeUp, end) }
            if let grace = grace(of: entry.requirement) { wakeUp = min(wakeUp, entry.since + grace) }
        }
        return wakeUp
    }

    /// When the ready tasks of this requirement will be refused if nothing changes.
    func refusal(of requirement: RequirementID) -> Instant? {
        let since = unserved.since(requirement)
        guard let grace = grace(of: requirement), since != .distantFuture else { return nil }
        return since + grace
    }
}
