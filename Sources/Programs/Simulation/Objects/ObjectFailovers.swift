// What the auditor knows after a change of the leader. It reads the store of the state without the
// scheduler's code, and forgets what only the previous leader knew.

import ObjectStore
import SchedulerCore
import TaskModel
import Wire

extension ObjectAuditor {
    /// - Returns: the process tokens of the workers that the next leader has to wait for.
    func noteFailover(_ log: SimulatedJournal) -> Set<UInt64> {
        // The scheduler's store is gone, and copies in it need no second one.
        failures += 2
        waitForWorkers.from = turn
        (byHandle, originals, joined, keepers, runners) = ([:], [:], [:], [:], [:])
        let state = StoredState(log.state)
        for task in ordered { restore(task, from: state[task.id]) }
        for entry in log.snapshot.flatMap(StoredEntry.all) where entry.kind == .submitted {
            let start = 8 + Wire.Record.headerBytes
            let id = TaskID(session: entry.session, sequence: entry.content.number(at: start))
            let number = UInt32(entry.content.number(at: start + 8, bytes: 4))
            if let task = tasks[id] { task.numberInSnapshot = number }
        }
        let beginnings = log.state.flatMap(StoredEntry.all).filter {
            [.restarted, .snapshot].contains($0.kind)
        }
        previousEpoch = UInt32(beginnings.last?.content.number(at: 0) ?? 0)
        return state.workers
    }

    private func restore(_ task: ObjectTask, from stored: StoredState.Task?) {
        (task.object, task.numberInSnapshot, task.isOutcomeSent) = (nil, nil, task.hasOutcome)
        task.recomputedUntil = min(task.recomputedUntil, turn)
        // A snapshot leaves out what is released and has ended.
        task.isEndStored = stored.map { $0.end != nil } ?? task.isEndStored
        if stored?.end == nil {
            task.firstObject = nil
            if stored != nil || task.isDurable { task.endedIn = nil }
            if stored?.dispatched ?? 0 > 0 { task.wasInterrupted = true }
        }
        task.isMissing = task.firstObject != nil
        (task.awaitsCopy, task.wasMissing) = (task.isMissing, task.wasMissing || task.isMissing)
    }

    /// The scheduler takes a value for present that it has not made.
    func finds(_ task: ObjectTask) {
        guard !task.isPut else {
            // It is made again from its outcome.
            let id = ObjectID(task: task.id, number: task.object.map { $0.number + 1 } ?? 0)
            if id.number > 0 { world.count(object: .putStoredAgain) }
            (sizes[id], task.object) = (task.resultBytes, id)
            return
        }
        world.note("the scheduler finds the value of \(task.id) at \(sender)")
        guard task.isMissing, let id = task.firstObject, let isKept = announced[sender]?[id] else {
            return expect(false, "a value is found that was not missing, or not announced", task.id)
        }
        world.count(
            object: !task.awaitsCopy ? .foundAfterLoss : isKept ? .broughtBack : .cachedCopyBroughtBack)
        let store = world.workerSessions[sender]?.worker.store
        if task.awaitsCopy, store?.local.isInMemory(id) == false {
            world.count(object: .spilledCopyBroughtBack)
        }
        (task.object, task.isMissing, task.awaitsCopy) = (id, false, false)
        // The store may evict a cached copy before it is told to keep it.
        if isKept { keepers[id] = [sender] } else { harmed.insert(id) }
    }

    /// A value is not computed again if a worker has brought it back, or is about to do so in time.
    func checkNobodyBrings(_ task: ObjectTask) {
        if let number = task.numberInSnapshot {
            let isReused = number != task.function.number && task.isFunctionNumberReused
            world.count(object: isReused ? .recomputedWithReusedNumber : .recomputedFromSnapshot)
        }
        guard task.awaitsCopy, let id = task.firstObject else { return }
        task.awaitsCopy = false
        world.count(object: .recomputedAfterFailover)
        let isBrought = world.allWorkers.contains { worker in
            let session = worker.session
            guard joined[session] == nil else { return announced[session]?[id] != nil }
            return punctual.contains(worker.life) && max(worker.pausedUntil, worker.refusedUntil) == .origin
                && !worker.isGone && worker.store?.has(id) == true
        }
        expect(!isBrought, "a value is computed again that a worker brings back in time", task.id)
    }

    /// A worker has repeated an outcome with this object. The previous leader may have had it freed.
    func repeated(_ object: ObjectID, in session: SessionID) {
        if announced[session]?[object] != true { harmed.insert(object) }
    }
}
