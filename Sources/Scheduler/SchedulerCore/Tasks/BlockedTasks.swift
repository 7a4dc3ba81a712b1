// A task that waits for tasks that it submitted releases its slot.
//
// Otherwise tasks that occupy all slots would wait forever for the tasks that they submitted. While a task
// is blocked, its worker has one more slot, and the cpu of the task is also available to others. The task
// keeps its memory and its GPUs. When the task continues, it uses its slot and cpu again immediately, even
// if another task has them by then. So a worker may temporarily run one more task than it has slots; it gets
// no further ones until one has ended. If the task waited for a free slot instead, nested tasks could wait
// for each other.

import TaskModel

struct BlockedAttempt: Hashable, BitwiseCopyable {
    let task: TaskHandle
    let attempt: UInt32
}

extension Scheduler {
    /// The task waits for others. When this happens for the first time, its worker is asked to free the
    /// slot.
    mutating func blocked(_ handle: TaskHandle, _ attempt: UInt32, into actions: inout [Action]) {
        if isLive(handle), tasks[handle.row].attempt == attempt,
            case .following = tasks[handle.row].phase
        {
            // The worker has not reported yet that the previous attempt of the chain has ended.
            blockedEarly.append(BlockedAttempt(task: handle, attempt: attempt))
            return
        }
        if isLive(handle), pause(of: handle.row) == .forWorker {
            return takeover.noteWait(BlockedAttempt(task: handle, attempt: attempt))
        }
        guard let worker = workerRunning(handle, attempt) else { return }
        let flags = tasks[handle.row].flags
        guard !flags.contains(.blocked), !tasks[handle.row].isGuest else { return }
        if !flags.contains(.started) {
            started(handle, attempt, workers.handle(worker), into: &actions)
            // An actor gives up its slot when it starts.
            if tasks[handle.row].flags.contains(.blocked) { return }
        }
        if !flags.contains(.resumed) {
            actions.append(.freeSlot(of: handle, attempt: attempt, on: workers.handle(worker)))
        }
        tasks[handle.row].flags.remove(.resumed)
        tasks[handle.row].flags.insert(.blocked)
        lendSlot(of: handle.row, on: worker)
        refresh(worker)
    }

    /// The task continues, because it has the values, or no longer waits for them.
    mutating func resumed(_ handle: TaskHandle, _ attempt: UInt32) {
        let wait = BlockedAttempt(task: handle, attempt: attempt)
        blockedEarly.removeAll { $0 == wait }
        takeover.endWait(wait)
        guard let worker = workerRunning(handle, attempt) else { return }
        forgetWait(of: handle.row)
        guard tasks[handle.row].flags.contains(.blocked), !hasGivenUpSlot(handle.row) else { return }
        takeSlotBack(of: handle.row, on: worker)
        tasks[handle.row].flags.remove(.blocked)
        tasks[handle.row].flags.insert(.resumed)
        refresh(worker)
    }

    mutating func forgetWait(of task: TaskRow) {
        guard case .assigned(var holding) = tasks[task].phase else { return }
        holding.awaits = .none
        tasks.update(.assigned(holding), task)
    }

    /// Handles attempts that reported that they are blocked before they counted as running.
    mutating func blockEarly(into actions: inout [Action]) {
        let early = blockedEarly
        blockedEarly.removeAll(keepingCapacity: true)
        for one in early { blocked(one.task, one.attempt, into: &actions) }
    }

    private mutating func workerRunning(_ handle: TaskHandle, _ attempt: UInt32) -> WorkerRow? {
        guard isLive(handle), tasks[handle.row].attempt == attempt,
            case .assigned(let holding) = tasks[handle.row].phase
        else {
            counters.stale += 1
            return nil
        }
        return holding.worker
    }

    private mutating func lendSlot(of task: TaskRow, on worker: WorkerRow) {
        let wasCrowded = isCrowded(worker)
        workers[worker].slots += 1
        workers[worker].lent += 1
        if !wasCrowded, isCrowded(worker) { workers.crowded += 1 }
        placement.lend(cpu(of: task), on: worker)
    }

    /// Called when a blocked task continues or leaves its worker. The caller must call `refresh` afterwards.
    mutating func takeSlotBack(of task: TaskRow, on worker: WorkerRow) {
        let wasCrowded = isCrowded(worker)
        workers[worker].slots -= 1
        workers[worker].lent -= 1
        if wasCrowded, !isCrowded(worker) { workers.crowded -= 1 }
        placement.takeBack(cpu(of: task), on: worker)
    }

    /// The follower of an attempt that released its slot runs in the same executor, so it does not use a
    /// slot either.
    mutating func moveFollowerAside(_ task: TaskRow) {
        guard !tasks[task].flags.isDisjoint(with: [.blocked, .resumed]), isFollowed(tasks[task]) else {
            return
        }
        tasks[edges[tasks[task].consumers].consumer].flags.insert(.resumed)
    }

    /// The cpu that the task uses on its worker.
    func cpu(of task: TaskRow) -> Resources {
        Resources(cpu: demands.resources(tasks[task].requirement)[Resources.cpu])
    }
}
