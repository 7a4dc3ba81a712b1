// Chooses the backend of a task when it is placed.
//
// The time that a task takes in a backend is estimated as the sum of
//   - the work that waits there before it,
//   - the overhead of the backend (messages, the engine's own queue),
//   - the time to transfer the function's arguments and value, and
//   - the run time of the function there.
// The task goes where the sum is least. If there is no room, it may be faster to wait than to run in a slower
// backend; the other tasks in the queue then count as well, so that a long queue uses all backends.
//
// Until the function was measured, a rule for its kind of work decides. A small part of its tasks explores
// the other backends. Everything is counted, not random, so the same calls give the same choices.

import TaskModel

extension Scheduler {
    /// The worker for a ready task; none if there is no room for it, or if waiting is faster.
    @inline(__always) mutating func choose(_ task: TaskRecord, _ limit: LoadLimit) -> WorkerRow {
        if backends.isInUse { return chooseAmongBackends(task, limit) }
        return chooseWorker(task, limit)
    }

    // The functions that only clusters with engines need are not inlined, so that the others pay for nothing
    // but the test of `isInUse`.
    @inline(never) private mutating func chooseAmongBackends(_ task: TaskRecord, _ limit: LoadLimit)
        -> WorkerRow
    {
        backends.isWaiting = false
        backends.next = BackendPlacement()
        let profile = backends.profile(task.requirement)
        let possible = placement.backends(serving: task.requirement)
        if possible.isEmpty { return .none }
        // A task whose engine was away prefers it again when it is back.
        let requested =
            profile.requestedBase == .none ? Backends.native : backends.named(by: profile.requestedBase)
        if requested != Backends.native, possible.contains(requested), backends[requested].isUsable {
            return take(requested, .requested, task, limit)
        }
        if possible.isSingle {
            let isRequested = profile.isNative || backends.named(by: task.requirement) != Backends.native
            let reason: BackendReason = requested != 0 ? .fallback : isRequested ? .requested : .onlyPossible
            return backends[possible.first].isUsable ? take(possible.first, reason, task, limit) : .none
        }
        let fit = fit(task.function, among: possible)
        let options = eligible(among: fit)
        if options.isEmpty { return .none }
        if task.source != .none {
            // The backend that could make a pickled value can also read it.
            let maker = backends.placement(of: task.source).choice.backend
            return take(options.contains(maker) ? maker : options.first, .onlyPossible, task, limit)
        }
        let worker = choose(task, limit, among: options, fit, profile.kind)
        if requested != Backends.native {
            backends.next.choice = BackendChoice(backends.next.choice.backend, .fallback)
        }
        return worker
    }

    /// The backends that can load the function, as far as it is known; all if none can.
    private func fit(_ function: FunctionKey, among possible: BackendSet) -> BackendSet {
        var (fit, rest) = (possible, possible)
        while let backend = rest.popFirst() {
            if backends.costs.isUnfit(function, backend) { fit.remove(backend) }
        }
        return fit.isEmpty ? possible : fit
    }

    /// The backends that may get a task by choice now.
    private func eligible(among fit: BackendSet) -> BackendSet {
        var (eligible, rest) = (fit, fit)
        while let backend = rest.popFirst() {
            if backend != Backends.native, !backends[backend].isEligible { eligible.remove(backend) }
        }
        return eligible
    }

