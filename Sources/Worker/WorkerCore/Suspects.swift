// Which attempt has ended a process that ran several.
//
// If a process dies while it runs one attempt, this attempt is blamed, and after some of these deaths the
// scheduler considers its task poison. If the process ran several attempts, nobody can say which of them was
// the cause. Blaming all of them would let innocent tasks fail, because tasks that are repeated together are
// likely to meet again. So none is blamed, and the scheduler repeats them like those of a lost worker.
//
// But the worker remembers their tasks as *suspects*. Until a suspect has ended by itself, each of its
// attempts has a process of its own. Then there is no doubt if it happens again.

import TaskModel

extension WorkerStateMachine {
    /// Called when a process has ended that ran several attempts, one of which is the cause.
    mutating func suspectAll(of executor: ExecutorIndex) {
        let kind = executors[executor.int].kind
        for slot in slots where !slot.pipeline.isEmpty && slot.active == kind && slot.executor == executor {
            let task = attempts[slot.pipeline.head].id.task
            if suspects.contains(task) { continue }
            if suspects.count == Limits.suspectsMax { suspects.removeFirst() }
            suspects.append(task)
        }
    }

    /// Makes sure that a new attempt is alone in its process if it is one of a suspect.
    mutating func isolateSuspect(_ index: AttemptRow) {
        let task = attempts[index].id.task
        if suspects.contains(task) { attempts[index].affinity.owner = .task(task) }
    }

    /// The task has ended by itself, so its process is not needed any more.
    mutating func acquit(_ task: TaskID, in executor: ExecutorIndex) {
        guard let place = suspects.firstIndex(of: task) else { return }
        suspects.remove(at: place)
        if executors[executor.int].affinity?.owner == .task(task) {
            executors[executor.int].endsWhenIdle = true
        }
    }
}