    private mutating func choose(
        _ task: TaskRecord, _ limit: LoadLimit, among options: BackendSet, _ fit: BackendSet,
        _ kind: WorkKind
    ) -> WorkerRow {
        let suited = backends.suited(to: kind)
        let ruled = fit.contains(suited) ? suited : fit.first
        let (best, open) = candidates(for: task, limit, options)
        if options.contains(ruled), backends.costs.run(task.function, ruled).results == 0 {
            let worker = take(ruled, .ruled, task, limit)
            return worker == .none ? useRoom(open, options, task, limit) : worker
        }
        if best.backend == .max { return useRoom(open, options, task, limit) }
        let explored = toExplore(task, options, best)
        if explored != .max {
            let worker = take(explored, .exploration, task, .freeSlot)
            if worker != .none { return worker }
        }
        if best.hasRoom {
            return take(best.backend, reason(for: best.backend, task, fit), task, limit)
        }
        if open.backend == .max { return .none }
        // Waiting was expected to be faster. If the backend makes no progress, the estimate was wrong.
        let patience = Interval.microseconds(Int64(clamping: best.waiting * 2)) + .milliseconds(1)
        let until = backends[best.backend].movedAt + patience
        if now < until {
            backends.isWaiting = true
            backends.reconsiderAt = min(backends.reconsiderAt, until)
            return .none
        }
        return take(open.backend, .othersBusy, task, limit)
    }

    /// The preferred backends are full or resting. Any other one where the function was measured will do, or
    /// the cluster's own workers.
    private mutating func useRoom(
        _ open: BackendCandidate, _ options: BackendSet, _ task: TaskRecord, _ limit: LoadLimit
    ) -> WorkerRow {
        let other = open.backend == .max ? options.first : open.backend
        return take(other, .othersBusy, task, limit)
    }

    /// Chooses a worker of this backend. Where the task takes long, the worker needs a free slot.
    private mutating func take(
        _ backend: UInt8, _ reason: BackendReason, _ task: TaskRecord, _ limit: LoadLimit
    ) -> WorkerRow {
        placement.usable = BackendSet(backend)
        let worker = chooseWorker(task, limitOfLoad(limit, for: task, in: backend))
        placement.usable = .all
        let run = backends.costs.run(task.function, backend)
        var placement = BackendPlacement(choice: BackendChoice(backend, reason))
        if run.results > 0, worker != .none {
            placement.estimate = UInt32(clamping: time(task.function, backend) + waiting(at: worker))
        }
        backends.next = placement
        return worker
    }

    private func limitOfLoad(_ limit: LoadLimit, for task: TaskRecord, in backend: UInt8) -> LoadLimit {
        weight(of: task, in: backend) >= Estimates.weightOfLong ? .freeSlot : limit
    }

    /// Whether a backend with a shorter time was left out, because it was full or resting.
    private func reason(
        for chosen: UInt8, _ task: TaskRecord, _ fit: BackendSet
    ) -> BackendReason {
        let time = time(task.function, chosen)
        var rest = fit
        while let backend = rest.popFirst() {
            let isKnown = backends.costs.run(task.function, backend).results > 0
            if backend != chosen, isKnown, self.time(task.function, backend) < time { return .othersBusy }
        }
        return .cheapest
    }

    // MARK: Exploration

    /// A backend where the function should be measured now; `max` if there is none.
    private func toExplore(_ task: TaskRecord, _ options: BackendSet, _ best: BackendCandidate) -> UInt8 {
        guard backends.costs.isTurnToExplore(task.function), task.flags.contains(.idempotent),
            !task.losses.isSuspect, task.crashes == 0
        else { return .max }
        let (budget, last) = backends.costs.refresh(task.function)
        var (untried, fewest) = (UInt8.max, Limits.explorationTries)
        var (stale, rest) = (UInt8.max, options)
        rest.remove(best.backend)
        while let backend = rest.popFirst() {
            // It cannot be faster if its overhead alone takes longer.
            let overhead = backends[backend].overhead
            let isPromising = overhead.results == 0 || UInt64(overhead.microseconds) < best.total
            let tries = backends.costs.tries(task.function, backend)
            if isPromising, tries < fewest { (untried, fewest) = (backend, tries) }
            // The slower backends are measured again in turn.
            let isNext = stale == .max || stale <= last && backend > last
            if isNext, time(task.function, backend) <= budget { stale = backend }
        }
        return untried == .max ? stale : untried
    }

    // MARK: Times in microseconds

    /// The best backend, and the best one that has room, among those where the function was measured. Much
    /// slower ones are left out; see `Limits.slowdownMax`.
    private func candidates(
        for task: TaskRecord, _ limit: LoadLimit, _ options: BackendSet
    ) -> (best: BackendCandidate, open: BackendCandidate) {
        var (fastest, measured, rest) = (UInt64.max, BackendSet(), options)
        while let backend = rest.popFirst() {
            if backends.costs.run(task.function, backend).results == 0 { continue }
            measured.insert(backend)
            fastest = min(fastest, time(task.function, backend))
        }
        var (best, open) = (BackendCandidate(), BackendCandidate())
        while let backend = measured.popFirst() {
            if time(task.function, backend) / Limits.slowdownMax > fastest { continue }
            let candidate = candidate(backend, for: task, limit)
            if candidate.total < best.total { best = candidate }
            if candidate.hasRoom, candidate.total < open.total { open = candidate }
        }
        return (best, open)
    }

    func candidate(_ backend: UInt8, for task: TaskRecord, _ limit: LoadLimit) -> BackendCandidate {
        var candidate = BackendCandidate(backend: backend)
        let limit = limitOfLoad(limit, for: task, in: backend)
        let worker = placement.leastLoaded(task.requirement, limit, in: BackendSet(backend))
        candidate.hasRoom = worker != .none
        let (other, slots) = placement.sample(task.requirement, backend)
        let measured = worker == .none ? other : worker
        if measured != .none { candidate.waiting = waiting(at: measured) }
        var total = candidate.waiting + time(task.function, backend)
        if worker == .none {
            let queued = UInt64(queues.queues[queues.lanes[task.lane].queue].tasks)
            let run = UInt64(backends.costs.run(task.function, backend).microseconds)
            total += queued * run / UInt64(max(slots, 1))
        }
        candidate.total = total
        return candidate
    }

    /// The run time of the function, the transfer of its payloads, and the overhead of the backend.
    func time(_ function: FunctionKey, _ backend: UInt8) -> UInt64 {
        UInt64(backends.costs.run(function, backend).microseconds)
            + UInt64(backends.costs.transfer(function, backend))
            + UInt64(backends[backend].overhead.microseconds)
    }

    /// The expected run time of a task on its worker; nil if it was never measured in that backend.
    @inline(never) func expected(_ task: TaskRecord, on worker: WorkerRow) -> Interval? {
        let run = backends.costs.run(task.function, workers[worker].backend)
        if run.results == 0 || task.source != .none { return nil }
        return .microseconds(Int64(max(run.microseconds, 1)))
    }

    /// The time until the attempts of a worker have ended; 0 if it has a free slot.
    private func waiting(at worker: WorkerRow) -> UInt64 {
        let row = workers[worker]
        return row.held.count < row.slots ? 0 : row.expected / UInt64(row.slots)
    }
}

/// How long a task would take in a backend.
struct BackendCandidate: BitwiseCopyable {
    /// `max` for none.
    var backend = UInt8.max
    /// In microseconds.
    var total = UInt64.max
    var waiting: UInt64 = 0
    var hasRoom = false
}

extension Placement {
    /// The backends whose workers can run tasks with this requirement.
    func backends(serving requirement: RequirementID) -> BackendSet {
        var serving = BackendSet()
        guard requirement < providers.count else { return serving }
        for provider in providers[Int(requirement)] { serving.insert(groups[provider].backend) }
        return serving
    }

    /// Some worker of this backend that can run such tasks, and the number of their slots.
    func sample(_ requirement: RequirementID, _ backend: UInt8) -> (worker: WorkerRow, slots: UInt32) {
        var (worker, slots) = (WorkerRow.none, UInt32(0))
        guard requirement < providers.count else { return (worker, slots) }
        for provider in providers[Int(requirement)] where groups[provider].backend == backend {
            if worker == .none { worker = groupWorkers.first(BucketRow(provider.rawValue)) }
            slots += groups[provider].slots
        }
        return (worker, slots)
    }
}
